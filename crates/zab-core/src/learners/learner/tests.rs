//! Tests of the stream of records to one learner: its order, acknowledgements and flow control.

use super::*;
use crate::configs::Configs;
use crate::interface::Recovered;
use crate::io::Output;
use crate::quorum::QuorumRule;
use crate::settings::{Ensemble, Settings};
use crate::tests::select;
use core::assert_matches;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use std::vec::Vec;
use zk_types::{Bytes, Membership, Promise, RecordBody};

const E: Epoch = Epoch(1);

fn z(counter: u32) -> Zxid {
    Zxid::new(E, counter)
}

/// A leader with records up to `last`, and an empty learner whose stream has just begun.
fn setup(last: u32, backlog: usize) -> (Context, Learner) {
    let quorum = QuorumRule::majority((1..=3).map(ServerId));
    let config = Settings {
        learner_backlog_bytes_max: backlog,
        ..Settings::recommended(
            ServerId(1),
            Ensemble::Voters(quorum.clone()),
            crate::History::default(),
        )
    };
    let promise = Promise {
        accepted: E,
        standing: Standing::Member,
    };
    let recovered = Recovered {
        promise,
        base: None,
        records: Vec::new(),
        committed: Zxid::ZERO,
    };
    let configs = Configs::new(quorum, Membership::default());
    let mut cx = Context::new(config, configs, recovered, ChaCha8Rng::seed_from_u64(1));
    for counter in 0..=last {
        write(&mut cx, counter);
    }
    let mut learner = Learner::new(ServerId(2), LinkId(7), Instant::ZERO);
    learner.begin_stream(&cx, Zxid::ZERO);
    (cx, learner)
}

fn write(cx: &mut Context, counter: u32) {
    let body = if counter == 0 {
        RecordBody::Marker
    } else {
        RecordBody::Txn(Bytes::from([0; 4]))
    };
    let record = cx.store.record(z(counter), body);
    cx.store.append(&mut cx.outbox, record);
    cx.outbox
        .retain(|output| !matches!(output, Output::AppendBatch { .. }));
}

fn sent(cx: &mut Context) -> Vec<Message> {
    select!(cx.outbox.drain(..), Output::Send { message, .. } => message)
}

fn proposals(messages: &[Message]) -> usize {
    messages
        .iter()
        .filter(|message| matches!(message, Message::Proposal { .. }))
        .count()
}

#[test]
fn newleader_follows_the_plan_and_live_records_follow_it() {
    let (mut cx, mut learner) = setup(2, 1 << 20);
    assert_eq!(
        learner.replicate(&mut cx, Instant::ZERO, E),
        SendStatus::Idle
    );
    let plan = sent(&mut cx);
    assert_eq!(proposals(&plan), 3);
    assert_eq!(
        plan.last(),
        Some(&Message::NewLeader {
            epoch: E,
            target: z(2)
        })
    );
    write(&mut cx, 3);
    learner.replicate(&mut cx, Instant::ZERO, E);
    let live = sent(&mut cx);
    assert_matches!(&live[..], [Message::Proposal { record }] if record.zxid == z(3));
}

#[test]
fn the_first_acknowledgement_is_of_newleader_and_of_nothing_else() {
    let (mut cx, mut learner) = setup(2, 1 << 20);
    assert!(learner.on_ack(&cx, z(0)).is_err(), "nothing was sent yet");
    learner.replicate(&mut cx, Instant::ZERO, E);
    assert!(learner.on_ack(&cx, z(1)).is_err());
    assert!(!learner.is_synced());
    assert!(learner.on_ack(&cx, z(2)).is_ok());
    assert!(learner.is_synced());
    assert!(learner.on_ack(&cx, z(2)).is_err(), "acknowledgements rise");
    assert!(learner.on_ack(&cx, z(3)).is_err(), "it was not sent that");
}

#[test]
fn a_full_backlog_stops_proposals_until_an_acknowledgement() {
    let (mut cx, mut learner) = setup(0, 250);
    learner.replicate(&mut cx, Instant::ZERO, E);
    learner.on_ack(&cx, z(0)).unwrap();
    sent(&mut cx);
    for counter in 1..=9 {
        write(&mut cx, counter);
        learner.replicate(&mut cx, Instant::from_millis(u64::from(counter)), E);
    }
    assert_eq!(proposals(&sent(&mut cx)), 3);
    assert_eq!(learner.unacked_since(), Some(Instant::from_millis(1)));
    learner.on_ack(&cx, z(2)).unwrap();
    assert_eq!(learner.unacked_since(), Some(Instant::from_millis(3)));
    assert_eq!(
        learner.replicate(&mut cx, Instant::from_millis(20), E),
        SendStatus::Idle
    );
    assert_eq!(proposals(&sent(&mut cx)), 2);
}

#[test]
fn before_newleader_an_answered_ping_makes_room_for_more() {
    let (mut cx, mut learner) = setup(9, 250);
    assert_eq!(
        learner.replicate(&mut cx, Instant::ZERO, E),
        SendStatus::NeedsPing
    );
    learner.await_pong(4);
    assert_eq!(
        learner.replicate(&mut cx, Instant::ZERO, E),
        SendStatus::Idle
    );
    let first = proposals(&sent(&mut cx));
    assert!(!learner.on_pong(Instant::ZERO, 3));
    assert!(learner.on_pong(Instant::ZERO, 4));
    learner.replicate(&mut cx, Instant::ZERO, E);
    assert_eq!(proposals(&sent(&mut cx)), first);
}

#[test]
fn commits_are_capped_at_the_last_record_sent() {
    let (mut cx, mut learner) = setup(0, 150);
    learner.replicate(&mut cx, Instant::ZERO, E);
    learner.on_ack(&cx, z(0)).unwrap();
    cx.store.commit(z(0));
    learner.send_uptodate(&mut cx);
    for counter in 1..=5 {
        write(&mut cx, counter);
    }
    sent(&mut cx);
    cx.store.commit(z(5));
    learner.send_commit(&mut cx);
    assert_eq!(sent(&mut cx).len(), 0);
    learner.replicate(&mut cx, Instant::ZERO, E);
    learner.send_commit(&mut cx);
    let messages = sent(&mut cx);
    assert_eq!(proposals(&messages), 2);
    assert_eq!(messages.last(), Some(&Message::Commit { zxid: z(2) }));
}

#[test]
fn a_learner_behind_the_window_is_detected() {
    let (mut cx, mut learner) = setup(5, 1 << 20);
    cx.store.log.trim(z(3), 0);
    assert_eq!(
        learner.replicate(&mut cx, Instant::ZERO, E),
        SendStatus::BehindWindow
    );
}

#[test]
fn pings_carry_the_commit_point_only_after_uptodate() {
    let (mut cx, mut learner) = setup(0, 1 << 20);
    learner.replicate(&mut cx, Instant::ZERO, E);
    learner.on_ack(&cx, z(0)).unwrap();
    cx.store.commit(z(0));
    sent(&mut cx);
    let commit_sent = |cx: &mut Context, learner: &mut Learner| {
        learner.ping(cx, 3);
        let Some(Message::Ping { committed, .. }) = sent(cx).pop() else {
            panic!("expected a ping");
        };
        committed
    };
    assert_eq!(commit_sent(&mut cx, &mut learner), Zxid::ZERO);
    learner.send_uptodate(&mut cx);
    assert_eq!(commit_sent(&mut cx, &mut learner), z(0));
}
