//! Fuzzes a whole in-memory server by sending arbitrary bytes to its client, quorum and election
//! ports.

use crate::bytes::InputReader;
use crate::disk::{Files, MemoryDisk};
use crate::{peer_wire, seeds};
use replica::auth::{AfterFailure, AuthRules, EnsembleNames, Password, SaslRules};
use replica::io::{Input, Output};
use replica::{
    Config, ConnId, FourLetterWords, LargeRequestLimits, Limits, PeerPort, Replica, WhenStale,
    accepted_link,
};
use std::collections::{BTreeSet, VecDeque};
use std::net::IpAddr;
use std::time::Duration;
use wal::DiskTask;
use zab_core::LinkId;
use zk_types::{Instant, ServerId, WallTime};

/// Fuzzes a standalone server's client port. Each command is one byte for the connection and the
/// action, one argument byte, and possibly a payload.
pub fn client_port(bytes: &[u8]) {
    run_client_commands(Server::start(config(Vec::new())), bytes);
}

/// Like [`client_port`], with SASL users and request throttling.
pub fn guarded_client_port(bytes: &[u8]) {
    let users = [("bob".to_owned(), Password("bobpw".to_owned()))];
    let sasl = SaslRules {
        users: users.into(),
        after_failure: AfterFailure::GoOn,
        ..SaslRules::default()
    };
    let config = Config {
        auth: AuthRules {
            sasl: Some(sasl),
            ensemble: EnsembleNames::Any,
            ..AuthRules::default()
        },
        limits: Limits {
            requests_max: 2,
            throttled_wait_max: Duration::from_secs(1),
            when_stale: WhenStale::Close,
            large_requests: Some(LargeRequestLimits {
                above_bytes: 40,
                bytes_max: 200,
            }),
            ..Limits::default()
        },
        ..config(Vec::new())
    };
    run_client_commands(Server::start(config), bytes);
}

fn run_client_commands(mut server: Server, bytes: &[u8]) {
    let mut script = InputReader::new(bytes);
    while let Some(command) = script.byte() {
        let conn = ConnId(u64::from(command / 16) % 4);
        let argument = script.byte().unwrap_or(0);
        match command % 16 {
            0..=3 => {
                server.connect(conn);
                let payload = script.take(usize::from(argument)).to_vec();
                server.send_from_client(conn, &payload);
            }
            4..=9 => {
                server.connect(conn);
                let requests = seeds::client_stream();
                let request = &requests[usize::from(argument) % requests.len()];
                server.send_from_client(conn, request);
            }
            10 => server.close(conn),
            11 => server.advance(Duration::from_millis(u64::from(argument) * 40)),
            12 => server.input(Input::ClientSent {
                conn,
                bytes: usize::from(argument),
            }),
            _ => server.run_disk(usize::from(argument)),
        }
    }
    server.run_disk(usize::MAX);
    server.advance(Duration::from_secs(60));
    server.assert_serves();
}

/// A server in an ensemble of three, with commands for its peer ports as in [`client_port`].
pub fn peer_ports(bytes: &[u8]) {
    let member = |id| (ServerId(id), format!("host{id}:2888:3888:participant"));
    let mut server = Server::start(config(vec![member(1), member(2), member(3)]));
    let mut script = InputReader::new(bytes);
    while let Some(command) = script.byte() {
        let argument = script.byte().unwrap_or(0);
        let choice = usize::from(command / 16);
        match command % 16 {
            0 => server.accept(if choice % 2 == 0 {
                PeerPort::Quorum
            } else {
                PeerPort::Election
            }),
            1 => server.connect_dialled(choice),
            2 => server.close_link(choice),
            3 | 4 => {
                let payload = script.take(usize::from(argument)).to_vec();
                server.send_from_peer(choice, &payload);
            }
            5..=7 => {
                let payload = peer_wire::frame(script.take(usize::from(argument)));
                server.send_from_peer(choice, &payload);
            }
            8..=12 => {
                let frames = seeds::peer_stream();
                server.send_from_peer(choice, &frames[usize::from(argument) % frames.len()]);
            }
            13 => server.advance(Duration::from_millis(u64::from(argument) * 4)),
            _ => server.run_disk(usize::from(argument)),
        }
    }
    server.run_disk(usize::MAX);
    server.advance(Duration::from_secs(5));
}

struct Server {
    replica: Replica,
    disk: MemoryDisk,
    tasks: VecDeque<DiskTask>,
    now: Instant,
    open: BTreeSet<ConnId>,
    /// Counts connections, to give each a new number.
    generation: u64,
    links: Vec<LinkId>,
    pending_dials: Vec<LinkId>,
    accepted_count: u64,
    bytes_sent: usize,
}

/// The number of client slots. A connection's id is `generation * SLOTS + slot`.
const SLOTS: u64 = 4;

impl Server {
    fn start(config: Config) -> Self {
        let mut disk = MemoryDisk::strict(Files::new());
        let now = Instant::from_millis(1_000);
        let replica = Replica::start(config, &mut disk, now, wall(now));
        let Ok(replica) = replica else {
            panic!("a server starts on an empty disk")
        };
        let mut server = Server {
            replica,
            disk,
            tasks: VecDeque::new(),
            now,
            open: BTreeSet::new(),
            generation: 0,
            links: Vec::new(),
            pending_dials: Vec::new(),
            accepted_count: 0,
            bytes_sent: 0,
        };
        server.process_outputs();
        server.run_disk(usize::MAX);
        server
    }

