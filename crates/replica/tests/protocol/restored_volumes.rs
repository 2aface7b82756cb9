//! A server that is ahead of its leader, because the others were restored from earlier copies.

use crate::reconfig::{add_voter, reconfig, server_line, write};
use crate::stale_members::membership;
use crate::support::*;
use replica::Notice;
use zk_types::Standing;

/// Servers 1 and 2 were restored and serve. Server 3 is stopped, and has committed `change` and
/// `/lost`.
fn restored_without(members_are_logged: bool, change: Option<&str>) -> Ensemble {
    let mut ensemble = Ensemble::start_growing(3, 3, NO_SNAPSHOTS, 1);
    let mut client = connect(&mut ensemble, 0);
    if members_are_logged {
        let line = server_line(1, "participant");
        assert_eq!(
            reconfig(&mut ensemble, 0, &mut client, Some(&line), None).0,
            0
        );
    }
    write(&mut ensemble, 0, &mut client, "/kept");
    let copies = [0, 1].map(|index| ensemble.copy_of_disk(index));
    if change.is_some() {
        assert_eq!(reconfig(&mut ensemble, 0, &mut client, change, None).0, 0);
    }
    // A record's commit is stored with the next one.
    for path in ["/lost", "/last"] {
        write(&mut ensemble, 0, &mut client, path);
    }
    (0..3).for_each(|index| ensemble.stop_server(index));
    for (index, copy) in copies.into_iter().enumerate() {
        *ensemble.disk(index) = copy;
        ensemble.start_server(index);
    }
    ensemble.wait_until_all_serve();
    ensemble
}

fn is_set_aside(notice: &Notice) -> bool {
    matches!(notice, Notice::FilesSetAside { .. })
}

#[test]
fn the_newest_copy_keeps_its_files_and_rejoins() {
    let mut ensemble = restored_without(false, None);
    ensemble.start_server(2);
    ensemble.wait_until_all_serve();
    let notices = ensemble.notices(2);
    assert_eq!(notices.iter().filter(|it| is_set_aside(it)).count(), 1);
    let replica = ensemble.replica(2);
    assert_eq!(replica.summary().standing, Standing::Member);
    assert!(replica.tree().stat("/kept").is_some() && replica.tree().stat("/lost").is_none());
    ensemble.stop_server(2);
    let mut files = ensemble.disk(2).files.values();
    assert!(files.any(|bytes| bytes.windows(5).any(|window| window == b"/lost")));
}

#[test]
fn a_server_whose_voters_the_restore_has_lost_keeps_its_files_and_stays_out() {
    for members_are_logged in [false, true] {
        let demotion = server_line(2, "observer");
        let mut ensemble = restored_without(members_are_logged, Some(&demotion));
        ensemble.start_server(2);
        ensemble.advance(TICK * 40);
        assert!(!ensemble.notices(2).iter().any(is_set_aside));
        let need = ensemble.replica(2).waiting().map(|it| it.need.name());
        assert_eq!(need, Some("history"));
    }
}

#[test]
pub(crate) fn a_server_that_is_reverted_to_a_sole_voter_overrules_no_majority() {
    for members_are_logged in [false, true] {
        let mut ensemble = Ensemble::start_growing(1, 3, NO_SNAPSHOTS, 1);
        let mut client = connect(&mut ensemble, 0);
        if members_are_logged {
            let line = server_line(1, "participant");
            let (code, _) = reconfig(&mut ensemble, 0, &mut client, Some(&line), None);
            assert_eq!(code, 0);
        }
        write(&mut ensemble, 0, &mut client, "/kept");
        let copy = ensemble.copy_of_disk(0);
        for index in [1, 2] {
            ensemble.start_server(index);
            ensemble.advance(TICK * 10);
            client = connect(&mut ensemble, 0);
            add_voter(&mut ensemble, index, &mut client);
        }
        write(&mut ensemble, 0, &mut client, "/acknowledged");
        // The leader stops last: after an election, the nonces would tell the histories apart.
        (0..3).rev().for_each(|index| ensemble.stop_server(index));
        *ensemble.disk(0) = copy;
        for index in 0..3 {
            ensemble.start_server(index);
            ensemble.advance(TICK * 20);
        }
        for index in [1, 2] {
            let replica = ensemble.replica(index);
            assert_eq!(replica.waiting(), None);
            assert!(replica.tree().stat("/acknowledged").is_some());
        }
    }
}

#[test]
pub(crate) fn a_leader_at_an_address_that_only_the_log_has_replaces_nothing() {
    let mut ensemble = restored_without(true, None);
    ensemble.set_members(2, membership(&[3], &[]));
    ensemble.start_server(2);
    ensemble.advance(TICK * 10);
    let notices = ensemble.notices(2);
    assert!(
        notices
            .iter()
            .any(|it| matches!(it, Notice::PeerRejected { .. }))
    );
    assert!(!notices.iter().any(is_set_aside));

    ensemble.stop_server(2);
    ensemble.set_members(2, membership(&[1, 2, 3], &[]));
    ensemble.start_server(2);
    ensemble.wait_until_all_serve();
}
