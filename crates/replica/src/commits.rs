//! The records that are committed and not yet applied completely, and the budget for applying them.

use crate::envelope::Origin;
use crate::work::Meter;
use alloc::collections::VecDeque;
use zab_core::SyncTag;
use zk_types::{Record, RecordBody, Txn, TxnHeader, Violated, invariants};
use znode_tree::Progress;

/// An estimate of the memory that a queued record takes beside its payload, so that many tiny
/// records also fill the backlog.
const RECORD_OVERHEAD_BYTES: usize = 64;

#[derive(Clone)]
pub(crate) struct Commits {
    meter: Meter,
    partial: Option<Partial>,
    backlog: VecDeque<Commit>,
    backlog_bytes: usize,
    backlog_bytes_max: usize,
}

#[derive(Clone)]
pub(crate) enum Commit {
    Record(Record),
    Sync(SyncTag),
}

/// A transaction that is applied in slices.
#[derive(Clone)]
pub(crate) struct Partial {
    pub(crate) origin: Origin,
    pub(crate) header: TxnHeader,
    pub(crate) txn: Txn,
    pub(crate) progress: Progress,
}

impl Commit {
    fn bytes(&self) -> usize {
        match self {
            Commit::Record(Record {
                body: RecordBody::Txn(payload),
                ..
            }) => payload.len() + RECORD_OVERHEAD_BYTES,
            Commit::Record(_) | Commit::Sync(_) => 0,
        }
    }
}

impl Commits {
    pub(crate) fn new(budget: usize, backlog_bytes_max: usize) -> Self {
        Commits {
            meter: Meter::new(budget),
            partial: None,
            backlog: VecDeque::new(),
            backlog_bytes: 0,
            backlog_bytes_max,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.partial.is_none() && self.backlog.is_empty()
    }

    pub(crate) fn is_applying(&self) -> bool {
        self.partial.is_some()
    }

    /// Whether a new record may be applied at once.
    pub(crate) fn is_ready(&self) -> bool {
        self.is_empty() && !self.meter.is_spent()
    }

    /// Whether something waits, and this turn has budget for it.
    pub(crate) fn is_due(&self) -> bool {
        !self.is_empty() && !self.meter.is_spent()
    }

    /// Whether the budget has to be ignored. The server then slows down its acknowledgements
    /// instead of using more memory.
    pub(crate) fn is_overfull(&self) -> bool {
        self.backlog_bytes > self.backlog_bytes_max
    }

    pub(crate) fn push(&mut self, commit: Commit) {
        self.backlog_bytes += commit.bytes();
        self.backlog.push_back(commit);
    }

    pub(crate) fn pop(&mut self) -> Option<Commit> {
        let commit = self.backlog.pop_front()?;
        self.backlog_bytes -= commit.bytes();
        Some(commit)
    }

    /// Keeps a transaction for its next slice, and charges the `work` of its last one.
    pub(crate) fn suspend(&mut self, partial: Partial, work: usize) {
        self.meter.charge(work);
        self.partial = Some(partial);
    }

    /// The suspended transaction. It comes before the backlog.
    pub(crate) fn resume(&mut self) -> Option<Partial> {
        self.partial.take()
    }

    pub(crate) fn meter(&self) -> &Meter {
        &self.meter
    }

    pub(crate) fn charge(&mut self, work: usize) {
        self.meter.charge(work);
    }

    pub(crate) fn begin_turn(&mut self) {
        self.meter.begin_turn();
    }

    pub(crate) fn recount(&self, violated: &mut Violated) {
        invariants! { violated;
            "the size of the backlog equals a recount" =>
                self.backlog_bytes == self.backlog.iter().map(Commit::bytes).sum::<usize>(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_types::Zxid;

    #[test]
    fn records_wait_in_order_for_the_next_turn_until_the_backlog_is_full() {
        let record = |zxid| {
            let body = RecordBody::Txn([0; 36].into());
            Commit::Record(Record {
                zxid: Zxid(zxid),
                chain: Default::default(),
                committed_upto: Zxid::ZERO,
                body,
            })
        };
        let mut commits = Commits::new(10, 100);
        assert!(commits.is_ready());
        commits.charge(10);
        assert!(!commits.is_ready());
        commits.push(record(1));
        commits.push(Commit::Sync(SyncTag(7)));
        assert!(!commits.is_due() && !commits.is_overfull());
        commits.push(record(2));
        assert!(commits.is_overfull());
        assert!(matches!(commits.pop(), Some(Commit::Record(it)) if it.zxid == Zxid(1)));
        assert!(!commits.is_overfull());
        commits.begin_turn();
        assert!(commits.is_due() && !commits.is_ready());
        assert!(matches!(commits.pop(), Some(Commit::Sync(SyncTag(7)))));
    }
}
