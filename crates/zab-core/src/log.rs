//! The in-memory log: a window of the newest records, and the last zxid of each epoch. Each record carries a *chain*: a running
//! hash of the history up to it.
//!
//! A record is added as soon as its write is issued. Records trimmed from the window stay on disk, but a learner that needs them
//! is sent a snapshot.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use zk_types::{Chain, EpochSegments, Record, RecordBody, SnapshotMeta, Zxid};

/// A record's memory use, excluding its payload.
const RECORD_OVERHEAD_BYTES: usize = 96;

/// Trimming frees an extra 1/64 of the limit, so that records are dropped in batches.
const TRIM_DIVISOR: usize = 64;
/// The queue is shrunk when its capacity exceeds its length by this factor.
const CAPACITY_FACTOR_MAX: usize = 4;

/// Why a record does not continue a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AppendError {
    /// The zxid does not follow the last one.
    Zxid,
    /// The chain belongs to another history.
    Chain,
    /// Its fields contradict each other.
    Malformed,
}

#[derive(Clone, Debug)]
pub(crate) struct Log {
    /// The record before the first one in memory, and the chain there.
    start: Zxid,
    start_chain: Chain,
    records: VecDeque<Record>,
    bytes: usize,
    segments: EpochSegments,
}

impl Log {
    pub(crate) fn new(base: Option<&SnapshotMeta>) -> Self {
        Log {
            start: base.map_or(Zxid::ZERO, |meta| meta.zxid),
            start_chain: base.map_or(Chain::default(), |meta| meta.chain),
            records: VecDeque::new(),
            bytes: 0,
            segments: base.map_or_else(EpochSegments::new, |meta| meta.segments.clone()),
        }
    }

    /// A log with `records` after its base.
    ///
    /// # Panics
    /// When the records are not contiguous.
    pub(crate) fn recovered(base: Option<&SnapshotMeta>, records: Vec<Record>) -> Self {
        let mut log = Log::new(base);
        let mut last = log.start;
        for record in &records {
            log.account_for(last, record);
            last = record.zxid;
        }
        // Reuse the allocation: a log may have a million records.
        log.records = records.into();
        log
    }

    pub(crate) fn start(&self) -> Zxid {
        self.start
    }

    pub(crate) fn last(&self) -> Zxid {
        self.records.back().map_or(self.start, |record| record.zxid)
    }

    pub(crate) fn last_chain(&self) -> Chain {
        self.records
            .back()
            .map_or(self.start_chain, |record| record.chain)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn segments(&self) -> &EpochSegments {
        &self.segments
    }

    /// Whether the history holds `zxid`, in memory or before it.
    pub(crate) fn holds(&self, zxid: Zxid) -> bool {
        self.segments.contains(zxid)
    }

    /// Whether a record may be pushed.
    pub(crate) fn check(&self, record: &Record) -> Result<(), AppendError> {
        check_successor(self.last(), record)?;
        if record.continues(self.last_chain()) {
            Ok(())
        } else {
            Err(AppendError::Chain)
        }
    }

    /// Appends a record whose hash chain was computed or checked for this log.
    ///
    /// # Panics
    /// When the record cannot follow the last one.
    pub(crate) fn push(&mut self, record: Record) {
        self.account_for(self.last(), &record);
        self.records.push_back(record);
    }

    /// Validates a record that follows `last`, and adds it to the segments and the byte count.
    fn account_for(&mut self, last: Zxid, record: &Record) {
        let zxid = record.zxid;
        assert_eq!(
            check_successor(last, record),
            Ok(()),
            "{zxid:?} after {last:?}"
        );
        self.segments.push(zxid);
        self.bytes += cost(record);
    }

    /// Removes the records after `to`.
    ///
    /// # Panics
    /// When `to` is not in the log, or before the part in memory.
    pub(crate) fn truncate(&mut self, to: Zxid) {
        assert!(
            self.holds(to) && to >= self.start,
            "{to:?} is not in the window"
        );
        while self.last() > to {
            let record = self
                .records
                .pop_back()
                .expect("the last record is above the start");
            self.bytes -= cost(&record);
        }
        self.segments.truncate(to);
        assert_eq!(self.last(), to, "the log ends at the truncation point");
    }

    /// Starts over after a snapshot.
    pub(crate) fn restart(&mut self, meta: &SnapshotMeta) {
        *self = Log::new(Some(meta));
    }

    /// Drops the oldest records from memory once the window exceeds `bytes_max`, but none after `upto`.
    pub(crate) fn trim(&mut self, upto: Zxid, bytes_max: usize) {
        if self.bytes <= bytes_max {
            return;
        }
        let target = bytes_max - bytes_max / TRIM_DIVISOR;
        let (mut count, mut bytes, mut last) = (0, self.bytes, None);
        for record in &self.records {
            if bytes <= target || record.zxid > upto {
                break;
            }
            (count, bytes, last) = (count + 1, bytes - cost(record), Some(record));
        }
        let Some(last) = last else {
            return;
        };
        (self.start, self.start_chain) = (last.zxid, last.chain);
        // These records are cold, and dropping them incurs one cache miss after another. Reading them first overlaps the misses.
        let holders: usize = self.records.iter().take(count).map(holders).sum();
        assert!(holders >= count, "the log holds each of its records");
        self.records.drain(..count);
        // Recovery leaves a large ring buffer, all of which would eventually become resident.
        if self.records.capacity() / CAPACITY_FACTOR_MAX > self.records.len() {
            self.records.shrink_to(2 * self.records.len());
        }
        self.bytes = bytes;
    }

    /// The record after `zxid`, when it is in memory.
    pub(crate) fn after(&self, zxid: Zxid) -> Option<&Record> {
        if zxid < self.start {
            return None;
        }
        self.records.get(self.count_upto(zxid))
    }

    /// The records after `zxid` up to `upto`.
    ///
    /// # Panics
    /// When some records are not in memory.
    pub(crate) fn between(
        &self,
        zxid: Zxid,
        upto: Zxid,
    ) -> impl ExactSizeIterator<Item = &Record> + use<'_> {
        assert!(zxid >= self.start, "the records after {zxid:?} are kept");
        self.records
            .range(self.count_upto(zxid)..self.count_upto(upto))
    }

