//! Snapshots: own snapshots, snapshots from a leader, and retention.

mod beginning;

use super::Wal;
use super::work::{AfterManifest, Background, Era, InFlight, Staged, Work};
use crate::format::{as_u64, names};
use crate::snapshot::{SnapshotWriter, Unread};
use crate::{Directory, DiskOp, File, Misuse, Settled, SnapshotReader, Ticket};
use alloc::vec::Vec;
use zk_types::{SnapshotId, SnapshotMeta, Zxid, mutant};

/// Unsynced bytes of an own snapshot after which it is synced: a sync of the log that writes wait
/// for has to wait for them too.
const OWN_SYNC_BYTES: u64 = 128 << 10;

/// The same behind the end of what it is written over, where each sync is a commit of the file
/// system that finds blocks.
const GROWTH_SYNC_BYTES: u64 = 512 << 10;

/// The same of a leader's snapshot: a learner that is brought up has no clients.
const STAGED_SYNC_BYTES: u64 = 8 << 20;

/// The snapshots in the manifest, and unfinished ones.
#[derive(Clone, Debug)]
pub(super) struct Snapshots {
    /// Oldest first.
    ids: Vec<SnapshotId>,
    newest: Option<(SnapshotId, SnapshotMeta)>,
    own: Option<Own>,
    /// Length of one that was handed over as a whole and has no name yet.
    completing: Option<u64>,
    /// The last record in the newest own snapshot that was handed over as a whole.
    finished: Zxid,
    incoming: Option<Incoming>,
    era: Era,
    /// Length of the file that the next own snapshot is written over; too high if an operator removed
    /// the file.
    room_bytes: u64,
    pub(super) backlog_bytes: u64,
}

/// An unfinished snapshot of this server's own state.
#[derive(Clone, Debug)]
struct Own {
    meta: SnapshotMeta,
    writer: SnapshotWriter,
    unsynced_bytes: u64,
    /// When it was begun.
    era: Era,
    /// Its final length, at most.
    bytes_max: u64,
}

/// A snapshot that a leader sends.
#[derive(Clone, Debug)]
struct Incoming {
    id: SnapshotId,
    reader: SnapshotReader,
    length: u64,
    unsynced_bytes: u64,
    flaw: Flaw,
}

/// Whether a staged snapshot can still turn out right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    None,
    Found,
}

impl Snapshots {
    pub(super) fn new(ids: Vec<SnapshotId>, newest: Option<(SnapshotId, SnapshotMeta)>) -> Self {
        Snapshots {
            ids,
            newest,
            own: None,
            completing: None,
            finished: Zxid::ZERO,
            incoming: None,
            era: Era(0),
            room_bytes: 0,
            backlog_bytes: 0,
        }
    }

    pub(super) fn ids(&self) -> &[SnapshotId] {
        &self.ids
    }

    pub(super) fn all_bytes(&self) -> u64 {
        let written = self.own.as_ref().map_or(0, |own| own.writer.length());
        let named: u64 = self.ids.iter().map(|id| id.bytes).sum();
        named + self.room_bytes.max(written)
    }

    /// The last record that an own snapshot covers, or will.
    pub(super) fn covered(&self) -> Zxid {
        self.own.as_ref().map_or(self.finished, |own| own.meta.zxid)
    }

    /// Whether an unfinished snapshot will shorten the log.
    pub(super) fn is_written(&self) -> bool {
        self.own.is_some() || self.completing.is_some()
    }

    /// Whether one is being written or received.
    pub(super) fn is_under_way(&self) -> bool {
        self.is_written() || self.incoming.is_some()
    }

    /// The final length of unfinished snapshots, at most.
    pub(super) fn under_way_bytes(&self) -> u64 {
        let own = self
            .own
            .as_ref()
            .map_or(0, |own| own.bytes_max.max(own.writer.length()));
        let incoming = self
            .incoming
            .as_ref()
            .map_or(0, |incoming| incoming.id.bytes);
        own + self.completing.unwrap_or(0) + incoming
    }

    /// The bytes of unfinished snapshots on the disk.
    pub(super) fn unfinished_bytes(&self) -> u64 {
        let own = self.own.as_ref().map_or(0, |own| own.writer.length());
        let incoming = self.incoming.as_ref().map_or(0, |incoming| incoming.length);
        let handed_over = own + self.completing.unwrap_or(0) + incoming;
        handed_over
            .saturating_sub(self.backlog_bytes)
            .max(self.room_bytes)
    }

    /// An own snapshot has its final name.
    pub(super) fn completed(&mut self) {
        self.completing = None;
    }

    /// Takes out the oldest snapshot, unless it is the only one.
    pub(super) fn drop_oldest(&mut self) -> Option<SnapshotId> {
        let kept = mutant!("last-snapshot-goes-for-space", 1, 0);
        (self.ids.len() > kept).then(|| self.ids.remove(0))
    }

