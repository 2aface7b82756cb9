//! Removes the files that newer snapshots have made obsolete.

use crate::format::names;
use crate::wal::Wal;
use crate::wal::work::{AfterManifest, Background, Work};
use crate::{Directory, DiskOp};
use alloc::vec::Vec;
use zk_types::{SnapshotId, Zxid, mutant};

impl Wal {
    /// Removes snapshots that the manifest no longer lists, and the log before the oldest remaining
    /// one. The log is kept while the on-disk manifest still lists other snapshots that are about
    /// to be dropped.
    pub(in crate::wal) fn remove_obsolete_files(&mut self, dropped: &[SnapshotId]) {
        if !self.drops_snapshots() && !self.undo.keeps_first_records {
            let oldest = self.oldest_listed_snapshot();
            mutant!(
                "log-purged-ahead-of-the-manifest",
                oldest = self.snapshots.ids.first().map_or(oldest, |id| id.zxid)
            );
            mutant!("suffix-purged", oldest = self.history.tail().zxid);
            mutant!("old-segments-stay", oldest = Zxid::ZERO);
            let dead = self.segments.purge(oldest);
            self.retire(&dead);
        }
        self.remove_snapshots(dropped);
    }

    /// The oldest snapshot in the on-disk manifest. In memory, a new snapshot may already have
    /// displaced it.
    fn oldest_listed_snapshot(&self) -> Zxid {
        let displaced = self.after_next_manifest.iter().filter_map(|after| {
            let AfterManifest::SnapshotListed { dropped, .. } = after else {
                return None;
            };
            Some(dropped)
        });
        let listed = displaced.flatten().chain(&self.snapshots.ids);
        listed
            .map(|id| id.zxid)
            .fold(self.history.floor().zxid, Zxid::min)
    }

    /// Removes snapshots that the manifest no longer lists. If space is ample, one file is kept for
    /// reuse.
    pub(in crate::wal) fn remove_snapshots(&mut self, ids: &[SnapshotId]) {
        let mut ids = ids.to_vec();
        ids.retain(|id| !self.needs_snapshot(*id));
        let mut ids = ids.iter();
        let mut ops = Vec::new();
        if self.snapshots.local.is_none()
            && self.room.is_ample(Directory::Data)
            && let Some(id) = ids.next()
        {
            self.snapshots.recycled_bytes = id.bytes;
            ops.push(DiskOp::Recycle {
                from: names::snapshot(*id),
                to: names::snapshot_unfinished(),
            });
        }
        ops.extend(ids.map(|id| DiskOp::Remove {
            file: names::snapshot(*id),
        }));
        if !ops.is_empty() {
            ops.push(DiskOp::SyncDirectory {
                directory: Directory::Data,
            });
        }
        self.issue_removal(Directory::Data, ops);
    }

    /// Equal snapshots share a file, so one that was dropped may be needed again. Without this:
    ///
    /// 1. A manifest drops snapshot A. Before it is durable, an equal snapshot gets A's name.
    /// 2. The manifest is durable, and A is removed.
    /// 3. The equal snapshot settles and the log before it goes, so the state is lost.
    ///
    /// A file that is spared is dropped again later.
    fn needs_snapshot(&self, wanted: SnapshotId) -> bool {
        let completes_it =
            |work: &_| matches!(work, Background::SnapshotComplete { id, .. } if *id == wanted);
        let installs_it = |work: &_| matches!(work, Work::Install { id, .. } if *id == wanted);
        self.snapshots.ids.contains(&wanted)
            || self.background.iter().any(|(_, work)| completes_it(work))
            || self.queue.iter().any(installs_it)
            // The manifest on the disk lists what a later one has yet to drop.
            || self.after_manifests().any(|it| it.dropped().contains(&wanted))
    }

    /// Removes the file that was kept for the next snapshot. No snapshot may be open.
    pub(crate) fn remove_recycled_snapshot(&mut self) {
        if core::mem::take(&mut self.snapshots.recycled_bytes) > 0 {
            let file = names::snapshot_unfinished();
            self.issue_removal(Directory::Data, alloc::vec![DiskOp::Remove { file }]);
        }
    }
}
