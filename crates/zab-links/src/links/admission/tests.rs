//! Checks the decision for every class of input.

use super::*;
use Admission::{Admit, AdmitForNow, Answer, DropAbandoned, DropReplaced, Hold, Refuse};
use quorum_proto::Hello;
use zab_core::Conflict;

const ME: ServerId = ServerId(1);
const PEER: ServerId = ServerId(2);
const MEMBERS_VERSION: u64 = 7;

fn for_every_input(check: impl Fn(&Handshake, &View<'_>, &Admission) -> bool) {
    for claim in [
        Claim::Admitted,
        Claim::New(Contest::None),
        Claim::New(Contest::Connected),
        Claim::New(Contest::MustAnswer),
        Claim::Lost,
        Claim::Replaced,
    ] {
        for bits in 0..1_u32 << 16 {
            let bit = |index: u32| bits & (1 << index) != 0;
            let mut handshake = Handshake::new(Hello {
                sender: if bit(0) { ME } else { PEER },
                storage: 0,
                recipient: if bit(1) { ME } else { ServerId(3) },
                port: if bit(2) {
                    PortKind::Quorum
                } else {
                    PortKind::Election
                },
            });
            handshake.members_version = MEMBERS_VERSION + u64::from(bit(3));
            handshake.process.is_callback = bit(4);
            let view = View {
                me: ME,
                observes: bit(5),
                admits_non_members: bit(6),
                members_version: MEMBERS_VERSION,
                are_members_logged: bit(7),
                conflict: bit(8).then(other_history),
                moved_from: bit(9).then_some("old:2888:3888"),
                is_member: bit(10),
                is_voter: bit(11),
                is_former_peer: bit(12),
                is_expected: bit(14),
                is_unauthorised: bit(15),
                claim,
                is_abandoned: bit(13),
                wording: Wording::Server,
            };
            let admission = decide(&handshake, &view);
            assert!(
                check(&handshake, &view, &admission),
                "{handshake:?} {view:?} {admission:?}"
            );
        }
    }
}

fn other_history() -> Rejection {
    Rejection::OtherHistory {
        server: PEER,
        conflict: Conflict::Foreign,
        theirs: "a".into(),
        own: "b".into(),
    }
}

fn takes_part(admission: &Admission) -> bool {
    matches!(admission, Admit | AdmitForNow)
}

/// Whether the sender wants to take part, and has not lost a callback with this link.
fn applies(handshake: &Handshake, view: &View<'_>) -> bool {
    !handshake.process.is_callback && !matches!(view.claim, Claim::Lost | Claim::Replaced)
}

/// Whether it is also another server of this history, which has dialled the right address.
fn is_peer(handshake: &Handshake, view: &View<'_>) -> bool {
    let ids = (handshake.hello.sender, handshake.hello.recipient);
    applies(handshake, view) && view.conflict.is_none() && ids == (PEER, ME)
}

#[test]
fn no_peer_of_another_history_takes_part_or_causes_a_callback() {
    for_every_input(|_, view, admission| {
        view.conflict.is_none() || !takes_part(admission) && *admission != Hold
    });
}

#[test]
fn another_history_is_reported_before_any_other_mistake() {
    for_every_input(|handshake, view, admission| {
        let is_reported = matches!(admission, Refuse(Rejection::OtherHistory { .. }));
        is_reported == (view.conflict.is_some() && applies(handshake, view))
    });
}

#[test]
fn no_second_process_for_one_id_takes_part() {
    for_every_input(|handshake, view, admission| {
        let is_only_process = match view.claim {
            Claim::Admitted => true,
            Claim::New(contest) => {
                contest == Contest::None && !view.is_member && !view.is_voter && !view.is_expected
            }
            Claim::Lost | Claim::Replaced => false,
        };
        !takes_part(admission) || is_only_process && handshake.hello.sender != ME
    });
}

#[test]
fn a_link_that_is_misdirected_or_abandoned_takes_no_part() {
    for_every_input(|handshake, view, admission| {
        !takes_part(admission) || handshake.hello.recipient == ME && !view.is_abandoned
    });
}

#[test]
fn every_callback_is_answered_and_nothing_else() {
    for_every_input(|handshake, _, admission| {
        (*admission == Answer) == handshake.process.is_callback
    });
}

#[test]
fn a_voter_is_admitted_at_once_or_called_back() {
    for_every_input(|handshake, view, admission| {
        let is_voter = is_peer(handshake, view) && view.is_member && view.is_voter;
        let expected = if let Claim::New(_) = view.claim {
            Hold
        } else if view.is_abandoned {
            DropAbandoned
        } else {
            Admit
        };
        !is_voter || view.moved_from.is_some() || *admission == expected
    });
}

#[test]
fn a_server_without_a_vote_uses_the_election_port_of_a_voter_only_to_send_newer_members() {
    for_every_input(|handshake, view, admission| {
        let is_election = handshake.hello.port == PortKind::Election;
        let is_unknown = is_election && !view.is_voter && !(view.observes && view.is_member);
        let may_send = view.admits_non_members && handshake.members_version > MEMBERS_VERSION;
        !takes_part(admission)
            || (*admission == AdmitForNow) == is_unknown && (!is_unknown || may_send)
    });
}

#[test]
fn a_non_member_learns_only_if_it_could_join() {
    for_every_input(|handshake, view, admission| {
        let asks = handshake.hello.port == PortKind::Quorum && !view.is_member;
        let is_plain = view.claim == Claim::Admitted && !view.is_abandoned;
        let may_join = view.admits_non_members && !view.is_former_peer && !view.is_unauthorised;
        !(is_peer(handshake, view) && asks && is_plain) || (*admission == Admit) == may_join
    });
}

#[test]
fn only_an_outdated_link_is_closed_without_a_reason() {
    for_every_input(|_, view, admission| {
        (*admission != DropAbandoned || view.is_abandoned && view.claim != Claim::Replaced)
            && (*admission != DropReplaced || view.claim == Claim::Replaced)
    });
}
