//! The timers of a follower. Those of an observer master are in `masters.rs`.

use super::*;
use crate::message::PeerState;
use crate::tests::scripted::at_follower::proposal;
use crate::tests::scripted::at_leader::{EPOCH, link};
use crate::tests::scripted::heartbeats::join;
use crate::tests::scripted::roles::votes;

const HEARTBEAT: Message = Message::Heartbeat { timeout_ms: 1_000 };

/// The messages that synchronise a follower, each with the silence that may follow it.
fn synchronisation() -> [(Message, Duration); 5] {
    let (epoch, target) = (EPOCH, z(2, 0));
    [
        (Message::LeaderInfo { epoch }, INIT_LIMIT),
        (Message::Diff, INIT_LIMIT),
        (proposal(0), INIT_LIMIT),
        (Message::NewLeader { epoch, target }, SYNC_LIMIT),
        (Message::UpToDate { committed: target }, SYNC_LIMIT),
    ]
}

fn follow(mut machine: Machine) -> (Machine, LinkId) {
    let link = machine.connect_to_leader();
    for (message, _) in synchronisation() {
        machine.recv(link, message);
    }
    (machine, link)
}

pub(super) fn following() -> (Machine, LinkId) {
    follow(member(shipped(2, 3)))
}

#[test]
fn the_dial_timeout_is_a_tick_between_a_second_and_init_limit() {
    for (tick, timeout) in [(2_000, 2_000), (100, 1_000), (50, 550)] {
        let tick = millis(tick);
        let mut machine = member(Settings {
            tick,
            ..shipped(2, 3)
        });
        machine.suggest(1);
        assert_timer(&machine, millis(timeout), &silent, &looks);
    }
}

#[test]
fn after_three_failed_terms_a_growing_pause_separates_the_dials() {
    let fail = |machine: &mut Machine| {
        machine.suggest(1);
        machine.receive_vote(1, votes(PeerState::Following, 99, 3));
    };
    let mut machine = member(shipped(2, 3));
    (0..3).for_each(|_| fail(&mut machine));
    let since_last_dial = millis(5);
    machine.wait(since_last_dial);
    for pause in [20, 40, 80, 160, 320, 640, 1_000, 1_000] {
        let rest = jittered(&machine, millis(pause)) - since_last_dial;
        let mut elected = machine.clone();
        elected.suggest(1);
        assert_timer(&elected, rest, &silent, &dials);
        fail(&mut machine);
    }
}

#[test]
fn the_silence_that_a_follower_allows_depends_on_its_stage() {
    let mut machine = member(shipped(2, 3));
    let link = machine.connect_to_leader();
    let leaves = closes(link, CloseReason::Silence);
    // One and a half times as long as the leader waits for its followers.
    assert_timer(&machine, DIAL_TIMEOUT * 3, &silent, &leaves);
    for (message, silence) in synchronisation() {
        machine.wait(millis(300));
        machine.recv(link, message);
        assert_timer(&machine, silence, &silent, &leaves);
    }
}

#[test]
fn after_the_failover_timeout_a_voter_asks_once_per_interval_and_an_observer_leaves() {
    let (mut voter, link) = following();
    voter.recv(link, HEARTBEAT);
    for pause in [1_000, 250, 250] {
        voter = assert_timer(&voter, millis(pause), &silent, &notifies);
    }

    let (mut observer, link) = follow(member(shipped(4, 3)));
    observer.recv(link, HEARTBEAT);
    assert_timer(&observer, secs(1), &silent, &looks);
}

#[test]
fn bytes_from_the_leader_are_acknowledged_and_relayed_at_a_limited_rate() {
    let (mut machine, leader) = follow(member(Settings {
        observer_masters: true,
        ..shipped(2, 3)
    }));
    machine.step(Input::FeedObservers);
    join(&mut machine, 4);
    machine.recv(leader, HEARTBEAT);
    machine.take_outputs();
    for (pause, to, name) in [(375, leader, "HEARTBEATACK"), (125, link(4), "HEARTBEAT")] {
        assert_from(&machine, millis(pause), &|machine| {
            machine.step(Input::Receiving { link: leader });
            sends(to, name)(machine)
        });
    }
}
