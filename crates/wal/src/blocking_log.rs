//! A log of plain byte strings that drives a [`Wal`] on the caller's thread.

mod error;
mod position;
mod queue;
mod replay;
mod reserve;
mod snapshots;

pub use error::LogError;
pub use position::Position;
pub use queue::EntryQueue;
pub use replay::Replay;

use crate::format::as_u64;
use crate::format::frame::frame_bytes;
use crate::format::names;
use crate::recovery::read_valid_prefix;
use crate::{Disk, DiskOp, Lane, Repair, Settled, Ticket, VectoredTask, Wal, WalConfig};
use position::{needs_marker, next_record};
use replay::SnapshotBytes;
use zk_types::{Epoch, Promise, Record, RecordBody, ServerId, SnapshotMeta, Standing, Zxid};

/// The owner of the files. Servers reject data with another ID, and so does this log.
const OWNER: ServerId = ServerId(u64::from_be_bytes(*b"plainlog"));

/// Smaller than a server's segments, because the caller waits while one is filled with zeros.
const SEGMENT_BYTES: u64 = 8 << 20;

/// The most bytes of entries or of a snapshot that wait in memory.
const BUFFER_BYTES: usize = 1 << 20;

/// The longest entry. A frame is read with one operation, whose length is a `u32`.
const ENTRY_BYTES_MAX: usize = 1 << 30;

const CONTRACT: &str = "the log keeps the contract of Wal";

/// A blocking log of byte strings with snapshots, on any [`Disk`]. For files, use `wal_fs::Log`.
///
/// After a disk error, every call fails until the log is opened again. Entries that were not
/// synced may then be present or not, but never with a gap.
///
/// # Taking a snapshot
///
/// A snapshot of your state replaces the entries that it covers.
///
/// ```
/// use wal::{BlockingLog, MemoryDisk};
///
/// let (mut log, _) = BlockingLog::open(MemoryDisk::default(), 42)?;
/// log.append(b"covered")?;
/// let position = log.position();
/// log.append(b"synced")?;
/// log.snapshot_through(position, b"state")?; // Keeps and syncs the entries after the position.
/// log.append(b"not synced")?;
///
/// let mut disk = log.into_disk();
/// disk.cut_power();
/// let (_, replay) = BlockingLog::open(disk, 42)?;
/// assert_eq!(replay.snapshot.unwrap(), b"state");
/// assert_eq!(replay.entries, [b"synced".as_slice().into()]);
/// assert!(replay.positions[0] > position);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
#[non_exhaustive]
pub struct BlockingLog<D> {
    wal: Wal,
    disk: D,
    storage_id: u64,
    /// The length of the state in the snapshot.
    state_bytes: u64,
    /// The history up to the last appended record.
    end: SnapshotMeta,
    buffered_bytes: usize,
    /// The last record that has settled. Each record's ticket is its zxid.
    durable: Zxid,
    /// Whether a disk operation failed or panicked.
    is_poisoned: bool,
    /// The allocation of the next segment, until a write needs it.
    allocation: Option<VectoredTask>,
}

impl<D: Disk> BlockingLog<D> {
    /// Opens the log, or creates it on an empty disk, and returns its contents. `random` becomes
    /// the ID of a new log, and seeds its checksums.
    ///
    /// # Errors
    /// When the disk fails, or its data is corrupt or not that of such a log.
    pub fn open(disk: D, random: u64) -> Result<(Self, Replay), LogError<D::Error>> {
        Self::open_with_segments(disk, random, SEGMENT_BYTES)
    }

    fn open_with_segments(
        mut disk: D,
        random: u64,
        segment_bytes: u64,
    ) -> Result<(Self, Replay), LogError<D::Error>> {
        refuse_a_server(&mut disk)?;
        let config = WalConfig {
            segment_bytes,
            snapshots_kept: 1,
            ..WalConfig::with_repair(OWNER, Repair::Nobody)
        };
        let mut snapshot = SnapshotBytes::default();
        let (mut wal, found) = Wal::recover(config, &mut disk, random, &mut snapshot)
            .map_err(LogError::of_recovery)?;
        wal.expect_snapshot(found.base.as_ref().map_or(0, |(id, _)| id.bytes));
        let mut end = found.base.map_or_default(|(_, meta)| meta);
        for record in &found.records {
            extend(&mut end, record);
        }
        let storage_id = found.identity.storage_id;
        let replay = Replay::new(storage_id, snapshot, found.records, found.findings);
        // The next segment is allocated by the first write, so that a full disk can still be read.
        let log = BlockingLog {
            wal,
            disk,
            storage_id,
            state_bytes: as_u64(replay.snapshot.as_ref().map_or(0, |state| state.len())),
            durable: end.zxid,
            end,
            buffered_bytes: 0,
            is_poisoned: false,
            allocation: None,
        };
        Ok((log, replay))
    }

    /// Returns the contents up to the first damage, and changes nothing. [`Replay::findings`] names
    /// the damage. If the snapshot is corrupt, there are no entries either.
    ///
    /// # Errors
    /// When the disk fails, or the files cannot be identified as those of one such log.
    pub fn read_until_damage(disk: &mut D) -> Result<Replay, LogError<D::Error>> {
        refuse_a_server(disk)?;
        let config = WalConfig::with_repair(OWNER, Repair::Nobody);
        let mut snapshot = SnapshotBytes::default();
        let (storage_id, records, findings) =
            read_valid_prefix(&config, disk, &mut snapshot).map_err(LogError::of_recovery)?;
        Ok(Replay::new(storage_id, snapshot, records, findings))
    }

