//! Admin commands, connection statistics and restores.

use crate::support::*;
use replica::io::Input;
use replica::io::RestoreError;
use replica::{Command, Config, MetricValue, Replica, Restoration};
use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;
use wal::Disk;
use zab_core::Role;
use zk_types::Zxid;
use zk_types::{ErrorCode, SessionId};
use znode_tree::Tree;

const STORAGE: Storage = Storage {
    snapshot_txns: 1_000,
    window_bytes_max: 1 << 20,
};

/// Data and versions by path.
fn nodes(tree: &Tree) -> BTreeMap<String, (Option<Vec<u8>>, i32, i32)> {
    let mut nodes = BTreeMap::new();
    tree.each_stored(&mut |node| {
        let data = node.data.map(<[u8]>::to_vec);
        let stat = node.stat;
        nodes.insert(node.path.to_owned(), (data, stat.version, stat.cversion));
    });
    nodes
}

/// Lets a server of an ensemble restore a backup in one transaction.
pub(crate) fn restore(
    ensemble: &mut Ensemble,
    index: usize,
    backup: &Tree,
) -> Result<Zxid, RestoreError> {
    let mut restoration = Restoration::new(backup.clone(), "/").expect("every tree has a root");
    let mut rounds = 0..10_000;
    while !restoration.is_over() {
        assert!(rounds.next().is_some(), "the restoration never ends");
        let replica = ensemble.replicas().nth(index).expect("it runs");
        restoration.look(replica.tree(), 3);
    }
    let steps = restoration.take().expect("the backup is valid");
    ensemble.restore(index, steps)
}

#[test]
fn a_restore_through_any_server_is_one_transaction() {
    for asked in 0..3 {
        let mut ensemble = Ensemble::start(3, STORAGE, 7);
        let mut client = ensemble.connect(0, SessionId::NONE, &[0; 16]).unwrap();
        for path in ["/a", "/a/b", "/c"] {
            ensemble.ask(0, &mut client, &create(path, b"", 0));
        }
        ensemble.ask(0, &mut client, &set("/a", b"one", -1));
        ensemble.advance(Duration::from_millis(50));
        let backup = ensemble.replicas().next().unwrap().tree().clone();
        ensemble.ask(0, &mut client, &set("/a", b"two", -1));
        ensemble.ask(0, &mut client, &create("/surplus", b"", 0));
        ensemble.advance(Duration::from_millis(50));
        let before = ensemble.applied();
        let restored = restore(&mut ensemble, asked, &backup);
        assert_matches!(restored, Ok(zxid) if zxid.0 == before.0 + 1);
        let mut expected = nodes(&backup);
        // The counter of sequential names never goes back.
        expected.get_mut("/").unwrap().2 += 1;
        // Nor does the version of a znode that exists.
        expected.get_mut("/a").unwrap().1 = 3;
        for replica in ensemble.replicas() {
            assert_eq!(nodes(replica.tree()), expected);
        }
    }
}

#[test]
fn a_new_ensemble_continues_far_above_the_epoch_of_a_backup() {
    // The ensemble has a record with the first zxid, too.
    for backup in [Zxid(1 << 32), Zxid(0x7_0000_0009)] {
        for asked in 0..3 {
            let mut ensemble = Ensemble::start(3, STORAGE, 7);
            let mut client = ensemble.connect(0, SessionId::NONE, &[0; 16]).unwrap();
            ensemble.ask(0, &mut client, &create("/early", b"", 0));
            ensemble.advance(Duration::from_millis(50));
            let steps = vec![replica::RestoreStep::ContinueAfter(backup)];
            let first = ensemble.restore(asked, steps.clone());
            assert_eq!(first, Err(RestoreError::Unknown));
            ensemble.advance(Duration::from_secs(2));
            let zxid = ensemble.restore(asked, steps).unwrap();
            assert!(zxid.epoch().0 > backup.epoch().0 + 10_000, "{zxid}");
        }
    }
}

#[test]
fn no_epoch_is_skipped_for_a_backup_that_would_use_up_the_epochs() {
    let mut ensemble = Ensemble::start(3, STORAGE, 7);
    let mut client = ensemble.connect(0, SessionId::NONE, &[0; 16]).unwrap();
    ensemble.ask(0, &mut client, &create("/a", b"", 0));
    ensemble.advance(Duration::from_millis(50));
    let own = ensemble.applied();
    for backup in [Zxid(0x7fff_0000 << 32), Zxid(u64::MAX)] {
        let steps = vec![replica::RestoreStep::ContinueAfter(backup)];
        assert_eq!(ensemble.restore(0, steps).unwrap().epoch(), own.epoch());
    }
}

#[test]
fn a_rejected_restore_changes_nothing() {
    let mut ensemble = Ensemble::start(3, STORAGE, 7);
    let mut client = ensemble.connect(0, SessionId::NONE, &[0; 16]).unwrap();
    for path in ["/a", "/a/b"] {
        ensemble.ask(0, &mut client, &create(path, b"", 0));
    }
    ensemble.advance(Duration::from_millis(50));
    let mut backup = Restoration::new(ensemble.replicas().next().unwrap().tree().clone(), "/a/b");
    let backup = backup.as_mut().unwrap();
    let mut rounds = 0..10_000;
    while !backup.is_over() {
        assert!(rounds.next().is_some(), "the restoration never ends");
        backup.look(&Tree::new(znode_tree::TreeConfig::new([1, 1])), 1);
    }
    let steps = backup.take().unwrap();
    let before = ensemble.applied();
    // The parent is missing.
    let asked = (ensemble.leader() + 1) % 3;
    for path in ["/a/b", "/a"] {
        ensemble.ask(0, &mut client, &delete(path));
    }
    ensemble.advance(Duration::from_millis(50));
    let rejected = Err(RestoreError::Rejected(ErrorCode::NoNode));
    assert_eq!(ensemble.restore(asked, steps[1..].to_vec()), rejected);
    assert_eq!(ensemble.applied().0, before.0 + 2);
}

