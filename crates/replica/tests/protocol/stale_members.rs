//! Servers whose members are outdated, and observers that only their own config file lists.

use crate::reconfig::{add_voter, reconfig, server_line, write};
use crate::support::*;
use quorum_proto::{Decoder, Handshake, Hello, PeerFrame, PortKind, QuorumSum};
use replica::io::{Input, Output};
use replica::{Notice, PeerPort, ReconfigRules, Replica, Settings, accepted_link};
use std::collections::VecDeque;
use std::time::Duration;
use zk_types::{Instant, Membership, ServerId, SessionId};

const STORAGE: Storage = Storage {
    snapshot_txns: 1_000,
    window_bytes_max: 1 << 20,
};

/// The members with these ids, as a config file lists them.
pub(crate) fn membership(voters: &[usize], observers: &[usize]) -> Membership {
    let voters = voters.iter().map(|id| server_line(*id, "participant"));
    let lines = voters.chain(observers.iter().map(|id| server_line(*id, "observer")));
    Membership::parse(&lines.collect::<Vec<_>>().join("\n")).expect("it is well formed")
}

fn reconfigure(ensemble: &mut Ensemble, joins: Option<&str>, leaves: Option<&str>) {
    let leader = ensemble.leader();
    let mut client = connect(ensemble, leader);
    assert_eq!(reconfig(ensemble, leader, &mut client, joins, leaves).0, 0);
    ensemble.advance(TICK * 4);
}

fn serves(ensemble: &mut Ensemble, index: usize) -> bool {
    let (_, answer) = ensemble.handshake(index, &connect_request(SessionId::NONE, &[0; 16]));
    !answer.is_empty()
}

/// Servers 1, 2 and 3 and the observer 5 ran. While 1 and 5 were down, 4 replaced 3, and now leads.
fn led_by_a_newcomer() -> Ensemble {
    let mut ensemble = Ensemble::start_growing(3, 6, STORAGE, 1);
    ensemble.set_members(4, membership(&[1, 2, 3], &[5]));
    reconfigure(&mut ensemble, Some(&server_line(5, "observer")), None);
    ensemble.start_server(4);
    ensemble.wait_until_all_serve();
    ensemble.stop_server(0);
    ensemble.stop_server(4);
    ensemble.start_server(3);
    ensemble.wait_until_all_serve();
    reconfigure(
        &mut ensemble,
        Some(&server_line(4, "participant")),
        Some("3"),
    );
    ensemble.stop_server(2);
    ensemble.stop_server(1);
    ensemble.start_server(1);
    ensemble.wait_until_all_serve();
    assert_eq!(ensemble.leader(), 3);
    ensemble
}

#[test]
pub(crate) fn servers_that_were_down_find_a_leader_that_joined_meanwhile() {
    let mut ensemble = led_by_a_newcomer();
    for index in [4, 0] {
        ensemble.start_server(index);
        ensemble.wait_until_all_serve();
        assert!(serves(&mut ensemble, index));
    }
}

#[test]
pub(crate) fn a_member_that_was_down_forms_a_quorum_with_an_unknown_new_voter() {
    let mut ensemble = led_by_a_newcomer();
    ensemble.stop_server(1);
    ensemble.start_server(0);
    ensemble.wait_until_all_serve();
    let mut client = connect(&mut ensemble, 0);
    write(&mut ensemble, 0, &mut client, "/by-1-and-4");
}

#[test]
pub(crate) fn an_observer_soon_finds_a_leader_that_it_knows_as_an_observer() {
    let mut ensemble = Ensemble::start_growing(3, 3, STORAGE, 1);
    let roles = |voter: usize| {
        let role = |id| {
            if id == voter {
                "participant"
            } else {
                "observer"
            }
        };
        [1, 2, 3].map(|id| server_line(id, role(id))).join(",")
    };
    reconfigure(&mut ensemble, Some(&roles(1)), None);
    ensemble.stop_server(1);
    reconfigure(&mut ensemble, Some(&roles(3)), None);
    ensemble.stop_server(0);
    ensemble.start_server(1);
    for _ in 0..15 {
        ensemble.advance(Duration::from_millis(100));
    }
    assert!(serves(&mut ensemble, 1));
}

#[test]
pub(crate) fn former_voters_promise_nothing_to_a_server_that_missed_their_demotion() {
    let mut ensemble = Ensemble::start_growing(5, 5, STORAGE, 1);
    ensemble.stop_server(0);
    ensemble.wait_until_all_serve();
    let demoted = [2, 3].map(|id| server_line(id, "observer")).join(",");
    reconfigure(&mut ensemble, Some(&demoted), None);
    let before = ensemble.applied().epoch();
    ensemble.stop_server(3);
    ensemble.stop_server(4);
    ensemble.start_server(0);
    ensemble.advance(TICK * 2);
    ensemble.start_server(3);
    ensemble.start_server(4);
    ensemble.wait_until_all_serve();
    assert_eq!(ensemble.applied().epoch().0, before.0 + 1);
}

