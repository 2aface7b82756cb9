//! The messages that a leader accepts from learners, and which learners count. A *promise* is an
//! accepted epoch, with the voter state that `standing.rs` explains. `z(e, c)` is the zxid with
//! epoch `e` and counter `c`.

use super::*;
use crate::interface::Role;
use core::assert_matches;
use core::num::NonZeroUsize;
use zk_types::{Membership, SnapshotId, SnapshotMeta};

pub(super) const EPOCH: Epoch = Epoch(2);

pub(super) fn link(peer: u64) -> LinkId {
    LinkId(1000 + peer)
}

pub(super) fn connect(machine: &mut Machine, peer: u64) {
    accept(machine, peer, Handshake::default());
}

pub(super) fn accept(machine: &mut Machine, peer: u64, handshake: Handshake) {
    machine.step(Input::Accepted {
        link: link(peer),
        peer: ServerId(peer),
        handshake,
    });
}

pub(super) fn send_info(machine: &mut Machine, peer: u64, promise: Promise) {
    connect(machine, peer);
    let Promise { accepted, standing } = promise;
    machine.recv(link(peer), Message::FollowerInfo { accepted, standing });
}

pub(super) fn ack_epoch(zxids: &[Zxid], counted: bool) -> Message {
    Message::AckEpoch {
        segments: segments_of(zxids),
        base: Zxid::ZERO,
        committed: Zxid::ZERO,
        counted,
        staged: None,
    }
}

/// Server 1 has been elected among `voters` voters, and none has connected yet.
pub(super) fn elected(voters: u64) -> Machine {
    let member = promise(1, Standing::Member);
    let mut machine = Machine::new(config(1, voters), recovered(&[z(1, 0), z(1, 1)], member));
    machine.suggest(1);
    machine
}

/// A quorum has been sent the epoch.
fn collecting(voters: u64) -> Machine {
    let mut machine = elected(voters);
    for peer in 2..=voters / 2 + 1 {
        send_info(&mut machine, peer, promise(1, Standing::Member));
    }
    assert!(
        machine
            .messages()
            .contains(&Message::LeaderInfo { epoch: EPOCH })
    );
    machine
}

pub(super) fn send_ack_epoch(machine: &mut Machine, peer: u64) {
    machine.recv(link(peer), ack_epoch(&[z(1, 0), z(1, 1)], true));
}

pub(super) fn leading() -> Machine {
    let mut machine = collecting(3);
    send_ack_epoch(&mut machine, 2);
    machine.recv(link(2), Message::Ack { zxid: z(2, 0) });
    let role = Output::Role(Role::Leading { epoch: EPOCH });
    let outputs = std::format!("{:?}", machine.take_outputs());
    assert!(outputs.contains(&std::format!("{role:?}")), "{outputs}");
    machine
}

fn assert_rejected(machine: &Machine, peer: u64, messages: Vec<Message>) {
    for message in messages {
        let what = std::format!("{message:?}");
        let close_reason = machine.close_reason(link(peer), message);
        assert_eq!(close_reason, Some(CloseReason::Illegal), "{what}");
    }
}

#[test]
fn duplicate_and_premature_learner_messages_are_rejected() {
    let mut machine = leading();
    machine.wait(TICK);
    machine.step(Input::Timeout);
    let Some(Message::Ping { round, .. }) = machine.messages().pop() else {
        panic!("expected a ping");
    };
    let (accepted, standing) = (EPOCH, Standing::Member);
    assert_rejected(
        &machine,
        2,
        std::vec![
            Message::Pong { round: round + 1 },
            Message::Ack { zxid: z(2, 0) },
            Message::Ack { zxid: z(2, 1) },
            Message::FollowerInfo { accepted, standing },
            ack_epoch(&[z(1, 0)], true),
            Message::SnapWant {
                id: snapshot().0,
                offset: 0
            },
            Message::SnapDone {
                segments: segments_of(&[z(1, 0)]),
                base: Zxid::ZERO,
                committed: Zxid::ZERO
            },
            Message::Diff,
        ],
    );
    machine.recv(link(2), Message::Pong { round });
    assert_rejected(&machine, 2, std::vec![Message::Pong { round }]);
    let bytes = Bytes::from([1]);
    let app = Message::App { bytes };
    assert_eq!(machine.close_reason(link(2), app), None);
    assert_eq!(
        machine.close_reason(link(2), Message::Sync { serial: 1 }),
        None
    );
}

