//! Role transitions: dialling and leaving a leader, losing support, and closing a role's links.

use super::at_leader::{connect, elected, leading, link, send_ack_epoch, send_info};
use super::*;
use crate::interface::Role;
use crate::io::Note;
use crate::message::{Notification, PeerState, Vote};
use core::assert_matches;

pub(super) fn votes(state: PeerState, round: u64, leader: u64) -> Notification {
    Notification {
        vote: Some(Vote {
            epoch: Epoch(1),
            zxid: z(1, 1),
            leader: ServerId(leader),
        }),
        round,
        state,
        standing: Standing::Member,
    }
}

impl Machine {
    pub(super) fn receive_vote(&mut self, from: u64, notification: Notification) {
        let from = ServerId(from);
        self.step(Input::Notification { from, notification });
    }

    pub(super) fn role(&self) -> Role {
        self.zab.summary().role
    }

    fn dials(&mut self) -> Vec<ServerId> {
        select!(self.take_outputs(), Output::Dial { peer, .. } => peer)
    }

    fn until_deadline(&self) -> Duration {
        let until_deadline = self.zab.next_deadline().expect("a timer is set");
        until_deadline.since(self.now)
    }
}

fn looking() -> Machine {
    let member = promise(1, Standing::Member);
    let mut machine = Machine::new(config(2, 3), recovered(&[z(1, 0), z(1, 1)], member));
    machine.take_outputs();
    machine
}

/// Follows server 1 over the first dialled link.
fn following() -> (Machine, LinkId) {
    let mut machine = looking();
    let link = machine.connect_to_leader();
    machine.take_outputs();
    (machine, link)
}

#[test]
fn a_follower_in_discovery_leaves_a_server_that_reports_not_leading() {
    let (machine, link) = following();
    let round = machine.zab.summary().round;
    for (from, vote, leaves) in [
        (1, votes(PeerState::Looking, round + 1, 1), true),
        (1, votes(PeerState::Following, round, 3), true),
        (1, votes(PeerState::Looking, round, 1), false),
        (1, votes(PeerState::Leading, round + 1, 1), false),
        (3, votes(PeerState::Looking, round + 1, 3), false),
        (3, votes(PeerState::Following, round + 1, 1), false),
    ] {
        let mut machine = machine.clone();
        machine.receive_vote(from, vote);
        assert_eq!(machine.role() == Role::Looking, leaves, "{from}: {vote:?}");
        let closed = std::vec![(link, CloseReason::RoleEnded)];
        assert_eq!(machine.closed() == closed, leaves);
    }
    let mut has_epoch = machine;
    has_epoch.recv(link, Message::LeaderInfo { epoch: Epoch(2) });
    has_epoch.receive_vote(1, votes(PeerState::Looking, round + 1, 1));
    assert_ne!(has_epoch.role(), Role::Looking, "now only the link matters");
}

#[test]
fn a_follower_accepts_leader_messages_only_on_its_dialled_link() {
    let (mut machine, link) = following();
    machine.recv(LinkId(77), Message::Diff);
    let peer = ServerId(3);
    machine.step(Input::Connected {
        link: LinkId(77),
        peer,
    });
    let closed = [(LinkId(77), CloseReason::RoleEnded)];
    assert_eq!(machine.closed(), closed);
    let mut dialling = looking();
    dialling.suggest(1);
    dialling.take_outputs();
    dialling.recv(link, Message::Diff);
    assert_eq!(dialling.closed(), []);
}

#[test]
fn a_follower_disconnects_from_a_silent_leader() {
    let (mut machine, link) = following();
    machine.wait(TICK * 10 - Duration::from_millis(1));
    machine.step(Input::Timeout);
    assert_ne!(machine.role(), Role::Looking);
    machine.wait(Duration::from_millis(1));
    machine.step(Input::Timeout);
    assert_eq!(machine.role(), Role::Looking);
    assert_eq!(machine.closed()[0], (link, CloseReason::Silence));
}

