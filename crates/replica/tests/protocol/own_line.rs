//! Servers with `reconfigEnabled` whose config file has only their own line: by mistake, or in
//! order to grow.

use crate::growing::store_as_0_1_12;
use crate::reconfig::{add_voter, write};
use crate::stale_members::membership;
use crate::support::*;
use replica::{Need, Notice};
use std::assert_matches;
use wal::Wal;
use zab_core::Role;
use zk_types::{ServerId, Standing};

/// Three stopped members. Server 1 has missed `/last`.
fn stopped() -> Ensemble {
    let mut ensemble = Ensemble::start_growing(3, 3, NO_SNAPSHOTS, 1);
    ensemble.stop_server(0);
    ensemble.wait_until_all_serve();
    let mut client = connect(&mut ensemble, 1);
    write(&mut ensemble, 1, &mut client, "/last");
    (1..3).for_each(|index| ensemble.stop_server(index));
    ensemble
}

fn start_with(ensemble: &mut Ensemble, index: usize, voters: &[usize]) {
    if ensemble.is_running(index) {
        ensemble.stop_server(index);
    }
    ensemble.set_members(index, membership(voters, &[]));
    ensemble.start_server(index);
    ensemble.advance(TICK * 20);
}

fn start_alone(ensemble: &mut Ensemble, index: usize) {
    start_with(ensemble, index, &[index + 1]);
}

fn start_as_member(ensemble: &mut Ensemble, index: usize) {
    start_with(ensemble, index, &[1, 2, 3]);
}

#[test]
fn a_sole_voter_grows_by_config_files_after_its_first_run() {
    for was_standalone in [false, true] {
        let mut ensemble = stopped();
        (0..3).for_each(|index| *ensemble.disk(index) = MemoryDisk::default());
        if was_standalone {
            start_with(&mut ensemble, 0, &[]);
        } else {
            start_alone(&mut ensemble, 0);
        }
        let mut client = connect(&mut ensemble, 0);
        write(&mut ensemble, 0, &mut client, "/first");
        if was_standalone {
            start_alone(&mut ensemble, 0);
        }
        (0..3).for_each(|index| start_as_member(&mut ensemble, index));
        assert_all_vote_and_have(&mut ensemble, "/first");
    }
}

/// As [`stopped`], but server 1 was stopped on a new disk before it got its vote back.
fn stopped_as_amnesiac() -> Ensemble {
    let mut ensemble = stopped();
    *ensemble.disk(0) = MemoryDisk::default();
    (1..3).for_each(|index| start_as_member(&mut ensemble, index));
    ensemble.launch_server(0);
    ensemble.run_until(|it| it.replica(0).summary().durable.0 > 0);
    assert_eq!(ensemble.replica(0).summary().standing, Standing::Amnesiac);
    ensemble.stop_server(0);
    (1..3).for_each(|index| ensemble.stop_server(index));
    ensemble
}

#[test]
fn an_amnesiac_gets_its_vote_from_a_leader_or_an_operator_and_not_from_its_list() {
    for (listed, are_gone) in [(&[1][..], false), (&[1], true), (&[], false), (&[], true)] {
        let mut ensemble = stopped_as_amnesiac();
        start_with(&mut ensemble, 0, listed);
        assert!(!ensemble.replica(0).is_serving());
        let says_why = |it: &Notice| {
            matches!(
                it,
                Notice::Waiting {
                    need: Need::OtherVoters,
                    ..
                }
            )
        };
        assert!(ensemble.notices(0).iter().any(says_why));
        if are_gone {
            ensemble.stop_server(0);
            assert!(Wal::refound(ensemble.disk(0), ServerId(1)).is_err());
            assert!(Wal::refound_with_losses(ensemble.disk(0), ServerId(1)).is_ok());
            start_with(&mut ensemble, 0, listed);
            assert!(ensemble.replica(0).is_serving());
        } else {
            (0..3).for_each(|index| start_as_member(&mut ensemble, index));
            assert_all_vote_and_have(&mut ensemble, "/last");
        }
    }
}

#[test]
fn an_amnesiac_that_was_refounded_by_mistake_has_no_vote_among_the_old_members() {
    let mut ensemble = stopped_as_amnesiac();
    assert!(Wal::refound_with_losses(ensemble.disk(0), ServerId(1)).is_ok());
    (0..2).for_each(|index| start_as_member(&mut ensemble, index));
    assert!(!ensemble.replica(1).is_serving());
    start_as_member(&mut ensemble, 2);
    assert_all_vote_and_have(&mut ensemble, "/last");
}

fn assert_all_vote_and_have(ensemble: &mut Ensemble, path: &str) {
    ensemble.wait_until_all_serve();
    for replica in ensemble.replicas() {
        assert!(replica.tree().stat(path).is_some(), "{path}");
        assert_eq!(replica.summary().standing, Standing::Member);
        assert_eq!(replica.members().voters().count(), ensemble.len());
    }
}

#[test]
pub(crate) fn a_member_of_0_1_12_that_ran_alone_logs_no_members() {
    for odd in 1..3 {
        let mut ensemble = stopped();
        store_as_0_1_12(ensemble.disk(odd), false);
        start_alone(&mut ensemble, odd);
        assert!(ensemble.replica(odd).is_serving());
        // It finds no leader but the odd server.
        start_as_member(&mut ensemble, 3 - odd);
        for index in [odd, 0] {
            start_as_member(&mut ensemble, index);
        }
        assert_all_vote_and_have(&mut ensemble, "/last");
    }
}

