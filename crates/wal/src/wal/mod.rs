//! The log of one server, as a state machine: requests go in, and disk operations come out. A
//! *lane* is an ordered disk queue. A request *settles* when it is complete. The *promise* is the
//! accepted epoch and voter state, and a record's *chain* is the hash of the log up to that record.
//!
//! ```text
//!  append ─┐                            ┌─ log lane, one request in flight:
//!  truncate├─▶ queue, in order ─ flush ─┤   batch:    write, sync
//!  promise ┤                            │   promise:  write, sync, write, sync
//!  install ┘                            │   manifest: the same; names segments and snapshots
//!                                       └─ background lanes: preallocation, snapshots,
//!                                           removals, reads
//! ```
//!
//! A file becomes valid or obsolete only through a manifest write.

mod copies;
mod dating;
pub(crate) mod history;
mod invariants;
mod log_lane;
mod old_files;
mod retention;
mod room;
mod scrub;
pub(crate) mod segments;
pub(crate) mod set_aside;
mod snapshots;
mod work;

use crate::format::names::Cause;
use crate::format::{RecordId, as_u64, slots};
use crate::{
    DiskOp, DiskTask, File, FreeSpace, Lane, Misuse, Settled, TaskId, Ticket, VectoredTask,
    WalConfig,
};
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
pub(crate) use copies::{Copies, Origin};
use history::History;
pub use old_files::Replacement;
pub(crate) use old_files::{OldFiles, Sample};
pub(crate) use room::DiskSpace;
use scrub::Scrub;
pub use scrub::Scrubbed;
use segments::{Next, Segments};
use snapshots::Snapshots;
use work::{AfterManifest, Background, Batch, InFlight, Work};
use zk_types::{Chain, Promise, Record, SnapshotId, SnapshotMeta, Zxid, mutant};

/// The log, the promise and the snapshots of one server.
///
/// After every call, drain [`Wal::poll_task`] and [`Wal::poll_settled`]. Queued requests are not
/// issued before [`Wal::flush`].
#[derive(Clone, Debug)]
pub struct Wal {
    config: WalConfig,
    storage_id: u64,
    tasks: VecDeque<VectoredTask>,
    settled: VecDeque<Settled>,
    tasks_issued: u64,
    queue: VecDeque<Work>,
    flush: Flush,
    in_flight: Option<(TaskId, InFlight)>,
    background: VecDeque<(TaskId, Background)>,
    /// Steps to run after the next manifest write. A write is due whenever this is not empty.
    after_next_manifest: Vec<AfterManifest>,
    manifest_sequence: u64,
    promise_sequence: u64,
    history_sequence: u64,
    recovered_history: Vec<u8>,
    /// The latest history, until it is copied with a snapshot.
    uncopied_history: Vec<u8>,
    is_standalone: bool,
    history: History,
    segments: Segments,
    snapshots: Snapshots,
    /// The end of the history once everything in the queue is done.
    tail: RecordId,
    /// A write buffer that the caller returned for reuse.
    buffer: Vec<u8>,
    /// Memory for the records of the next batch.
    records: Vec<(Ticket, Record)>,
    /// The free space on the volumes.
    room: DiskSpace,
    scrub: Scrub,
    undo: retention::Undo,
    copies: Copies,
    /// Files that are not whole, and still have their names. Until they are set aside, `tasks`
    /// wait.
    old_files: Option<Box<OldFiles>>,
    replacement: Option<Replacement>,
}

/// The largest returned buffer that is kept: enough for a few thousand small records.
const BUFFER_BYTES_MAX: usize = 1 << 20;

/// Whether the queue may be issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flush {
    Batching,
    Wanted,
}

/// How much of a record's chain remains to be checked.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ChainCheck {
    Done,
    FirstOfBatch,
}

/// The recovered state from which a [`Wal`] is built.
#[derive(Debug)]
pub(crate) struct Opened {
    pub(crate) storage_id: u64,
    pub(crate) manifest_sequence: u64,
    pub(crate) promise_sequence: u64,
    pub(crate) history_sequence: u64,
    pub(crate) recovered_history: Vec<u8>,
    pub(crate) history: History,
    pub(crate) segments: Segments,
    pub(crate) newest: Option<(SnapshotId, SnapshotMeta)>,
    pub(crate) snapshots: Vec<SnapshotId>,
    /// Files that are to be removed.
    pub(crate) unfinished: Vec<File>,
    pub(crate) room: DiskSpace,
    pub(crate) copies: Copies,
    pub(crate) old_files: Option<Box<OldFiles>>,
}