    /// A leader's snapshot takes the place of all; the others come back.
    pub(super) fn replace_all(&mut self, id: SnapshotId) -> Vec<SnapshotId> {
        let mut dropped = core::mem::replace(&mut self.ids, alloc::vec![id]);
        dropped.retain(|old| *old != id);
        self.era.0 += 1;
        dropped
    }

    /// Forgets all snapshots, and returns them.
    pub(super) fn clear(&mut self) -> Vec<SnapshotId> {
        (self.newest, self.finished) = (None, Zxid::ZERO);
        self.era.0 += 1;
        core::mem::take(&mut self.ids)
    }

    /// The manifest names it.
    pub(super) fn set_newest(&mut self, id: SnapshotId, meta: SnapshotMeta) {
        self.newest = Some((id, meta));
    }

    /// Adds a snapshot and drops those beyond `kept`, which come back.
    fn add(&mut self, id: SnapshotId, kept: usize) -> Vec<SnapshotId> {
        self.ids.retain(|old| *old != id);
        self.ids.push(id);
        let beyond = self.ids.len().saturating_sub(kept);
        self.ids.drain(..beyond).collect()
    }
}

impl Wal {
    /// Starts a snapshot of this server's own state.
    ///
    /// # Errors
    /// When one is open already, an install has not settled, or `meta` is not of written history since the newest
    /// snapshot.
    pub fn try_begin_snapshot(&mut self, meta: SnapshotMeta) -> Result<(), Misuse> {
        // A snapshot of the state that an install is about to replace would never settle.
        if self.is_installing() {
            return Err(Misuse::Installing);
        }
        // A queued truncation may be about to remove the record.
        if self.chain_at(meta.zxid).is_none() {
            return Err(Misuse::NotInLog(meta.zxid));
        }
        self.begin_own(meta)
    }

    /// Starts a snapshot of written history, whatever is queued.
    pub(crate) fn begin_own(&mut self, meta: SnapshotMeta) -> Result<(), Misuse> {
        let place = self.history.find(meta.zxid);
        if place.ok_or(Misuse::NotInLog(meta.zxid))?.chain != meta.chain {
            return Err(Misuse::OtherHistory(meta.zxid));
        }
        self.open_own(meta)
    }

    fn is_installing(&self) -> bool {
        let is_queued = |work: &Work| matches!(work, Work::Install { .. } | Work::SetAside { .. });
        let is_last_step = |step: &AfterManifest| matches!(step, AfterManifest::Installed { .. });
        let is_written = matches!(&self.in_flight, Some((_, InFlight::Manifest(after))) if after.iter().any(is_last_step));
        is_written || self.queue.iter().any(is_queued)
    }

    fn open_own(&mut self, meta: SnapshotMeta) -> Result<(), Misuse> {
        if self.snapshots.own.is_some() {
            return Err(Misuse::SnapshotOpen);
        }
        let (writer, header) = SnapshotWriter::begin(&meta);
        self.snapshots.own = Some(Own {
            meta,
            writer,
            unsynced_bytes: 0,
            era: self.snapshots.era,
            bytes_max: self.next_snapshot_bytes(),
        });
        self.write_own(0, header);
        Ok(())
    }

    /// Adds bytes to the open snapshot. Pace this by [`Wal::snapshot_backlog_bytes`].
    ///
    /// # Errors
    /// When none is open.
    pub fn try_snapshot_chunk(&mut self, body: &[u8]) -> Result<(), Misuse> {
        let own = self.snapshots.own.as_mut().ok_or(Misuse::NoSnapshotOpen)?;
        let offset = own.writer.length();
        let bytes = own.writer.chunk(body);
        let sync_bytes = if own.writer.length() <= self.snapshots.room_bytes {
            OWN_SYNC_BYTES
        } else {
            GROWTH_SYNC_BYTES
        };
        let sync = sync_is_due(&mut own.unsynced_bytes, bytes.len(), sync_bytes);
        if !bytes.is_empty() {
            self.write_own(offset, bytes);
            self.issue_unreported(sync_ops(sync, names::snapshot_unfinished()));
        }
        Ok(())
    }

    /// Ends the open snapshot; settles as [`Settled::SnapshotTaken`] once it is whole, durable
    /// and named, and takes older snapshots and log segments out of use that are no longer needed.
    ///
    /// # Errors
    /// When none is open.
    pub fn try_finish_snapshot(&mut self) -> Result<(), Misuse> {
        let Own {
            meta, writer, era, ..
        } = self.snapshots.own.take().ok_or(Misuse::NoSnapshotOpen)?;
        self.snapshots.finished = meta.zxid;
        let offset = writer.length();
        let (id, footer) = writer.finish();
        self.write_own(offset, footer);
        self.snapshots.room_bytes = 0;
        self.snapshots.completing = Some(id.bytes);
        let ops = complete(names::snapshot_unfinished(), id);
        self.issue_background(ops, Background::SnapshotComplete { era, id, meta });
        Ok(())
    }