#[test]
pub(crate) fn the_lower_of_two_that_ran_alone_logs_no_members() {
    let mut ensemble = Ensemble::start_growing(2, 2, NO_SNAPSHOTS, 1);
    // Otherwise the other would be refused like any new server.
    ensemble.give_certificate(1);
    ensemble.trust_peer_certificates(0);
    start_alone(&mut ensemble, 0);
    let mut client = connect(&mut ensemble, 0);
    write(&mut ensemble, 0, &mut client, "/alone");
    ensemble.advance(TICK * 20);
    start_with(&mut ensemble, 0, &[1, 2]);
    assert_all_vote_and_have(&mut ensemble, "/alone");
}

#[test]
fn members_that_all_lost_their_lists_wait_and_are_corrected_one_by_one() {
    let mut ensemble = stopped();
    (0..3).for_each(|index| start_alone(&mut ensemble, index));
    assert!(!ensemble.replicas().any(replica::Replica::is_serving));
    (0..3).for_each(|index| start_as_member(&mut ensemble, index));
    assert_all_vote_and_have(&mut ensemble, "/last");
}

#[test]
fn a_member_without_its_list_waits_for_the_voters_in_its_log() {
    let mut ensemble = Ensemble::start_growing(2, 3, NO_SNAPSHOTS, 1);
    ensemble.start_server(2);
    ensemble.advance(TICK * 10);
    let mut client = connect(&mut ensemble, 0);
    add_voter(&mut ensemble, 2, &mut client);
    ensemble.advance(TICK * 4);
    // The history still names the two voters with which the epoch began.
    (1..3).for_each(|index| ensemble.stop_server(index));
    start_with(&mut ensemble, 0, &[]);
    let need = ensemble.replica(0).waiting().map(|it| it.need);
    let servers = vec![ServerId(2), ServerId(3)];
    assert_eq!(need, Some(Need::FormerVoters { servers }));
}

/// It connects too late to win the election, and before the leader has an epoch to compare.
#[test]
pub(crate) fn a_member_with_writes_of_its_own_keeps_them_if_it_returns_during_an_election() {
    let mut ensemble = Ensemble::start_growing(3, 3, NO_SNAPSHOTS, 1);
    let mut client = connect(&mut ensemble, 2);
    write(&mut ensemble, 2, &mut client, "/last");
    (0..3).for_each(|index| ensemble.stop_server(index));
    store_as_0_1_12(ensemble.disk(2), false);
    // With an old session, the write is the run's only record, so nothing stores its commit.
    ensemble.set_members(2, membership(&[], &[]));
    ensemble.start_server(2);
    let resumed = ensemble.connect(2, client.session, &client.password);
    write(&mut ensemble, 2, &mut resumed.unwrap(), "/alone");
    ensemble.stop_server(2);

    (0..2).for_each(|index| ensemble.launch_server(index));
    ensemble.set_hung(Some(1));
    ensemble.advance(TICK);
    let candidate = ensemble.replica(1).summary().role;
    assert_matches!(candidate, Role::LeadingPrepare { epoch: Some(_) });
    ensemble.set_members(2, membership(&[1, 2, 3], &[]));
    ensemble.start_server(2);
    ensemble.advance(TICK);
    let leader = ServerId(2);
    assert_eq!(
        ensemble.replica(2).summary().role,
        Role::FollowingPrepare { leader }
    );
    ensemble.set_hung(None);
    ensemble.advance(TICK * 10);
    assert!((0..2).all(|index| ensemble.replica(index).is_serving()));
    let need = ensemble.replica(2).waiting().map(|it| it.need);
    assert_matches!(need, Some(Need::History { .. }));

    start_with(&mut ensemble, 2, &[]);
    assert!(ensemble.replica(2).tree().stat("/alone").is_some());
    // The advice: give up one side's data.
    ensemble.stop_server(2);
    *ensemble.disk(2) = MemoryDisk::default();
    start_as_member(&mut ensemble, 2);
    assert_all_vote_and_have(&mut ensemble, "/last");
}

#[test]
pub(crate) fn a_sole_voter_grows_with_restarts_between_any_steps() {
    for restarts in 0..1_u8 << 4 {
        let mut ensemble = Ensemble::start_growing(1, 3, NO_SNAPSHOTS, 1);
        let mut steps = 0..;
        let mut end_step = |ensemble: &mut Ensemble| {
            if steps.next().is_some_and(|step| restarts >> step & 1 == 1) {
                ensemble.stop_server(0);
                ensemble.start_server(0);
            }
            ensemble.advance(TICK * 10);
            connect(ensemble, 0)
        };
        let mut client = end_step(&mut ensemble);
        write(&mut ensemble, 0, &mut client, "/kept");
        end_step(&mut ensemble);
        ensemble.start_server(1);
        let mut client = end_step(&mut ensemble);
        add_voter(&mut ensemble, 1, &mut client);
        let mut client = end_step(&mut ensemble);
        ensemble.start_server(2);
        add_voter(&mut ensemble, 2, &mut client);
        assert_all_vote_and_have(&mut ensemble, "/kept");
    }
}

#[test]
fn a_sole_voter_grows_after_a_crash_at_any_point_of_the_first_join() {
    for deliveries in 0..60 {
        let mut ensemble = Ensemble::start_growing(1, 2, NO_SNAPSHOTS, 1);
        start_alone(&mut ensemble, 0);
        let mut client = connect(&mut ensemble, 0);
        write(&mut ensemble, 0, &mut client, "/kept");
        ensemble.launch_server(1);
        let left = std::cell::Cell::new(deliveries);
        ensemble.run_until(|_| left.replace(left.get() - 1) <= 0);
        start_alone(&mut ensemble, 0);
        let mut client = connect(&mut ensemble, 0);
        add_voter(&mut ensemble, 1, &mut client);
        ensemble.advance(TICK * 4);
        assert_all_vote_and_have(&mut ensemble, "/kept");
    }
}
