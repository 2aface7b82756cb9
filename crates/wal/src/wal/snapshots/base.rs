//! Installs an imported state as the *base* of an empty log, which is the snapshot that its first
//! record follows.

use super::{LocalSnapshot, Wal, sync_and_rename};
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
    /// When the log holds anything, or another snapshot is open.
    pub fn try_begin_base(&mut self, meta: SnapshotMeta) -> Result<(), Misuse> {
        if self.tail.zxid != Zxid::ZERO {
            return Err(Misuse::LogNotEmpty);
        }
        self.open_local(meta)
    }

    /// Ends the open snapshot and queues its install. Settles as [`crate::Settled::Installed`].
    /// After a crash before the install, the log is empty.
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
        self.issue_background(ops, Background::StagedComplete(ticket));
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
