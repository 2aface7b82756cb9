//! Observer masters: how followers *feed* (replicate to) observers, and when the leader takes over.
//! A master sends records in batched rounds, with a pause after each.

use super::at_follower::proposal;
use super::at_leader::{connect, leading, link, send_info};
use super::timers::{MICRO, assert_limit, assert_timer, closes, sends, silent};
use super::*;
use crate::timers::Timer;
use zk_types::Membership;

const EPOCH: Epoch = Epoch(2);
const MEMBER: Promise = Promise {
    accepted: Epoch(1),
    standing: Standing::Member,
};

/// The link to the leader.
const LEADER: LinkId = LinkId(1);

/// Server 2 follows server 1 and may feed observers.
fn following() -> Machine {
    let mut machine = Machine::new(config(2, 3), recovered(&[z(1, 0), z(1, 1)], MEMBER));
    machine.zab.cx.settings.observer_masters = true;
    follow(machine)
}

/// As [`following`], among three voters, and the observers 4 and 5.
fn following_with_two_observers() -> Machine {
    let voters = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2";
    let observers = "server.4=d:1:2:observer\nserver.5=e:1:2:observer";
    let members = Membership::parse(&std::format!("{voters}\n{observers}"));
    let listed = members.expect("it is well formed");
    let settings = Settings {
        observer_masters: true,
        ..member_of(2, &listed)
    };
    follow(Machine::new(
        settings,
        recovered(&[z(1, 0), z(1, 1)], MEMBER),
    ))
}

pub(super) fn follow(mut machine: Machine) -> Machine {
    machine.suggest(1);
    let (link, peer) = (LEADER, ServerId(1));
    machine.step(Input::Connected { link, peer });
    machine.recv(LEADER, Message::LeaderInfo { epoch: EPOCH });
    machine.recv(LEADER, Message::Diff);
    machine.recv(LEADER, proposal(0));
    let target = z(2, 0);
    machine.recv(
        LEADER,
        Message::NewLeader {
            epoch: EPOCH,
            target,
        },
    );
    machine.recv(LEADER, Message::UpToDate { committed: target });
    machine.take_outputs();
    machine
}

fn ack_epoch(zxids: &[Zxid]) -> Message {
    let last = zxids.last().copied().unwrap_or(Zxid::ZERO);
    Message::AckEpoch {
        segments: segments_of(zxids),
        base: Zxid::ZERO,
        committed: last,
        counted: false,
        staged: None,
    }
}

/// Server 4 observes, and is fed by server 2.
fn feeding() -> Machine {
    feed(following())
}

fn feed(mut machine: Machine) -> Machine {
    machine.step(Input::FeedObservers);
    send_info(&mut machine, 4, MEMBER);
    machine.recv(link(4), ack_epoch(&[z(1, 0), z(1, 1)]));
    machine.recv(link(4), Message::Ack { zxid: z(2, 0) });
    let messages = sent(&mut machine, link(4));
    let committed = z(2, 0);
    assert_eq!(messages.last(), Some(&Message::UpToDate { committed }));
    machine
}

pub(super) fn sent(machine: &mut Machine, over: LinkId) -> Vec<Message> {
    let mut outputs = machine.take_outputs();
    outputs.retain(|output| matches!(output, Output::Send { link, .. } if *link == over));
    select!(outputs, Output::Send { message, .. } => message)
}

#[test]
fn observers_wait_until_the_leader_agrees() {
    let mut machine = following();
    send_info(&mut machine, 4, MEMBER);
    assert_eq!(machine.messages(), []);
    machine.step(Input::FeedObservers);
    let messages = [Message::LeaderInfo { epoch: EPOCH }];
    assert_eq!(sent(&mut machine, link(4)), messages);
}