#[test]
fn a_refused_dial_is_retried_with_backoff_until_the_timeout() {
    let mut machine = looking();
    let start = machine.now;
    machine.suggest(1);
    let mut dialled = Vec::new();
    let mut turn = bound("the follower never gives up");
    while machine.role() != Role::Looking {
        turn();
        for _ in machine.dials() {
            dialled.push(machine.now.since(start).as_millis());
            let link = LinkId(dialled.len() as u64);
            machine.step(Input::Disconnected { link });
        }
        machine.now += machine.until_deadline();
        machine.step(Input::Timeout);
    }
    assert_eq!(dialled, [0, 20, 60, 140, 300, 500, 700, 900]);
    assert_eq!(machine.now.since(start), TICK * 10);
}

#[test]
fn repeated_failures_delay_dialling_the_same_leader_only() {
    let mut machine = looking();
    let mut links = 0;
    let mut fail = |machine: &mut Machine, leader: u64| {
        machine.take_outputs();
        machine.suggest(leader);
        let mut pause = Duration::ZERO;
        if machine.dials().is_empty() {
            pause = machine.until_deadline();
            machine.wait(pause);
            machine.step(Input::Timeout);
        }
        links += 1;
        let (link, peer) = (LinkId(links), ServerId(leader));
        machine.step(Input::Connected { link, peer });
        machine.step(Input::Disconnected { link });
        assert_eq!(machine.role(), Role::Looking);
        pause.as_micros()
    };
    let pauses: Vec<u128> = (0..9).map(|_| fail(&mut machine, 1)).collect();
    assert_eq!(pauses[..3], [0, 0, 0]);
    let least = [20, 40, 80, 160, 250, 250].map(|millis| millis * 1000);
    for (pause, least) in pauses[3..].iter().zip(least) {
        assert!((least..=least * 5 / 4).contains(pause), "{pauses:?}");
    }
    assert_ne!(pauses[3..], least, "pauses have jitter");
    assert_eq!(fail(&mut machine, 3), 0);
    assert_eq!(fail(&mut machine, 1), 0, "others failed since");
}

#[test]
fn losing_support_ends_a_term_before_it_is_established() {
    for ((state, rounds_ahead, leader), ends) in [
        ((PeerState::Following, 0, 4), true),
        ((PeerState::Leading, 0, 4), true),
        ((PeerState::Looking, 1, 4), true),
        ((PeerState::Looking, 0, 1), false),
        ((PeerState::Following, 0, 1), false),
    ] {
        let mut machine = elected(5);
        let round = machine.zab.summary().round;
        let vote = votes(state, round + rounds_ahead, leader);
        for from in [3, 4] {
            machine.receive_vote(from, vote);
            assert_ne!(machine.role(), Role::Looking, "there is a quorum left");
        }
        let mut linked = machine.clone();
        connect(&mut linked, 5);
        linked.receive_vote(5, vote);
        assert_ne!(linked.role(), Role::Looking, "server 5 is connected");
        machine.take_outputs();
        machine.receive_vote(5, vote);
        assert_eq!(machine.role() == Role::Looking, ends, "{vote:?}");
        let note = Output::Note(Note::QuorumLost);
        let notes = std::format!("{:?}", machine.take_outputs());
        assert!(!notes.contains(&std::format!("{note:?}")));
    }
}

#[test]
fn an_established_leader_reports_a_lost_quorum() {
    let mut machine = leading();
    machine.step(Input::Disconnected { link: link(2) });
    assert_eq!(machine.role(), Role::Looking);
    let is_note = |output: &Output| matches!(output, Output::Note(Note::QuorumLost));
    assert!(machine.take_outputs().iter().any(is_note));
}

#[test]
fn learners_that_connect_during_an_election_are_kept_only_by_the_winner() {
    let mut machine = looking();
    for peer in [1, 3] {
        connect(&mut machine, peer);
    }
    machine.step(Input::Disconnected { link: link(3) });
    let mut leads = machine.clone();
    leads.suggest(2);
    let learners = leads.zab.summary().learners;
    let servers: Vec<ServerId> = learners.iter().map(|learner| learner.server).collect();
    assert_eq!(servers, [ServerId(1)]);
    machine.suggest(3);
    assert_eq!(machine.closed(), [(link(1), CloseReason::RoleEnded)]);
}

