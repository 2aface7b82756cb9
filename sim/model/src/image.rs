//! Reads a disk's *image*: the contents that it would have after a power failure in which no
//! unsynced write survives. The reader follows `docs/formats`, and shares no code with `wal`.
//!
//! The *base* is the newest snapshot, and the *promise* holds the accepted epoch. Log segments are
//! numbered by *generation*. The manifest lists the snapshots, and counts the log's truncations in
//! its *incarnation*.

mod copies;
mod detectable;
mod files;
#[cfg(test)]
mod tests;

use crate::bytes::Bytes;
use crate::evidence::DurableDisk;
pub use copies::Files;
use files::{
    Manifest, SEGMENT_HEADER_BYTES, SLOT_BYTES, SegmentHeader, manifest_of, newest_copy,
    parse_record, promise_of, segment_header, snapshot_point,
};
pub use files::{newest_slot, sealed};
use std::collections::BTreeSet;
use std::fmt;
use wal::{Directory, File};

/// Whether a server is new (`Fresh`), has all its data (`Member`), or has lost some.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoterState {
    Fresh,
    Member,
    Damaged,
    Amnesiac,
}

impl fmt::Display for VoterState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            VoterState::Fresh => "fresh",
            VoterState::Member => "a member",
            VoterState::Damaged => "damaged",
            VoterState::Amnesiac => "amnesiac",
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurablePromise {
    pub accepted: u32,
    pub standing: VoterState,
}

impl fmt::Display for DurablePromise {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "a promise of epoch {} ({})",
            self.accepted, self.standing
        )
    }
}

/// A zxid and the hash of everything up to it.
pub type LogPoint = (u64, u64);

/// The changes of an image since it was last read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Change {
    /// Records that were removed, and that the base does not cover.
    pub removed: Vec<LogPoint>,
    pub added: Vec<LogPoint>,
    /// Whether the base snapshot changed.
    pub is_rebased: bool,
    /// The zxid of the oldest snapshot, if the log has just lost the records that follow that
    /// snapshot.
    pub left: Option<u64>,
}

/// The durable contents of one disk.
#[derive(Clone, Debug, Default)]
pub struct Image {
    version: Option<u64>,
    /// How many faults had changed the disk when it was read.
    external_changes: u64,
    pub storage_id: Option<u64>,
    pub promise: Option<DurablePromise>,
    manifest_bytes: Vec<u8>,
    manifest: Option<Manifest>,
    /// The commit point that the manifest states.
    pub stored_commit: u64,
    /// The newest snapshot, or the beginning.
    pub base: LogPoint,
    /// Every record after the base.
    pub records: Vec<LogPoint>,
    /// The positions of the records in the segments.
    positions: Vec<Position>,
    proven: u64,
    /// The highest commit point that a record states.
    committed: u64,
    overclaims: Option<u64>,
    stale_record: Option<u64>,
    /// The oldest snapshot, if the log begins after it.
    detached_snapshot: Option<u64>,
    /// Whether both copies of the promise are equal.
    pub promise_is_whole: bool,
    tail: Option<Tail>,
}

#[derive(Clone, Copy, Debug)]
struct Position {
    zxid: u64,
    generation: u64,
    offset: usize,
    length: usize,
}

/// Where the log ends.
#[derive(Clone, Copy, Debug)]
struct Tail {
    generation: u64,
    offset: usize,
    last: LogPoint,
}

impl Image {
    /// Reads the changes since the last call. Returns `None` if the disk's durable contents are
    /// unchanged.
    pub fn refresh(&mut self, disk: &impl DurableDisk) -> Option<Change> {
        if self.is_of(disk) {
            return None;
        }
        let (base, known) = (self.base, self.records.len());
        let was_attached = self.detached_snapshot.is_none();
        let before = self.read(disk);
        let is_rebased = base != self.base;
        let left = self.detached_snapshot.filter(|_| was_attached);
        let Some(before) = before else {
            return Some(Change {
                added: self.records[known..].to_vec(),
                is_rebased,
                left,
                ..Change::default()
            });
        };
        let missing = |points: &[LogPoint], log: &[LogPoint], (base_zxid, _): LogPoint| {
            let is_missing =
                |point: &LogPoint| point.0 > base_zxid && log.binary_search(point).is_err();
            points.iter().copied().filter(is_missing).collect()
        };
        Some(Change {
            removed: missing(&before, &self.records, self.base),
            added: missing(&self.records, &before, base),
            is_rebased,
            left,
        })
    }

