//! Turning a standalone server into an ensemble member, by adding `server.N` lines or
//! `migrate.from` to its config file.

use crate::reconfig::write;
use crate::stale_members::membership;
use crate::support::*;
use replica::{Migration, Notice};
use zab_core::Role;
use zk_types::Standing;

const STORAGE: Storage = Storage {
    snapshot_txns: 1_000,
    window_bytes_max: 1 << 20,
};

/// The disk of a standalone server 1 that had a session, which created these nodes.
fn standalone(paths: &[&str]) -> MemoryDisk {
    let mut server = Ensemble::start(1, STORAGE, 1);
    let mut client = connect(&mut server, 0);
    for path in paths {
        write(&mut server, 0, &mut client, path);
    }
    server.stop_server(0);
    std::mem::take(server.disk(0))
}

/// Three stopped servers with empty disks.
fn three_servers(seed: u64) -> Ensemble {
    let mut ensemble = Ensemble::start(3, STORAGE, seed);
    for index in 0..3 {
        wipe(&mut ensemble, index);
    }
    ensemble
}

fn wipe(ensemble: &mut Ensemble, index: usize) {
    ensemble.stop_server(index);
    *ensemble.disk(index) = MemoryDisk::default();
}

fn has_node(ensemble: &mut Ensemble, index: usize, path: &str) -> bool {
    ensemble.replica(index).observe().tree.stat(path).is_some()
}

fn assert_none_serves(ensemble: &mut Ensemble) {
    ensemble.advance(TICK * 40);
    let serves = |role| matches!(role, Role::Leading { .. } | Role::Following { .. });
    assert!(!ensemble.replicas().any(|replica| serves(replica.role())));
}

#[test]
pub(crate) fn a_standalone_server_grows_to_three_with_its_data_under_any_id() {
    for (seed, first) in (1..).zip(0..3) {
        let mut ensemble = three_servers(seed);
        *ensemble.disk(first) = standalone(&["/kept"]);
        for later in 1..=3 {
            ensemble.start_server((first + later) % 3);
            ensemble.advance(TICK * 4);
        }
        ensemble.wait_until_all_serve();
        assert!((0..3).all(|index| has_node(&mut ensemble, index, "/kept")));
        ensemble.stop_server(first);
        ensemble.wait_until_all_serve();
    }
}

#[test]
fn the_only_member_of_a_static_ensemble_grows_to_two_and_then_three() {
    let mut ensemble = three_servers(1);
    let mut before = 0;
    for ids in [&[1][..], &[1, 2], &[1, 2, 3]] {
        for index in (0..ids.len()).rev() {
            if index < before {
                ensemble.stop_server(index);
            }
            ensemble.set_members(index, membership(ids, &[]));
            ensemble.start_server(index);
            ensemble.advance(TICK * 4);
        }
        ensemble.wait_until_all_serve();
        let mut client = connect(&mut ensemble, 0);
        write(&mut ensemble, 0, &mut client, &format!("/{before}"));
        before = ids.len();
    }
    assert!(
        ["/0", "/1", "/2"]
            .iter()
            .all(|path| has_node(&mut ensemble, 2, path))
    );
}

#[test]
pub(crate) fn a_grown_ensemble_that_loses_two_disks_does_not_grow_again() {
    let mut ensemble = three_servers(1);
    *ensemble.disk(0) = standalone(&["/kept"]);
    (0..3).for_each(|index| ensemble.start_server(index));
    ensemble.wait_until_all_serve();
    ensemble.stop_server(0);
    wipe(&mut ensemble, 1);
    wipe(&mut ensemble, 2);
    (0..3).for_each(|index| ensemble.start_server(index));
    assert_none_serves(&mut ensemble);
}

#[test]
pub(crate) fn standalone_data_in_place_of_a_lost_disk_does_not_vote() {
    for paths in [&["/old"][..], &[]] {
        // The ensemble grows from the same data, so that the history ids are equal.
        let mut ensemble = three_servers(1);
        *ensemble.disk(0) = standalone(paths);
        (0..3).for_each(|index| ensemble.start_server(index));
        ensemble.wait_until_all_serve();
        ensemble.stop_server(2);
        ensemble.wait_until_all_serve();
        let mut client = connect(&mut ensemble, 0);
        write(&mut ensemble, 0, &mut client, "/only-on-1-and-2");
        ensemble.stop_server(1);
        ensemble.stop_server(0);
        *ensemble.disk(0) = standalone(paths);
        ensemble.start_server(2);
        ensemble.start_server(0);
        assert_none_serves(&mut ensemble);
        // Without a write it counts as empty, and so stays fresh until there is a leader.
        let expected = match paths {
            [] => Standing::Fresh,
            _ => Standing::Amnesiac,
        };
        assert_eq!(ensemble.replica(0).summary().standing, expected);
    }
}