impl Wal {
    pub(crate) fn open(config: WalConfig, opened: Opened) -> Self {
        let tail = opened.history.tail();
        let mut wal = Wal {
            config,
            storage_id: opened.storage_id,
            tasks: VecDeque::new(),
            settled: VecDeque::new(),
            tasks_issued: 0,
            queue: VecDeque::new(),
            flush: Flush::Batching,
            in_flight: None,
            background: VecDeque::new(),
            after_next_manifest: Vec::new(),
            manifest_sequence: opened.manifest_sequence,
            promise_sequence: opened.promise_sequence,
            history_sequence: opened.history_sequence,
            uncopied_history: opened.recovered_history.clone(),
            recovered_history: opened.recovered_history,
            is_standalone: false,
            history: opened.history,
            segments: opened.segments,
            snapshots: Snapshots::new(opened.snapshots, opened.newest),
            tail: RecordId::new(tail.zxid, tail.chain),
            buffer: Vec::new(),
            records: Vec::new(),
            room: opened.room,
            scrub: Scrub::default(),
            undo: retention::Undo::default(),
            copies: opened.copies,
            old_files: opened.old_files,
            replacement: None,
        };
        if wal.old_files.is_some() {
            wal.hold_writes();
        } else {
            wal.remove_files(&opened.unfinished);
            wal.begin();
        }
        wal
    }

    /// The first work on a log's own files.
    fn begin(&mut self) {
        self.prepare_segment(0);
        self.remove_excess_copies(Cause::Replaced);
    }

    /// Queues a record for the next [`Wal::flush`]. Once it is durable, it settles as
    /// [`Settled::Written`] with this ticket or a later append's.
    ///
    /// # Errors
    /// When the record's zxid or chain does not continue the log, or its body has 4 GiB or more.
    pub fn try_append(&mut self, ticket: Ticket, record: Record) -> Result<(), Misuse> {
        let zxid = record.zxid;
        if u32::try_from(record.body_length()).is_err() {
            return Err(Misuse::TooLarge(zxid));
        }
        if self.tail.zxid.is_followed_by(zxid) && !record.continues(self.tail.chain) {
            return Err(Misuse::OtherHistory(zxid));
        }
        self.queue_append(ticket, record, ChainCheck::Done)
    }

    /// As [`Wal::try_append`], for `zab-core`'s records. It has computed or checked every chain, so
    /// only the first record of a batch is hashed again.
    #[doc(hidden)]
    pub fn try_append_verified(&mut self, ticket: Ticket, record: Record) -> Result<(), Misuse> {
        self.queue_append(ticket, record, ChainCheck::FirstOfBatch)
    }

    fn queue_append(
        &mut self,
        ticket: Ticket,
        record: Record,
        check: ChainCheck,
    ) -> Result<(), Misuse> {
        let (zxid, last, chain) = (record.zxid, self.tail.zxid, self.tail.chain);
        let tail = RecordId::new(record.zxid, record.chain);
        if !last.is_followed_by(zxid) {
            return Err(Misuse::Gap { zxid, last });
        }
        let bytes = crate::format::frame::frame_bytes(record.body_length());
        let bytes_max = self.config.batch_bytes_max;
        match self.queue.back_mut() {
            Some(Work::Append(batch)) if batch.bytes + bytes <= bytes_max => {
                debug_assert!(record.continues(chain), "the chain was verified");
                batch.push(ticket, record);
            }
            Some(
                Work::Append(_)
                | Work::Truncate { .. }
                | Work::Promise { .. }
                | Work::History { .. }
                | Work::Install { .. }
                | Work::SetAside { .. },
            )
            | None => {
                // A different history can only begin with a new batch: after a truncation, an
                // install or a restart.
                if check == ChainCheck::FirstOfBatch && !record.continues(chain) {
                    return Err(Misuse::OtherHistory(zxid));
                }
                let mut batch = Batch {
                    records: core::mem::take(&mut self.records),
                    bytes: 0,
                };
                batch.push(ticket, record);
                self.queue.push_back(Work::Append(batch));
            }
        }
        self.tail = tail;
        Ok(())
    }

    /// Queues the removal of all records after `to`. Settles as [`Settled::Written`] once they
    /// cannot reappear.
    ///
    /// # Errors
    /// When `to` is not in the log, or is before the end of a snapshot, even an unfinished one.
    pub fn try_truncate(&mut self, ticket: Ticket, to: Zxid) -> Result<(), Misuse> {
        let covered = self.snapshots.covered();
        if to < covered && self.chain_at(to).is_some() {
            return Err(Misuse::CoveredBySnapshot(covered));
        }
        self.queue_truncate(ticket, to)
    }