    /// Returns the previously known records if the log had to be read from its start.
    fn read(&mut self, disk: &impl DurableDisk) -> Option<Vec<LogPoint>> {
        let mut before = None;
        if self.was_changed_by_fault(disk) {
            before = Some(std::mem::take(&mut self.records));
            *self = Image::default();
        }
        self.version = Some(disk.durable_version());
        self.external_changes = disk.external_changes();
        let slots = |name, kind, storage_id| {
            let bytes = disk.durable_file(&log_file(name))?;
            newest_slot(bytes, kind, storage_id).ok()
        };
        let identity = slots("identity", b"VIVIDENT", 0);
        self.storage_id = identity.as_deref().and_then(|payload| {
            let mut bytes = Bytes(payload);
            bytes.long().ok()?;
            bytes.long().ok().map(i64::cast_unsigned)
        });
        let Some(storage_id) = self.storage_id else {
            let records = before.unwrap_or_else(|| std::mem::take(&mut self.records));
            *self = Image {
                version: self.version,
                external_changes: self.external_changes,
                ..Image::default()
            };
            return Some(records);
        };
        let promise = slots("promise", b"VIVPROMI", storage_id);
        self.promise = promise
            .as_deref()
            .and_then(|payload| promise_of(payload).ok());
        let copies = disk.durable_file(&log_file("promise")).unwrap_or_default();
        self.promise_is_whole = copies.get(..SLOT_BYTES) == copies.get(SLOT_BYTES..2 * SLOT_BYTES);
        let copies = disk.durable_file(&log_file("manifest")).unwrap_or_default();
        let manifest;
        (manifest, self.stored_commit) =
            newest_copy(copies, b"VIVMANIF", storage_id).unwrap_or_default();
        if self.manifest_bytes != manifest || self.tail.is_none() {
            self.manifest = manifest_of(&manifest).ok();
            self.manifest_bytes = manifest;
            let records = std::mem::take(&mut self.records);
            before.get_or_insert(records);
            self.find_base(disk);
        }
        self.read_new_records(disk);
        self.detached_snapshot = self.find_detached_snapshot(disk);
        before
    }

    /// Whether the image is up to date with the disk.
    pub fn is_of(&self, disk: &impl DurableDisk) -> bool {
        self.version == Some(disk.durable_version())
    }

    /// Whether a fault has changed the disk since it was last read.
    pub fn was_changed_by_fault(&self, disk: &impl DurableDisk) -> bool {
        self.external_changes != disk.external_changes()
    }

    pub fn last(&self) -> u64 {
        self.records.last().map_or(self.base.0, |(zxid, _)| *zxid)
    }

    /// The last record with the hash of everything up to it.
    pub fn last_point(&self) -> LogPoint {
        self.records.last().copied().unwrap_or(self.base)
    }

    /// Whether a record is in the log, or in the snapshot before it.
    pub fn has(&self, zxid: u64) -> bool {
        zxid <= self.base.0
            || self
                .records
                .binary_search_by_key(&zxid, |(at, _)| *at)
                .is_ok()
    }

    /// The record before `zxid`, or the base.
    pub fn before(&self, zxid: u64) -> u64 {
        let index = self.records.partition_point(|(at, _)| *at < zxid);
        if index == 0 {
            self.base.0
        } else {
            self.records[index - 1].0
        }
    }

    /// How many snapshots the manifest lists.
    pub fn snapshot_count(&self) -> usize {
        self.manifest
            .as_ref()
            .map_or(0, |manifest| manifest.snapshots.len())
    }

    /// The zxid of the oldest snapshot that the manifest lists.
    pub fn oldest_snapshot(&self) -> Option<u64> {
        Some(self.manifest.as_ref()?.snapshots.first()?.0)
    }

    /// The last record of each epoch after the base.
    pub fn outline(&self) -> Vec<u64> {
        let mut outline: Vec<u64> = Vec::new();
        for (zxid, _) in &self.records {
            match outline.last_mut() {
                Some(last) if *last >> 32 == zxid >> 32 => *last = *zxid,
                Some(_) | None => outline.push(*zxid),
            }
        }
        outline
    }

    /// The last record that a later record states to be durable.
    pub fn proven(&self) -> u64 {
        self.proven
    }

    /// The last record that a start from this disk knows to be committed.
    pub fn committed(&self) -> u64 {
        let stored = self.stored_commit.min(self.last());
        self.committed.max(stored).max(self.base.0)
    }

    /// The first record that wrongly claims that it, or a later record, was already durable when it
    /// was written.
    pub fn overclaims(&self) -> Option<u64> {
        self.overclaims
    }

    /// A truncated record that remains after the end of a closed segment.
    pub fn stale_record(&self) -> Option<u64> {
        self.stale_record
    }