#[test]
fn requests_before_uptodate_are_rejected() {
    let mut machine = leading();
    for stage in 0..3 {
        match stage {
            0 => connect(&mut machine, 3),
            1 => machine.recv(
                link(3),
                Message::FollowerInfo {
                    accepted: Epoch(1),
                    standing: Standing::Member,
                },
            ),
            _ => send_ack_epoch(&mut machine, 3),
        }
        let bytes = Bytes::from([1]);
        assert_rejected(
            &machine,
            3,
            std::vec![
                Message::App { bytes },
                Message::Sync { serial: 1 },
                Message::Ack { zxid: z(1, 1) },
                Message::Readmitted,
            ],
        );
        machine.take_outputs();
        machine.step(Input::ToLearner {
            to: ServerId(3),
            bytes: Bytes::from([1]),
        });
        assert_eq!(machine.messages(), []);
    }
    machine.recv(link(3), Message::Ack { zxid: z(2, 0) });
    assert_eq!(
        machine.close_reason(link(3), Message::Sync { serial: 1 }),
        None
    );
}

#[test]
fn a_learner_with_a_later_promise_forces_a_new_epoch() {
    let machine = leading();
    let sent = |accepted: u32| {
        let mut copy = machine.clone();
        send_info(&mut copy, 3, promise(accepted, Standing::Member));
        let outputs = copy.take_outputs();
        let is_sent = outputs.iter().any(|output| {
            matches!(output, Output::Send { link: l, message: Message::LeaderInfo { .. } } if *l == link(3))
        });
        (is_sent, copy)
    };
    assert!(sent(1).0 && sent(2).0);
    let (is_sent, mut locked_out) = sent(3);
    assert!(!is_sent);
    // The leader steps down only once its term has lasted `sync_limit`.
    let mut again = locked_out.clone();
    again.wait(TICK);
    send_info(&mut again, 3, promise(3, Standing::Member));
    for machine in [&mut locked_out, &mut again] {
        machine.now = Instant::from_millis(1000 + 499);
        machine.step(Input::Timeout);
        assert_matches!(machine.zab.summary().role, Role::Leading { .. });
        machine.wait(Duration::from_millis(1));
        machine.step(Input::Timeout);
        assert!(!matches!(machine.zab.summary().role, Role::Leading { .. }));
    }
}

#[test]
fn one_false_promise_does_not_exhaust_the_epochs() {
    let mut machine = leading();
    // Server 9 is not a member.
    send_info(&mut machine, 9, promise(Epoch::MAX.0 - 1, Standing::Member));
    machine.wait(TICK * 5);
    machine.step(Input::Timeout);
    assert_eq!(machine.zab.summary().role, Role::Looking);
    machine.suggest(1);
    machine.take_outputs();
    send_info(&mut machine, 2, promise(2, Standing::Member));
    let sent = machine.messages();
    assert_matches!(&sent[..], [Message::LeaderInfo { epoch }] if (EPOCH.0 + 1..1 << 21).contains(&epoch.0));
}

/// Observer 4, which is connected to an observer master, is promoted while voter 3 is down.
#[test]
fn a_promoted_observer_gets_time_to_connect_to_the_leader() {
    let mut machine = leading();
    let lines = (1..=4).map(|id| std::format!("server.{id}=h{id}:1:2\n"));
    let members = Membership::parse(&lines.collect::<std::string::String>()).unwrap();
    let payload = Bytes::from([]);
    machine.step(Input::ProposeMembers { members, payload });
    machine.recv(link(2), Message::Ack { zxid: z(2, 1) });
    // The leader checks its quorum twice per tick.
    let advance = |machine: &mut Machine| {
        machine.take_outputs();
        machine.wait(TICK / 2);
        machine.step(Input::Timeout);
        let pings = select!(machine.messages(), Message::Ping { round, .. } => round);
        if let Some(&round) = pings.first() {
            machine.recv(link(2), Message::Pong { round });
        }
        matches!(machine.zab.summary().role, Role::Leading { .. })
    };
    assert!(advance(&mut machine));
    let mut without_new_voter = machine.clone();

    send_info(&mut machine, 4, promise(2, Standing::Member));
    let history = [z(1, 0), z(1, 1), z(2, 0)];
    machine.recv(link(4), ack_epoch(&history, false));
    machine.recv(link(4), Message::Ack { zxid: z(2, 1) });
    assert_eq!(machine.zab.members().version(), z(2, 1).0);
    assert!(advance(&mut machine));

    // Without the new voter nothing can be committed, and clients must not wait for ever.
    assert!((0..8).all(|_| advance(&mut without_new_voter)));
    assert!(!advance(&mut without_new_voter));
}

