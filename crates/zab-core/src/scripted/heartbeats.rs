//! When a silent leader is left, and when a leader gives up because of silence or of its disk.

use super::at_follower::{following, proposal};
use super::at_leader::{E, connect, link, synchronise};
use super::*;
use crate::interface::Role;
use crate::io::Note;
use crate::message::{Notification, PeerState, Vote};

const TIMEOUT: Duration = Duration::from_millis(200);
const HEARTBEAT: Message = Message::Heartbeat { timeout_ms: 200 };

fn pass(machine: &mut Machine, time: Duration) {
    let until = machine.now + time;
    while let Some(next) = machine.zab.next_deadline().filter(|next| *next <= until) {
        machine.now = next.max(machine.now);
        machine.give(Input::Timeout);
    }
    machine.now = until;
}

fn serves(machine: &Machine) -> bool {
    let role = machine.zab.summary().role;
    matches!(role, Role::Following { .. } | Role::Leading { .. })
}

fn has_noted(machine: &Machine, wanted: &Note) -> bool {
    let is_it = |output: &Output| matches!(output, Output::Note(note) if note == wanted);
    machine.said.iter().any(is_it)
}

fn has_asked(machine: &Machine) -> bool {
    let asks = |output: &Output| matches!(output, Output::Notify { .. });
    machine.said.iter().any(asks)
}

/// Server 3 says what it does, and whom it follows in which epoch.
fn hear(machine: &mut Machine, state: PeerState, leader: Option<(u64, u32)>, standing: Standing) {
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
    machine.give(Input::Notification { from, notification });
}

/// Server 2 of three has just had a heartbeat from server 1.
fn follower() -> (Machine, LinkId) {
    let (mut machine, link) = following();
    machine.take();
    machine.say(link, HEARTBEAT);
    assert_eq!(machine.messages(), [Message::HeartbeatAck]);
    (machine, link)
}

#[test]
fn a_follower_asks_after_the_timeout_and_leaves_only_with_a_quorum() {
    let (mut machine, _) = follower();
    hear(&mut machine, PeerState::Looking, None, Standing::Member);
    machine.take();
    pass(&mut machine, TIMEOUT - Duration::from_millis(1));
    assert!(!has_asked(&machine));
    pass(&mut machine, Duration::from_millis(1));
    assert!(has_asked(&machine));
    hear(
        &mut machine,
        PeerState::Following,
        Some((1, 2)),
        Standing::Member,
    );
    hear(&mut machine, PeerState::Looking, None, Standing::Amnesiac);
    assert!(serves(&machine));
    for (state, leader) in [
        (PeerState::Looking, None),
        (PeerState::Looking, Some((3, 1))),
        (PeerState::Leading, Some((3, 3))),
    ] {
        let mut machine = machine.clone();
        hear(&mut machine, state, leader, Standing::Member);
        assert!(!serves(&machine), "{state:?} {leader:?}");
    }
    pass(&mut machine, TICK * 5 - TIMEOUT);
    assert!(!serves(&machine), "the sync limit needs no quorum");
}

#[test]
fn a_pause_and_a_long_message_are_no_silence() {
    let (mut machine, link) = follower();
    machine.wait(TIMEOUT * 2);
    machine.give(Input::Timeout);
    pass(&mut machine, TIMEOUT / 4);
    assert!(!has_asked(&machine));

    let (mut machine, _) = follower();
    for _ in 0..4 {
        pass(&mut machine, TIMEOUT / 2);
        machine.give(Input::Receiving { link });
        assert!(!has_asked(&machine));
        assert_eq!(machine.messages(), [Message::HeartbeatAck]);
    }
}

#[test]
fn a_leader_without_heartbeats_is_never_suspected() {
    let (mut withdrawn, link) = follower();
    withdrawn.say(link, Message::Heartbeat { timeout_ms: 0 });
    for mut machine in [following().0, withdrawn] {
        machine.take();
        pass(&mut machine, TIMEOUT * 2);
        assert!(serves(&machine) && !has_asked(&machine));
    }
}

fn join(machine: &mut Machine, peer: u64, reads_heartbeats: bool) {
    connect(machine, peer);
    if reads_heartbeats {
        machine.give(Input::ReadsHeartbeats { link: link(peer) });
    }
    let (accepted, standing) = (Epoch(1), Standing::Member);
    machine.say(link(peer), Message::FollowerInfo { accepted, standing });
    synchronise(machine, peer);
    machine.say(link(peer), Message::Ack { zxid: z(2, 0) });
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
    join(&mut machine, 2, true);
    assert_eq!(machine.zab.summary().role, Role::Leading { epoch: E });
    assert!(machine.messages().contains(&HEARTBEAT));
    machine
}