#[test]
fn a_server_that_was_removed_while_it_was_down_learns_that() {
    let mut ensemble = led_by_a_newcomer();
    reconfigure(&mut ensemble, None, Some("1"));
    ensemble.start_server(0);
    ensemble.wait_until_all_serve();
    assert!(ensemble.notices(0).contains(&Notice::Removed));
    assert!(!serves(&mut ensemble, 0));
}

#[test]
fn a_new_voter_whose_file_lists_only_a_former_member_joins() {
    let mut ensemble = led_by_a_newcomer();
    reconfigure(
        &mut ensemble,
        Some(&server_line(6, "participant")),
        Some("1"),
    );
    ensemble.start_server(2);
    ensemble.wait_until_all_serve();
    ensemble.set_members(5, membership(&[1, 3, 6], &[]));
    ensemble.start_server(5);
    ensemble.wait_until_all_serve();
    assert!(serves(&mut ensemble, 5));
}

/// One voter, and a second server that has yet to start, with a certificate that the first trusts.
fn with_a_trusted_joiner() -> Ensemble {
    let mut ensemble = Ensemble::start_growing(1, 2, STORAGE, 1);
    ensemble.give_certificate(1);
    ensemble.trust_peer_certificates(0);
    ensemble.stop_server(0);
    ensemble.start_server(0);
    ensemble.wait_until_all_serve();
    ensemble
}

#[test]
pub(crate) fn an_observer_that_only_its_file_lists_serves_until_it_is_removed() {
    let mut ensemble = with_a_trusted_joiner();
    let restart = |ensemble: &mut Ensemble| {
        ensemble.stop_server(1);
        ensemble.start_server(1);
        ensemble.wait_until_all_serve();
    };
    ensemble.set_members(1, membership(&[1], &[2]));
    // The second time, a new disk reuses the id of the removed observer.
    for path in ["/first", "/second"] {
        ensemble.start_server(1);
        ensemble.wait_until_all_serve();
        let mut client = connect(&mut ensemble, 1);
        write(&mut ensemble, 1, &mut client, path);
        if path == "/first" {
            restart(&mut ensemble);
            assert!(serves(&mut ensemble, 1));
        }
        reconfigure(&mut ensemble, Some(&server_line(2, "observer")), None);
        assert!(serves(&mut ensemble, 1));
        reconfigure(&mut ensemble, None, Some("2"));
        assert!(!serves(&mut ensemble, 1));
        restart(&mut ensemble);
        assert!(!serves(&mut ensemble, 1));
        ensemble.stop_server(1);
        *ensemble.disk(1) = MemoryDisk::default();
    }
}

#[test]
fn a_joining_observer_keeps_its_clients_when_it_becomes_a_voter() {
    let mut ensemble = with_a_trusted_joiner();
    ensemble.set_members(1, membership(&[1], &[2]));
    ensemble.start_server(1);
    ensemble.wait_until_all_serve();
    let mut at_observer = connect(&mut ensemble, 1);
    let mut client = connect(&mut ensemble, 0);
    add_voter(&mut ensemble, 1, &mut client);
    write(&mut ensemble, 1, &mut at_observer, "/a");
    assert!(ensemble.notices(1).contains(&Notice::Admitted));
}

/// How server 1 of three reacts to frames on its election port.
#[derive(Debug, Default, PartialEq)]
struct Reaction {
    sent: Vec<PeerFrame>,
    is_closed: bool,
    /// The other servers that it dials.
    dialled: Vec<u64>,
}

fn react(reconfig: ReconfigRules, frames: &[PeerFrame]) -> Reaction {
    let mut settings = Settings::from(replica::Config {
        reconfig,
        ..config()
    });
    settings.members = versioned(&[1, 2, 3], 5);
    let now = Instant::from_millis(1);
    let started = Replica::start(settings, &mut MemoryDisk::default(), now, wall(now));
    let mut replica = started.expect("it starts");
    while replica.poll().is_some() {}
    let mut wire = Vec::new();
    frames.iter().for_each(|frame| frame.encode(&mut wire));
    let (link, port, bytes) = (accepted_link(1), PeerPort::Election, &wire);
    let mut reaction = Reaction::default();
    let mut decoder = Decoder::new(PortKind::Election, 1 << 20);
    let mut inputs = VecDeque::from([
        peer_accepted(link, port),
        Input::PeerBytes { link, bytes },
        Input::BatchEnd,
    ]);
    while let Some(input) = inputs.pop_front() {
        replica.step(now, wall(now), input);
        while let Some(output) = replica.poll() {
            if let Output::PeerSend { bytes, .. } = &output {
                decoder.push(bytes);
            } else if let Output::PeerClose { link: closed } = output {
                reaction.is_closed |= closed == link;
            } else if let Output::PeerDial { link, to, .. } = output {
                if to.0 > 3 {
                    reaction.dialled.push(to.0);
                } else if replica.links().is_callback(link) {
                    // Nobody answers, which admits the sender.
                    inputs.push_front(Input::PeerClosed { link });
                }
            }
        }
    }
    reaction.sent.extend(std::iter::from_fn(|| {
        decoder.next_frame().expect("they are frames")
    }));
    assert_eq!(replica.members().len(), 3, "a hint changes no members");
    reaction
}