#[test]
fn followers_share_the_observers_that_wait_after_an_election() {
    let mut machine = following_with_two_observers();
    send_info(&mut machine, 4, MEMBER);
    send_info(&mut machine, 5, MEMBER);
    machine.take_outputs();
    machine.step(Input::FeedObservers);
    let messages = [Message::LeaderInfo { epoch: EPOCH }];
    assert_eq!(sent(&mut machine.clone(), link(4)), messages);
    assert_eq!(sent(&mut machine, link(5)), [], "it is for server 3");
    let mut machine = assert_timer(&machine, TICK / 8, &silent, &sends(link(5), "LEADERINFO"));
    let later = sent(&mut machine, link(5));
    assert_eq!(later[..1], messages, "server 3 does not come");
}

#[test]
fn observers_are_pinged_by_a_server_that_began_to_follow_without_a_vote() {
    let mut machine = following();
    machine.zab.cx.timers.clear(Timer::Pulse);
    let mut machine = feed(machine);
    for pause in [TICK / 8, TICK / 2, TICK / 2] {
        machine = assert_timer(&machine, pause, &silent, &sends(link(4), "PING"));
    }
}

#[test]
fn an_observer_is_sent_a_record_when_its_master_knows_that_it_is_committed() {
    let mut machine = feeding();
    machine.recv(LEADER, proposal(1));
    assert_eq!(sent(&mut machine, link(4)), []);
    let commit = Message::Commit { zxid: z(2, 1) };
    machine.recv(LEADER, commit.clone());
    assert_eq!(sent(&mut machine, link(4)), [proposal(1), commit]);
}

/// The leader proposes and commits a record.
fn commit(machine: &mut Machine, counter: u32) -> Message {
    let zxid = z(2, counter);
    machine.recv(LEADER, proposal(counter));
    machine.recv(LEADER, Message::Commit { zxid });
    Message::Commit { zxid }
}

/// As [`feeding`], right after a round with the first transaction.
fn pausing() -> Machine {
    let mut machine = feeding();
    commit(&mut machine, 1);
    machine.take_outputs();
    machine
}

#[test]
fn commits_during_a_pause_go_to_an_observer_together_at_its_end() {
    let mut machine = pausing();
    commit(&mut machine, 2);
    machine.recv(link(4), Message::Ack { zxid: z(2, 1) });
    let last = commit(&mut machine, 3);
    assert_eq!(sent(&mut machine, link(4)), []);
    let pause = Duration::from_micros(400);
    assert_eq!(machine.zab.next_deadline(), Some(machine.now + pause));
    machine.wait(pause);
    machine.step(Input::Timeout);
    let round = [proposal(2), proposal(3), last];
    assert_eq!(sent(&mut machine, link(4)), round);
    machine.wait(pause);
    let next = commit(&mut machine, 4);
    assert_eq!(
        sent(&mut machine, link(4)),
        [proposal(4), next],
        "the pause is over"
    );
}

#[test]
fn a_pause_grows_with_the_observers_up_to_an_eighth_of_a_tick() {
    for (observers, micros) in [(1, 400), (25, 10_000), (40, 12_500)] {
        let mut machine = feeding();
        (5..4 + observers).for_each(|peer| connect(&mut machine, peer));
        commit(&mut machine, 1);
        commit(&mut machine, 2);
        let pause = Duration::from_micros(micros);
        assert_timer(&machine, pause, &silent, &sends(link(4), "COMMIT"));
    }
}

#[test]
fn an_observer_whose_client_waits_does_not_wait_for_the_end_of_a_pause() {
    let mut machine = pausing();
    machine.recv(LEADER, proposal(2));
    let observer = ServerId(4);
    machine.step(Input::HurryObserver { observer });
    assert_eq!(sent(&mut machine, link(4)), [], "it is not committed");
    let write = Message::Commit { zxid: z(2, 2) };
    machine.recv(LEADER, write.clone());
    assert_eq!(sent(&mut machine, link(4)), [proposal(2), write]);
    machine.recv(link(4), Message::Sync { serial: 7 });
    let other = commit(&mut machine, 3);
    machine.recv(LEADER, Message::SyncDone { serial: 1 });
    let answer = [proposal(3), other, Message::SyncDone { serial: 7 }];
    assert_eq!(sent(&mut machine, link(4)), answer);
}

