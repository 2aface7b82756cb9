//! Recovery of a server at its start.

use crate::support::*;
use replica::io::Input;
use replica::{Config, Notice, Replica, Settings};
use std::time::Duration;
use zk_proto::{Request, Response};
use zk_types::{Instant, Membership, Standing, WallTime};

#[test]
fn everything_acknowledged_is_there_after_a_restart() {
    let mut config = config();
    config.snapshot_txns = 20;
    config.segment_bytes = 4_096;
    let mut server = Standalone::start_on(MemoryDisk::default(), config.clone());
    let mut client = server.connect();
    for n in 0..100 {
        let path = format!("/n{n}");
        server.assert_ok(&mut client, &create(&path, path.as_bytes(), 0));
    }
    let (applied, digest) = (server.replica.applied(), server.replica.tree().digest());
    let server = server.restart(config);
    assert_eq!(server.replica.tree().digest(), digest);
    assert!(
        server.replica.applied() > applied,
        "a new epoch begins with its marker"
    );
    assert!(server.replica.sessions().contains(client.session));
}

/// Every transaction creates a node, so the tree grows as the log does.
#[test]
fn snapshot_nodes_per_txn_makes_snapshots_of_large_trees_rarer() {
    let mut taken = Vec::new();
    for nodes_per_txn in [0, 2] {
        let mut config = config();
        config.snapshot_txns = 20;
        config.snapshot_nodes_per_txn = nodes_per_txn;
        let mut server = Standalone::start_on(MemoryDisk::default(), config);
        let mut client = server.connect();
        for n in 0..400 {
            server.ask(&mut client, &create(&format!("/n{n}"), b"x", 0));
        }
        let is_taken = |event: &&Notice| matches!(event, Notice::SnapshotTaken { .. });
        taken.push(server.notices.iter().filter(is_taken).count());
    }
    let [often, seldom] = taken[..] else {
        panic!("two servers took snapshots");
    };
    assert!((20..=40).contains(&often), "{often} every 10 to 20 of 400");
    assert!(
        (4..=11).contains(&seldom),
        "{seldom}: it grew by a third to twice"
    );
}

#[test]
fn a_lone_server_refuses_a_damaged_log_and_leaves_it_for_repair() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    for n in 0..50 {
        server.ask(&mut client, &create(&format!("/n{n}"), b"x", 0));
    }
    let digest = server.replica.tree().digest();
    let mut disk = server.into_disk();
    disk.corrupt_log(1_000);
    let now = Instant::from_millis(1);
    for _ in 0..2 {
        let refused = Replica::start(config(), &mut disk, now, WallTime(0)).err();
        let message = refused.expect("it is refused").to_string();
        assert!(message.contains("nothing was changed"), "{message}");
    }
    disk.corrupt_log(1_000);
    let server = Standalone::start_on(disk, config());
    assert_eq!(server.replica.tree().digest(), digest);
}

/// Only another voter can send a voter what it lost.
#[test]
fn the_only_voter_of_an_ensemble_leaves_a_damaged_log_for_repair_too() {
    let storage = Storage {
        snapshot_txns: 1_000,
        window_bytes_max: 1 << 20,
    };
    let damaged = |voters, observers| {
        let mut ensemble = Ensemble::start_with_observers(voters, observers, storage, 1);
        let mut client = connect(&mut ensemble, 0);
        for n in 0..50 {
            crate::reconfig::write(&mut ensemble, 0, &mut client, &format!("/n{n}"));
        }
        ensemble.stop_server(0);
        ensemble.disk(0).corrupt_log(1_000);
        std::mem::take(ensemble.disk(0))
    };
    let start = |mut disk: MemoryDisk, members: &str| {
        let mut settings = Settings::from(config());
        settings.members = Membership::parse(members).expect("it is well formed");
        Replica::start(settings, &mut disk, Instant::from_millis(1), WallTime(0))
    };
    let two_voters = "server.1=a:1:2\nserver.2=b:1:2";
    // The data of a standalone server has no copy, whatever its config file lists now.
    for (observers, members) in [
        (1, "server.1=a:1:2\nserver.2=b:1:2:observer"),
        (0, two_voters),
    ] {
        let refused = start(damaged(1, observers), members).err();
        let message = refused.expect("it is refused").to_string();
        assert!(message.contains("nothing was changed"), "{message}");
    }
    let replica = start(damaged(2, 0), two_voters).expect("server 2 may have a copy");
    assert_eq!(replica.summary().standing, Standing::Amnesiac);
}

#[test]
fn a_standalone_server_with_a_hung_disk_serves_reads_and_bounds_its_writes() {
    let config = Config {
        backlog_bytes_max: 1 << 20,
        ..config()
    };
    let mut server = Standalone::start_on(MemoryDisk::default(), config);
    let mut reader = server.connect();
    let mut writers: Vec<Client> = (0..8).map(|_| server.connect()).collect();
    let data = vec![0; 1_000_000];
    let send = |server: &mut Standalone, client: &mut Client, request: &Request<'_>| {
        let bytes = client.encode(request);
        let conn = client.conn;
        server.deliver(conn, &bytes);
        server.input(Input::BatchEnd);
    };
    for client in &mut writers {
        send(&mut server, client, &set("/", &data, -1));
        server.input(Input::ClientClosed { conn: client.conn });
    }
    assert_eq!(server.closed.len(), 3, "four megabytes wait, and one more");
    for _ in 0..60 {
        server.now += Duration::from_secs(1);
        server.input(Input::Timeout);
        send(&mut server, &mut reader, &get("/", false));
    }
    let received = server.receive(&mut reader);
    assert!(received.len() == 60 && received.iter().all(|received| received.err() == 0));
    server.run();
    let received = server.ask(&mut reader, &get("/", false));
    let Response::Data { stat, .. } = received[0].response() else {
        panic!("data")
    };
    assert_eq!(stat.version, 5);
}

#[test]
fn a_log_that_is_much_longer_than_its_tree_is_followed_by_a_snapshot() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let data = vec![0; 1_000_000];
    let mut taken_after = None;
    for count in 1..=80 {
        server.ask(&mut client, &set("/", &data, -1));
        let is_taken = |event: &Notice| matches!(event, Notice::SnapshotTaken { .. });
        if taken_after.is_none() && server.notices.iter().any(is_taken) {
            taken_after = Some(count);
        }
    }
    assert_eq!(taken_after, Some(68), "more than 64 MiB");
}

/// A write that arrived with the idle commit mark would wait for its syncs.
#[test]
fn the_idle_commit_mark_avoids_a_client_that_writes_at_a_round_period() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    server.assert_ok(&mut client, &create("/a", b"", 0));
    let mut syncs_within = |hundredths: u32| {
        let before = server.syncs;
        server.advance(config().tick * hundredths / 100);
        server.syncs - before
    };
    assert_eq!([51, 10, 200].map(&mut syncs_within), [0, 2, 0]);
}

#[test]
fn each_fsync_is_timed_by_itself() {
    for (millis, is_slow) in [(700, false), (1_100, true)] {
        let mut server = Standalone::start();
        let mut client = server.connect();
        server.sync_time = Duration::from_millis(millis);
        server.assert_ok(&mut client, &create("/a", b"", 0));
        // The idle commit mark queues two syncs at once.
        server.advance(Duration::from_secs(5));
        let mut notices = server.notices.iter();
        let warns = notices.any(|it| matches!(it, Notice::SlowSync { .. }));
        assert_eq!(warns, is_slow, "{millis} ms");
    }
}