    /// Gives the open snapshot up, if there is one; [`Wal::install`] does the same. The next snapshot
    /// is written over its file.
    pub fn abandon_snapshot(&mut self) {
        if let Some(own) = self.snapshots.own.take() {
            let room_bytes = &mut self.snapshots.room_bytes;
            *room_bytes = (*room_bytes).max(own.writer.length());
        }
    }

    /// Bytes of snapshots, own and staged, that were handed over and are not written yet.
    pub fn snapshot_backlog_bytes(&self) -> u64 {
        self.snapshots.backlog_bytes
    }

    /// Keeps part of a snapshot that comes from a leader. Offset 0 starts again; a hole or a flaw is
    /// found at the install.
    pub fn stage(&mut self, id: SnapshotId, offset: u64, bytes: &[u8]) {
        if offset == 0 {
            self.lend_room();
            self.snapshots.incoming = Some(Incoming {
                id,
                reader: SnapshotReader::new(),
                length: 0,
                unsynced_bytes: 0,
                flaw: Flaw::None,
            });
        }
        let Some(incoming) = &mut self.snapshots.incoming else {
            return self.settled.push_back(Settled::Staged);
        };
        let continues = incoming.id == id && incoming.length == offset;
        if !continues || incoming.reader.push(bytes, &mut Unread).is_err() {
            incoming.flaw = Flaw::Found;
        }
        if incoming.flaw == Flaw::Found || bytes.is_empty() {
            return self.settled.push_back(Settled::Staged);
        }
        let length = as_u64(bytes.len());
        incoming.length += length;
        let sync = sync_is_due(&mut incoming.unsynced_bytes, bytes.len(), STAGED_SYNC_BYTES);
        let written = Background::StagedBytes(length);
        self.write_snapshot(names::staged(), offset, bytes.to_vec(), written);
        self.issue_unreported(sync_ops(sync, names::staged()));
    }

    /// Gives up a leader's snapshot that is not whole: the server caught up from the log.
    pub fn abandon_staged(&mut self) {
        if self.snapshots.incoming.take().is_some() && self.has_limits() {
            let file = names::staged();
            self.issue_removal(Directory::Data, alloc::vec![DiskOp::Remove { file }]);
        }
    }

    /// Has a leader's snapshot written over what the next own one would be, so that the two do not
    /// take room side by side.
    fn lend_room(&mut self) {
        if self.snapshots.own.is_none() {
            self.snapshots.room_bytes = 0;
            self.issue_unreported(alloc::vec![DiskOp::Recycle {
                from: names::snapshot_unfinished(),
                to: names::staged(),
            }]);
        }
    }

    /// Makes the staged snapshot the base of the log, which is empty afterwards, in the order of
    /// appends; the promise stays. Settles as [`Settled::Installed`], or at once as
    /// [`Settled::InstallFailed`] when what was staged is not the whole of `id` and `meta`; then
    /// nothing changed, and what is appended next must continue the old log.
    ///
    /// No snapshot may begin until this has settled. The log does not load the state: push the staged bytes through a
    /// [`SnapshotReader`] as well.
    pub fn install(&mut self, ticket: Ticket, id: SnapshotId, meta: &SnapshotMeta) {
        self.abandon_snapshot();
        let whole = self.snapshots.incoming.take().is_some_and(|incoming| {
            incoming.flaw == Flaw::None
                && incoming.reader.finished() == Some(id)
                && incoming.reader.meta() == Some(meta)
        });
        if !whole {
            let removal = DiskOp::Remove {
                file: names::staged(),
            };
            self.issue_removal(Directory::Data, alloc::vec![removal]);
            self.settled.push_back(Settled::InstallFailed(ticket));
            return;
        }
        self.issue_background(
            complete(names::staged(), id),
            Background::StagedComplete(ticket),
        );
        self.snapshots.completing = Some(id.bytes);
        self.snapshots.finished = Zxid::ZERO;
        self.tail = (meta.zxid, meta.chain);
        let meta = meta.clone();
        self.queue.push_back(Work::Install {
            ticket,
            id,
            meta,
            staged: Staged::Moving,
        });
    }

    /// Reads part of a snapshot file, header and footer included; settles as [`Settled::Read`]. A snapshot that
    /// [`Wal::scrub`] has found corrupt counts as gone.
    pub fn read_snapshot(&mut self, ticket: Ticket, id: SnapshotId, offset: u64, bytes_max: u32) {
        if self.snapshots.ids.contains(&id) && !self.scrub.is_corrupt(id) {
            let file = names::snapshot(id);
            let read = DiskOp::Read {
                file,
                offset,
                bytes_max,
            };
            self.issue_background(alloc::vec![read], Background::Read(ticket));
        } else {
            self.settled.push_back(Settled::Read {
                ticket,
                bytes: Vec::new(),
            });
        }
    }

