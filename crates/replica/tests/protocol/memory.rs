//! The memory limit: on the data, on watches and on the buffers of connections.

use crate::support::*;
use replica::io::Input;
use replica::{ConnId, MemoryPressure, Notice, Settings};
use std::assert_matches;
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
fn a_later_warning_counts_the_refused_writes_since_the_last() {
    let mut server = start(MemoryDisk::default(), 60_004);
    let mut refuse = |writes| {
        let mut client = server.connect();
        for _ in 0..writes {
            server.assert_code(&mut client, &create("/a", &[0; 31_000], 0), QUOTA_EXCEEDED);
        }
        server.advance(Duration::from_secs(60));
        take_warnings(&mut server)
    };
    assert_eq!(refuse(3).len(), 1);
    assert_matches!(
        refuse(1)[..],
        [
            MemoryPressure::WritesRefused { .. },
            MemoryPressure::RefusalCount { writes: 3, .. }
        ]
    );
}

#[test]
fn a_full_server_warns_refuses_growth_and_starts_with_a_smaller_limit() {
    let mut server = start(MemoryDisk::default(), 60_004);
    let mut client = server.connect();
    server.assert_ok(&mut client, &create("/a", &[0; 21_000], 0));
    assert_eq!(take_warnings(&mut server), []);
    server.assert_ok(&mut client, &create("/b", &[0; 2_000], 0));
    assert_matches!(
        take_warnings(&mut server)[..],
        [MemoryPressure::High { limit: 30_002, .. }]
    );
    for _ in 0..2 {
        server.assert_code(&mut client, &create("/c", &[0; 6_000], 0), QUOTA_EXCEEDED);
    }
    assert_matches!(
        take_warnings(&mut server)[..],
        [MemoryPressure::WritesRefused { .. }]
    );
    let metrics = server.four_letters("mntr");
    for line in [
        "zk_memory_data_limit_bytes\t30002\n",
        "zk_memory_refused_writes\t2\n",
    ] {
        assert!(metrics.contains(line), "{line}");
    }

    let mut server = start(server.into_disk(), 12_012);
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

fn take_disconnected(server: &mut Standalone) -> Vec<ConnId> {
    let conn = |warning| {
        if let MemoryPressure::Disconnected { conn, .. } = warning {
            Some(conn)
        } else {
            None
        }
    };
    take_warnings(server).into_iter().filter_map(conn).collect()
}

/// A path of 100 kB that no other client uses. The smallest pool has room for 167 watches on such
/// paths.
fn long_path(client: &Client, number: usize) -> String {
    format!("/{}-{number}{}", client.conn.0, "x".repeat(100_000))
}

/// Sets watches until the connection is closed, and returns their number.
fn watch(server: &mut Standalone, client: &mut Client, count: usize) -> usize {
    let is_set = |number: &usize| {
        let path = long_path(client, *number);
        let replies = server.ask(client, &exists(&path, true));
        assert!(replies.iter().all(|reply| reply.err() == NO_NODE));
        !replies.is_empty()
    };
    (0..count).take_while(is_set).count()
}

#[test]
fn the_client_that_leaks_watches_is_disconnected_when_another_needs_room() {
    let mut server = start(MemoryDisk::default(), BUFFER_LIMIT_MIN);
    let (mut leaking, mut modest) = (server.connect(), server.connect());
    assert_eq!(watch(&mut server, &mut leaking, 167), 167);
    assert_eq!(watch(&mut server, &mut modest, 2), 2);
    assert_eq!(take_disconnected(&mut server), [leaking.conn]);
    assert_eq!(server.closed, [leaking.conn]);
}

#[test]
fn many_small_leaks_do_not_displace_an_established_client() {
    let mut server = start(MemoryDisk::default(), BUFFER_LIMIT_MIN);
    let mut cache = server.connect();
    watch(&mut server, &mut cache, 20);
    for _ in 0..40 {
        let mut leaking = server.connect();
        watch(&mut server, &mut leaking, 5);
    }
    assert!(!server.closed.is_empty() && !server.closed.contains(&cache.conn));
}

#[test]
fn a_server_full_of_watches_has_room_for_half_as_many_from_a_failed_server() {
    let mut server = start(MemoryDisk::default(), BUFFER_LIMIT_MIN);
    let (mut resident, mut moved) = (server.connect(), server.connect());
    watch(&mut server, &mut resident, 166);
    for number in 0..83 {
        let watches = SetWatches {
            relative_zxid: 0,
            data: vec![],
            exist: vec![long_path(&moved, number).into()],
            child: vec![],
            persistent: vec![],
            persistent_recursive: vec![],
        };
        server.assert_ok(&mut moved, &Request::SetWatches(watches));
    }
    server.assert_ok(&mut resident, &get("/", true));
    assert_eq!(server.closed, []);
}

#[test]
fn the_watches_of_a_closed_connection_go_in_steps_and_make_room_for_its_successor() {
    let mut server = start(MemoryDisk::default(), BUFFER_LIMIT_MIN);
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

/// Lets 50 clients ask for a megabyte each, between two writes. Returns those that got it, and
/// those that wait.
fn start_crowd(server: &mut Standalone) -> (Vec<Client>, Vec<Client>) {
    let mut modest = server.connect();
    server.ask(&mut modest, &create("/big", &vec![0; 1_000_000], 0));
    let (mut answered, mut waiting) = (Vec::new(), Vec::new());
    for _ in 0..50 {
        let mut client = server.connect();
        let write = set("/", b"", -1);
        let bytes = [&write, &get("/big", false), &write].map(|it| client.encode(it));
        let sent = server.send(client.conn, &bytes.concat());
        match client.decode(&sent).len() {
            1 => waiting.push(client),
            _ => answered.push(client),
        }
    }
    assert_eq!(answered.len(), 18);
    server.assert_ok(&mut modest, &get_children("/", true));
    (answered, waiting)
}

#[test]
pub(crate) fn large_replies_wait_in_order_until_earlier_ones_are_read() {
    let mut server = start(MemoryDisk::default(), BUFFER_LIMIT_MIN);
    let (answered, waiting) = start_crowd(&mut server);
    let mut reader = answered[0].conn;
    for mut next in waiting {
        server.report_sent(reader, usize::MAX);
        server.run();
        assert_eq!(server.receive(&mut next)[0].err(), 0);
        reader = next.conn;
    }
    assert_eq!(server.closed, []);
}

#[test]
fn only_clients_that_stop_reading_are_disconnected_for_waiting_replies() {
    let mut server = start(MemoryDisk::default(), BUFFER_LIMIT_MIN);
    let (answered, mut waiting) = start_crowd(&mut server);
    for _ in 0..5 {
        server.report_sent(answered[0].conn, 1_000);
        server.advance(config().tick / 4);
    }
    let stalled: Vec<_> = answered[1..].iter().map(|client| client.conn).collect();
    assert_eq!(take_disconnected(&mut server), stalled);
    assert_eq!(server.receive(&mut waiting[0])[0].err(), 0);
}

#[test]
pub(crate) fn a_cached_list_equals_a_fresh_one_and_follows_changes() {
    let mut server = start(MemoryDisk::default(), BUFFER_LIMIT_MIN);
    let list = |server: &mut Standalone| {
        let mut client = server.connect();
        let bytes = client.encode(&get_children("/", false));
        server.send(client.conn, &bytes).split_off(16)
    };
    let mut writer = server.connect();
    server.assert_ok(
        &mut writer,
        &create(&format!("/{}", "x".repeat(5_000)), b"", 0),
    );
    let fresh = list(&mut server);
    assert!(server.replica.client_memory().used > 5_000);
    assert_eq!(list(&mut server), fresh);
    server.assert_ok(&mut writer, &create("/y", b"", 0));
    assert_eq!(list(&mut server).len(), fresh.len() + 5);
}

#[test]
fn large_requests_take_turns_and_stalled_ones_are_closed() {
    let mut server = start(MemoryDisk::default(), BUFFER_LIMIT_MIN);
    let value = vec![0; 1_000_000];
    let mut stalled = Vec::new();
    for _ in 0..18 {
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
    server.advance(Duration::from_millis(600));
    assert_eq!(server.receive(&mut client)[0].err(), 0);
    assert_eq!(server.closed, []);
    for (conn, bytes) in stalled {
        server.send(conn, &bytes[60_000..990_000]);
    }
    assert_eq!(server.closed.len(), 2);
}

#[test]
fn one_reply_may_exceed_the_pool() {
    let mut server = start(MemoryDisk::default(), BUFFER_LIMIT_MIN);
    let mut client = server.connect();
    for number in 0..25 {
        let path = format!("/{number}{}", "x".repeat(1_000_000));
        server.ask(&mut client, &create(&path, b"", 0));
        server.report_sent(client.conn, usize::MAX);
    }
    let list = get_children("/", false);
    let bytes = client.encode(&list);
    assert!(server.send(client.conn, &bytes).len() > 25_000_000);
    assert_eq!(server.closed, []);
}

/// A server that has missed a few writes needs a snapshot.
const SHORT_LOG: Storage = Storage {
    window_bytes_max: 1_000,
    ..NO_SNAPSHOTS
};

/// Allows 6,006 bytes of data.
const SMALL_LIMIT: u64 = 12_012;

fn restart_with(ensemble: &mut Ensemble, server: usize, limit: Option<u64>) {
    if ensemble.is_running(server) {
        ensemble.stop_server(server);
    }
    ensemble.set_memory_limit(server, limit);
    ensemble.start_server(server);
    ensemble.advance(Duration::from_secs(5));
}

/// Sets the root's value at the leader, and returns the error code.
fn write(ensemble: &mut Ensemble, bytes: usize) -> i32 {
    let leader = ensemble.leader();
    let mut client = ensemble
        .connect(leader, SessionId::NONE, &[0; 16])
        .expect("sessions always open");
    ensemble.ask(leader, &mut client, &set("/", &vec![0; bytes], -1))[0].err()
}

#[test]
fn a_small_voter_limits_only_itself_and_returns_with_more_memory() {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    let small = (ensemble.leader() + 1) % 3;
    restart_with(&mut ensemble, small, Some(SMALL_LIMIT));
    assert_eq!(write(&mut ensemble, 3_000), 0);
    assert!(ensemble.replica(small).is_serving());

    assert_eq!(write(&mut ensemble, 7_000), 0);
    let applied = ensemble.replica(small).applied();
    assert_eq!(write(&mut ensemble, 8_000), 0);
    ensemble.advance(Duration::from_secs(20));
    let replica = ensemble.replica(small);
    assert!(is_outgrown(replica) && !replica.is_serving());
    assert_eq!(replica.summary().last, applied);

    restart_with(&mut ensemble, small, Some(SMALL_LIMIT));
    assert!(is_outgrown(ensemble.replica(small)));
    restart_with(&mut ensemble, small, None);
    assert!(ensemble.replica(small).is_serving());
}

#[test]
fn an_outgrown_voter_returns_only_once_the_data_is_within_its_limit() {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    let small = (ensemble.leader() + 1) % 3;
    restart_with(&mut ensemble, small, Some(SMALL_LIMIT));
    let empty = ensemble.replica(small).show_memory().data;
    assert_eq!(write(&mut ensemble, 20_000), 0);
    let last = ensemble.replica(small).summary().last;

    // It would not withdraw at this size, but a little growth would make it.
    let bytes = usize::try_from(SMALL_LIMIT / 2 + 100 - empty).expect("it is small");
    assert_eq!(write(&mut ensemble, bytes), 0);
    ensemble.advance(Duration::from_secs(25));
    assert!(is_outgrown(ensemble.replica(small)));
    assert_eq!(ensemble.replica(small).summary().last, last);

    assert_eq!(write(&mut ensemble, 0), 0);
    ensemble.advance(Duration::from_secs(25));
    assert!(ensemble.replica(small).is_serving());
}

#[test]
fn a_small_voter_sets_the_limit_while_the_quorum_needs_it() {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    let [small, large] = [1, 2].map(|offset| (ensemble.leader() + offset) % 3);
    restart_with(&mut ensemble, small, Some(SMALL_LIMIT));
    ensemble.stop_server(large);
    ensemble.advance(Duration::from_secs(2));
    assert_eq!(write(&mut ensemble, 7_000), QUOTA_EXCEEDED);
    assert_eq!(write(&mut ensemble, 3_000), 0);
    restart_with(&mut ensemble, large, None);
    assert_eq!(write(&mut ensemble, 7_000), 0);
}

#[test]
fn servers_that_are_all_too_small_keep_serving_deletes() {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    assert_eq!(write(&mut ensemble, 20_000), 0);
    (0..3).for_each(|server| ensemble.stop_server(server));
    for server in 0..3 {
        ensemble.set_memory_limit(server, Some(SMALL_LIMIT + 100 * server as u64));
        ensemble.start_server(server);
    }
    ensemble.advance(Duration::from_secs(5));
    assert!(ensemble.replicas().all(|replica| replica.is_serving()));
    assert_eq!(write(&mut ensemble, 0), 0);
}

#[test]
fn a_small_server_does_not_install_a_snapshot_that_it_cannot_load() {
    let mut ensemble = Ensemble::start(3, SHORT_LOG, 1);
    let small = (ensemble.leader() + 1) % 3;
    ensemble.stop_server(small);
    for _ in 0..20 {
        assert_eq!(write(&mut ensemble, 20_000), 0);
    }
    for _ in 0..2 {
        restart_with(&mut ensemble, small, Some(SMALL_LIMIT));
        let replica = ensemble.replica(small);
        assert!(is_outgrown(replica) && replica.show_memory().data < SMALL_LIMIT / 2);
    }
}

fn is_outgrown(replica: &replica::Replica) -> bool {
    let reason = replica.availability().reason;
    reason.is_some_and(|reason| reason.name == "memory" && !reason.is_ready)
}
