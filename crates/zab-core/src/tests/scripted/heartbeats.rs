//! Failure detection: followers leave a silent leader, and a leader steps down if it is isolated or
//! its disk stalls.

use super::at_follower::{following, proposal};
use super::at_leader::{EPOCH, connect, link, send_ack_epoch};
use super::*;
use crate::interface::Role;
use crate::io::Note;
use crate::message::{Notification, PeerState, Vote};

const TIMEOUT: Duration = Duration::from_millis(200);
const HEARTBEAT: Message = Message::Heartbeat { timeout_ms: 200 };

fn advance(machine: &mut Machine, time: Duration) {
    let until = machine.now + time;
    let mut turn = bound("timers keep expiring, but time stands still");
    while let Some(next) = machine.zab.next_deadline().filter(|next| *next <= until) {
        turn();
        machine.now = next.max(machine.now);
        machine.step(Input::Timeout);
    }
    machine.now = until;
}

fn serves(machine: &Machine) -> bool {
    let role = machine.zab.summary().role;
    matches!(role, Role::Following { .. } | Role::Leading { .. })
}

pub(super) fn has_noted(machine: &Machine, wanted: &Note) -> bool {
    let is_it = |output: &Output| matches!(output, Output::Note(note) if note == wanted);
    machine.outputs.iter().any(is_it)
}

fn polled_voters(machine: &Machine) -> bool {
    let asks = |output: &Output| matches!(output, Output::Notify { .. });
    machine.outputs.iter().any(asks)
}

/// Delivers a notification from server 3. `leader` is the id and epoch in its vote.
fn receive_vote(
    machine: &mut Machine,
    state: PeerState,
    leader: Option<(u64, u32)>,
    standing: Standing,
) {
    let vote = leader.map(|(leader, epoch)| Vote {
        epoch: Epoch(epoch),
        zxid: z(1, 1),
        leader: ServerId(leader),
    });
    let notification = Notification {
        vote,
        round: 1,
        state,
        standing,
    };
    let from = ServerId(3);
    machine.step(Input::Notification { from, notification });
}

/// Server 2 of three has just had a heartbeat from server 1.
fn follower() -> (Machine, LinkId) {
    let (mut machine, link) = following();
    machine.take_outputs();
    machine.recv(link, HEARTBEAT);
    assert_eq!(machine.messages(), [Message::HeartbeatAck]);
    (machine, link)
}

#[test]
fn a_follower_asks_after_the_timeout_and_leaves_only_with_a_quorum() {
    let (mut machine, _) = follower();
    receive_vote(&mut machine, PeerState::Looking, None, Standing::Member);
    machine.take_outputs();
    advance(&mut machine, TIMEOUT - Duration::from_millis(1));
    assert!(!polled_voters(&machine));
    advance(&mut machine, Duration::from_millis(1));
    assert!(polled_voters(&machine));
    receive_vote(
        &mut machine,
        PeerState::Following,
        Some((1, 2)),
        Standing::Member,
    );
    receive_vote(&mut machine, PeerState::Looking, None, Standing::Amnesiac);
    assert!(serves(&machine));
    for (state, leader) in [
        (PeerState::Looking, None),
        (PeerState::Looking, Some((3, 1))),
        (PeerState::Leading, Some((3, 3))),
    ] {
        let mut machine = machine.clone();
        receive_vote(&mut machine, state, leader, Standing::Member);
        assert!(!serves(&machine), "{state:?} {leader:?}");
    }
    advance(&mut machine, TICK * 5 - TIMEOUT);
    assert!(!serves(&machine), "the sync limit needs no quorum");
}

#[test]
fn pauses_and_long_messages_do_not_count_as_silence() {
    let (mut machine, link) = follower();
    machine.wait(TIMEOUT * 2);
    machine.step(Input::Timeout);
    advance(&mut machine, TIMEOUT / 4);
    assert!(!polled_voters(&machine));

    let (mut machine, _) = follower();
    for _ in 0..4 {
        advance(&mut machine, TIMEOUT / 2);
        machine.step(Input::Receiving { link });
        assert!(!polled_voters(&machine));
        assert_eq!(machine.messages(), [Message::HeartbeatAck]);
    }
}

#[test]
fn a_leader_without_heartbeats_is_never_suspected() {
    let (mut withdrawn, link) = follower();
    withdrawn.recv(link, Message::Heartbeat { timeout_ms: 0 });
    for mut machine in [following().0, withdrawn] {
        machine.take_outputs();
        advance(&mut machine, TIMEOUT * 2);
        assert!(serves(&machine) && !polled_voters(&machine));
    }
}

pub(super) fn join(machine: &mut Machine, peer: u64) {
    connect(machine, peer);
    let (accepted, standing) = (Epoch(1), Standing::Member);
    machine.recv(link(peer), Message::FollowerInfo { accepted, standing });
    send_ack_epoch(machine, peer);
    machine.recv(link(peer), Message::Ack { zxid: z(2, 0) });
}

/// Server 1 leads, and server 2 follows. The sync limit is far away.
fn leader(voters: u64) -> Machine {
    let settings = Settings {
        sync_limit: 100,
        failover_timeout: Some(TIMEOUT),
        delivers_ahead_of_disk: true,
        learner_backlog_bytes_max: 1_000,
        ..config(1, voters)
    };
    let disk = recovered(&[z(1, 0), z(1, 1)], promise(1, Standing::Member));
    let mut machine = Machine::new(settings, disk);
    machine.suggest(1);
    join(&mut machine, 2);
    assert_eq!(machine.zab.summary().role, Role::Leading { epoch: EPOCH });
    assert!(machine.messages().contains(&HEARTBEAT));
    machine
}

