//! Turning a standalone server into an ensemble member, by adding `server.N` lines or `migrate.from` to its config file.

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
    for paths in [&["/foreign"][..], &[]] {
        let mut ensemble = Ensemble::start(3, STORAGE, 1);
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
        assert_eq!(ensemble.replica(0).summary().standing, Standing::Amnesiac);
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
