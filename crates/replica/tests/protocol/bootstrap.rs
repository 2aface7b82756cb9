//! A new ensemble begins from one server's data, after `refound` or an import.
//! Source: `zab/lost-disks.md` §17.

use crate::support::*;
use replica::io::Input;
use replica::{Command, StoredState};
use session::Sessions;
use std::assert_matches;
use wal::{DataIdentity, RefoundError, Wal};
use zk_types::{
    Acl, CreateTxn, Epoch, NodeKind, ServerId, SessionId, Standing, Txn, TxnHeader, WallTime, Zxid,
};
use znode_tree::{Tree, TreeConfig};

const STORAGE: Storage = Storage {
    snapshot_txns: 5,
    window_bytes_max: 1_000,
};

/// A stopped ensemble with some znodes.
fn stopped(count: usize) -> Ensemble {
    let mut ensemble = Ensemble::start(count, STORAGE, 1);
    write(&mut ensemble, 0, "/before");
    for index in 0..count {
        ensemble.stop_server(index);
    }
    ensemble
}

/// Creates 20 znodes with the prefix `path`.
fn write(ensemble: &mut Ensemble, index: usize, path: &str) {
    let mut client = connect(ensemble, index);
    for number in 0..20 {
        let path = format!("{path}-{number}");
        let received = ensemble.ask(index, &mut client, &create(&path, b"", 0));
        assert_eq!(received[0].err(), 0, "{path}");
    }
}

fn start_all(ensemble: &mut Ensemble) {
    for index in 0..ensemble.len() {
        if !ensemble.is_running(index) {
            ensemble.start_server(index);
        }
    }
    ensemble.wait_until_all_serve();
    ensemble.advance(TICK * 4);
}

/// Checks that the servers have the nodes of `write` with this `path`.
fn assert_all_have(ensemble: &mut Ensemble, path: &str) {
    for index in 0..ensemble.len() {
        let mut client = connect(ensemble, index);
        for number in 0..20 {
            let path = format!("{path}-{number}");
            let received = ensemble.ask(index, &mut client, &get(&path, false));
            assert_eq!(received[0].err(), 0, "{path} at server {index}");
        }
    }
}

/// Checks that the ensemble survives without any one server: all three are voters.
fn assert_survives_each(ensemble: &mut Ensemble) {
    for index in 0..ensemble.len() {
        ensemble.stop_server(index);
        ensemble.wait_until_all_serve();
        write(ensemble, (index + 1) % 3, &format!("/without-{index}"));
        start_all(ensemble);
    }
}

#[test]
fn the_last_surviving_disk_can_bootstrap_a_new_ensemble() {
    for survivor in 0..3 {
        let mut ensemble = stopped(3);
        for index in (0..3).filter(|index| *index != survivor) {
            *ensemble.disk(index) = MemoryDisk::default();
        }
        let me = ServerId(u64::try_from(survivor).expect("few") + 1);
        Wal::refound(ensemble.disk(survivor), me).expect("its data is intact");
        start_all(&mut ensemble);
        assert_all_have(&mut ensemble, "/before");
        assert_survives_each(&mut ensemble);
    }
}

#[test]
fn a_server_that_ran_alone_becomes_one_of_three() {
    let mut standalone = stopped(1);
    let disk = std::mem::take(standalone.disk(0));
    let mut ensemble = stopped(3);
    for index in 0..3 {
        *ensemble.disk(index) = MemoryDisk::default();
    }
    *ensemble.disk(0) = disk;
    Wal::refound(ensemble.disk(0), ServerId(1)).expect("its data is intact");
    start_all(&mut ensemble);
    assert_all_have(&mut ensemble, "/before");
    assert_survives_each(&mut ensemble);
}

/// A standalone Apache server numbers all its transactions in epoch 0.
pub(crate) fn imported_from_standalone_apache(server: ServerId) -> MemoryDisk {
    let mut tree = Tree::new(TreeConfig::new([0; 2]));
    for number in 0..20_u8 {
        let header = TxnHeader::new(SessionId(1), Zxid(u64::from(number) + 2), WallTime(1));
        let txn = Txn::Create(CreateTxn {
            path: format!("/imported-{number}").into(),
            data: None,
            acl: Acl::open().to_vec(),
            kind: NodeKind::Persistent,
            parent_cversion: i32::from(number) + 1,
            with_stat: false,
        });
        tree.apply(&header, &txn, &mut |_| {});
    }
    let mut disk = MemoryDisk::default();
    let identity = DataIdentity {
        server,
        storage_id: 7,
    };
    let state = StoredState::new(tree, Sessions::default());
    state
        .found(&mut disk, identity, Epoch(0))
        .expect("the disk is empty");
    disk
}

#[test]
fn the_data_of_a_standalone_apache_server_bootstraps_an_ensemble() {
    for has_run_alone in [false, true] {
        let mut disk = imported_from_standalone_apache(ServerId(1));
        if has_run_alone {
            let mut standalone = stopped(1);
            *standalone.disk(0) = disk;
            start_all(&mut standalone);
            standalone.stop_server(0);
            disk = std::mem::take(standalone.disk(0));
        }
        let mut ensemble = stopped(3);
        for index in 1..3 {
            *ensemble.disk(index) = MemoryDisk::default();
        }
        *ensemble.disk(0) = disk;
        start_all(&mut ensemble);
        assert_all_have(&mut ensemble, "/imported");
        assert_survives_each(&mut ensemble);
    }
}