    /// The newest complete snapshot.
    pub fn newest_snapshot(&self) -> Option<(SnapshotId, &SnapshotMeta)> {
        self.snapshots.newest.as_ref().map(|(id, meta)| (*id, meta))
    }

    /// A file of this server's own state is complete: the snapshot counts once the manifest names it.
    pub(super) fn name_snapshot(&mut self, era: Era, id: SnapshotId, meta: SnapshotMeta) {
        if era != self.snapshots.era {
            if !self.snapshots.ids.contains(&id) {
                self.remove_snapshots(&[id]);
            }
            return;
        }
        self.scrub.on_rewritten(id);
        let kept = self.config.snapshots_to_keep();
        let mut dropped = self.snapshots.add(id, kept);
        if mutant!("snapshot-gone-before-the-next", false, true) {
            self.remove_snapshots(&core::mem::take(&mut dropped));
        }
        self.manifest_wanted
            .push(AfterManifest::SnapshotNamed { id, meta, dropped });
    }

    /// The manifest names a new snapshot: what only older ones needed can go.
    pub(super) fn snapshot_is_named(
        &mut self,
        id: SnapshotId,
        meta: SnapshotMeta,
        dropped: &[SnapshotId],
    ) {
        self.history.advance_floor(id.zxid);
        self.snapshots.set_newest(id, meta.clone());
        self.remove_what_only_these_needed(dropped);
        self.settled.push_back(Settled::SnapshotTaken { id, meta });
    }

    /// Removes snapshots that the manifest no longer names, and what of the log is before the oldest that
    /// is left. While the manifest names others that go with the next one, the log stays for them.
    pub(super) fn remove_what_only_these_needed(&mut self, dropped: &[SnapshotId]) {
        if !self.drops_snapshots() {
            let oldest = self.snapshots.ids.first();
            let oldest = oldest.map_or(self.history.floor().zxid, |oldest| oldest.zxid);
            let dead =
                self.segments
                    .purge(mutant!("suffix-purged", oldest, self.history.tail().zxid));
            self.retire(&dead);
        }
        self.remove_snapshots(dropped);
    }

    /// Removes snapshots that the manifest no longer names; one is left to be written over.
    pub(super) fn remove_snapshots(&mut self, ids: &[SnapshotId]) {
        let mut ids = ids.iter();
        let mut ops = Vec::new();
        if self.snapshots.own.is_none()
            && self.room.is_ample(Directory::Data)
            && let Some(id) = ids.next()
        {
            self.snapshots.room_bytes = id.bytes;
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

    pub(super) fn staged_is_durable(&mut self, done: Ticket) {
        for work in &mut self.queue {
            if let Work::Install { ticket, staged, .. } = work
                && *ticket == done
            {
                *staged = Staged::Durable;
            }
        }
    }

    fn write_own(&mut self, offset: u64, bytes: Vec<u8>) {
        let written = Background::SnapshotBytes(as_u64(bytes.len()));
        self.write_snapshot(names::snapshot_unfinished(), offset, bytes, written);
    }

    fn write_snapshot(&mut self, file: File, offset: u64, bytes: Vec<u8>, written: Background) {
        self.snapshots.backlog_bytes += as_u64(bytes.len());
        let write = DiskOp::Write {
            file,
            offset,
            bytes,
        };
        self.issue_background(alloc::vec![write], written);
    }
}

/// A file gets its name only when its contents are durable.
fn complete(unfinished: File, id: SnapshotId) -> Vec<DiskOp> {
    let end = DiskOp::Truncate {
        file: unfinished.clone(),
        bytes: mutant!("snapshot-end-not-cut", id.bytes, u64::MAX),
    };
    let rename = DiskOp::Rename {
        from: unfinished,
        to: names::snapshot(id),
    };
    let directory = DiskOp::SyncDirectory {
        directory: Directory::Data,
    };
    mutant!(
        "snapshot-not-synced",
        alloc::vec![end, rename, directory],
        alloc::vec![rename, directory]
    )
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SyncDue {
    No,
    Yes,
}

fn sync_is_due(unsynced_bytes: &mut u64, more: usize, due: u64) -> SyncDue {
    *unsynced_bytes += as_u64(more);
    if *unsynced_bytes < due {
        return SyncDue::No;
    }
    *unsynced_bytes = 0;
    SyncDue::Yes
}

fn sync_ops(due: SyncDue, file: File) -> Vec<DiskOp> {
    match due {
        SyncDue::No => Vec::new(),
        SyncDue::Yes => alloc::vec![DiskOp::Sync { file }],
    }
}
