//! How many chunks of a snapshot are requested at once.

use super::at_follower::{awaiting_sync, chunk, requested_offsets};
use super::at_leader::{ack_epoch, connect, link, offering_snapshot};
use super::*;
use std::collections::VecDeque;
use std::vec;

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
    let served = (0..1_000).take_while(|_| {
        machine.recv(link(peer), Message::SnapWant { id, offset: 0 });
        machine.closed().is_empty()
    });
    (stated.pop(), served.count())
}

#[test]
fn the_allowance_is_what_the_backlog_has_room_for() {
    for (backlog, expected) in [
        (1, (None, 2)),
        (95, (Some(5), 5)),
        (1_000, (Some(62), 62)),
        (usize::MAX, (Some(255), 255)),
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
    assert_eq!(allowances(&mut leader, 3), (Some(255), 255));
    let mut master = masters::follow(looking(4));
    master.step(Input::FeedObservers);
    assert_eq!(allowances(&mut master, 4), (Some(255), 255));
}

#[test]
fn simultaneous_transfers_share_the_backlog_and_none_starves() {
    for (chunks, expected) in [(5, 5), (100, 32), (300, 45), (510, 255)] {
        // Server 3 has an allowance of 255.
        let mut machine = offering_snapshot();
        machine.zab.cx.settings.learner_backlog_bytes_max = 16 * chunks;
        connect(&mut machine, 4);
        let second = allowances(&mut machine, 4);
        assert_eq!(second, (Some(expected), usize::from(expected)));
    }
}

/// As many chunks as the server sends for 100 MB.
const CHUNKS: usize = 763;

/// A learner's side of a transfer, over a link with a round trip of 60 ms.
#[derive(Clone, Copy)]
struct Transfer {
    allowance: Option<u8>,
    backlog_bytes_max: usize,
    disk: Disk,
    /// The length of the leader's chunks. The learner's own is 16.
    chunk_bytes: usize,
    /// How long the link takes for the chunk with this index.
    send_time: fn(usize) -> Duration,
}

const FAST: Transfer = Transfer {
    allowance: Some(u8::MAX),
    backlog_bytes_max: usize::MAX,
    disk: Disk::Works,
    chunk_bytes: 16,
    send_time: |_| MILLI / 10,
};

impl Transfer {
    /// Returns the number of unanswered requests before each chunk that arrives, and the time.
    fn run(self) -> (Vec<usize>, Duration) {
        let (mut machine, link) = awaiting_sync();
        machine.zab.cx.settings.tick = Duration::from_secs(2);
        machine.zab.cx.settings.learner_backlog_bytes_max = self.backlog_bytes_max;
        if let Some(requests) = self.allowance {
            machine.recv(link, Message::SnapAllowance { requests });
        }
        let (id, meta) = at_follower::snapshot(&vec![7; CHUNKS * self.chunk_bytes]);
        machine.recv(link, Message::Snap { id, meta });
        let (mut unanswered, mut counts, start) = (VecDeque::new(), Vec::new(), machine.now);
        loop {
            for offset in requested_offsets(&mut machine) {
                unanswered.push_back((offset, machine.now + 60 * MILLI));
            }
            let Some((offset, earliest)) = unanswered.pop_front() else {
                return (counts, machine.now.since(start));
            };
            machine.now = machine.now.max(earliest) + (self.send_time)(counts.len());
            counts.push(unanswered.len() + 1);
            machine.recv(link, chunk(id, offset, &vec![7; self.chunk_bytes]));
            if self.disk == Disk::Works {
                machine.step(Input::Staged);
            }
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
        (Some(u8::MAX), 255),
    ] {
        let (counts, _) = Transfer { allowance, ..FAST }.run();
        assert_eq!((counts.len(), counts.iter().max()), (CHUNKS, Some(&most)));
        assert!(counts[most..500].iter().all(|it| *it == most));
    }
}

#[test]
fn a_fast_link_carries_100_megabytes_in_under_nine_round_trips() {
    let (_, took) = FAST.run();
    assert!(took < 9 * 60 * MILLI, "{took:?}");
}

/// The server's chunks take 131 ms at 1 MB/s.
#[test]
fn a_slower_link_is_never_idle_and_chunks_do_not_pile_up() {
    let send_times: [fn(usize) -> Duration; 5] = [
        |_| 131 * MILLI,
        |_| 44 * MILLI,
        |_| 13 * MILLI,
        |_| 4 * MILLI,
        |_| MILLI,
    ];
    for send_time in send_times {
        let (counts, took) = Transfer { send_time, ..FAST }.run();
        assert_eq!(counts.len(), CHUNKS);
        let times = |chunks: usize| send_time(0) * u32::try_from(chunks).unwrap();
        let (idle, most) = (took - times(CHUNKS), *counts.iter().max().unwrap());
        assert!(idle < 6 * 60 * MILLI, "{idle:?} at {:?}", times(1));
        assert!(times(most) < 550 * MILLI, "{most} at {:?}", times(1));
    }
}

#[test]
fn the_window_follows_a_link_whose_speed_changes() {
    let send_time = |index| match index {
        100..400 => 131 * MILLI,
        _ => MILLI / 10,
    };
    let (counts, _) = Transfer { send_time, ..FAST }.run();
    assert_eq!([99, 390, 500].map(|at| counts[at]), [255, 2, 255]);
}

#[test]
fn no_more_chunks_wait_for_the_disk_than_the_learners_own_memory_allows() {
    for (backlog_bytes_max, chunk_bytes, expected) in [
        (1, 16, 2),
        (32 * 16, 16, 32),
        (32 * 16, 64, 8),
        (usize::MAX, 16, 255),
    ] {
        for allowance in [None, Some(32), Some(u8::MAX)] {
            let transfer = Transfer {
                allowance,
                backlog_bytes_max,
                chunk_bytes,
                disk: Disk::Hangs,
                ..FAST
            };
            assert_eq!(transfer.run().0.len(), expected + 2);
        }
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
