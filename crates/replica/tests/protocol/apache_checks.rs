//! A server stays out while its ensemble may lack the data of the Apache ensemble that it replaces.

use crate::bootstrap::imported_from_standalone_apache;
use crate::migration::created;
use crate::starting_over::apache_synchronisation;
use crate::support::*;
use apache_peer::{Kind, Packet};
use ops_core::finish::CUTOVER_ZNODE;
use replica::{Need, StoredState};
use std::time::Duration;
use zk_types::{ServerId, Zxid};
use znode_tree::TreeConfig;

const STORAGE: Storage = Storage {
    snapshot_txns: 5,
    window_bytes_max: 1_000,
};

fn need(ensemble: &mut Ensemble, index: usize) -> Option<Need> {
    ensemble.replica(index).waiting().map(|it| it.need)
}

fn restart_all(ensemble: &mut Ensemble) {
    (0..ensemble.len()).for_each(|index| ensemble.stop_server(index));
    (0..ensemble.len()).for_each(|index| ensemble.start_server(index));
}

fn restart_empty(ensemble: &mut Ensemble, index: usize, last_apache_zxid: Option<Zxid>) {
    ensemble.stop_server(index);
    *ensemble.disk(index) = MemoryDisk::default();
    ensemble.set_last_apache_zxid(index, last_apache_zxid);
    ensemble.start_server(index);
}

/// The first server has an import, and the others' Apache files end `lead` zxids after it. Also
/// returns the import's zxid.
fn imported(lead: u64) -> (Ensemble, Zxid) {
    let mut disk = imported_from_standalone_apache(ServerId(1));
    let state = StoredState::read(&mut disk.clone(), TreeConfig::new([1, 2]));
    let last = state.expect("it is whole").tree.last_zxid();
    let mut ensemble = Ensemble::start(3, STORAGE, 1);
    for index in 0..3 {
        ensemble.stop_server(index);
        *ensemble.disk(index) = std::mem::take(&mut disk);
        ensemble.set_last_apache_zxid(index, (index > 0).then_some(Zxid(last.0 + lead)));
    }
    (0..3).for_each(|index| ensemble.start_server(index));
    (ensemble, last)
}

#[test]
pub(crate) fn servers_that_are_ahead_of_the_import_do_not_join_it() {
    // With the second lead, Apache's epoch is one that the new ensemble uses too.
    for lead in [1, 1 << 32] {
        let (mut ensemble, imported) = imported(lead);
        let own = Zxid(imported.0 + lead);
        ensemble.advance(TICK * 30);
        assert_eq!(
            need(&mut ensemble, 1),
            Some(Need::NewerImport { own, imported })
        );
        for _ in 0..3 {
            assert!(!ensemble.replicas().any(|it| it.is_serving()));
            restart_all(&mut ensemble);
            ensemble.advance(TICK * 30);
        }
        // The operator moves the files away.
        (1..3).for_each(|index| ensemble.set_last_apache_zxid(index, None));
        restart_all(&mut ensemble);
        ensemble.wait_until_all_serve();
    }
}

#[test]
fn a_server_that_is_level_with_the_import_joins_at_once_or_much_later() {
    let (mut ensemble, imported) = imported(0);
    for _ in 0..4 {
        ensemble.wait_until_all_serve();
        (0..6).for_each(|_| _ = connect(&mut ensemble, 0));
        restart_all(&mut ensemble);
    }
    ensemble.wait_until_all_serve();
    restart_empty(&mut ensemble, 2, Some(imported));
    ensemble.wait_until_all_serve();
}

#[test]
fn apache_files_do_not_matter_to_an_ensemble_that_was_not_imported() {
    let mut ensemble = Ensemble::start(3, STORAGE, 1);
    (0..40).for_each(|_| _ = connect(&mut ensemble, 0));
    restart_empty(&mut ensemble, 2, Some(Zxid(99 << 32 | 1)));
    ensemble.wait_until_all_serve();
}

/// Servers with their own data that were just restarted with `migrate.from`. Also returns all that
/// an old leader without a cutover sends, and the packet of its cutover.
fn tried_out(count: usize, listens: bool) -> (Ensemble, Vec<u8>, Vec<u8>) {
    let mut ensemble = Ensemble::start(count, STORAGE, 1);
    let mut client = connect(&mut ensemble, 0);
    ensemble.ask(0, &mut client, &create("/trial", b"", 0));
    let old = apache_synchronisation(ensemble.replica(0));
    let (zxid, mut cutover) = (Zxid(ensemble.replica(0).applied().0 + 1), Vec::new());
    Packet::new(Kind::Inform, zxid, Some(&created(zxid.0, 0, CUTOVER_ZNODE))).write(&mut cutover);
    ensemble.set_old_leader_listens(listens);
    (0..count).for_each(|index| ensemble.set_migrate_from(index));
    restart_all(&mut ensemble);
    ensemble.advance(TICK / 10);
    (ensemble, old, cutover)
}