#[test]
pub(crate) fn directories_without_a_write_count_as_empty() {
    let mut ensemble = three_servers(1);
    for (index, paths) in [&[][..], &["/kept"], &[]].into_iter().enumerate() {
        *ensemble.disk(index) = standalone(paths);
        ensemble.start_server(index);
    }
    ensemble.wait_until_all_serve();
    assert!((0..3).all(|index| has_node(&mut ensemble, index, "/kept")));

    for paths in [&[][..], &["/kept"]] {
        let mut ensemble = three_servers(1);
        *ensemble.disk(1) = standalone(paths);
        ensemble.set_migrate_from(1);
        ensemble.start_server(1);
        let is_ignored = ensemble
            .notices(1)
            .contains(&Notice::Migration(Migration::Forgettable));
        let migrates = ensemble.replica(1).migration().is_some();
        assert_eq!(
            (migrates, is_ignored),
            (paths.is_empty(), !paths.is_empty())
        );
    }
}

/// Makes a disk look as if an earlier release had written it.
fn remove_id(disk: &mut MemoryDisk) {
    let identity = wal::Wal::identity(disk)
        .ok()
        .flatten()
        .expect("a server has run");
    wal::Wal::remove_history(disk, identity).expect("this disk works");
}

/// Rewrites the history as 0.1.12 stored it: without voters, and with a standalone run, if there is
/// one, that knows whether a client wrote.
pub(crate) fn store_as_0_1_12(disk: &mut MemoryDisk, has_writes: bool) {
    type Label = (u64, u8, u32, u32);
    type Run = (Option<u64>, Option<u64>, u64);
    type History = (Option<Label>, Vec<(u32, u32)>, Option<Run>);
    let identity = wal::Wal::identity(disk).ok().flatten();
    let identity = identity.expect("a server has run");
    let bytes = wal::Wal::read_history(disk, identity).expect("this disk works");
    let mut history: History = postcard::from_bytes(&bytes).expect("it has a history");
    if let Some((_, first_write, _)) = &mut history.2 {
        first_write.take_if(|_| !has_writes);
    }
    let bytes = postcard::to_vec(&history).expect("writing to a vector cannot fail");
    wal::Wal::remove_history(disk, identity).expect("this disk works");
    wal::Wal::create_history(disk, identity, &bytes).expect("this disk works");
}

/// As [`run_standalone`], for a member under 0.1.12.
fn run_standalone_as_0_1_12(ensemble: &mut Ensemble, index: usize, paths: &[&str]) {
    store_as_0_1_12(ensemble.disk(index), false);
    run_standalone(ensemble, index, paths);
    store_as_0_1_12(ensemble.disk(index), !paths.is_empty());
}

fn reports_conflict(ensemble: &mut Ensemble, index: usize) -> bool {
    ensemble.notices(index).iter().any(is_history_conflict)
}

/// Runs a stopped server standalone, with a session that creates these nodes.
fn run_standalone(ensemble: &mut Ensemble, index: usize, paths: &[&str]) {
    let mut config = config();
    config.me = zk_types::ServerId(index as u64 + 1);
    config.seed[0] ^= u8::try_from(index).expect("a small index");
    let mut server = Standalone::start_on(std::mem::take(ensemble.disk(index)), config);
    let mut client = server.connect();
    for path in paths {
        server.assert_ok(&mut client, &create(path, b"", 0));
    }
    *ensemble.disk(index) = server.into_disk();
}

#[test]
fn two_directories_with_znodes_stop_a_bootstrap_with_or_without_ids() {
    for has_ids in [true, false] {
        let mut ensemble = three_servers(1);
        run_standalone(&mut ensemble, 0, &["/one"]);
        *ensemble.disk(1) = standalone(&["/two"]);
        if !has_ids {
            (0..2).for_each(|index| remove_id(ensemble.disk(index)));
        }
        (0..3).for_each(|index| ensemble.start_server(index));
        assert_none_serves(&mut ensemble);
        assert!((0..2).all(|index| reports_conflict(&mut ensemble, index)));
    }
}

#[test]
fn a_foreign_volume_without_an_id_wins_no_election() {
    let mut foreign = Ensemble::start(3, STORAGE, 9);
    let mut client = connect(&mut foreign, 2);
    write(&mut foreign, 2, &mut client, "/foreign");
    foreign.stop_server(2);
    remove_id(foreign.disk(2));

    let mut ensemble = Ensemble::start(3, STORAGE, 1);
    (0..3).for_each(|index| ensemble.stop_server(index));
    *ensemble.disk(2) = std::mem::take(foreign.disk(2));
    (0..3).rev().for_each(|index| ensemble.start_server(index));
    ensemble.advance(TICK * 40);
    assert!(ensemble.leader() < 2 && !has_node(&mut ensemble, 0, "/foreign"));
    assert!(reports_conflict(&mut ensemble, 2));
}

