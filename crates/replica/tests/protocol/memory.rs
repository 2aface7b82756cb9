//! The memory limit: on the data, on watches and on the buffers of connections.

use crate::support::*;
use replica::io::Input;
use replica::{MemoryPressure, Notice, Settings};
use std::time::Duration;
use zk_proto::{Request, SetWatches};
use zk_types::SessionId;

/// The smallest limit by which watches and buffers are sized.
const BUFFER_LIMIT_MIN: u64 = 64 << 20;

fn start(disk: MemoryDisk, limit: u64) -> Standalone {
    let mut settings = Settings::from(config());
    settings.memory_limit = Some(limit);
    Standalone::start_on(disk, settings)
}

fn take_warnings(server: &mut Standalone) -> Vec<MemoryPressure> {
    let pressure = |notice| {
        if let Notice::Memory(pressure) = notice {
            Some(pressure)
        } else {
            None
        }
    };
    server.notices.drain(..).filter_map(pressure).collect()
}

#[test]
fn a_full_server_warns_refuses_growth_and_starts_with_a_smaller_limit() {
    let mut server = start(MemoryDisk::default(), 85_720);
    let mut client = server.connect();
    server.assert_ok(&mut client, &create("/a", &[0; 21_000], 0));
    assert_eq!(take_warnings(&mut server), []);
    server.assert_ok(&mut client, &create("/b", &[0; 2_000], 0));
    assert!(matches!(
        take_warnings(&mut server)[..],
        [MemoryPressure::High { limit: 30_002, .. }]
    ));
    for _ in 0..2 {
        server.assert_code(&mut client, &create("/c", &[0; 6_000], 0), QUOTA_EXCEEDED);
    }
    assert!(matches!(
        take_warnings(&mut server)[..],
        [MemoryPressure::WritesRefused { .. }]
    ));
    let metrics = server.four_letters("mntr");
    for line in [
        "zk_memory_data_limit_bytes\t30002\n",
        "zk_memory_refused_writes\t2\n",
    ] {
        assert!(metrics.contains(line), "{line}");
    }

    let mut server = start(server.into_disk(), 17_160);
    let mut client = server.connect();
    server.assert_code(&mut client, &create("/c", b"", 0), QUOTA_EXCEEDED);
    take_warnings(&mut server);
    for request in [
        get("/a", true),
        set("/b", &[1; 2_000], -1),
        delete("/b"),
        delete("/a"),
        create("/c", b"", 0),
    ] {
        assert_eq!(
            server.ask(&mut client, &request).last().map(Received::err),
            Some(0)
        );
    }
    assert_eq!(take_warnings(&mut server), [MemoryPressure::Normal]);
}

#[test]
fn a_client_that_leaks_watches_leaves_room_for_others_and_for_reconnects() {
    let mut server = start(MemoryDisk::default(), BUFFER_LIMIT_MIN);
    let path = |number: usize| format!("/{number:0>50000}");
    let watch = |server: &mut Standalone, client: &mut Client, path: String| {
        let request = exists(&path, true);
        server.ask(client, &request)[0].err()
    };
    let mut leaking = server.connect();
    let set = (0..100)
        .take_while(|number| watch(&mut server, &mut leaking, path(*number)) == NO_NODE)
        .count();
    assert_eq!(set, (4 << 20) / 50_097);
    assert_eq!(take_warnings(&mut server), [MemoryPressure::WatchesRefused]);
    assert_eq!(watch(&mut server, &mut leaking, path(set)), QUOTA_EXCEEDED);
    assert_eq!(watch(&mut server, &mut leaking, path(0)), NO_NODE);
    server.assert_ok(&mut leaking, &get("/", false));
    let mut modest = server.connect();
    assert_eq!(watch(&mut server, &mut modest, path(set)), NO_NODE);

    let mut returning = server.connect();
    let restored = (1..10).take_while(|batch| {
        let watches = SetWatches {
            relative_zxid: 0,
            data: vec![],
            exist: (0..20)
                .map(|number| path(batch * 100 + number).into())
                .collect(),
            child: vec![],
            persistent: vec![],
            persistent_recursive: vec![],
        };
        !server
            .ask(&mut returning, &Request::SetWatches(watches))
            .is_empty()
    });
    assert_eq!(restored.count(), 4);
    assert_eq!(server.closed, [returning.conn]);
    assert_eq!(server.replica.observe().watches, (set + 1, 2));
}