    fn input(&mut self, input: Input<'_>) {
        self.replica.step(self.now, wall(self.now), input);
        self.process_outputs();
    }

    fn process_outputs(&mut self) {
        while let Some(output) = self.replica.poll() {
            match output {
                Output::ClientSend { conn, bytes } => {
                    assert!(self.open.contains(&conn), "{conn:?} is not open");
                    self.bytes_sent += bytes.len();
                }
                Output::ClientClose { conn } | Output::ClientCut { conn } => {
                    assert!(self.open.remove(&conn), "{conn:?} is not open");
                }
                Output::PeerDial { link, .. } => self.pending_dials.push(link),
                Output::PeerClose { link } => {
                    self.links.retain(|other| *other != link);
                    self.pending_dials.retain(|other| *other != link);
                }
                Output::Disk(task) => self.tasks.push_back(task),
                Output::PeerSend { .. } | Output::ClientReading { .. } | Output::Notice(_) | _ => {}
            }
        }
    }

    fn run_disk(&mut self, tasks_max: usize) {
        for _ in 0..tasks_max {
            self.input(Input::BatchEnd);
            let Some(task) = self.tasks.pop_front() else {
                return;
            };
            let Ok(bytes) = task.run(&mut self.disk);
            if let Some(id) = task.id {
                self.input(Input::DiskDone { id, bytes });
            }
        }
    }

    fn advance(&mut self, time: Duration) {
        let until = self.now + time;
        while let Some(at) = self.replica.next_deadline().filter(|at| *at <= until) {
            self.now = self.now.max(at);
            self.input(Input::Timeout);
            self.run_disk(usize::MAX);
            let next = self.replica.next_deadline();
            assert!(
                next.is_none_or(|next| next > self.now),
                "a timeout advances the deadline"
            );
        }
        self.now = until;
    }

    /// Opens a connection in a slot, unless it has one.
    fn connect(&mut self, slot: ConnId) {
        if self.conn_in_slot(slot).is_none() {
            self.generation += 1;
            let conn = ConnId(self.generation * SLOTS + slot.0);
            self.open.insert(conn);
            self.input(Input::ClientConnected {
                conn,
                ip: IpAddr::from([10, 0, 0, 1]),
                port: 9,
            });
        }
    }

    fn conn_in_slot(&self, slot: ConnId) -> Option<ConnId> {
        self.open
            .iter()
            .copied()
            .find(|conn| conn.0 % SLOTS == slot.0)
    }

    fn send_from_client(&mut self, slot: ConnId, bytes: &[u8]) {
        if let Some(conn) = self.conn_in_slot(slot) {
            self.input(Input::ClientBytes { conn, bytes });
        }
    }

    fn close(&mut self, slot: ConnId) {
        if let Some(conn) = self.conn_in_slot(slot) {
            self.open.remove(&conn);
            self.input(Input::ClientClosed { conn });
        }
    }

    /// Checks that a new client gets a session.
    fn assert_serves(&mut self) {
        for conn in self.open.clone() {
            self.open.remove(&conn);
            self.input(Input::ClientClosed { conn });
        }
        let slot = ConnId(0);
        self.connect(slot);
        self.bytes_sent = 0;
        self.send_from_client(slot, &seeds::client_stream()[0]);
        self.run_disk(usize::MAX);
        assert!(
            self.conn_in_slot(slot).is_some() && self.bytes_sent > 0,
            "a newcomer is served"
        );
    }

    fn accept(&mut self, port: PeerPort) {
        self.accepted_count += 1;
        let link = accepted_link(self.accepted_count);
        self.links.push(link);
        self.input(Input::PeerAccepted {
            link,
            port,
            ip: None,
        });
    }

    fn connect_dialled(&mut self, choice: usize) {
        if !self.pending_dials.is_empty() {
            let link = self.pending_dials.remove(choice % self.pending_dials.len());
            self.links.push(link);
            self.input(Input::PeerConnected { link });
        }
    }

    fn close_link(&mut self, choice: usize) {
        if !self.links.is_empty() {
            let link = self.links.remove(choice % self.links.len());
            self.input(Input::PeerClosed { link });
        }
    }

    fn send_from_peer(&mut self, choice: usize, bytes: &[u8]) {
        if !self.links.is_empty() {
            let link = self.links[choice % self.links.len()];
            self.input(Input::PeerBytes { link, bytes });
        }
    }
}

fn wall(now: Instant) -> WallTime {
    WallTime(1_700_000_000_000 + i64::try_from(now.as_millis()).expect("a short run"))
}

fn config(members: Vec<(ServerId, String)>) -> Config {
    Config {
        members,
        tick: Duration::from_millis(500),
        sync_limit: 5,
        session_timeout_min: Duration::from_secs(1),
        session_timeout_max: Duration::from_secs(10),
        outstanding_max: 100,
        frame_bytes_max: 4_096,
        snapshot_txns: 8,
        snapshot_nodes_per_txn: 0,
        fetch_nodes_min: 0,
        snapshot_log_bytes: 0,
        snapshots_kept: 2,
        segment_bytes: 4_096,
        window_bytes_max: 4_096,
        backlog_bytes_max: 16 << 20,
        chunk_bytes: 512,
        four_letter_words: FourLetterWords::All,
        extended_types: true,
        enforce_quota: true,
        seed: [7; 32],
        ..Config::new(ServerId(1))
    }
}
