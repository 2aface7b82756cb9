//! Gives entries their positions while another thread writes to the log.
//!
//! The threads of `wal_fs::SharedLog` push to one queue. The thread that syncs takes the entries,
//! appends them, and puts back those that did not fit. Only that crate needs these items, so they
//! are hidden. They are here because the numbering of records is private to this crate.

use super::position::{needs_marker, next_record};
use super::{BlockingLog, LogError, Position};
use crate::Disk;
use crate::format::frame::frame_bytes;
use alloc::collections::VecDeque;
use zk_types::{Bytes, Chain, Record, RecordBody, Zxid};

/// Entries that follow the end of a log. The log must get them in order, and no other entries.
#[doc(hidden)]
#[derive(Debug)]
#[non_exhaustive]
pub struct EntryQueue {
    storage_id: u64,
    /// The last record that was queued, or else the end of the log.
    zxid: Zxid,
    chain: Chain,
    pub(super) records: VecDeque<Record>,
    bytes: usize,
}

impl EntryQueue {
    fn after(storage_id: u64, zxid: Zxid, chain: Chain) -> EntryQueue {
        EntryQueue {
            storage_id,
            zxid,
            chain,
            records: VecDeque::new(),
            bytes: 0,
        }
    }

    /// Adds an entry of up to 1 GiB.
    pub fn push(&mut self, entry: Bytes) {
        if needs_marker(self.zxid) {
            self.push_record(RecordBody::Marker);
        }
        self.push_record(RecordBody::Txn(entry));
    }

    /// The position after the last entry, even if that has left the queue.
    pub fn position(&self) -> Position {
        Position::new(self.storage_id, self.zxid, self.chain)
    }

    /// The size of the entries with their headers; 0 only if there are none.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Takes all entries out. Later ones follow them.
    #[must_use]
    pub fn take(&mut self) -> EntryQueue {
        let empty = EntryQueue::after(self.storage_id, self.zxid, self.chain);
        core::mem::replace(self, empty)
    }

    /// Puts what is left of the last [`EntryQueue::take`] before the later entries.
    pub fn put_back(&mut self, taken: EntryQueue) {
        self.bytes += taken.bytes;
        for record in taken.records.into_iter().rev() {
            self.records.push_front(record);
        }
    }

    fn push_record(&mut self, body: RecordBody) {
        let record = next_record(self.zxid, self.chain, body);
        (self.zxid, self.chain) = (record.zxid, record.chain);
        self.bytes += frame_bytes(record.body_length());
        self.records.push_back(record);
    }
}

#[doc(hidden)]
impl<D: Disk> BlockingLog<D> {
    /// An empty queue for the next entries.
    pub fn queue(&self) -> EntryQueue {
        EntryQueue::after(self.storage_id, self.end.zxid, self.end.chain)
    }

    /// Moves the entries from `queue` to the log, except those that a snapshot covers.
    ///
    /// # Errors
    /// Those of [`BlockingLog::append`]. After [`LogError::Full`], the rest is still queued.
    pub fn append_queue(&mut self, queue: &mut EntryQueue) -> Result<(), LogError<D::Error>> {
        self.check_usable()?;
        while let Some(record) = queue.records.front() {
            let bytes = frame_bytes(record.body_length());
            // A snapshot of queued entries has moved the end of the log past them.
            let is_new = record.zxid > self.end.zxid;
            if is_new {
                self.keep_room_for_snapshot(bytes)?;
            }
            queue.bytes -= bytes;
            if let Some(record) = queue.records.pop_front().filter(|_| is_new) {
                self.push_record(record);
                self.limit_buffer()?;
            }
        }
        Ok(())
    }

    /// Replaces the entries up to `through` with `state`, whether they are in the log or still in
    /// `queue`.
    ///
    /// Then appends and syncs the rest of the queue. Entries that do not fit stay queued, which is
    /// not an error.
    ///
    /// # Errors
    /// Those of [`BlockingLog::snapshot_through`].
    pub fn snapshot_with_queue(
        &mut self,
        queue: &mut EntryQueue,
        through: Position,
        state: &[u8],
    ) -> Result<(), LogError<D::Error>> {
        self.snapshot_prefix(queue, through, state)?;
        match self.append_queue(queue) {
            Ok(()) | Err(LogError::Full) => self.sync(),
            Err(error) => Err(error),
        }
    }
}
