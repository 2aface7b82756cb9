//! How many chunks of a snapshot are requested at once.

use super::at_follower::{awaiting_sync, chunk, requested_offsets};
use super::at_leader::{ack_epoch, connect, link, offering_snapshot};
use super::*;
use std::collections::VecDeque;

const MILLI: Duration = Duration::from_millis(1);

/// Lets a connected, empty learner request chunks while no read completes. Returns the allowance
/// that it is sent, and how many requests are accepted.
fn allowances(machine: &mut Machine, peer: u64) -> (Option<u8>, usize) {
    let (accepted, standing) = (Epoch(1), Standing::Member);
    machine.recv(link(peer), Message::FollowerInfo { accepted, standing });
    machine.recv(link(peer), ack_epoch(&[], true));
    let mut messages = masters::sent(machine, link(peer));
    let Some(Message::Snap { id, .. }) = messages.pop() else {
        panic!("expected a snapshot after {messages:?}");
    };
    let mut stated = select!(messages, Message::SnapAllowance { requests } => requests);
    let served = (0..id.bytes).take_while(|&offset| {
        machine.recv(link(peer), Message::SnapWant { id, offset });
        machine.closed().is_empty()
    });
    (stated.pop(), served.count())
}

#[test]
fn the_allowance_is_what_the_backlog_has_room_for() {
    for (backlog, expected) in [
        (1, (None, 2)),
        (95, (Some(5), 5)),
        (1_000, (Some(32), 32)),
        (usize::MAX, (Some(32), 32)),
    ] {
        let mut machine = offering_snapshot();
        machine.zab.cx.settings.learner_backlog_bytes_max = backlog;
        connect(&mut machine, 3);
        assert_eq!(allowances(&mut machine, 3), expected);
    }
}

#[test]
fn a_learner_that_connects_during_the_election_gets_an_allowance() {
    let looking = |peer| {
        let mut disk = recovered(&[], promise(1, Standing::Member));
        (disk.base, disk.committed) = (Some(at_leader::snapshot()), z(1, 1));
        let mut machine = Machine::new(config(2, 3), disk);
        machine.zab.cx.settings.observer_masters = true;
        connect(&mut machine, peer);
        machine
    };
    let mut leader = looking(3);
    leader.suggest(2);
    assert_eq!(allowances(&mut leader, 3), (Some(32), 32));
    let mut master = masters::follow(looking(4));
    master.step(Input::FeedObservers);
    assert_eq!(allowances(&mut master, 4), (Some(32), 32));
}

/// Downloads 500 chunks over a link with a round trip of 60 ms, which takes `send_time(offset)` for
/// each. Returns the number of unanswered requests before each chunk that arrives.
fn download(allowance: Option<u8>, disk: Disk, send_time: fn(u64) -> Duration) -> Vec<usize> {
    let (mut machine, link) = awaiting_sync();
    machine.zab.cx.settings.tick = Duration::from_secs(2);
    if let Some(requests) = allowance {
        machine.recv(link, Message::SnapAllowance { requests });
    }
    let (id, meta) = at_follower::snapshot(&[7; 500]);
    machine.recv(link, Message::Snap { id, meta });
    let (mut unanswered, mut counts) = (VecDeque::new(), Vec::new());
    loop {
        for offset in requested_offsets(&mut machine) {
            unanswered.push_back((offset, machine.now + 60 * MILLI));
        }
        let Some((offset, earliest)) = unanswered.pop_front() else {
            return counts;
        };
        counts.push(unanswered.len() + 1);
        machine.now = machine.now.max(earliest) + send_time(offset);
        machine.recv(link, chunk(id, offset, &[7]));
        if disk == Disk::Works {
            machine.step(Input::Staged);
        }
    }
}

#[test]
fn a_fast_link_is_filled_as_far_as_the_leader_allows() {
    for (allowance, most) in [
        (None, 2),
        (Some(0), 2),
        (Some(5), 5),
        (Some(32), 32),
        (Some(u8::MAX), 34),
    ] {
        let counts = download(allowance, Disk::Works, |_| MILLI);
        assert_eq!((counts.len(), counts.iter().max()), (500, Some(&most)));
        assert!(counts[most..450].iter().all(|it| *it == most));
    }
}

/// The server's chunks take 131 ms at 1 MB/s.
#[test]
fn chunks_do_not_pile_up_on_a_slow_link() {
    let slow = download(Some(32), Disk::Works, |_| 131 * MILLI);
    assert_eq!((slow.len(), slow.iter().max()), (500, Some(&3)));
    let send_time = |offset| match offset {
        100..300 => 131 * MILLI,
        _ => MILLI,
    };
    let changing = download(Some(32), Disk::Works, send_time);
    assert_eq!([99, 140, 340].map(|at| changing[at]), [32, 2, 32]);
}

#[test]
fn no_allowance_lets_more_chunks_wait_for_the_disk() {
    for allowance in [None, Some(32), Some(u8::MAX)] {
        assert_eq!(download(allowance, Disk::Hangs, |_| MILLI).len(), 34);
    }
}

#[test]
fn an_allowance_comes_only_from_a_leader_and_before_its_plan() {
    let (mut follower, to_leader) = awaiting_sync();
    follower.recv(to_leader, Message::Diff);
    for (machine, link) in [(follower, to_leader), (offering_snapshot(), link(3))] {
        let why = machine.close_reason(link, Message::SnapAllowance { requests: 3 });
        assert_eq!(why, Some(CloseReason::Illegal));
    }
}