#[test]
fn a_leader_steps_down_when_the_silent_voters_could_replace_it() {
    let mut machine = leader(3);
    let mut paused = machine.clone();
    pass(&mut machine, TIMEOUT * 7 / 4);
    assert!(serves(&machine));
    pass(&mut machine, TIMEOUT / 4);
    assert!(!serves(&machine) && has_noted(&machine, &Note::QuorumLost));

    paused.wait(TIMEOUT * 10);
    pass(&mut paused, TIMEOUT / 4);
    paused.say(link(2), Message::HeartbeatAck);
    pass(&mut paused, TIMEOUT);
    assert!(serves(&paused));

    let mut one_of_two = leader(2);
    pass(&mut one_of_two, TIMEOUT * 10);
    assert!(serves(&one_of_two));
}

#[test]
fn an_older_learner_gets_no_heartbeat_and_restores_the_sync_limit() {
    let mut machine = leader(3);
    join(&mut machine, 3, false);
    pass(&mut machine, TIMEOUT * 10);
    assert!(serves(&machine));
    let mut heartbeats = Vec::new();
    for output in machine.take() {
        if let Output::Send { link, message } = output
            && let Message::Heartbeat { timeout_ms } = message
        {
            heartbeats.push((link, timeout_ms));
        }
    }
    assert_eq!(heartbeats, [(link(2), 0); 40]);
    let refusal = machine.refusal(link(3), Message::HeartbeatAck);
    assert_eq!(refusal, Some(CloseReason::Illegal));

    machine.give(Input::Disconnected { link: link(3) });
    pass(&mut machine, TIMEOUT / 4);
    assert!(machine.messages().contains(&HEARTBEAT));
}

/// Lets time pass while both followers answer.
fn pass_heard(machine: &mut Machine, timeouts: u32) {
    for _ in 0..timeouts {
        pass(machine, TIMEOUT);
        machine.say(link(2), Message::HeartbeatAck);
    }
}

#[test]
fn a_leader_delivers_ahead_of_its_disk_up_to_a_bound_and_then_steps_down() {
    let mut machine = leader(3);
    join(&mut machine, 3, true);
    machine.disk = Disk::Hangs;
    let write = |machine: &mut Machine, counter, followers: &[u64]| {
        let payload = Bytes::from([1; 600]);
        machine.give(Input::Propose { payload });
        for peer in followers {
            let zxid = z(2, counter);
            machine.say(link(*peer), Message::Ack { zxid });
        }
        machine.zab.summary().delivered
    };

    let mut all_slow = machine.clone();
    for counter in 1..=3 {
        assert_eq!(write(&mut all_slow, counter, &[]), z(2, 0));
    }
    pass_heard(&mut all_slow, 20);
    assert!(serves(&all_slow));

    assert_eq!(write(&mut machine, 1, &[2, 3]), z(2, 1));
    pass_heard(&mut machine, 20);
    assert!(serves(&machine));
    assert_eq!(write(&mut machine, 2, &[2, 3]), z(2, 2));
    assert_eq!(write(&mut machine, 3, &[2, 3]), z(2, 2));

    let mut recovers = machine.clone();
    recovers.disk = Disk::Works;
    recovers.drain();
    pass_heard(&mut recovers, 20);
    assert_eq!(write(&mut recovers, 4, &[2, 3]), z(2, 4));

    pass(&mut machine, TIMEOUT / 4);
    assert!(!serves(&machine) && has_noted(&machine, &Note::DiskStalled));
}

#[test]
fn a_follower_that_is_dropped_for_its_disk_says_so() {
    let (mut machine, link) = follower();
    machine.zab.cx.settings.delivers_ahead_of_disk = true;
    machine.zab.cx.store.ahead_bytes_max = 1_000;
    machine.disk = Disk::Hangs;
    machine.say(link, proposal(1));
    machine.say(link, Message::Commit { zxid: z(2, 1) });
    assert_eq!(machine.zab.summary().delivered, z(2, 1));
    for (heartbeats, is_stalled) in [(1, false), (20, true)] {
        let mut machine = machine.clone();
        for _ in 0..heartbeats {
            machine.say(link, HEARTBEAT);
            pass(&mut machine, TIMEOUT / 2);
        }
        assert!(serves(&machine));
        machine.give(Input::Disconnected { link });
        assert_eq!(has_noted(&machine, &Note::DiskStalled), is_stalled);
    }
}