    /// A valid record after the end of the log with the log's current incarnation. A later recovery
    /// could accept it.
    pub fn record_after_end(&self, disk: &impl DurableDisk) -> Option<u64> {
        let (tail, manifest) = (self.tail?, self.manifest.as_ref()?);
        let bytes = disk.durable_file(&segment(tail.generation))?;
        let seed = (self.storage_id?, tail.generation);
        let positions = (tail.offset..bytes.len()).step_by(8);
        positions
            .filter_map(|offset| sealed(&bytes[offset..], seed).ok())
            .find(|(_, incarnation, _)| *incarnation == manifest.incarnation)
            .map(|(zxid, ..)| zxid)
    }

    /// The last record of a segment, if no snapshot covers it.
    pub fn needs(&self, file: &File) -> Option<u64> {
        let mut last = self.positions.iter().rev();
        let last = last
            .find(|position| segment(position.generation) == *file)?
            .zxid;
        (last > self.base.0).then_some(last)
    }

    /// The oldest segment file and the zxid before its records, if it ends before the oldest
    /// snapshot. The manifest need not list it.
    pub fn obsolete_segment(&self, disk: &impl DurableDisk) -> Option<(File, u64)> {
        let all = Manifest {
            floor_generation: 0,
            ..self.manifest.clone()?
        };
        let mut files = segments(disk, &all, self.storage_id, 0);
        let ((generation, first), (_, second)) = (files.next()?, files.next()?);
        (second.previous.0 < self.oldest_snapshot()?)
            .then(|| (segment(generation), first.previous.0))
    }

    /// An obsolete file: a spare segment, or a snapshot older than the newest.
    pub fn obsolete_file(&self, disk: &impl DurableDisk) -> Option<File> {
        let snapshots = &self.manifest.as_ref()?.snapshots;
        let newest = snapshots
            .last()
            .map(|(zxid, ..)| format!("snapshot.{zxid:016x}-"));
        let is_old = |name: &str| {
            let is_newest = newest
                .as_ref()
                .is_none_or(|newest| name.starts_with(newest));
            name.starts_with("snapshot.") && name != "snapshot.tmp" && !is_newest
        };
        let mut files = disk.durable_files().map(|(file, _)| file);
        let found = files.find(|file| file.name.starts_with("spare.") || is_old(&file.name));
        found.cloned()
    }

    /// The records from the start of the log to the first gap, unless it starts after `base`.
    pub fn first_records(&self, disk: &impl DurableDisk, base: u64) -> Vec<LogPoint> {
        let manifest = self.manifest.as_ref();
        let first =
            manifest.and_then(|manifest| segments(disk, manifest, self.storage_id, 0).next());
        let Some((generation, header)) = first.filter(|(_, it)| it.previous.0 <= base) else {
            return Vec::new();
        };
        let mut image = Image {
            base: header.previous,
            records: Vec::new(),
            tail: Some(Tail {
                generation,
                offset: SEGMENT_HEADER_BYTES,
                last: header.previous,
            }),
            ..self.clone()
        };
        image.read_new_records(disk);
        image.records
    }

    /// The zxid of the newest snapshot that a server can load, or 0. That may not be the base, of
    /// which only the header is verified.
    pub fn newest_sound_snapshot(&self, disk: &impl DurableDisk, corrupt: &BTreeSet<File>) -> u64 {
        let named = self
            .manifest
            .iter()
            .flat_map(|manifest| &manifest.snapshots);
        let sound = named.filter(|(zxid, _, checksum)| {
            let file = snapshot(*zxid, *checksum);
            *zxid <= self.base.0 && disk.durable_file(&file).is_some() && !corrupt.contains(&file)
        });
        sound.map(|(zxid, ..)| *zxid).max().unwrap_or(0)
    }

    /// Whether the disk holds the history up to `point`. `chain_at` gives the hash of the true
    /// history at a zxid.
    pub fn holds(&self, point: LogPoint, chain_at: impl Fn(u64) -> Option<u64>) -> bool {
        if point.0 <= self.base.0 {
            return chain_at(self.base.0) == Some(self.base.1);
        }
        self.records.binary_search(&point).is_ok()
    }

    fn find_base(&mut self, disk: &impl DurableDisk) {
        self.base = (0, 0);
        self.records.clear();
        self.positions.clear();
        self.proven = 0;
        self.committed = 0;
        self.overclaims = None;
        self.stale_record = None;
        self.tail = None;
        let Some(manifest) = &self.manifest else {
            return;
        };
        for (zxid, length, checksum) in manifest.snapshots.iter().rev() {
            let Some(bytes) = disk.durable_file(&snapshot(*zxid, *checksum)) else {
                continue;
            };
            let whole = u64::try_from(bytes.len()) == Ok(*length);
            if let (true, Ok(point)) = (whole, snapshot_point(bytes))
                && point.0 == *zxid
            {
                self.base = point;
                break;
            }
        }
        let segments = segments(disk, manifest, self.storage_id, 0);
        let start = segments.filter(|(_, header)| header.previous.0 <= self.base.0);
        self.tail = start.last().map(|(generation, header)| Tail {
            generation,
            offset: SEGMENT_HEADER_BYTES,
            last: header.previous,
        });
    }