const ENABLED: ReconfigRules = ReconfigRules::Checked { voters_min: 1 };

fn versioned(voters: &[usize], version: u64) -> Membership {
    let text = membership(voters, &[])
        .to_string()
        .replace("version=0", &format!("version={version:x}"));
    Membership::parse(&text).expect("it is well formed")
}

fn handshake(sender: u64, members_version: u64) -> PeerFrame {
    let mut handshake = Handshake::new(Hello {
        sender: ServerId(sender),
        storage: 7,
        recipient: ServerId(1),
        port: PortKind::Election,
    });
    handshake.members_version = members_version;
    handshake.quorum_sum = QuorumSum::new(&versioned(&[1, 2, 3], 5), true);
    PeerFrame::Handshake(handshake)
}

#[test]
fn members_are_sent_only_to_a_server_that_states_an_older_version() {
    let sent = |version| react(ENABLED, &[handshake(2, version)]).sent;
    assert_eq!(sent(4), [PeerFrame::Members(versioned(&[1, 2, 3], 5))]);
    assert_eq!(sent(5), []);
    assert_eq!(sent(6), [PeerFrame::MembersWanted]);
}

#[test]
pub(crate) fn an_unknown_server_needs_a_newer_membership_that_lists_both() {
    let members = |voters: &[usize], version| PeerFrame::Members(versioned(voters, version));
    let outcome = |reconfig, frames: &[PeerFrame]| {
        let reaction = react(reconfig, frames);
        (reaction.is_closed, reaction.dialled)
    };
    let good = [handshake(4, 6), members(&[1, 2, 4], 6)];
    assert_eq!(outcome(ENABLED, &good), (false, vec![4]));
    assert_eq!(outcome(ReconfigRules::Disabled, &good), (true, vec![]));
    for rejected in [
        [handshake(4, 5), members(&[1, 2, 4], 6)],
        [handshake(4, 6), members(&[2, 4], 6)],
        [handshake(4, 6), members(&[1, 5], 6)],
        [handshake(4, 6), members(&[1, 2, 4], 5)],
        [handshake(2, 5), members(&[1, 2, 4], 6)],
        [handshake(2, 6), PeerFrame::MembersWanted],
    ] {
        assert_eq!(outcome(ENABLED, &rejected), (true, vec![]), "{rejected:?}");
    }
}

#[test]
pub(crate) fn a_file_with_a_higher_version_than_the_log_does_not_hide_the_leader() {
    let mut ensemble = led_by_a_newcomer();
    reconfigure(&mut ensemble, Some(&server_line(6, "observer")), None);
    ensemble.set_members(5, versioned(&[2, 3, 6], 0x63_0000_0000));
    ensemble.start_server(5);
    ensemble.wait_until_all_serve();
    assert!(serves(&mut ensemble, 5));
}

/// Three servers with one group, after a follower was restarted with an edit in its file.
fn with_one_file_edited(edit: impl Fn(String, usize) -> String) -> Ensemble {
    let mut ensemble = Ensemble::start_growing(3, 3, STORAGE, 1);
    let lines = versioned(&[1, 2, 3], 0x63_0000_0000);
    let text = format!("group.1=1:2:3\nweight.1=1\nweight.2=1\nweight.3=1\n{lines}");
    let file = |text: &str| Membership::parse(text).expect("it is well formed");
    (0..3).for_each(|index| ensemble.stop_server(index));
    for index in 0..3 {
        ensemble.set_members(index, file(&text));
        ensemble.start_server(index);
    }
    ensemble.wait_until_all_serve();
    let follower = (ensemble.leader() + 1) % 3;
    ensemble.stop_server(follower);
    ensemble.set_members(follower, file(&edit(text, follower)));
    ensemble.start_server(follower);
    ensemble.wait_until_all_serve();
    ensemble.advance(TICK * 2);
    let notices = ensemble.notices(ensemble.leader());
    assert!(
        notices
            .iter()
            .any(|it| matches!(it, Notice::MembersDiffer { .. }))
    );
    ensemble
}

#[test]
fn another_weight_in_a_servers_own_line_is_reported_and_replaced() {
    let mut ensemble = with_one_file_edited(|text, index| {
        let key = format!("weight.{}", index + 1);
        text.replace(&format!("{key}=1"), &format!("{key}=0"))
    });
    for index in 0..3 {
        let members = ensemble.replica(index).members();
        assert!(members.iter().all(|(_, member)| member.weight == 1));
    }
}

#[test]
fn another_address_is_only_reported() {
    let mut ensemble = with_one_file_edited(|text, index| {
        text.replace(&format!("host{}", (index + 1) % 3), "elsewhere")
    });
    assert_eq!(ensemble.replica(0).members().version(), 0x63_0000_0000);
}
