//! Benchmarks the write path without I/O. `cargo run --release -p replica --example write_path`
//! prints the nanoseconds per write on a standalone server. Run it under
//! `valgrind --tool=callgrind --cache-sim=yes` for instruction and cache-miss counts, which do not
//! depend on the machine's load. With the argument `reads`, it measures `getData` instead. With
//! `sessions` it measures the opening of sessions.
#![expect(clippy::print_stdout, reason = "the example prints its result")]
#![allow(
    clippy::disallowed_methods,
    reason = "an example that measures reads the clock"
)]

#[path = "../tests/support/mod.rs"]
mod support;

use replica::io::{Input, Output};
use replica::{ConnId, Replica};
use std::collections::VecDeque;
use std::time::{Duration, Instant};
use support::{Client, MemoryDisk, Standalone, config, connect_request, create, get, set, wall};
use wal::{DiskOp, DiskTask};

const CLIENTS: usize = 32;
/// Requests in flight per client.
const DEPTH: usize = 16;
const NODES: usize = 1_000;
const VALUE: [u8; 100] = [b'x'; 100];
/// The number of prepared packets per client; batches use them in turn.
const PACKETS: usize = 2;
const BATCHES: usize = 40;
const ROUNDS: u32 = 10;
/// The length prefix, the header and a `Stat`.
const REPLY_BYTES: usize = 88;
const CONNECT_RESPONSE_BYTES: usize = 41;

fn main() {
    let has_argument = |name| std::env::args().any(|argument| argument == name);
    if has_argument("sessions") {
        return open_sessions(server());
    }
    let reads = has_argument("reads");
    let reply_bytes = REPLY_BYTES + if reads { 4 + VALUE.len() } else { 0 };
    let mut server = server();
    let mut clients: Vec<Client> = (0..CLIENTS).map(|_| server.connect()).collect();
    for node in 0..NODES {
        let received = server.ask(&mut clients[0], &create(&path(node), &VALUE, 0));
        assert_eq!(received[0].err(), 0, "the node is new");
    }
    let packets: Vec<Vec<(ConnId, Vec<u8>)>> = (0..PACKETS)
        .map(|packet| {
            clients
                .iter_mut()
                .map(|client| requests(client, packet, reads))
                .collect()
        })
        .collect();
    let count = u32::try_from(BATCHES * CLIENTS * DEPTH).expect("the count fits");
    let mut now = server.now;
    // Report the fastest round, because other load can only slow one down.
    let best = (0..ROUNDS).map(|_| {
        let started = Instant::now();
        for batch in 0..BATCHES {
            now += Duration::from_millis(1);
            let sent = serve(&mut server.replica, now, &packets[batch % PACKETS]);
            assert_eq!(
                sent,
                CLIENTS * DEPTH * reply_bytes,
                "every request succeeds"
            );
        }
        started.elapsed() / count
    });
    println!("{}", best.min().expect("ROUNDS is not 0").as_nanos());
}

/// Each client connects, opens a session, and disconnects.
fn open_sessions(mut server: Standalone) {
    let (replica, now) = (&mut server.replica, server.now);
    let request = connect_request(zk_types::SessionId::NONE, &[0; 16]);
    let (ip, port, mut conns) = ([127, 0, 0, 1].into(), 4711, (1..).map(ConnId));
    let count = u32::try_from(BATCHES * CLIENTS).expect("the count fits");
    let best = (0..ROUNDS).map(|_| {
        let started = Instant::now();
        for _ in 0..BATCHES {
            let batch = conns.by_ref().take(CLIENTS);
            let packets: Vec<_> = batch.map(|conn| (conn, request.clone())).collect();
            let unused = &mut VecDeque::new();
            for &(conn, _) in &packets {
                step(
                    replica,
                    now,
                    Input::ClientConnected { conn, ip, port },
                    unused,
                );
            }
            let sent = serve(replica, now, &packets);
            assert_eq!(sent, CLIENTS * CONNECT_RESPONSE_BYTES, "all are granted");
            for &(conn, _) in &packets {
                step(replica, now, Input::ClientClosed { conn }, unused);
            }
        }
        started.elapsed() / count
    });
    println!("{}", best.min().expect("ROUNDS is not 0").as_nanos());
}

fn server() -> Standalone {
    let config = replica::Config {
        segment_bytes: 64 << 20,
        snapshot_txns: u32::MAX,
        fetch_nodes_min: 2 * NODES,
        ..config()
    };
    Standalone::start_on(MemoryDisk::default(), config)
}

fn path(node: usize) -> String {
    format!("/n{node:09}")
}

/// One packet of pipelined requests.
fn requests(client: &mut Client, packet: usize, reads: bool) -> (ConnId, Vec<u8>) {
    let first = usize::try_from(client.conn.0).expect("a few") * PACKETS + packet;
    let nodes = (0..DEPTH).map(|at| (first * DEPTH + at) * 7_919 % NODES);
    let requests = nodes.map(path).flat_map(|path| {
        client.encode(&if reads {
            get(&path, false)
        } else {
            set(&path, &VALUE, -1)
        })
    });
    let bytes = requests.collect();
    (client.conn, bytes)
}

/// Gives a server the bytes of all clients, and carries out its outputs. Returns the size of the
/// replies.
fn serve(replica: &mut Replica, now: zk_types::Instant, packets: &[(ConnId, Vec<u8>)]) -> usize {
    let mut inputs: VecDeque<_> = packets
        .iter()
        .map(|(conn, bytes)| Input::ClientBytes { conn: *conn, bytes })
        .collect();
    let mut sent = 0;
    while !inputs.is_empty() {
        while let Some(input) = inputs.pop_front() {
            if let Input::ClientSent { bytes, .. } = input {
                sent += bytes;
            }
            step(replica, now, input, &mut inputs);
        }
        step(replica, now, Input::BatchEnd, &mut inputs);
        if replica.next_deadline().is_some_and(|at| at <= now) {
            inputs.push_back(Input::Timeout);
        }
    }
    sent
}

/// Passes an input to the server, and queues the completions of its outputs in `completions`.
fn step(
    replica: &mut Replica,
    now: zk_types::Instant,
    input: Input<'_>,
    completions: &mut VecDeque<Input<'_>>,
) {
    replica.step(now, wall(now), input);
    while let Some(output) = replica.poll() {
        if let Output::ClientSend { conn, bytes } = output {
            let bytes = bytes.len();
            completions.push_back(Input::ClientSent { conn, bytes });
        } else if let Output::Disk(DiskTask {
            id: Some(id), op, ..
        }) = output
        {
            // A disk returns write buffers empty, for reuse.
            let mut bytes = Vec::new();
            if let DiskOp::Write { bytes: written, .. } = op {
                bytes = written;
                bytes.clear();
            }
            completions.push_back(Input::DiskDone { id, bytes });
        }
    }
}