#[test]
fn data_that_was_never_migrated_is_not_served_however_slow_the_old_leader_is() {
    for count in [1, 3] {
        let (mut ensemble, old, _) = tried_out(count, true);
        let (first, rest) = old.split_at(old.len() / 2);
        for (bytes, expected) in [(first, Need::OldEnsemble), (rest, Need::Cutover)] {
            (0..count).for_each(|index| ensemble.send_from_old_leader(index, bytes));
            ensemble.advance(TICK * 4);
            for index in 0..count {
                assert_eq!(need(&mut ensemble, index), Some(expected.clone()));
                assert!(!ensemble.replica(index).is_serving());
            }
        }
    }
}

#[test]
fn a_server_stops_serving_when_the_old_ensemble_answers_late() {
    let (mut ensemble, old, _) = tried_out(3, false);
    ensemble.wait_until_all_serve();
    let client = connect(&mut ensemble, 0);
    ensemble.set_old_leader_listens(true);
    ensemble.advance(TICK * 2);
    ensemble.send_from_old_leader(0, &old);
    assert_eq!(need(&mut ensemble, 0), Some(Need::Cutover));
    assert!(!ensemble.is_open(0, client.conn));
}

#[test]
fn an_empty_server_does_not_serve_the_data_of_a_trial() {
    let mut ensemble = Ensemble::start(3, STORAGE, 1);
    let old = apache_synchronisation(ensemble.replica(0));
    ensemble.set_migrate_from(2);
    restart_empty(&mut ensemble, 2, None);
    ensemble.wait_until_all_serve();
    ensemble.set_old_leader_listens(true);
    ensemble.advance(TICK * 2);
    ensemble.send_from_old_leader(2, &old);
    assert_eq!(need(&mut ensemble, 2), Some(Need::Cutover));
}

#[test]
fn observers_spread_over_the_followers_in_the_first_term_after_a_cutover() {
    let (_, old, cutover) = tried_out(1, true);
    let mut ensemble = Ensemble::start_with_observers(3, 2, STORAGE, 1);
    ensemble.use_observer_masters();
    ensemble.set_old_leader_listens(true);
    (0..5).for_each(|index| ensemble.stop_server(index));
    for index in 0..5 {
        *ensemble.disk(index) = MemoryDisk::default();
        ensemble.set_migrate_from(index);
        ensemble.start_server(index);
    }
    ensemble.advance(TICK / 10);
    (0..5).for_each(|index| ensemble.send_from_old_leader(index, &old));
    (0..5).for_each(|index| ensemble.send_from_old_leader(index, &cutover));
    ensemble.advance(TICK * 10);
    assert!(ensemble.replicas().all(|it| it.is_serving()));
    let leader = ensemble.leader();
    assert_eq!(ensemble.replica(leader).summary().learners.len(), 2);
}

/// A server that has had a cutover. Also returns what `tried_out` does.
fn migrated() -> (Ensemble, Vec<u8>, Vec<u8>) {
    let (mut ensemble, old, cutover) = tried_out(1, true);
    restart_empty(&mut ensemble, 0, None);
    ensemble.advance(TICK / 10);
    ensemble.send_from_old_leader(0, &[&old[..], &cutover].concat());
    ensemble.wait_until_all_serve();
    (ensemble, old, cutover)
}

#[test]
fn a_migrated_server_restarts_within_a_tick_whether_or_not_the_old_ensemble_runs() {
    let (mut ensemble, old, cutover) = migrated();
    let whole = [&old[..], &cutover].concat();
    let rest = TICK - TICK / 10;
    for (answer, wait) in [
        (None, rest),
        (Some(&[][..]), rest),
        (Some(&whole[..]), Duration::ZERO),
    ] {
        ensemble.set_old_leader_listens(answer.is_some());
        restart_all(&mut ensemble);
        ensemble.advance(TICK / 10);
        if let Some(bytes) = answer.filter(|it| !it.is_empty()) {
            ensemble.send_from_old_leader(0, bytes);
        }
        ensemble.advance(wait);
        assert!(ensemble.replica(0).is_serving());
    }
}

#[test]
fn data_from_a_rehearsal_is_not_served_while_a_snapshot_arrives() {
    let (mut ensemble, old, _) = migrated();
    restart_all(&mut ensemble);
    ensemble.advance(TICK / 10);
    let (first, rest) = old.split_at(old.len() / 2);
    for (bytes, expected) in [(first, Need::OldEnsemble), (rest, Need::Cutover)] {
        ensemble.send_from_old_leader(0, bytes);
        ensemble.advance(TICK * 4);
        assert_eq!(need(&mut ensemble, 0), Some(expected));
        assert!(!ensemble.replica(0).is_serving());
    }
}