#[test]
fn before_the_epoch_is_established_only_a_counted_voter_ends_it_by_a_later_promise() {
    for (standing, ends) in [(Standing::Member, true), (Standing::Amnesiac, false)] {
        let mut machine = collecting(5);
        send_info(&mut machine, 5, promise(9, standing));
        let still_prepares = matches!(
            machine.zab.summary().role,
            Role::LeadingPrepare { epoch: Some(EPOCH) }
        );
        assert_eq!(still_prepares, !ends, "{standing:?}");
    }
}

#[test]
fn the_leader_counts_only_new_promises_of_members() {
    for (standing, counted, suffices) in [
        (Standing::Member, true, true),
        (Standing::Member, false, false),
        (Standing::Amnesiac, true, false),
        (Standing::Damaged, true, false),
    ] {
        let mut machine = collecting(3);
        send_info(&mut machine, 3, promise(1, standing));
        machine.take_outputs();
        machine.recv(link(3), ack_epoch(&[z(1, 0), z(1, 1)], counted));
        let begins = machine.zab.summary().last == z(2, 0);
        assert_eq!(begins, suffices, "{standing:?}, {counted}");
    }
}

#[test]
fn damaged_voters_do_not_count_as_support() {
    // Of five voters two support the candidate; without a third that counts it gives up.
    let mut machine = elected(5);
    connect(&mut machine, 2);
    for peer in [3, 4, 5] {
        send_info(&mut machine, peer, promise(1, Standing::Damaged));
    }
    machine.step(Input::Disconnected { link: link(3) });
    assert_eq!(machine.zab.summary().role, Role::Looking);
}

pub(super) fn snapshot() -> (SnapshotId, SnapshotMeta) {
    let (_, chain) = records(&[z(1, 0), z(1, 1)]);
    let segments = segments_of(&[z(1, 0), z(1, 1)]);
    let zxid = z(1, 1);
    let (bytes, checksum) = (40, 9);
    let id = SnapshotId {
        zxid,
        bytes,
        checksum,
    };
    let meta = SnapshotMeta {
        zxid,
        chain,
        segments,
    };
    (id, meta)
}

/// A leader that has offered its snapshot to server 3, which is empty.
pub(super) fn offering_snapshot() -> Machine {
    let config = Settings {
        window_bytes_max: 200,
        ..config(1, 3)
    };
    let before = Recovered {
        base: Some(snapshot()),
        records: Vec::new(),
        committed: z(1, 1),
        promise: promise(1, Standing::Member),
    };
    let mut machine = Machine::new(config, before);
    machine.suggest(1);
    send_info(&mut machine, 2, promise(1, Standing::Member));
    machine.recv(link(2), ack_epoch(&[z(1, 0), z(1, 1)], true));
    machine.recv(link(2), Message::Ack { zxid: z(2, 0) });
    send_info(&mut machine, 3, promise(1, Standing::Member));
    machine.take_outputs();
    machine.recv(link(3), ack_epoch(&[], true));
    let (id, meta) = snapshot();
    let allowance = Message::SnapAllowance { requests: 255 };
    assert_eq!(machine.messages(), [allowance, Message::Snap { id, meta }]);
    machine
}

#[test]
fn a_follower_that_catches_up_does_not_cancel_the_new_epoch_for_a_locked_out_observer() {
    let mut machine = leading();
    send_info(&mut machine, 4, promise(9, Standing::Member));
    send_info(&mut machine, 3, promise(1, Standing::Member));
    send_ack_epoch(&mut machine, 3);
    machine.recv(link(3), Message::Ack { zxid: z(2, 0) });
    assert!(machine.zab.cx.timers.is_set(crate::timers::Timer::Renew));
}