    /// The number of records in memory up to and including `zxid`, which must not precede the window.
    fn count_upto(&self, zxid: Zxid) -> usize {
        // Nearly all lookups are among the last epoch's transactions, whose zxids have no gaps.
        let later = usize::try_from(self.last().0.wrapping_sub(zxid.0)).unwrap_or(usize::MAX);
        let count = self.records.len().saturating_sub(later);
        if count > 0 && self.records[count - 1].zxid == zxid {
            count
        } else {
            self.records.partition_point(|record| record.zxid <= zxid)
        }
    }

    /// The last record at or before `zxid`, or the start of the window.
    pub(crate) fn last_upto(&self, zxid: Zxid) -> Zxid {
        let last = self.count_upto(zxid).checked_sub(1);
        last.map_or(self.start, |index| self.records[index].zxid)
    }
}

fn check_successor(last: Zxid, record: &Record) -> Result<(), AppendError> {
    let is_marker_body = matches!(record.body, RecordBody::Marker);
    if is_marker_body != record.zxid.is_marker() || record.committed_upto >= record.zxid {
        Err(AppendError::Malformed)
    } else if !last.is_followed_by(record.zxid) {
        Err(AppendError::Zxid)
    } else {
        Ok(())
    }
}

pub(crate) fn cost(record: &Record) -> usize {
    record.body_length() + RECORD_OVERHEAD_BYTES
}

/// The reference count of a record's payload.
fn holders(record: &Record) -> usize {
    match &record.body {
        RecordBody::Marker => 1,
        RecordBody::Txn(bytes) | RecordBody::Config(bytes) => bytes.holders(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_types::{Bytes, Epoch};

    fn z(epoch: u32, counter: u32) -> Zxid {
        Zxid::new(Epoch(epoch), counter)
    }

    fn next(log: &Log, zxid: Zxid) -> Record {
        let body = if zxid.is_marker() {
            RecordBody::Marker
        } else {
            RecordBody::Txn(Bytes::from([0; 10]))
        };
        Record::new(log.last_chain(), zxid, Zxid::ZERO, body)
    }

    fn log_of(zxids: &[Zxid]) -> Log {
        let mut log = Log::new(None);
        for zxid in zxids {
            log.push(next(&log, *zxid));
        }
        log
    }

    #[test]
    fn a_record_that_leaves_a_gap_or_belongs_elsewhere_does_not_continue() {
        let log = log_of(&[z(1, 0), z(1, 1)]);
        assert_eq!(log.check(&next(&log, z(1, 2))), Ok(()));
        assert_eq!(log.check(&next(&log, z(1, 3))), Err(AppendError::Zxid));
        let foreign = next(&log_of(&[z(1, 0)]), z(1, 2));
        assert_eq!(log.check(&foreign), Err(AppendError::Chain));
        let ahead = Record::new(log.last_chain(), z(2, 0), z(2, 0), RecordBody::Marker);
        assert_eq!(log.check(&ahead), Err(AppendError::Malformed));
    }

    #[test]
    fn truncation_restores_the_hash_chain() {
        let whole = log_of(&[z(1, 0), z(1, 1), z(2, 0)]);
        let mut log = log_of(&[z(1, 0), z(1, 1), z(1, 2), z(1, 3)]);
        log.truncate(z(1, 1));
        log.push(whole.after(z(1, 1)).expect("the marker follows").clone());
        assert_eq!(log.last_chain(), whole.last_chain());
        assert_eq!(log.segments(), whole.segments());
        assert_eq!(log.bytes(), whole.bytes());
    }

    #[test]
    fn trimming_frees_slightly_more_than_required() {
        let mut log = log_of(&(0..400).map(|at| z(1, at)).collect::<Vec<_>>());
        let (bound, record) = (log.bytes() - 1, cost(&next(&log, z(1, 400))));
        log.trim(z(1, 399), bound);
        let room = bound / TRIM_DIVISOR;
        assert!((room..room + record).contains(&(bound - log.bytes())));
    }

    #[test]
    fn trimming_keeps_needed_records_and_the_hash_chain() {
        let mut log = log_of(&[z(1, 0), z(1, 1), z(1, 2), z(1, 3)]);
        let chain = log.last_chain();
        log.trim(z(1, 3), log.bytes());
        assert_eq!(log.start(), Zxid::ZERO, "all of it may be kept");
        log.trim(z(1, 1), 0);
        assert_eq!(log.start(), z(1, 1));
        assert!(log.after(z(1, 0)).is_none());
        let rest: Vec<_> = core::iter::successors(log.after(z(1, 1)), |r| log.after(r.zxid))
            .map(|record| record.zxid)
            .collect();
        assert_eq!(rest, [z(1, 2), z(1, 3)]);
        log.trim(z(1, 3), 0);
        assert_eq!(
            (log.last(), log.last_chain(), log.bytes()),
            (z(1, 3), chain, 0)
        );
        assert!(log.holds(z(1, 0)) && !log.holds(z(1, 4)));
    }
}
