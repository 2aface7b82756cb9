//! Servers that nobody has added get no data, and a reconfiguration lets them copy it first.

use crate::peer_auth::rules;
use crate::reconfig::{await_reply, reconfig, server_line, write};
use crate::stale_members::membership;
use crate::support::*;
use replica::{Need, Notice, ReadOnlyMode, ReconfigRules};
use zk_proto::{Reconfig, Request};
use zk_types::{ErrorCode, Membership, ServerId, SessionId, Standing, Zxid};

const STORAGE: Storage = Storage {
    snapshot_txns: 30,
    window_bytes_max: 1_000,
};

/// The version that clients see before the log has any members.
const FIRST_VERSION: i64 = 1 << 32;

fn adding(lines: &str, config_version: i64) -> Request<'static> {
    Request::Reconfig(Reconfig {
        joining: Some(lines.to_owned().into()),
        leaving: None,
        members: None,
        config_version,
    })
}

/// These voters with some data, and one more server that waits to be added.
fn with_a_waiting_server(voters: usize, seed: u64) -> Ensemble {
    let mut ensemble = Ensemble::start_growing(voters, voters + 1, STORAGE, seed);
    let mut client = connect(&mut ensemble, 0);
    for number in 0..50 {
        write(&mut ensemble, 0, &mut client, &format!("/{number}"));
    }
    ensemble.start_server(voters);
    ensemble.advance(TICK * 20);
    ensemble
}

fn has_data(ensemble: &mut Ensemble, index: usize) -> bool {
    ensemble.replica(index).summary().last > Zxid::ZERO
}

fn need(ensemble: &mut Ensemble, index: usize) -> Option<Need> {
    ensemble.replica(index).waiting().map(|it| it.need)
}

fn serves(ensemble: &mut Ensemble, index: usize) -> bool {
    let (_, answer) = ensemble.handshake(index, &connect_request(SessionId::NONE, &[0; 16]));
    !answer.is_empty()
}

/// Lets time pass while a client keeps its session alive.
fn advance_with(ensemble: &mut Ensemble, index: usize, client: &mut Client, ticks: u32) {
    for _ in 0..ticks {
        let bytes = client.encode_ping();
        ensemble.send(index, client.conn, &bytes);
        ensemble.advance(TICK);
    }
}

/// The error codes of the replies that have arrived, without those to pings.
fn outcomes(ensemble: &mut Ensemble, index: usize, client: &mut Client) -> Vec<i32> {
    let received = ensemble.receive(index, client).into_iter();
    let is_outcome =
        |it: &Received| matches!(it, Received::Reply { header, .. } if header.xid.0 > 0);
    received.filter(is_outcome).map(|it| it.err()).collect()
}

#[test]
fn a_server_that_nobody_has_added_gets_nothing_and_says_why() {
    for listed in [membership(&[1, 2, 3], &[4]), membership(&[1, 2, 3, 4], &[])] {
        let mut ensemble = Ensemble::start_growing(3, 4, STORAGE, 1);
        let before = ensemble.applied();
        ensemble.set_members(3, listed);
        ensemble.start_server(3);
        for _ in 0..60 {
            ensemble.advance(TICK);
            assert_eq!(need(&mut ensemble, 3), Some(Need::Membership));
        }
        assert!(!has_data(&mut ensemble, 3) && !serves(&mut ensemble, 3));
        assert!(ensemble.notices(3).contains(&Notice::Removed));
        assert_eq!(ensemble.replica(0).applied(), before, "it causes no write");
    }
}

#[test]
pub(crate) fn only_a_password_or_a_trusted_certificate_lets_a_non_member_copy() {
    for (password, has_certificate, has_trust_store, copies) in [
        (None, false, true, false),
        (None, true, false, false),
        (None, true, true, true),
        (Some("secret"), false, false, true),
    ] {
        let mut ensemble = Ensemble::start_growing(1, 2, STORAGE, 1);
        ensemble.stop_server(0);
        ensemble.set_peer_auth(0, rules(None, false));
        ensemble.set_peer_auth(1, rules(password, false));
        if has_certificate {
            ensemble.give_certificate(1);
        }
        if has_trust_store {
            ensemble.trust_peer_certificates(0);
        }
        ensemble.start_server(0);
        ensemble.start_server(1);
        ensemble.advance(TICK * 20);
        assert_eq!(has_data(&mut ensemble, 1), copies);
        assert_eq!(need(&mut ensemble, 1), Some(Need::Membership));
    }
}

#[test]
pub(crate) fn one_request_turns_one_voter_into_two() {
    for seed in 0..5 {
        let mut ensemble = with_a_waiting_server(1, seed);
        let mut client = connect(&mut ensemble, 0);
        let request = adding(&server_line(2, "participant"), FIRST_VERSION);
        let received = ensemble.ask(0, &mut client, &request);
        let reply = await_reply(&mut ensemble, 0, &mut client, received);
        assert_eq!(reply.err(), 0);
        write(&mut ensemble, 0, &mut client, "/by-both");
        assert!(serves(&mut ensemble, 1));
        assert!(ensemble.notices(1).contains(&Notice::Admitted));
    }
}