#[test]
fn data_of_0_1_12_is_scaled_to_one_server_and_back_with_its_writes() {
    let mut ensemble = Ensemble::start(3, STORAGE, 1);
    let id = ensemble
        .replica(0)
        .history_id()
        .expect("it has bootstrapped");
    (0..3).for_each(|index| ensemble.stop_server(index));
    (0..3).for_each(|index| store_as_0_1_12(ensemble.disk(index), false));
    run_standalone(&mut ensemble, 0, &["/kept"]);
    (0..3).for_each(|index| ensemble.start_server(index));
    ensemble.wait_until_all_serve();
    assert!((0..3).all(|index| has_node(&mut ensemble, index, "/kept")));
    assert!(ensemble.replicas().all(|it| it.history_id() == Some(id)));
}

#[test]
fn a_member_that_ran_standalone_under_0_1_12_rejoins_unless_it_had_writes() {
    for paths in [&[][..], &["/kept", "/last"]] {
        let mut ensemble = Ensemble::start(3, STORAGE, 1);
        let mut client = connect(&mut ensemble, 1);
        write(&mut ensemble, 1, &mut client, "/before");
        ensemble.stop_server(0);
        write(&mut ensemble, 1, &mut client, "/after");
        run_standalone_as_0_1_12(&mut ensemble, 0, paths);
        ensemble.start_server(0);
        ensemble.advance(TICK * 40);
        assert_eq!(has_node(&mut ensemble, 0, "/after"), paths.is_empty());
        assert_eq!(has_node(&mut ensemble, 0, "/kept"), !paths.is_empty());
        assert_eq!(reports_conflict(&mut ensemble, 0), !paths.is_empty());
    }
}

#[test]
fn writes_survive_an_upgrade_that_scales_to_one_server() {
    let mut ensemble = Ensemble::start(3, STORAGE, 1);
    for index in 0..3 {
        ensemble.stop_server(index);
        remove_id(ensemble.disk(index));
    }
    run_standalone(&mut ensemble, 0, &["/kept"]);
    (0..3).for_each(|index| ensemble.start_server(index));
    ensemble.wait_until_all_serve();
    assert!((0..3).all(|index| has_node(&mut ensemble, index, "/kept")));
}

/// Three stopped members. Server 3 has missed `/last`.
fn stopped_with_a_lagging_member() -> Ensemble {
    let mut ensemble = Ensemble::start(3, STORAGE, 1);
    let mut client = connect(&mut ensemble, 2);
    write(&mut ensemble, 2, &mut client, "/first");
    ensemble.stop_server(2);
    ensemble.wait_until_all_serve();
    let mut client = connect(&mut ensemble, 0);
    write(&mut ensemble, 0, &mut client, "/last");
    (0..2).for_each(|index| ensemble.stop_server(index));
    ensemble
}

#[test]
fn a_standalone_run_of_0_1_12_keeps_the_writes_that_follow_an_upgrade() {
    let mut ensemble = stopped_with_a_lagging_member();
    run_standalone_as_0_1_12(&mut ensemble, 2, &[]);
    run_standalone(&mut ensemble, 2, &["/kept"]);
    (0..3).for_each(|index| ensemble.start_server(index));
    ensemble.advance(TICK * 40);
    assert!(reports_conflict(&mut ensemble, 2) && !has_node(&mut ensemble, 2, "/last"));
    ensemble.stop_server(2);
    ensemble.set_members(2, membership(&[], &[]));
    ensemble.start_server(2);
    assert!(has_node(&mut ensemble, 2, "/kept"));
}

#[test]
fn no_member_gives_up_a_record_for_a_lagging_members_standalone_writes() {
    let mut ensemble = stopped_with_a_lagging_member();
    for (index, paths) in [&[][..], &[], &["/other"]].into_iter().enumerate() {
        run_standalone_as_0_1_12(&mut ensemble, index, paths);
    }
    (0..3).for_each(|index| ensemble.start_server(index));
    assert_none_serves(&mut ensemble);
    assert!(has_node(&mut ensemble, 1, "/last") && reports_conflict(&mut ensemble, 2));
}

#[test]
pub(crate) fn a_majority_that_ran_standalone_under_0_1_12_keeps_its_logs() {
    let mut ensemble = stopped_with_a_lagging_member();
    (0..2).for_each(|index| run_standalone_as_0_1_12(&mut ensemble, index, &[]));
    (0..3).for_each(|index| ensemble.start_server(index));
    assert_none_serves(&mut ensemble);
    for index in 0..2 {
        assert_eq!(ensemble.replica(index).summary().standing, Standing::Fresh);
        assert!(has_node(&mut ensemble, index, "/last"));
    }
}