    /// Appends an entry of up to 1 GiB. It is durable after [`BlockingLog::sync`] at the latest.
    ///
    /// # Errors
    /// When the disk fails. After [`LogError::TooLarge`] and [`LogError::Full`], the entry was not
    /// appended, and the log remains usable.
    pub fn append(&mut self, entry: &[u8]) -> Result<(), LogError<D::Error>> {
        self.check_usable()?;
        if entry.len() > ENTRY_BYTES_MAX {
            return Err(LogError::TooLarge(entry.len()));
        }
        self.keep_room_for_snapshot(frame_bytes(entry.len()))?;
        if needs_marker(self.end.zxid) {
            self.begin_epoch();
        }
        self.push_next(RecordBody::Txn(entry.into()));
        self.limit_buffer()
    }

    /// The position of the last appended entry, even if it is not synced or a snapshot covers it.
    /// Before the first entry, this is the start of the log.
    pub fn position(&self) -> Position {
        Position::new(self.storage_id, self.end.zxid, self.end.chain)
    }

    /// Makes all appended entries durable.
    ///
    /// # Errors
    /// When the disk fails or is full.
    pub fn sync(&mut self) -> Result<(), LogError<D::Error>> {
        self.check_usable()?;
        if self.durable != self.end.zxid {
            self.wal.flush();
            self.run_tasks()?;
            assert_eq!(self.durable, self.end.zxid, "an idle log has settled");
            self.buffered_bytes = 0;
        }
        Ok(())
    }

    /// As [`BlockingLog::sync`], and records where the log ends. Until that or a later write,
    /// corruption of the last synced entries cannot be told from a write that a crash interrupted.
    /// Call this before you drop the log.
    ///
    /// # Errors
    /// When the disk fails or is full.
    pub fn seal(&mut self) -> Result<(), LogError<D::Error>> {
        self.sync()?;
        self.wal.record_durable_end();
        self.run_tasks()
    }

    /// The size of the entries after the snapshot, with their headers. Use it to decide when the
    /// next snapshot is due.
    pub fn bytes_since_snapshot(&self) -> u64 {
        self.wal.log_bytes_since_snapshot()
    }

    /// Returns the disk without a sync, as if the process had been killed.
    pub fn into_disk(self) -> D {
        self.disk
    }

    fn check_usable(&self) -> Result<(), LogError<D::Error>> {
        match self.is_poisoned {
            true => Err(LogError::Poisoned),
            false => Ok(()),
        }
    }

    fn limit_buffer(&mut self) -> Result<(), LogError<D::Error>> {
        match self.buffered_bytes >= BUFFER_BYTES {
            true => self.sync(),
            false => Ok(()),
        }
    }

    fn begin_epoch(&mut self) {
        self.push_next(RecordBody::Marker);
    }

    fn promise(&mut self, accepted: Epoch) {
        // The promise also keeps a server from claiming the directory as unused.
        let standing = Standing::Member;
        let promise = Promise { accepted, standing };
        self.wal.write_promise(Ticket(self.end.zxid.0), promise);
    }

    fn push_next(&mut self, body: RecordBody) {
        self.push_record(next_record(self.end.zxid, self.end.chain, body));
    }

    /// Lets a test skip counters.
    #[cfg(test)]
    fn push(&mut self, zxid: Zxid, body: RecordBody) {
        self.push_record(Record::new(self.end.chain, zxid, zxid, body));
    }

    fn push_record(&mut self, record: Record) {
        let zxid = record.zxid;
        if zxid.is_marker() {
            self.promise(zxid.epoch());
        }
        extend(&mut self.end, &record);
        self.buffered_bytes += frame_bytes(record.body_length());
        let appended = self.wal.try_append_verified(Ticket(zxid.0), record);
        appended.expect(CONTRACT);
    }

    /// Runs tasks until none is left.
    fn run_tasks(&mut self) -> Result<(), LogError<D::Error>> {
        loop {
            self.run_tasks_except_allocation()?;
            match self.allocation.take() {
                Some(task) => self.run(&task)?,
                None => return Ok(()),
            }
        }
    }

    /// Runs tasks in the order of their issue, which suits every lane. A new segment waits, because
    /// it could take the space that a snapshot needs. Only removals overtake it in its lane.
    fn run_tasks_except_allocation(&mut self) -> Result<(), LogError<D::Error>> {
        while let Some(task) = self.wal.poll_vectored() {
            if matches!(task.task.op, DiskOp::Allocate { .. }) && task.lane() != Lane::Log {
                let earlier = self.allocation.replace(task);
                assert!(earlier.is_none(), "one segment is prepared at a time");
            } else {
                self.run(&task)?;
            }
        }
        while let Some(settled) = self.wal.poll_settled() {
            if let Settled::Written(Ticket(zxid)) = settled {
                self.durable = Zxid(zxid);
            }
        }
        Ok(())
    }

    fn run(&mut self, task: &VectoredTask) -> Result<(), LogError<D::Error>> {
        self.is_poisoned = true;
        let answer = task.run(&mut self.disk).map_err(LogError::Disk)?;
        if let Some(id) = task.id() {
            self.wal.try_on_done(id, answer).expect(CONTRACT);
        }
        self.is_poisoned = false;
        Ok(())
    }
}

/// Recovery would hand over a standalone server's data if its identity files are lost.
fn refuse_a_server<D: Disk>(disk: &mut D) -> Result<(), LogError<D::Error>> {
    let files = disk.list().map_err(LogError::Disk)?;
    match files.iter().any(|(file, _)| *file == names::history()) {
        true => Err(LogError::Foreign),
        false => Ok(()),
    }
}

fn extend(end: &mut SnapshotMeta, record: &Record) {
    (end.zxid, end.chain) = (record.zxid, record.chain);
    end.segments.push(record.zxid);
}

#[cfg(test)]
mod tests;