#[test]
fn a_repeated_import_does_not_vote_against_a_later_write() {
    let mut ensemble = stopped(3);
    *ensemble.disk(0) = imported_from_standalone_apache(ServerId(1));
    for index in 1..3 {
        *ensemble.disk(index) = MemoryDisk::default();
    }
    start_all(&mut ensemble);
    ensemble.stop_server(2);
    ensemble.wait_until_all_serve();
    write(&mut ensemble, 0, "/later");
    ensemble.stop_server(0);
    ensemble.stop_server(1);
    *ensemble.disk(0) = imported_from_standalone_apache(ServerId(1));
    ensemble.start_server(0);
    ensemble.start_server(2);
    ensemble.advance(TICK * 10);
    assert_eq!(ensemble.replica(0).summary().standing, Standing::Amnesiac);
    start_all(&mut ensemble);
    assert_all_have(&mut ensemble, "/later");
    assert_survives_each(&mut ensemble);
}

#[test]
fn the_longest_of_several_refounded_logs_wins() {
    let mut ensemble = Ensemble::start(3, STORAGE, 1);
    ensemble.stop_server(0);
    ensemble.wait_until_all_serve();
    write(&mut ensemble, 1, "/late");
    ensemble.stop_server(1);
    ensemble.stop_server(2);
    *ensemble.disk(2) = MemoryDisk::default();
    for index in 0..2 {
        let me = ServerId(u64::try_from(index).expect("few") + 1);
        Wal::refound(ensemble.disk(index), me).expect("its data is intact");
    }
    start_all(&mut ensemble);
    assert_all_have(&mut ensemble, "/late");
}

#[test]
fn servers_begin_an_ensemble_from_each_others_directories() {
    for owners in [[0, 0, 0], [1, 2, 0]] {
        let mut ensemble = stopped(3);
        let disks = owners.map(|owner| ensemble.disk(owner).clone());
        for ((index, disk), me) in disks.into_iter().enumerate().zip(1..) {
            *ensemble.disk(index) = disk;
            Wal::refound(ensemble.disk(index), ServerId(me)).expect("the data is intact");
        }
        start_all(&mut ensemble);
        assert_all_have(&mut ensemble, "/before");
        assert_survives_each(&mut ensemble);
    }
}

#[test]
fn a_refounded_server_rejoins_its_ensemble_if_that_still_runs() {
    let mut ensemble = Ensemble::start(3, STORAGE, 1);
    write(&mut ensemble, 0, "/before");
    ensemble.stop_server(2);
    Wal::refound(ensemble.disk(2), ServerId(3)).expect("its data is intact");
    write(&mut ensemble, 0, "/meanwhile");
    start_all(&mut ensemble);
    assert_all_have(&mut ensemble, "/before");
    assert_all_have(&mut ensemble, "/meanwhile");
    assert_survives_each(&mut ensemble);
}

#[test]
fn a_refounded_ensemble_skips_the_epochs_that_clients_have_seen() {
    let mut ensemble = stopped(3);
    let backup = ensemble.disk(0).clone();
    for _ in 0..3 {
        start_all(&mut ensemble);
        (0..3).for_each(|index| ensemble.stop_server(index));
    }
    start_all(&mut ensemble);
    let seen = ensemble.applied();
    (0..3).for_each(|index| ensemble.stop_server(index));
    (0..3).for_each(|index| *ensemble.disk(index) = MemoryDisk::default());
    *ensemble.disk(0) = backup;
    Wal::refound(ensemble.disk(0), ServerId(1)).expect("its data is intact");
    start_all(&mut ensemble);
    assert!(ensemble.applied() > seen);
}

#[test]
fn refound_rejects_a_corrupt_log_and_leaves_it_unchanged() {
    let storage = Storage {
        snapshot_txns: 1_000,
        ..STORAGE
    };
    let mut standalone = Ensemble::start(1, storage, 1);
    write(&mut standalone, 0, "/before");
    standalone.stop_server(0);
    standalone.disk(0).corrupt_log(200);
    let before = standalone.disk(0).clone();
    let refused = Wal::refound(standalone.disk(0), ServerId(1));
    assert_matches!(refused, Err(RefoundError::Unusable(_)));
    assert!(*standalone.disk(0) == before, "nothing is changed");
}

#[test]
fn refound_rejects_an_empty_or_amnesiac_disk() {
    let mut ensemble = Ensemble::start(3, STORAGE, 1);
    ensemble.stop_server(2);
    *ensemble.disk(2) = MemoryDisk::default();
    let refound = |ensemble: &mut Ensemble| Wal::refound(ensemble.disk(2), ServerId(3));
    assert_eq!(refound(&mut ensemble), Err(RefoundError::Empty));
    // It meets a leader, which cannot readmit it without the other follower.
    ensemble.wait_until_all_serve();
    let follower = 1 - ensemble.leader();
    ensemble.set_hung(Some(follower));
    ensemble.start_server(2);
    ensemble.advance(TICK * 4);
    ensemble.stop_server(2);
    assert_eq!(refound(&mut ensemble), Err(RefoundError::NotWhole));
}

#[test]
fn refound_rejects_a_server_that_never_joined() {
    for is_backed_up in [false, true] {
        let mut ensemble = stopped(3);
        *ensemble.disk(2) = MemoryDisk::default();
        ensemble.start_server(2);
        if is_backed_up {
            ensemble.input(2, Input::Command(Command::TakeSnapshot));
        }
        ensemble.advance(TICK * 4);
        let snapshot = ensemble.replica(2).newest_snapshot();
        assert_eq!(snapshot.is_some(), is_backed_up);
        ensemble.stop_server(2);
        let refused = Wal::refound(ensemble.disk(2), ServerId(3));
        assert_eq!(refused, Err(RefoundError::Empty));
    }
}
