//! Replaces all entries, or a prefix of them, with a snapshot.

use super::{BUFFER_BYTES, BlockingLog, CONTRACT, EntryQueue, LogError, Position, extend};
use crate::format::as_u64;
use crate::{Disk, Ticket};
use zk_types::{SnapshotMeta, Zxid};

impl<D: Disk> BlockingLog<D> {
    /// Replaces the previous snapshot and all appended entries with `state`, atomically and
    /// durably, and frees their disk space. Up to six files of 8 MiB stay for later entries.
    ///
    /// # Errors
    /// When the disk fails or is full.
    pub fn snapshot(&mut self, state: &[u8]) -> Result<(), LogError<D::Error>> {
        self.write_snapshot(self.end.clone(), state)
    }

    /// Replaces the previous snapshot and the entries up to `position` with `state`, atomically and
    /// durably. Later entries are kept, and synced. Disk space is freed in whole files.
    ///
    /// # Errors
    /// [`LogError::UnknownPosition`], [`LogError::CoveredPosition`] and
    /// [`LogError::PrefixTooShort`] leave the log usable, with the same contents. Also when the
    /// disk fails or is full.
    pub fn snapshot_through(
        &mut self,
        position: Position,
        state: &[u8],
    ) -> Result<(), LogError<D::Error>> {
        self.snapshot_prefix(&self.queue(), position, state)
    }

    pub(super) fn snapshot_prefix(
        &mut self,
        queue: &EntryQueue,
        position: Position,
        state: &[u8],
    ) -> Result<(), LogError<D::Error>> {
        self.check_usable()?;
        let covered = self.wal.newest_snapshot().map(|(id, _)| id.zxid);
        if covered > Some(position.zxid) {
            return Err(LogError::CoveredPosition);
        }
        // The zxid alone is not enough:
        // 1. The caller stores the position of entry 7, and a state that includes it.
        // 2. A crash loses that entry. A different entry 7 is appended, and synced.
        // 3. The stored state would replace an entry that it does not include.
        let meta = self.history_through(queue, position.zxid);
        if Position::new(self.storage_id, meta.zxid, meta.chain) != position {
            return Err(LogError::UnknownPosition);
        }
        if covered == Some(position.zxid) {
            return Err(LogError::CoveredPosition);
        }
        if meta.zxid < self.end.zxid {
            self.keep_room_after_prefix(meta.zxid, as_u64(state.len()))?;
        }
        self.write_snapshot(meta, state)
    }

    /// The history up to `zxid`. It ends elsewhere if neither the log nor `queue` has that record.
    fn history_through(&self, queue: &EntryQueue, zxid: Zxid) -> SnapshotMeta {
        let mut meta = self.end.clone();
        if zxid > meta.zxid {
            let queued = queue
                .records
                .iter()
                .skip_while(|it| it.zxid <= self.end.zxid);
            for record in queued.take_while(|it| it.zxid <= zxid) {
                extend(&mut meta, record);
            }
        } else if let Some(chain) = self.wal.chain_at(zxid) {
            (meta.zxid, meta.chain) = (zxid, chain);
            meta.segments.truncate(zxid);
        }
        meta
    }

    /// Writes a snapshot that ends at a record of the log, or at a queued one.
    pub(super) fn write_snapshot(
        &mut self,
        mut meta: SnapshotMeta,
        state: &[u8],
    ) -> Result<(), LogError<D::Error>> {
        self.check_usable()?;
        self.state_bytes = as_u64(state.len());
        self.wal.expect_snapshot(self.state_bytes);
        if meta.zxid == Zxid::ZERO {
            self.begin_epoch();
            meta = self.end.clone();
        }
        self.sync()?;
        // An install restarts the log after the snapshot. That skips queued entries, for which the
        // disk may have no room, without changing later positions. It also frees the current
        // segment, which a large entry may have filled.
        let is_install = meta.zxid > self.end.zxid
            || meta.zxid == self.end.zxid && self.wal.is_large_segment_full();
        if meta.zxid.epoch() > self.end.zxid.epoch() {
            self.promise(meta.zxid.epoch());
            self.wal.flush();
        }
        let begun = match is_install {
            true => self.wal.open_base(meta.clone()),
            false => self.wal.try_begin_snapshot(meta.clone()),
        };
        begun.expect(CONTRACT);
        for part in state.chunks(BUFFER_BYTES) {
            self.wal.try_snapshot_chunk(part).expect(CONTRACT);
            self.run_tasks_except_allocation()?;
        }
        let zxid = meta.zxid;
        if is_install {
            self.wal.try_finish_base(Ticket(zxid.0)).expect(CONTRACT);
            self.wal.flush();
            self.run_tasks_except_allocation()?;
            (self.durable, self.end) = (zxid, meta);
        } else {
            self.wal.try_finish_snapshot().expect(CONTRACT);
            self.run_tasks_except_allocation()?;
        }
        let newest = self.wal.newest_snapshot().map(|(id, _)| id.zxid);
        assert_eq!(newest, Some(zxid), "an idle log has settled");
        self.wal.remove_recycled_snapshot();
        self.wal.remove_excess_spares();
        self.run_tasks_except_allocation()
    }
}