    /// Queues a truncation without checking it against unfinished snapshots.
    pub(crate) fn queue_truncate(&mut self, ticket: Ticket, to: Zxid) -> Result<(), Misuse> {
        let chain = self.chain_at(to).ok_or(Misuse::NotInLog(to))?;
        self.tail = RecordId::new(to, chain);
        self.queue.push_back(Work::Truncate { ticket, to, chain });
        Ok(())
    }

    /// Replaces the promise; settles as [`Settled::Written`] once both copies are durable.
    pub fn write_promise(&mut self, ticket: Ticket, promise: Promise) {
        self.queue.push_back(Work::Promise { ticket, promise });
    }

    /// Replaces the bytes that identify the log's history, at most 4,000. Settles as
    /// [`Settled::Written`], in the order of all other writes.
    ///
    /// # Panics
    /// A longer value panics when it is issued.
    pub fn write_history(&mut self, ticket: Ticket, payload: Vec<u8>) {
        self.uncopied_history.clone_from(&payload);
        self.queue.push_back(Work::History { ticket, payload });
    }

    /// The value of [`Wal::write_history`] that recovery found; empty if there was none.
    pub fn recovered_history(&self) -> &[u8] {
        &self.recovered_history
    }

    /// Later promises record that no other server relies on them; see [`Wal::claim`].
    pub fn run_standalone(&mut self) {
        self.is_standalone = true;
    }

    /// Ends a batch. Queued requests are issued now, or as soon as the write in flight is durable.
    pub fn flush(&mut self) {
        if !self.queue.is_empty() {
            self.flush = Flush::Wanted;
            self.replace_old_files();
        }
        self.issue_next();
    }

    /// The next task for the disk.
    pub fn poll_task(&mut self) -> Option<DiskTask> {
        self.poll_vectored().map(VectoredTask::into_task)
    }

    /// As [`Wal::poll_task`], without copying large records.
    pub fn poll_vectored(&mut self) -> Option<VectoredTask> {
        match &mut self.old_files {
            None => self.tasks.pop_front(),
            Some(old) => old.poll_task().map(Into::into),
        }
    }

    /// Completes a task with the `bytes` that the disk returned. After a write, the caller may
    /// instead pass the cleared write buffer for reuse.
    ///
    /// # Errors
    /// When the task is unknown, or completes out of order in its lane.
    pub fn try_on_done(&mut self, id: TaskId, bytes: Vec<u8>) -> Result<(), Misuse> {
        match self.in_flight.take() {
            other if id == FreeSpace::TASK => {
                self.in_flight = other;
                self.measure(&bytes);
            }
            other if self.old_files.is_some() => {
                self.in_flight = other;
                self.on_old_files_task(id, &bytes)?;
            }
            Some((expected, kind)) if expected == id => {
                self.room.log_waits = false;
                let reusable = self.buffer.capacity() + 1..=BUFFER_BYTES_MAX;
                if bytes.is_empty() && reusable.contains(&bytes.capacity()) {
                    self.buffer = bytes;
                }
                self.on_log_done(kind);
            }
            other => {
                self.in_flight = other;
                let tasks = &mut self.background;
                let at = tasks.iter().position(|(expected, _)| *expected == id);
                let at = at.ok_or(Misuse::UnknownTask(id))?;
                let (_, kind) = &tasks[at];
                let mut before = tasks.iter().take(at);
                let may_overtake = matches!(kind, Background::Removed(_));
                if !may_overtake && before.any(|(_, other)| other.directory() == kind.directory()) {
                    return Err(Misuse::TaskOutOfOrder(id));
                }
                let (_, kind) = tasks.remove(at).expect("it was just found");
                self.on_background_done(kind, bytes);
            }
        }
        self.issue_next();
        Ok(())
    }

    /// The next request that is settled.
    pub fn poll_settled(&mut self) -> Option<Settled> {
        self.settled.pop_front()
    }

    /// Whether a record is durable or in the batch being written, and not older than the newest
    /// snapshot. A snapshot of it may then begin: the manifest that names it is written after that
    /// batch.
    pub fn has_issued(&self, zxid: Zxid) -> bool {
        self.history.find(zxid).is_some()
    }

    /// Bytes of records after the newest snapshot, including queued ones.
    pub fn log_bytes_since_snapshot(&self) -> u64 {
        let queued: u64 = self.queue.iter().map(queued_bytes).sum();
        self.history.tail().end - self.history.floor().end + queued
    }

    /// The bytes used in the log directory and in the snapshot directory.
    pub fn directory_bytes(&self) -> (u64, u64) {
        let small_files = 3 + u64::from(self.history_sequence > 0);
        (
            self.segments.all_bytes() + small_files * slots::FILE_BYTES,
            self.snapshots.all_bytes() + slots::FILE_BYTES,
        )
    }