#[test]
pub(crate) fn one_request_adds_two_waiting_servers() {
    let mut ensemble = Ensemble::start_growing(1, 3, STORAGE, 1);
    for index in [2, 1] {
        ensemble.set_members(index, membership(&[1, 2, 3], &[]));
        ensemble.start_server(index);
        ensemble.advance(TICK * 2);
    }
    let mut client = connect(&mut ensemble, 0);
    let lines = [2, 3].map(|id| server_line(id, "participant")).join(",");
    assert_eq!(
        reconfig(&mut ensemble, 0, &mut client, Some(&lines), None).0,
        0
    );
    assert!(serves(&mut ensemble, 1) && serves(&mut ensemble, 2));
}

#[test]
fn a_new_observer_can_be_promoted_at_once() {
    let mut ensemble = with_a_waiting_server(1, 1);
    let mut client = connect(&mut ensemble, 0);
    for role in ["observer", "participant"] {
        let line = server_line(2, role);
        assert_eq!(
            reconfig(&mut ensemble, 0, &mut client, Some(&line), None).0,
            0
        );
    }
}

#[test]
fn a_refused_request_admits_nobody() {
    let mut ensemble = Ensemble::start_growing_with(1, 2, STORAGE, 1, &|config| {
        config.reconfig = ReconfigRules::Checked { voters_min: 1 };
    });
    ensemble.start_server(1);
    ensemble.advance(TICK * 2);
    let (mut client, line) = (connect(&mut ensemble, 0), server_line(2, "participant"));
    for (request, code) in [
        (adding(&line, -1), ErrorCode::NoAuth),
        (adding(&line, 7), ErrorCode::BadVersion),
        (
            adding(&format!("{line},server.3"), -1),
            ErrorCode::BadArguments,
        ),
    ] {
        assert_eq!(ensemble.ask(0, &mut client, &request)[0].err(), code as i32);
        advance_with(&mut ensemble, 0, &mut client, 6);
        ensemble.receive(0, &mut client);
        assert!(!has_data(&mut ensemble, 1));
    }
}

#[test]
pub(crate) fn only_the_callers_session_waits_for_a_slow_copy() {
    let mut ensemble = with_a_waiting_server(3, 1);
    let follower = (ensemble.leader() + 1) % 3;
    let mut caller = connect(&mut ensemble, follower);
    let mut other = connect(&mut ensemble, follower);
    ensemble.set_hung(Some(3));
    let request = adding(&server_line(4, "participant"), -1);
    for request in [request, create("/later", b"", 0)] {
        assert!(ensemble.ask(follower, &mut caller, &request).is_empty());
    }
    for number in 0..10 {
        advance_with(&mut ensemble, follower, &mut caller, 1);
        write(&mut ensemble, follower, &mut other, &format!("/b{number}"));
    }
    assert_eq!(outcomes(&mut ensemble, follower, &mut caller), []);
    let tree = ensemble.replica(follower).observe().tree;
    assert!(tree.stat("/later").is_none());
    ensemble.set_hung(None);
    advance_with(&mut ensemble, follower, &mut caller, 6);
    assert_eq!(outcomes(&mut ensemble, follower, &mut caller), [0, 0]);
    assert_eq!(ensemble.replica(3).summary().standing, Standing::Member);
}

#[test]
pub(crate) fn a_whole_list_that_waits_for_a_copy_undoes_no_later_change() {
    let mut ensemble = with_a_waiting_server(3, 1);
    let leader = ensemble.leader();
    let mut caller = connect(&mut ensemble, leader);
    let mut other = connect(&mut ensemble, leader);
    ensemble.set_hung(Some(3));
    let lines = [1, 2, 3, 4].map(|id| server_line(id, "participant"));
    let request = Request::Reconfig(Reconfig {
        joining: None,
        leaving: None,
        members: Some(lines.join(",").into()),
        config_version: -1,
    });
    assert!(ensemble.ask(leader, &mut caller, &request).is_empty());
    let demoted = server_line(if leader == 0 { 2 } else { 1 }, "observer");
    let (code, _) = reconfig(&mut ensemble, leader, &mut other, Some(&demoted), None);
    assert_eq!(code, 0);
    ensemble.set_hung(None);
    advance_with(&mut ensemble, leader, &mut caller, 6);
    let refused = ErrorCode::ReconfigInProgress as i32;
    assert_eq!(outcomes(&mut ensemble, leader, &mut caller), [refused]);
    let (members, _) = ensemble.replica(leader).known_members();
    assert_eq!(members.voters().count(), 2);
}

#[test]
fn the_caller_of_a_slow_copy_gets_each_ping_answered_before_its_next() {
    // As kazoo does, with a session timeout of four seconds.
    let interval = std::time::Duration::from_millis(1_200);
    // The last reply may be 200 ms older than a ping, which waits until a second after it.
    let too_early = std::time::Duration::from_millis(790);
    let mut ensemble = with_a_waiting_server(3, 1);
    let mut caller = connect(&mut ensemble, 0);
    ensemble.set_hung(Some(3));
    let request = adding(&server_line(4, "participant"), -1);
    assert!(ensemble.ask(0, &mut caller, &request).is_empty());
    for _ in 0..2 {
        let ping = caller.encode_ping();
        ensemble.send(0, caller.conn, &ping);
        ensemble.advance(too_early);
        assert!(ensemble.receive(0, &mut caller).is_empty());
        ensemble.advance(interval - too_early);
        assert!(!ensemble.receive(0, &mut caller).is_empty());
    }
}