#[test]
fn a_master_that_loses_its_leader_during_a_pause_sends_what_is_committed() {
    let mut machine = pausing();
    let last = commit(&mut machine, 2);
    machine.step(Input::Disconnected { link: LEADER });
    assert_eq!(sent(&mut machine, link(4)), [proposal(2), last]);
}

#[test]
fn an_observer_with_a_full_backlog_is_sent_more_when_it_acknowledges() {
    let mut machine = pausing();
    machine.zab.cx.settings.learner_backlog_bytes_max = 1;
    machine.wait(TICK / 100);
    let held = commit(&mut machine, 2);
    assert_eq!(sent(&mut machine, link(4)), []);
    machine.recv(link(4), Message::Ack { zxid: z(2, 1) });
    assert_eq!(sent(&mut machine, link(4)), [proposal(2), held]);
}

#[test]
fn an_observer_that_knows_more_than_its_master_waits() {
    let mut machine = following();
    machine.step(Input::FeedObservers);
    send_info(&mut machine, 4, MEMBER);
    machine.take_outputs();
    machine.recv(link(4), ack_epoch(&[z(1, 0), z(1, 1), z(2, 0), z(2, 1)]));
    machine.recv(LEADER, proposal(1));
    assert_eq!(sent(&mut machine, link(4)), []);
    machine.recv(LEADER, Message::Commit { zxid: z(2, 1) });
    let (epoch, target) = (EPOCH, z(2, 1));
    let plan = [Message::Diff, Message::NewLeader { epoch, target }];
    assert_eq!(sent(&mut machine, link(4)), plan);
}

#[test]
fn a_sync_of_an_observer_is_answered_by_the_leader() {
    let mut machine = feeding();
    machine.recv(link(4), Message::Sync { serial: 7 });
    assert_eq!(sent(&mut machine, LEADER), [Message::Sync { serial: 1 }]);
    machine.recv(LEADER, proposal(1));
    machine.recv(LEADER, Message::Commit { zxid: z(2, 1) });
    machine.take_outputs();
    machine.recv(LEADER, Message::SyncDone { serial: 1 });
    let done = [Message::SyncDone { serial: 7 }];
    assert_eq!(sent(&mut machine, link(4)), done);
    let close_reason = machine.close_reason(LEADER, Message::SyncDone { serial: 1 });
    assert_eq!(
        close_reason,
        Some(CloseReason::Illegal),
        "it is answered once"
    );
}

#[test]
fn a_master_drops_its_observers_when_it_loses_the_leader() {
    let mut machine = feeding();
    machine.step(Input::Disconnected { link: LEADER });
    assert_eq!(machine.closed(), [(link(4), CloseReason::RoleEnded)]);
}

#[test]
fn a_silent_observer_is_dropped_and_voters_are_sent_away() {
    let mut machine = feeding();
    connect(&mut machine, 3);
    assert_eq!(machine.closed(), [(link(3), CloseReason::RoleEnded)]);
    let (round, committed) = (1, z(2, 0));
    let leader_pings = |it: &mut Machine| it.recv(LEADER, Message::Ping { round, committed });
    let is_dropped = closes(link(4), CloseReason::Silence);
    assert_limit(&machine, TICK * 5 + MICRO, &leader_pings, &is_dropped);
}

#[test]
fn a_leader_accepts_an_observer_that_found_no_master_for_a_tick() {
    let mut machine = leading();
    machine.zab.cx.settings.observer_masters = true;
    send_info(&mut machine, 4, MEMBER);
    assert_eq!(machine.messages(), []);
    let mut machine = assert_limit(&machine, TICK, &silent, &sends(link(4), "LEADERINFO"));
    let messages = sent(&mut machine, link(4));
    assert_eq!(
        messages.first(),
        Some(&Message::LeaderInfo { epoch: EPOCH })
    );
}