#[test]
fn looking_voters_are_notified_of_the_new_leader_unless_connected() {
    for connects in [false, true] {
        let mut machine = elected(3);
        let round = machine.zab.summary().round;
        machine.take_outputs();
        machine.receive_vote(3, votes(PeerState::Looking, round, 3));
        let notified = |machine: &mut Machine| {
            let notified = |output: &Output| {
                matches!(
                    output,
                    Output::Notify {
                        to: ServerId(3),
                        ..
                    }
                )
            };
            machine.take_outputs().into_iter().filter(notified).count()
        };
        assert_eq!(notified(&mut machine), 1);
        if connects {
            send_info(&mut machine, 3, promise(1, Standing::Member));
        }
        send_info(&mut machine, 2, promise(1, Standing::Member));
        send_ack_epoch(&mut machine, 2);
        machine.recv(link(2), Message::Ack { zxid: z(2, 0) });
        assert_matches!(machine.role(), Role::Leading { .. });
        assert_eq!(notified(&mut machine), usize::from(!connects));
    }
}

#[test]
fn while_it_looks_a_server_votes_for_itself() {
    let vote = looking().zab.summary().vote.expect("it may vote");
    assert_eq!((vote.leader, vote.zxid), (ServerId(2), z(1, 1)));
}

/// Server 2 of five, which has a quorum of votes in reach. Its candidate, server 5, never wins.
/// Returns its outputs of a minute.
fn with_a_candidate_that_never_wins(learner: u64) -> (Machine, Vec<Output>) {
    let log = recovered(&[z(1, 0), z(1, 1)], promise(1, Standing::Member));
    let mut machine = Machine::new(config(2, 5), log);
    let end = machine.now + Duration::from_secs(60);
    let mut outputs = Vec::new();
    send_info(&mut machine, learner, promise(1, Standing::Member));
    let mut turn = bound("timers keep expiring, but time stands still");
    while machine.now < end {
        turn();
        let round = machine.zab.summary().round;
        machine.receive_vote(5, votes(PeerState::Looking, round, 5));
        for follower in [3, 4] {
            machine.receive_vote(follower, votes(PeerState::Following, 1, 1));
        }
        machine.wait(machine.until_deadline());
        machine.step(Input::Timeout);
        let new = machine.take_outputs();
        let closed = select!(new.clone(), Output::Close { link, .. } => link);
        if closed.contains(&link(learner)) {
            send_info(&mut machine, learner, promise(1, Standing::Member));
        }
        outputs.extend(new);
    }
    (machine, outputs)
}

#[test]
fn a_server_with_a_waiting_voter_begins_new_rounds_and_still_probes_for_the_leader() {
    let (machine, outputs) = with_a_candidate_that_never_wins(5);
    assert!(machine.zab.summary().round > 1);
    let dialled = select!(outputs, Output::Dial { peer, .. } => peer);
    assert!(dialled.contains(&ServerId(1)), "{dialled:?}");
}

#[test]
fn a_waiting_observer_causes_no_new_round_and_stays_connected() {
    let (machine, outputs) = with_a_candidate_that_never_wins(6);
    assert_eq!(machine.zab.summary().round, 1);
    let closed = select!(outputs, Output::Close { link, .. } => link);
    assert!(!closed.contains(&link(6)));
}

#[test]
fn a_former_voter_whose_term_has_failed_is_not_elected_again() {
    for (hinted, is_elected) in [([1, 2, 3], true), ([2, 4, 5], false)] {
        let (mut machine, link) = following();
        let voters = hinted.map(ServerId).into();
        machine.step(Input::VotersHinted { voters });
        machine.recv(link, Message::Diff);
        assert_eq!(machine.role(), Role::Looking);
        let mut best = votes(PeerState::Looking, 9, 1);
        best.vote.as_mut().unwrap().zxid = z(1, 2);
        for from in [1, 3] {
            machine.receive_vote(from, best);
        }
        assert_eq!(machine.role() != Role::Looking, is_elected);
    }
}

#[cfg(mutants)]
#[test]
fn the_mutant_that_elects_a_former_voter_is_killed() {
    crate::tests::assert_killed(
        "stale-server-elects-a-former-voter",
        a_former_voter_whose_term_has_failed_is_not_elected_again,
    );
}