#[test]
fn a_request_ends_if_its_server_dies_or_hangs() {
    for hangs in [false, true] {
        let mut ensemble = with_a_waiting_server(1, 1);
        if hangs {
            ensemble.set_hung(Some(1));
        } else {
            ensemble.stop_server(1);
        }
        let mut client = connect(&mut ensemble, 0);
        let request = adding(&server_line(2, "participant"), -1);
        assert!(ensemble.ask(0, &mut client, &request).is_empty());
        advance_with(&mut ensemble, 0, &mut client, 40);
        assert_eq!(
            outcomes(&mut ensemble, 0, &mut client),
            [NEW_CONFIG_NO_QUORUM]
        );
        // The invitation has ended with the request.
        assert!(!ensemble.replica(0).links().has_learner(ServerId(2)));
    }
}

#[test]
fn a_request_outlasts_an_election_during_the_copy() {
    let mut ensemble = with_a_waiting_server(3, 1);
    let leader = ensemble.leader();
    let follower = (leader + 1) % 3;
    let mut client = connect(&mut ensemble, follower);
    ensemble.set_hung(Some(3));
    let request = adding(&server_line(4, "participant"), -1);
    assert!(ensemble.ask(follower, &mut client, &request).is_empty());
    advance_with(&mut ensemble, follower, &mut client, 6);
    ensemble.set_hung(None);
    // The new quorum now needs the new server.
    ensemble.stop_server(leader);
    advance_with(&mut ensemble, follower, &mut client, 20);
    assert_eq!(outcomes(&mut ensemble, follower, &mut client), [0]);
    assert!(serves(&mut ensemble, 3));
}

#[test]
pub(crate) fn a_server_that_waits_at_another_address_gets_nothing() {
    // The last server runs as server 4, but dials for that id reach the fourth, which is down.
    let mut ensemble = Ensemble::start_growing(3, 5, STORAGE, 1);
    let own = "server.4=elsewhere:2888:3888:observer;2181";
    let lines = [1, 2, 3]
        .map(|id| server_line(id, "participant"))
        .join("\n");
    let listed = Membership::parse(&format!("{lines}\n{own}")).expect("it is well formed");
    ensemble.set_members(4, listed);
    ensemble.set_id(4, ServerId(4));
    ensemble.start_server(4);
    ensemble.advance(TICK * 4);
    let mut client = connect(&mut ensemble, 0);
    let request = adding(&server_line(4, "observer"), -1);
    assert!(ensemble.ask(0, &mut client, &request).is_empty());
    advance_with(&mut ensemble, 0, &mut client, 30);
    assert_eq!(outcomes(&mut ensemble, 0, &mut client), [0]);
    assert!(!has_data(&mut ensemble, 4));
    ensemble.stop_server(4);
    *ensemble.disk(4) = MemoryDisk::default();
    ensemble.start_server(4);
    ensemble.advance(TICK * 20);
    assert!(!has_data(&mut ensemble, 4), "a restart changes nothing");
    ensemble.start_server(3);
    ensemble.advance(TICK * 20);
    assert!(has_data(&mut ensemble, 3) && !has_data(&mut ensemble, 4));
}

#[test]
fn a_removed_server_learns_that_and_then_gets_nothing() {
    for is_down in [false, true] {
        let mut ensemble = Ensemble::start_growing_with(3, 3, STORAGE, 1, &|config| {
            config.reconfig = ReconfigRules::Checked { voters_min: 1 };
            config.skip_acl = true;
            config.sessions.read_only = ReadOnlyMode::On;
        });
        let leader = ensemble.leader();
        let removed = (leader + 1) % 3;
        if is_down {
            ensemble.stop_server(removed);
        }
        let (mut client, id) = (connect(&mut ensemble, leader), (removed + 1).to_string());
        assert_eq!(
            reconfig(&mut ensemble, leader, &mut client, None, Some(&id)).0,
            0
        );
        if is_down {
            ensemble.start_server(removed);
        }
        ensemble.advance(TICK * 2);
        let last = ensemble.replica(removed).summary().last;
        write(&mut ensemble, leader, &mut client, "/secret");
        ensemble.advance(TICK * 30);
        assert!(ensemble.notices(removed).contains(&Notice::Removed));
        assert_eq!(need(&mut ensemble, removed), Some(Need::Membership));
        assert_eq!(ensemble.replica(removed).summary().last, last);
        assert!(!ensemble.replica(removed).is_read_only());

        let mut client = connect(&mut ensemble, leader);
        let line = server_line(removed + 1, "participant");
        assert_eq!(
            reconfig(&mut ensemble, leader, &mut client, Some(&line), None).0,
            0
        );
        assert!(serves(&mut ensemble, removed));
    }
}