#[test]
fn a_snapshot_is_written_when_it_is_asked_for() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    server.ask(&mut client, &create("/a", b"", 0));
    assert_eq!(server.replica.newest_snapshot().map(|id| id.zxid), None);
    server.input(Input::Command(Command::TakeSnapshot));
    server.run();
    let newest = server.replica.newest_snapshot().unwrap();
    assert_eq!(newest.zxid, server.replica.applied());
    let file = wal::snapshot_file(newest);
    let mut disk = server.into_disk();
    let listed = disk.list().unwrap();
    assert!(listed.contains(&(file, newest.bytes)), "{listed:?}");
}

#[test]
fn take_snapshot_is_safe_while_a_snapshot_is_being_received() {
    let storage = Storage {
        snapshot_txns: 20,
        window_bytes_max: 1_000,
    };
    let mut ensemble = Ensemble::start(3, storage, 7);
    let leader = ensemble.leader();
    let lagging = (leader + 1) % 3;
    ensemble.stop_server(lagging);
    let mut client = ensemble.connect(leader, SessionId::NONE, &[0; 16]).unwrap();
    for number in 0..100 {
        let path = format!("/{number}");
        ensemble.ask(leader, &mut client, &create(&path, b"", 0));
    }
    ensemble.set_slow(Some(lagging));
    ensemble.start_server(lagging);
    let mut asked = 0;
    while !matches!(ensemble.replica(lagging).role(), Role::Following { .. }) {
        ensemble.input(lagging, Input::Command(Command::TakeSnapshot));
        ensemble.advance(Duration::from_millis(10));
        ensemble.run();
        asked += 1;
        assert!(asked < 3_000, "it catches up");
    }
    ensemble.set_slow(None);
    ensemble.run();
    let mut client = ensemble.connect(leader, SessionId::NONE, &[0; 16]).unwrap();
    ensemble.ask(leader, &mut client, &create("/last", b"", 0));
    ensemble.advance(Duration::from_millis(50));
    ensemble.input(lagging, Input::Command(Command::TakeSnapshot));
    ensemble.run();
    let newest = ensemble.replica(lagging).newest_snapshot().unwrap();
    assert_eq!(newest.zxid, ensemble.applied());
}

#[test]
fn a_connection_that_waited_for_a_slot_keeps_its_tls_flag() {
    let config = Config {
        connections_per_ip_max: 1,
        ..config()
    };
    let mut server = Standalone::start_on(MemoryDisk::default(), config);
    let before = server.connect_raw();
    let conn = server.connect_raw();
    server.input(Input::ClientEncrypted { conn });
    let shown = |server: &Standalone| {
        let connections = server.replica.client_connections().into_iter();
        connections.map(|one| one.is_encrypted).collect::<Vec<_>>()
    };
    assert_eq!(shown(&server), [false]);
    server.input(Input::ClientClosed { conn: before });
    server.run();
    assert_eq!(shown(&server), [true]);
}

#[test]
fn connections_without_tls_are_counted() {
    let mut server = Standalone::start();
    server.connect_raw();
    let conn = server.connect_raw();
    let count = |server: &Standalone| {
        let mut metrics = server.replica.metrics().into_iter();
        let found = metrics.find(|metric| metric.name == "non_mtls_local_conn_count");
        found.map(|metric| metric.value)
    };
    assert_eq!(count(&server), Some(MetricValue::Gauge(2)));
    server.input(Input::ClientEncrypted { conn });
    assert_eq!(count(&server), Some(MetricValue::Gauge(1)));
}

#[test]
fn a_session_and_its_watches_are_shown() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    server.ask(&mut client, &create("/a", b"", 0));
    server.ask(&mut client, &get("/a", true));
    let replica: &Replica = &server.replica;
    let session = client.session;
    let connections = replica.client_connections();
    assert_eq!(connections.len(), 1);
    assert_eq!(connections[0].session, Some(session));
    assert_eq!(connections[0].last_operation, "GETD");
    let by_session = replica.watches_by_session();
    assert_eq!(by_session, [(session, vec!["/a".to_owned()])]);
    assert_eq!(
        replica.watches_by_path(),
        [("/a".to_owned(), vec![session])]
    );
    assert_eq!(replica.data_watches(), [1, 1, 1]);
    let deadlines = replica.deadlines();
    let sessions: Vec<_> = deadlines
        .into_iter()
        .flat_map(|(_, sessions)| sessions)
        .collect();
    assert_eq!(sessions, [session]);
}

#[test]
fn pings_and_auth_packets_do_not_change_the_last_cxid() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let shown = |server: &Standalone| {
        let one = server.replica.client_connections().remove(0);
        let zxid = server.replica.applied().0.cast_signed();
        assert_eq!(one.last_zxid, zxid);
        (one.last_operation, one.last_cxid)
    };
    assert_eq!(shown(&server), ("SESS", 0));
    server.create_node(conn, "/a");
    let credentials = [int(0), text("digest"), text("a:b")];
    server.send(conn, &frame(AUTH_XID, AUTH, &credentials));
    assert_eq!(shown(&server), ("CREA", 1));
    server.send(conn, &frame(PING_XID, PING, &[]));
    assert_eq!(shown(&server), ("PING", 1));
}
