//! Keeps disk space for a snapshot of the whole log, so that a full volume can always be compacted.

use super::{BlockingLog, LogError};
use crate::format::as_u64;
use crate::{Disk, DiskOp};
use zk_types::Zxid;

/// Free space that is kept for headers, and for rounding files up to whole blocks.
const SLACK_BYTES: u64 = 32 << 10;

/// The state is expected to grow by at most the size of the entries divided by this.
const GROWTH_DIVISOR: u64 = 8;

impl<D: Disk> BlockingLog<D> {
    /// Refuses an entry of `bytes` that would take the space of the next snapshot. Otherwise:
    ///
    /// 1. Entries take the last block of the volume.
    /// 2. Only a snapshot can free them, but it needs a block first.
    /// 3. The log can never be written again.
    pub(super) fn keep_room_for_snapshot(
        &mut self,
        bytes: usize,
    ) -> Result<(), LogError<D::Error>> {
        // Segments are allocated ahead and may end half empty, so a batch needs a wide margin.
        if self.has_room_for(4 * as_u64(self.buffered_bytes + bytes)) {
            return Ok(());
        }
        self.measure()?;
        self.has_room_for(as_u64(bytes)).ok_or(LogError::Full)
    }

    /// Refuses a snapshot of `bytes` through `zxid` that would take the space of the next one.
    /// Otherwise:
    ///
    /// 1. On a full volume, a larger snapshot replaces a few entries, and frees no segment.
    /// 2. The next snapshot is at least as large, and must fit beside it.
    /// 3. It does not, so the later entries can never be freed.
    pub(super) fn keep_room_after_prefix(
        &mut self,
        zxid: Zxid,
        bytes: u64,
    ) -> Result<(), LogError<D::Error>> {
        self.sync()?;
        let (freed, kept) = self.wal.bytes_freed_and_kept(zxid);
        let covered = self.bytes_since_snapshot() - kept;
        // Growth counts twice: in this snapshot, and in the space for the next. A snapshot that
        // makes up for it is never refused, however little is free.
        let growth = bytes.saturating_sub(self.state_bytes);
        if 2 * growth <= freed + covered / GROWTH_DIVISOR {
            return Ok(());
        }
        self.measure()?;
        let segment = match self.allocation.as_ref().map(|it| &it.task.op) {
            Some(DiskOp::Allocate { bytes, .. }) => *bytes,
            Some(_) | None => 0,
        };
        let needed = growth + segment + bytes + kept / GROWTH_DIVISOR + SLACK_BYTES / 2;
        match self
            .wal
            .free_bytes()
            .is_none_or(|free| free.saturating_add(freed) >= needed)
        {
            true => Ok(()),
            false => Err(LogError::PrefixTooShort),
        }
    }

    /// Whether `bytes` of log leave room for the last snapshot plus an eighth of the later entries.
    fn has_room_for(&self, bytes: u64) -> bool {
        let last = self.wal.newest_snapshot().map_or(0, |(id, _)| id.bytes);
        let growth = (self.bytes_since_snapshot() + bytes) / GROWTH_DIVISOR;
        // Two more segments may be allocated first. Each takes an eighth of what is free beside a
        // snapshot like the last.
        let needed = bytes + last + growth + growth / 3 + SLACK_BYTES;
        self.wal.free_bytes().is_none_or(|free| free >= needed)
    }

    /// Makes the free space exact.
    fn measure(&mut self) -> Result<(), LogError<D::Error>> {
        self.sync()?;
        self.wal.remove_excess_spares();
        // Another program may have freed space since the last report.
        self.wal.measure_again();
        self.run_tasks_except_allocation()
    }
}