    /// The chain hash at `zxid`, as it will be after all queued requests.
    fn chain_at(&self, zxid: Zxid) -> Option<Chain> {
        for work in self.queue.iter().rev() {
            match work {
                Work::Append(batch) => {
                    let found = batch
                        .records
                        .binary_search_by_key(&zxid, |(_, record)| record.zxid);
                    if let Ok(at) = found {
                        return batch.records.get(at).map(|(_, record)| record.chain);
                    }
                }
                Work::Truncate { to, .. } if zxid > *to => return None,
                Work::Install { id, .. } if zxid < id.zxid => return None,
                Work::Install { id, meta, .. } if zxid == id.zxid => return Some(meta.chain),
                Work::SetAside { .. } => return (zxid == Zxid::ZERO).then(Chain::default),
                Work::Truncate { .. }
                | Work::Promise { .. }
                | Work::History { .. }
                | Work::Install { .. } => {}
            }
        }
        self.history.find(zxid).map(|entry| entry.chain)
    }

    /// Issues operations for a lane; the completion of the last one is reported.
    fn issue(&mut self, lane: Lane, ops: Vec<DiskOp>) -> TaskId {
        mutant!(
            "directory-not-synced",
            ops = {
                let (is_alone, mut ops) = (ops.len() == 1, ops);
                ops.retain(|op| is_alone || !matches!(op, DiskOp::SyncDirectory { .. }));
                ops
            }
        );
        self.tasks_issued += 1;
        let id = TaskId(self.tasks_issued);
        let last = ops.len().checked_sub(1).expect("there is something to do");
        for (at, op) in ops.into_iter().enumerate() {
            let id = (at == last).then_some(id);
            self.tasks.push_back(DiskTask { lane, op, id }.into());
        }
        id
    }

    /// Issues background operations without a report of their completion.
    fn issue_unreported(&mut self, ops: Vec<DiskOp>) {
        for op in ops {
            self.tasks.push_back(
                DiskTask {
                    lane: Lane::Background(op.directory()),
                    op,
                    id: None,
                }
                .into(),
            );
        }
    }

    fn issue_background(&mut self, ops: Vec<DiskOp>, kind: Background) {
        let id = self.issue(Lane::Background(kind.directory()), ops);
        self.background.push_back((id, kind));
    }

    /// Starts to preallocate the next segment, of at least `needed` bytes. If space must be freed
    /// first, this does nothing and a later call tries again.
    fn prepare_segment(&mut self, needed: u64) {
        match self.segments.next {
            Next::Preparing(_) | Next::AwaitingManifest(_) => return,
            Next::Ready(id) if id.bytes >= needed => return,
            Next::Ready(_) | Next::None => {}
        }
        let Some(bytes) = self.segment_bytes(needed) else {
            return;
        };
        if let Next::Ready(id) = self.segments.next {
            self.segments.too_small = Some(id);
        }
        let (id, ops) = self.segments.prepare(bytes);
        self.segments.next = Next::Preparing(id);
        self.issue_background(ops, Background::Segment(id));
    }

    fn on_background_done(&mut self, kind: Background, bytes: Vec<u8>) {
        match kind {
            Background::Read(_)
            | Background::Scrub(_)
            | Background::SnapshotBytes(_)
            | Background::StagedBytes(_) => {}
            Background::Removed(_) | Background::Segment(_) => self.measure(&bytes),
            Background::StagedComplete(_) | Background::SnapshotComplete { .. } => {
                self.snapshots.on_renamed();
                self.measure(&bytes);
            }
        }
        match kind {
            Background::Removed(_) => self.room.removals -= 1,
            Background::Segment(id) => {
                self.segments.next = Next::AwaitingManifest(id);
                self.after_next_manifest
                    .push(AfterManifest::SegmentListed(id));
            }
            Background::SnapshotBytes(written) => self.snapshots.backlog_bytes -= written,
            Background::StagedBytes(written) => {
                self.snapshots.backlog_bytes -= written;
                self.settled.push_back(Settled::Staged);
            }
            Background::SnapshotComplete {
                install_count,
                id,
                meta,
            } => self.on_snapshot_complete(install_count, id, meta),
            Background::StagedComplete(ticket) => self.on_staged_durable(ticket),
            Background::Read(ticket) => self.settled.push_back(Settled::Read { ticket, bytes }),
            Background::Scrub(_) => self.on_scrub_read(&bytes),
        }
    }
}

fn queued_bytes(work: &Work) -> u64 {
    match work {
        Work::Append(batch) => as_u64(batch.bytes),
        Work::Truncate { .. }
        | Work::Promise { .. }
        | Work::History { .. }
        | Work::Install { .. }
        | Work::SetAside { .. } => 0,
    }
}