#[test]
fn a_leader_steps_down_when_the_silent_voters_could_replace_it() {
    let mut machine = leader(3);
    let mut paused = machine.clone();
    advance(&mut machine, TIMEOUT * 7 / 4);
    assert!(serves(&machine));
    advance(&mut machine, TIMEOUT / 4);
    assert!(!serves(&machine) && has_noted(&machine, &Note::QuorumLost));

    paused.wait(TIMEOUT * 10);
    advance(&mut paused, TIMEOUT / 4);
    paused.recv(link(2), Message::HeartbeatAck);
    advance(&mut paused, TIMEOUT);
    assert!(serves(&paused));

    let mut one_of_two = leader(2);
    advance(&mut one_of_two, TIMEOUT * 10);
    assert!(serves(&one_of_two));
}

/// The timeouts in the heartbeats since the last call.
fn announced(machine: &mut Machine) -> Vec<Duration> {
    let mut timeouts = Vec::new();
    for message in machine.messages() {
        if let Message::Heartbeat { timeout_ms } = message {
            timeouts.push(Duration::from_millis(timeout_ms.into()));
        }
    }
    timeouts
}

#[test]
fn the_sync_limit_replaces_the_failover_timeout_while_a_pause_is_expected() {
    let mut machine = leader(3);
    machine.step(Input::PauseExpected { is_expected: true });
    assert_eq!(announced(&mut machine), [Duration::ZERO, TICK * 100]);

    let mut without_failover = machine.clone();
    without_failover.zab.cx.settings.failover_timeout = None;
    join(&mut without_failover, 3);
    assert_eq!(announced(&mut without_failover), [TICK * 100]);

    advance(&mut machine, TIMEOUT * 10);
    assert!(serves(&machine));
    assert_eq!(announced(&mut machine), [TICK * 100; 40]);
    machine.step(Input::PauseExpected { is_expected: false });
    assert_eq!(announced(&mut machine), [Duration::ZERO, TIMEOUT]);
}

/// Advances time while server 2 acknowledges heartbeats.
fn advance_with_acks(machine: &mut Machine, timeouts: u32) {
    for _ in 0..timeouts {
        advance(machine, TIMEOUT);
        machine.recv(link(2), Message::HeartbeatAck);
    }
}

#[test]
fn a_leader_delivers_ahead_of_its_disk_up_to_a_bound_and_then_steps_down() {
    let mut machine = leader(3);
    join(&mut machine, 3);
    machine.disk = Disk::Hangs;
    let write = |machine: &mut Machine, counter, followers: &[u64]| {
        machine.propose(&[1; 600]);
        for peer in followers {
            let zxid = z(2, counter);
            machine.recv(link(*peer), Message::Ack { zxid });
        }
        machine.zab.summary().delivered
    };

    let mut all_slow = machine.clone();
    for counter in 1..=3 {
        assert_eq!(write(&mut all_slow, counter, &[]), z(2, 0));
    }
    advance_with_acks(&mut all_slow, 20);
    assert!(serves(&all_slow));

    assert_eq!(write(&mut machine, 1, &[2, 3]), z(2, 1));
    advance_with_acks(&mut machine, 20);
    assert!(serves(&machine));
    assert_eq!(write(&mut machine, 2, &[2, 3]), z(2, 2));
    assert_eq!(write(&mut machine, 3, &[2, 3]), z(2, 2));

    let mut recovers = machine.clone();
    recovers.disk = Disk::Works;
    recovers.drain();
    advance_with_acks(&mut recovers, 20);
    assert_eq!(write(&mut recovers, 4, &[2, 3]), z(2, 4));

    advance(&mut machine, TIMEOUT / 4);
    assert!(!serves(&machine) && has_noted(&machine, &Note::DiskStalled));
}

#[test]
fn a_follower_dropped_for_a_stalled_disk_reports_it() {
    let (mut machine, link) = follower();
    machine.zab.cx.settings.delivers_ahead_of_disk = true;
    machine.zab.cx.store.ahead_bytes_max = 1_000;
    machine.disk = Disk::Hangs;
    machine.recv(link, proposal(1));
    machine.recv(link, Message::Commit { zxid: z(2, 1) });
    assert_eq!(machine.zab.summary().delivered, z(2, 1));
    for (heartbeats, is_stalled) in [(1, false), (20, true)] {
        let mut machine = machine.clone();
        for _ in 0..heartbeats {
            machine.recv(link, HEARTBEAT);
            advance(&mut machine, TIMEOUT / 2);
        }
        assert!(serves(&machine));
        machine.step(Input::Disconnected { link });
        assert_eq!(has_noted(&machine, &Note::DiskStalled), is_stalled);
    }
}

#[test]
fn a_commit_is_delivered_once_it_is_durable_even_without_a_leader() {
    let (mut machine, link) = follower();
    machine.disk = Disk::Hangs;
    machine.recv(link, proposal(1));
    machine.recv(link, Message::Commit { zxid: z(2, 1) });
    machine.step(Input::Disconnected { link });
    assert!(machine.zab.summary().delivered < z(2, 1));
    machine.disk = Disk::Works;
    machine.drain();
    assert_eq!(machine.zab.summary().delivered, z(2, 1));
}

#[test]
fn a_learner_that_connects_during_the_election_may_answer_heartbeats() {
    let member = promise(1, Standing::Member);
    let mut machine = Machine::new(config(1, 3), recovered(&[z(1, 0)], member));
    connect(&mut machine, 2);
    machine.suggest(1);
    assert_eq!(machine.zab.summary().learners.len(), 1);
    assert_eq!(machine.close_reason(link(2), Message::HeartbeatAck), None);
}
