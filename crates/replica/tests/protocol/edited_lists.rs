//! Servers whose `server.N` lines are edited without a reconfiguration, or whose old disks return.

use crate::reconfig::write;
use crate::stale_members::membership;
use crate::support::*;
use replica::{Need, Replica};
use wal::Wal;
use zk_types::{ServerId, Standing};

fn restart_with(ensemble: &mut Ensemble, index: usize, voters: &[usize]) {
    if ensemble.is_running(index) {
        ensemble.stop_server(index);
    }
    ensemble.set_members(index, membership(voters, &[]));
    ensemble.start_server(index);
    ensemble.advance(TICK * 10);
}

fn write_at(ensemble: &mut Ensemble, index: usize, path: &str) {
    let mut client = connect(ensemble, index);
    write(ensemble, index, &mut client, path);
}

fn assert_waits_for(ensemble: &mut Ensemble, index: usize, servers: &[u64]) {
    let servers = servers.iter().copied().map(ServerId).collect();
    let need = ensemble.replica(index).waiting().map(|it| it.need);
    assert_eq!(need, Some(Need::FormerVoters { servers }));
}

fn assert_all_serve_with(ensemble: &mut Ensemble, paths: &[&str]) {
    ensemble.wait_until_all_serve();
    ensemble.advance(TICK * 2);
    for replica in ensemble.replicas() {
        assert_eq!(replica.summary().standing, Standing::Member);
        assert!(paths.iter().all(|it| replica.tree().stat(it).is_some()));
    }
}

#[test]
pub(crate) fn five_servers_become_three_once_all_three_have_the_list() {
    let mut ensemble = Ensemble::start(5, NO_SNAPSHOTS, 1);
    (0..2).for_each(|index| restart_with(&mut ensemble, index, &[1, 2, 3]));
    assert_waits_for(&mut ensemble, 0, &[3, 4, 5]);
    write_at(&mut ensemble, 4, "/old-side");
    ensemble.stop_server(2);
    (3..5).for_each(|index| ensemble.stop_server(index));
    restart_with(&mut ensemble, 2, &[1, 2, 3]);
    assert_all_serve_with(&mut ensemble, &["/old-side"]);
    // The former voters are forgotten, so two of three are enough.
    ensemble.stop_server(2);
    (0..2).for_each(|index| restart_with(&mut ensemble, index, &[1, 2, 3]));
    assert_all_serve_with(&mut ensemble, &["/old-side"]);
}

#[test]
pub(crate) fn two_servers_become_one_only_on_the_lower_id() {
    for listed in [&[1][..], &[]] {
        let mut ensemble = Ensemble::start(2, NO_SNAPSHOTS, 1);
        restart_with(&mut ensemble, 1, &[2]);
        restart_with(&mut ensemble, 0, listed);
        assert_waits_for(&mut ensemble, 1, &[1]);
        write_at(&mut ensemble, 0, "/alone");
        (0..2).for_each(|index| restart_with(&mut ensemble, index, &[1, 2]));
        assert_all_serve_with(&mut ensemble, &["/alone"]);
    }
}

#[test]
pub(crate) fn a_member_without_its_list_waits_and_changes_nothing() {
    for listed in [&[1][..], &[]] {
        let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
        ensemble.stop_server(0);
        ensemble.wait_until_all_serve();
        write_at(&mut ensemble, 1, "/meanwhile");
        restart_with(&mut ensemble, 0, listed);
        assert_waits_for(&mut ensemble, 0, &[2, 3]);
        // It still has its vote.
        ensemble.stop_server(2);
        restart_with(&mut ensemble, 0, &[1, 2, 3]);
        assert_all_serve_with(&mut ensemble, &["/meanwhile"]);
    }
}

#[test]
fn one_server_grows_back_with_kept_and_with_empty_disks() {
    for kept in [[true, true], [true, false], [false, true], [false, false]] {
        let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
        ensemble.stop_server(2);
        (0..2).for_each(|index| restart_with(&mut ensemble, index, &[1, 2]));
        write_at(&mut ensemble, 0, "/two");
        ensemble.stop_server(1);
        restart_with(&mut ensemble, 0, &[1]);
        for (index, is_kept) in (1..).zip(kept) {
            if !is_kept {
                *ensemble.disk(index) = MemoryDisk::default();
            }
            restart_with(&mut ensemble, index, &[1, 2, 3]);
        }
        assert_eq!(ensemble.replicas().filter(|it| it.is_serving()).count(), 1);
        write_at(&mut ensemble, 0, "/one");
        restart_with(&mut ensemble, 0, &[1, 2, 3]);
        assert_all_serve_with(&mut ensemble, &["/two", "/one"]);
    }
}

#[test]
pub(crate) fn refound_goes_on_without_the_former_voters() {
    for listed in [&[1][..], &[], &[1, 2]] {
        let mut ensemble = Ensemble::start(5, NO_SNAPSHOTS, 1);
        let mut client = connect(&mut ensemble, 0);
        write(&mut ensemble, 0, &mut client, "/kept");
        (0..5).for_each(|index| ensemble.stop_server(index));
        assert!(Wal::refound(ensemble.disk(0), ServerId(1)).is_ok());
        if listed.len() > 1 {
            *ensemble.disk(1) = MemoryDisk::default();
            ensemble.set_members(0, membership(listed, &[]));
            ensemble.set_members(1, membership(listed, &[]));
            ensemble.start_server(1);
        }
        ensemble.set_members(0, membership(listed, &[]));
        ensemble.start_server(0);
        assert_all_serve_with(&mut ensemble, &["/kept"]);
        assert!(
            ensemble
                .connect(0, client.session, &client.password)
                .is_some()
        );
    }
}

#[test]
pub(crate) fn a_replaced_disk_has_no_vote_when_it_comes_back() {
    let mut ensemble = Ensemble::start(3, NO_SNAPSHOTS, 1);
    ensemble.stop_server(0);
    let old = std::mem::take(ensemble.disk(0));
    restart_with(&mut ensemble, 0, &[1, 2, 3]);
    assert_all_serve_with(&mut ensemble, &[]);
    ensemble.stop_server(1);
    ensemble.wait_until_all_serve();
    write_at(&mut ensemble, 2, "/last");
    ensemble.stop_server(0);
    ensemble.stop_server(2);
    *ensemble.disk(0) = old;
    (0..2).for_each(|index| restart_with(&mut ensemble, index, &[1, 2, 3]));
    assert!(!ensemble.replicas().any(Replica::is_serving));
    assert_eq!(ensemble.replica(0).summary().standing, Standing::Amnesiac);
    restart_with(&mut ensemble, 2, &[1, 2, 3]);
    assert_all_serve_with(&mut ensemble, &["/last"]);
}
