//! Proposals that are logged, sent and delivered as one batch.

use super::at_follower::{following, proposal};
use super::at_leader::{leading, link};
use super::*;
use crate::batch::Batch;

/// A leader with three proposals in an open batch.
fn with_open_batch() -> Machine {
    let mut machine = leading();
    for counter in 1..=3 {
        assert_eq!(machine.zab.next_zxid(), Some(z(2, counter)));
        let payload = Bytes::from([1]);
        machine.step(Input::Propose { payload });
    }
    assert_eq!(machine.zab.last_zxid(), z(2, 3));
    assert!(machine.take_outputs().is_empty());
    machine
}

fn proposals(counters: &[u32]) -> Message {
    let messages = counters.iter().copied().map(proposal);
    let records: Vec<_> = select!(messages, Message::Proposal { record } => record);
    Message::Proposals {
        records: Batch::from_iter(records),
    }
}

#[test]
fn only_the_durable_part_of_a_batch_is_committed() {
    let mut machine = with_open_batch();
    machine.disk = Disk::Hangs;
    machine.step(Input::BatchEnd);
    let [
        Output::AppendBatch { ticket, records },
        Output::Send { message, .. },
    ] = &machine.take_outputs()[..]
    else {
        panic!("a batch is one write and one message");
    };
    assert_eq!(
        *message,
        Message::Proposals {
            records: records.clone()
        }
    );
    machine.recv(link(2), Message::Ack { zxid: z(2, 3) });
    for (ticket, record) in records.with_tickets(*ticket) {
        machine.step(Input::Persisted { ticket });
        let delivered: Vec<_> =
            select!(machine.take_outputs(), Output::DeliverBatch(records) => records);
        assert_eq!(delivered, [Batch::from(record.clone())]);
    }
    assert_eq!(machine.zab.summary().committed, z(2, 3));
}

#[test]
fn a_sync_waits_for_the_open_batch() {
    let mut machine = with_open_batch();
    let round = machine.zab.next_ping_round();
    machine.step(Input::Sync {
        tag: crate::SyncTag(1),
    });
    for round in 1..=round {
        machine.recv(link(2), Message::Pong { round });
    }
    machine.step(Input::BatchEnd);
    // The leader is confirmed, so the last ACK alone ends the wait.
    for (counter, syncs) in [(2, 1), (3, 0)] {
        let zxid = z(2, counter);
        machine.recv(link(2), Message::Ack { zxid });
        let summary = machine.zab.summary();
        assert_eq!((summary.committed, summary.syncs), (zxid, syncs));
    }
}

#[test]
fn a_follower_accepts_only_a_batch_that_continues_its_log() {
    let (mut machine, link) = following();
    for counters in [&[][..], &[2, 3], &[1, 3], &[1, 1]] {
        assert_eq!(
            machine.close_reason(link, proposals(counters)),
            Some(CloseReason::Illegal)
        );
    }
    machine.recv(link, proposals(&[1, 2]));
    assert_eq!(
        machine.messages().last(),
        Some(&Message::Ack { zxid: z(2, 2) })
    );
}
