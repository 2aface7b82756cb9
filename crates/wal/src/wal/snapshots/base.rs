//! Installs an imported state as the base of an empty log while the server runs.

use super::{Own, Wal, complete};
use crate::format::names;
use crate::wal::work::{Background, Staged, Work};
use crate::{Misuse, Ticket};
use zk_types::{SnapshotId, SnapshotMeta, Zxid};

impl Wal {
    /// Starts a snapshot that will be the base of the log. It is written with [`Wal::try_snapshot_chunk`], and ended
    /// with [`Wal::try_finish_base`].
    ///
    /// # Errors
    /// When the log holds anything, or another snapshot is open.
    pub fn try_begin_base(&mut self, meta: SnapshotMeta) -> Result<(), Misuse> {
        if self.tail.0 != Zxid::ZERO {
            return Err(Misuse::LogNotEmpty);
        }
        self.open_own(meta)
    }

    /// Ends the open snapshot and queues its install. Settles as [`crate::Settled::Installed`]. After a crash before
    /// the install, the log is empty.
    ///
    /// # Errors
    /// When none is open.
    pub fn try_finish_base(&mut self, ticket: Ticket) -> Result<SnapshotId, Misuse> {
        let Own { meta, writer, .. } = self.snapshots.own.take().ok_or(Misuse::NoSnapshotOpen)?;
        let offset = writer.length();
        let (id, footer) = writer.finish();
        self.write_own(offset, footer);
        self.snapshots.room_bytes = 0;
        self.snapshots.completing = Some(id.bytes);
        let ops = complete(names::snapshot_unfinished(), id);
        self.issue_background(ops, Background::StagedComplete(ticket));
        self.tail = (meta.zxid, meta.chain);
        self.queue.push_back(Work::Install {
            ticket,
            id,
            meta,
            staged: Staged::Moving,
        });
        Ok(id)
    }
}
