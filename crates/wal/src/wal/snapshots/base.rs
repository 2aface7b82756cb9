//! Installs an imported state as the *base* of an empty log, which is the snapshot that its first
//! record follows.

use super::{LocalSnapshot, Purpose, Wal, sync_and_rename};
use crate::format::{RecordId, names};
use crate::wal::work::{Background, Staged, Work};
use crate::{Misuse, Ticket};
use zk_types::{SnapshotId, SnapshotMeta, Zxid};

/// # Optional: replacing the log with your own snapshot
impl Wal {
    /// Starts a snapshot that will be the base of the log. It is written with
    /// [`Wal::try_snapshot_chunk`], and ended with [`Wal::try_finish_base`].
    ///
    /// # Errors
    /// When the log holds anything, another snapshot is open, or `meta` has too many epochs.
    pub fn try_begin_base(&mut self, meta: SnapshotMeta) -> Result<(), Misuse> {
        if self.tail.zxid != Zxid::ZERO {
            return Err(Misuse::LogNotEmpty);
        }
        self.open_base(meta)
    }

    /// Starts a base, even if the log has records.
    pub(crate) fn open_base(&mut self, meta: SnapshotMeta) -> Result<(), Misuse> {
        self.open_local(meta, Purpose::Base)
    }

    /// An open base may be finished as a snapshot only if the log has reached it by now.
    pub(super) fn check_base_is_in_log(&self) -> Result<(), Misuse> {
        let open = self.snapshots.local.as_ref();
        let Some(base) = open.filter(|local| local.purpose == Purpose::Base) else {
            return Ok(());
        };
        let SnapshotMeta { zxid, chain, .. } = base.meta;
        if self.is_installing() || !self.has_issued(zxid) || self.chain_at(zxid) != Some(chain) {
            return Err(Misuse::BaseOpen);
        }
        Ok(())
    }

    /// Ends the open snapshot and queues its install. Settles as [`crate::Settled::Installed`].
    /// Like [`Wal::install`], it replaces the whole log, even records after the snapshot, and even
    /// if [`Wal::try_begin_snapshot`] began it. A crash before then leaves the old log.
    ///
    /// # Errors
    /// When none is open.
    pub fn try_finish_base(&mut self, ticket: Ticket) -> Result<SnapshotId, Misuse> {
        let LocalSnapshot { meta, writer, .. } =
            self.snapshots.local.take().ok_or(Misuse::NoSnapshotOpen)?;
        let offset = writer.length();
        let (id, footer) = writer.finish();
        self.write_local(offset, footer);
        self.snapshots.recycled_bytes = 0;
        self.undo.keeps_first_records = false;
        self.snapshots.completing = Some(id.bytes);
        let ops = sync_and_rename(names::snapshot_unfinished(), id);
        self.issue_background(ops, Background::StagedComplete);
        self.tail = RecordId::new(meta.zxid, meta.chain);
        self.queue.push_back(Work::Install {
            ticket,
            id,
            meta,
            staged: Staged::Syncing,
        });
        Ok(id)
    }
}