#[test]
fn the_watches_of_a_closed_connection_go_in_steps_and_make_room_for_its_successor() {
    let mut server = start(MemoryDisk::default(), BUFFER_LIMIT_MIN);
    // Together they nearly fill the memory for watches.
    let restore = |server: &mut Standalone, client: &mut Client, prefix: &str| {
        for batch in 0..8 {
            let path = |number| format!("/{prefix}{batch}{number:0>900}").into();
            let watches = SetWatches {
                relative_zxid: 0,
                data: vec![],
                exist: (0..1_000).map(path).collect(),
                child: vec![],
                persistent: vec![],
                persistent_recursive: vec![],
            };
            server.assert_ok(client, &Request::SetWatches(watches));
        }
    };
    let (mut first, mut second) = (server.connect(), server.connect());
    restore(&mut server, &mut first, "a");
    server.input(Input::ClientClosed { conn: first.conn });
    server.input(Input::BatchEnd);
    assert_eq!(server.replica.observe().watches, (8_000 - 256, 1));

    restore(&mut server, &mut second, "b");
    assert_eq!(server.replica.observe().watches, (8_000, 1));
    server.input(Input::ClientClosed { conn: second.conn });
    server.input(Input::BatchEnd);
    server.advance(Duration::ZERO);
    assert_eq!(server.replica.observe().watches, (0, 0));
}

#[test]
fn clients_that_do_not_read_are_slowed_down_and_then_closed() {
    let mut server = start(MemoryDisk::default(), 2 * BUFFER_LIMIT_MIN);
    let mut idle = server.connect();
    server.ask(&mut idle, &create("/big", &vec![0; 1_000_000], 0));
    let (mut replies, mut conns) = (Vec::new(), Vec::new());
    for _ in 0..10 {
        let mut client = server.connect();
        conns.push(client.conn);
        let bytes: Vec<u8> = (0..10)
            .flat_map(|_| client.encode(&get("/big", false)))
            .collect();
        replies.push(server.send(client.conn, &bytes).len() / 1_000_000);
    }
    assert_eq!(replies[..3], [3, 1, 1]);
    assert_eq!(server.closed, conns[..2]);
    assert_eq!(
        take_warnings(&mut server),
        [MemoryPressure::ConnectionsClosed]
    );
}

#[test]
fn large_requests_take_turns_and_stalled_ones_are_closed() {
    let mut server = start(MemoryDisk::default(), 2 * BUFFER_LIMIT_MIN);
    let value = vec![0; 1_000_000];
    let mut stalled = Vec::new();
    for _ in 0..10 {
        let mut client = server.connect();
        let bytes = client.encode(&set("/", &value, -1));
        server.deliver(client.conn, &bytes[..60_000]);
        stalled.push((client.conn, bytes));
    }
    let mut client = server.connect();
    server.assert_ok(&mut client, &create("/small", b"", 0));
    assert!(
        server
            .ask(&mut client, &create("/large", &[0; 5_000], 0))
            .is_empty()
    );
    server.advance(Duration::from_millis(300));
    assert_eq!(server.receive(&mut client)[0].err(), 0);
    assert_eq!(server.closed, []);
    for (conn, bytes) in stalled {
        server.send(conn, &bytes[60_000..990_000]);
    }
    assert_eq!(server.closed.len(), 2);
}

#[test]
fn one_reply_may_exceed_the_share_of_all_replies() {
    let mut server = start(MemoryDisk::default(), BUFFER_LIMIT_MIN);
    let mut client = server.connect();
    for number in 0..9 {
        let path = format!("/{number}{}", "x".repeat(1_000_000));
        server.ask(&mut client, &create(&path, b"", 0));
        server.report_sent(client.conn, usize::MAX);
    }
    let list = get_children("/", false);
    let bytes = client.encode(&list);
    assert!(server.send(client.conn, &bytes).len() > 9_000_000);
    assert_eq!(server.closed, []);
}

#[test]
fn the_smallest_voter_sets_the_limit_even_while_it_is_down() {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    let restart_with = |ensemble: &mut Ensemble, server, limit| {
        if ensemble.is_running(server) {
            ensemble.stop_server(server);
        }
        ensemble.set_memory_limit(server, limit);
        ensemble.start_server(server);
        ensemble.wait_until_all_serve();
        ensemble.advance(Duration::from_secs(2));
    };
    let write = |ensemble: &mut Ensemble, bytes| {
        let leader = ensemble.leader();
        let mut client = ensemble
            .connect(leader, SessionId::NONE, &[0; 16])
            .expect("sessions always open");
        ensemble.ask(leader, &mut client, &set("/", &vec![0; bytes], -1))[0].err()
    };
    let small = (ensemble.leader() + 1) % 3;
    restart_with(&mut ensemble, small, Some(17_160));
    assert_eq!(write(&mut ensemble, 6_000), QUOTA_EXCEEDED);
    assert_eq!(write(&mut ensemble, 3_000), 0);
    ensemble.stop_server(small);
    ensemble.advance(Duration::from_secs(2));
    assert_eq!(write(&mut ensemble, 6_000), QUOTA_EXCEEDED);
    restart_with(&mut ensemble, small, None);
    assert_eq!(write(&mut ensemble, 6_000), 0);
}