#[test]
fn observers_queue_for_snapshots_but_voters_do_not() {
    let mut machine = offering_snapshot();
    machine.zab.cx.settings.observer_snapshots_max = NonZeroUsize::MIN;
    let offered = |machine: &mut Machine| -> Vec<LinkId> {
        let to = |output| {
            if let Output::Send { link, message } = output {
                matches!(message, Message::Snap { .. }).then_some(link)
            } else {
                None
            }
        };
        machine.take_outputs().into_iter().filter_map(to).collect()
    };
    let join_empty = |machine: &mut Machine, peer| {
        send_info(machine, peer, promise(1, Standing::Member));
        machine.recv(link(peer), ack_epoch(&[], false));
    };
    for peer in [4, 5, 6] {
        join_empty(&mut machine, peer);
    }
    assert_eq!(offered(&mut machine), [link(4)]);
    machine.step(Input::Disconnected { link: link(3) });
    join_empty(&mut machine, 3);
    assert_eq!(offered(&mut machine), [link(3)]);

    // A newcomer does not overtake the queue.
    machine.step(Input::Disconnected { link: link(4) });
    join_empty(&mut machine, 7);
    assert_eq!(offered(&mut machine), []);
    machine.wait(TICK / 2);
    machine.step(Input::Timeout);
    assert_eq!(offered(&mut machine), [link(5)]);
}

#[test]
fn chunk_requests_are_limited_in_range_and_number() {
    let mut machine = offering_snapshot();
    let (id, _) = snapshot();
    let other = SnapshotId { checksum: 8, ..id };
    let want = |id, offset| Message::SnapWant { id, offset };
    assert_rejected(&machine, 3, std::vec![want(other, 0), want(id, 40)]);
    machine.recv(link(3), want(id, 0));
    machine.recv(link(3), want(id, 30));
    let lengths =
        select!(machine.take_outputs(), Output::ReadSnapshot { bytes_max, .. } => bytes_max);
    assert_eq!(lengths, [16, 10]);
    for _ in 2..255 {
        machine.recv(link(3), want(id, 16));
    }
    assert_eq!(machine.closed(), []);
    assert_rejected(&machine, 3, std::vec![want(id, 16)]);
}

#[test]
fn a_snapshot_that_a_learner_could_not_install_is_offered_no_more() {
    let done = |zxids: &[Zxid], base| Message::SnapDone {
        segments: segments_of(zxids),
        base,
        committed: base,
    };
    let is_offered = |machine: &mut Machine| {
        let messages = machine.messages();
        messages.iter().any(|m| matches!(m, Message::Snap { .. }))
    };
    let mut failed = offering_snapshot();
    failed.recv(link(3), done(&[], Zxid::ZERO));
    assert!(!is_offered(&mut failed));
    let mut installed = offering_snapshot();
    installed.recv(link(3), done(&[z(1, 0), z(1, 1)], z(1, 1)));
    connect(&mut installed, 3);
    installed.recv(
        link(3),
        Message::FollowerInfo {
            accepted: EPOCH,
            standing: Standing::Member,
        },
    );
    installed.take_outputs();
    installed.recv(link(3), ack_epoch(&[], false));
    assert!(is_offered(&mut installed));
}

#[test]
fn records_after_a_snapshot_in_transfer_are_pinned_until_the_term_ends() {
    let mut machine = offering_snapshot();
    for counter in 1..=3 {
        machine.propose(&[1]);
        let zxid = z(2, counter);
        machine.recv(link(2), Message::Ack { zxid });
    }
    let summary = machine.zab.summary();
    assert_eq!(
        (summary.window_start, summary.delivered),
        (z(1, 1), z(2, 3))
    );
    assert!(summary.window_bytes > 200);
    machine.step(Input::Disconnected { link: link(2) });
    let summary = machine.zab.summary();
    assert_eq!(summary.role, Role::Looking);
    assert!(summary.window_bytes <= 200);
}

#[test]
fn a_voter_that_promises_after_the_quorum_is_synchronised_too() {
    let mut machine = collecting(3);
    send_ack_epoch(&mut machine, 2);
    send_info(&mut machine, 3, promise(1, Standing::Member));
    machine.take_outputs();
    send_ack_epoch(&mut machine, 3);
    assert!(machine.messages().contains(&Message::Diff));
}