    /// The oldest snapshot, if the log begins after it. A log without segments begins at the base.
    fn find_detached_snapshot(&self, disk: &impl DurableDisk) -> Option<u64> {
        let manifest = self.manifest.as_ref()?;
        let first = segments(disk, manifest, self.storage_id, 0).next();
        let first = first.map_or(self.base.0, |(_, header)| header.previous.0);
        oldest_snapshot(manifest, disk).filter(|oldest| first > *oldest)
    }

    /// Reads the records after `tail`, continuing into later segments.
    fn read_new_records(&mut self, disk: &impl DurableDisk) {
        let (Some(mut tail), Some(manifest)) = (self.tail, &self.manifest) else {
            return;
        };
        let mut bytes = disk
            .durable_file(&segment(tail.generation))
            .unwrap_or_default();
        loop {
            let rest = bytes.get(tail.offset..).unwrap_or_default();
            let seed = (self.storage_id.unwrap_or_default(), tail.generation);
            if let Ok((point, claims, length)) = parse_record(rest, tail.last, seed, manifest) {
                let (durable_upto, committed) = claims;
                self.positions.push(Position {
                    zxid: point.0,
                    generation: tail.generation,
                    offset: tail.offset,
                    length,
                });
                self.proven = self.proven.max(durable_upto);
                self.committed = self.committed.max(committed);
                if durable_upto >= point.0 {
                    self.overclaims = self.overclaims.or(Some(point.0));
                }
                tail.offset += length;
                tail.last = point;
                if point.0 > self.base.0 {
                    self.records.push(point);
                } else if point.0 == self.base.0 && point.1 != self.base.1 {
                    // The records before the base are of another history, so no record follows the
                    // base.
                    break;
                }
                continue;
            }
            let mut later = segments(disk, manifest, self.storage_id, tail.generation + 1);
            let next = later.find(|(_, header)| header.previous == tail.last);
            let Some((generation, _)) = next else { break };
            let mut offsets = (0..rest.len()).step_by(8);
            let stale_record = offsets.find_map(|at| sealed(&rest[at..], seed).ok());
            self.stale_record = stale_record.map(|(zxid, ..)| zxid).or(self.stale_record);
            tail = Tail {
                generation,
                offset: SEGMENT_HEADER_BYTES,
                last: tail.last,
            };
            bytes = disk.durable_file(&segment(generation)).unwrap_or_default();
        }
        self.tail = Some(tail);
    }
}

/// The live segments from a generation on, oldest first.
fn segments(
    disk: &impl DurableDisk,
    manifest: &Manifest,
    storage_id: Option<u64>,
    from: u64,
) -> impl Iterator<Item = (u64, SegmentHeader)> {
    let from = from.max(manifest.floor_generation);
    disk.durable_files().filter_map(move |(file, bytes)| {
        let number = file.name.strip_prefix("log.")?;
        let generation = u64::from_str_radix(number, 16).ok()?;
        if generation < from || file.directory != Directory::Log {
            return None;
        }
        let header = segment_header(bytes, generation, storage_id?).ok()?;
        let is_dead =
            header.incarnation < manifest.incarnation && header.previous.0 >= manifest.cut.0;
        (!is_dead).then_some((generation, header))
    })
}

/// Whether a file is a finished snapshot, which has its final name.
pub fn is_snapshot(name: &str) -> bool {
    name.starts_with("snapshot.") && !name.ends_with("tmp")
}

fn log_file(name: &str) -> File {
    File {
        directory: Directory::Log,
        name: name.to_owned(),
    }
}

fn snapshot(zxid: u64, checksum: u64) -> File {
    File {
        directory: Directory::Data,
        name: format!("snapshot.{zxid:016x}-{checksum:016x}"),
    }
}

/// The oldest snapshot that the manifest names and the disk has.
fn oldest_snapshot(manifest: &Manifest, disk: &impl DurableDisk) -> Option<u64> {
    let mut snapshots = manifest.snapshots.iter();
    let is_there = |(zxid, _, checksum): &&(u64, u64, u64)| {
        disk.durable_file(&snapshot(*zxid, *checksum)).is_some()
    };
    snapshots.find(is_there).map(|(zxid, ..)| *zxid)
}

fn segment(generation: u64) -> File {
    log_file(&format!("log.{generation:016x}"))
}
