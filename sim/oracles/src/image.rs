//! What a disk holds for certain, read by the oracles' own reader: the durable bytes, as if the
//! power went now and nothing unsynced survived.
//!
//! It follows the formats that `wal` documents, and trusts nothing but the chain of hashes.

mod files;
#[cfg(test)]
mod tests;

use crate::bytes::Bytes;
use crate::collections::SortedSet;
use crate::evidence::DurableDisk;
use files::{
    Manifest, SEGMENT_HEADER_BYTES, SLOT_BYTES, SegmentHeader, frame, manifest_of, promise_of,
    segment_header, snapshot_mark,
};
pub use files::{newest_slot, sealed};
use std::fmt;
use wal::{Directory, File};

/// Smallest unit that reaches the platter whole.
const SECTOR_BYTES: usize = 512;

/// The standing in a server's durable promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DurableStanding {
    Fresh,
    Member,
    Damaged,
    Amnesiac,
}

impl fmt::Display for DurableStanding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DurableStanding::Fresh => "fresh",
            DurableStanding::Member => "a member",
            DurableStanding::Damaged => "damaged",
            DurableStanding::Amnesiac => "amnesiac",
        })
    }
}

/// A promise that is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurablePromise {
    pub accepted: u32,
    pub standing: DurableStanding,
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
pub type Mark = (u64, u64);

/// The changes of an image since it was last read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Change {
    /// Records that are neither there any more nor below the base.
    pub removed: Vec<Mark>,
    /// Records that were not there.
    pub added: Vec<Mark>,
    /// Whether the base is another one.
    pub is_rebased: bool,
    /// A snapshot that the log reached back to, and does not any more.
    pub left: Option<u64>,
}

/// The durable contents of one disk.
#[derive(Clone, Debug, Default)]
pub struct Image {
    version: Option<u64>,
    /// How often the disk had been harmed when it was read.
    external_changes: u64,
    pub storage_id: Option<u64>,
    pub promise: Option<DurablePromise>,
    manifest_bytes: Vec<u8>,
    manifest: Option<Manifest>,
    /// The newest snapshot, or the beginning.
    pub base: Mark,
    /// Every record after the base.
    pub records: Vec<Mark>,
    /// Where records stand in the segments.
    places: Vec<Place>,
    /// The last record that a later record states to be durable.
    proven: u64,
    /// The last record that one of the log says is committed.
    committed: u64,
    overclaims: Option<u64>,
    /// A record that was cut, and stands behind the end of a segment that the log has left.
    undead: Option<u64>,
    /// The oldest snapshot, if the log begins behind it.
    unreached: Option<u64>,
    /// Whether both copies of the promise say the same.
    pub promise_is_whole: bool,
    tail: Option<Tail>,
}

/// Where a record stands.
#[derive(Clone, Copy, Debug)]
struct Place {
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
    last: Mark,
}

impl Image {
    /// Reads what has changed on the disk since the last time; `None` when nothing may have.
    pub fn refresh(&mut self, disk: &impl DurableDisk) -> Option<Change> {
        if self.version == Some(disk.durable_version()) {
            return None;
        }
        let (base, known) = (self.base, self.records.len());
        let was_reached = self.unreached.is_none();
        let before = self.read(disk);
        let is_rebased = base != self.base;
        let left = self.unreached.filter(|_| was_reached);
        let Some(before) = before else {
            return Some(Change {
                added: self.records[known..].to_vec(),
                is_rebased,
                left,
                ..Change::default()
            });
        };
        let missing_in = |there: &[Mark], base: Mark, mark: &&Mark| {
            mark.0 > base.0 && there.binary_search(mark).is_err()
        };
        let removed = before.iter();
        let added = self.records.iter();
        Some(Change {
            removed: removed
                .filter(|mark| missing_in(&self.records, self.base, mark))
                .copied()
                .collect(),
            added: added
                .filter(|mark| missing_in(&before, base, mark))
                .copied()
                .collect(),
            is_rebased,
            left,
        })
    }

    /// Reads the disk; gives the records that were known if it had to begin again.
    fn read(&mut self, disk: &impl DurableDisk) -> Option<Vec<Mark>> {
        let mut before = None;
        if self.is_of_another_past(disk) {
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
        let manifest = slots("manifest", b"VIVMANIF", storage_id).unwrap_or_default();
        if self.manifest_bytes != manifest || self.tail.is_none() {
            self.manifest = manifest_of(&manifest).ok();
            self.manifest_bytes = manifest;
            let records = std::mem::take(&mut self.records);
            before.get_or_insert(records);
            self.find_base(disk);
        }
        self.follow(disk);
        self.unreached = self.out_of_reach(disk);
        before
    }

    /// Whether the image is up to date with the disk.
    pub fn is_of(&self, disk: &impl DurableDisk) -> bool {
        self.version == Some(disk.durable_version())
    }

    /// Whether files of this disk were exchanged as no server does it.
    pub fn is_of_another_past(&self, disk: &impl DurableDisk) -> bool {
        self.external_changes != disk.external_changes()
    }

    /// The last record.
    pub fn last(&self) -> u64 {
        self.records.last().map_or(self.base.0, |(zxid, _)| *zxid)
    }

    /// The last record with the hash of everything up to it.
    pub fn last_mark(&self) -> Mark {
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

    /// The record before this one of the log, or the base.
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
        self.committed.max(self.base.0)
    }

    /// The first record that states the durability of itself or of a later record.
    pub fn overclaims(&self) -> Option<u64> {
        self.overclaims
    }

    /// A record that was cut, and that only its age keeps from coming back.
    pub fn undead(&self) -> Option<u64> {
        self.undead
    }

    /// A record behind the end of the log that looks as if it were of its present life.
    pub fn remains(&self, disk: &impl DurableDisk) -> Option<u64> {
        let (tail, manifest) = (self.tail?, self.manifest.as_ref()?);
        let bytes = disk.durable_file(&segment(tail.generation))?;
        let seed = (self.storage_id?, tail.generation);
        let places = (tail.offset..bytes.len()).step_by(8);
        places
            .filter_map(|offset| sealed(&bytes[offset..], seed).ok())
            .find(|(_, incarnation, _)| *incarnation == manifest.incarnation)
            .map(|(zxid, ..)| zxid)
    }

    /// The last record of a segment that is of the log, and in no snapshot.
    pub fn needs(&self, file: &File) -> Option<u64> {
        let mut last = self.places.iter().rev();
        let last = last.find(|place| segment(place.generation) == *file)?.zxid;
        (last > self.base.0).then_some(last)
    }

    /// A file that can go: a segment out of use, or a snapshot older than the newest.
    pub fn spares(&self, disk: &impl DurableDisk) -> Option<File> {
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

    /// A place in a record that a later record states as durable, so that recovery must report its
    /// loss. `choose(n)` returns a number below `n`.
    pub fn place_of_proven_record(
        &self,
        mut choose: impl FnMut(usize) -> usize,
    ) -> Option<(File, usize)> {
        let count = self.proven_places();
        if count == 0 {
            return None;
        }
        let place = self.places[choose(count)];
        Some((
            segment(place.generation),
            place.offset + choose(place.length),
        ))
    }

    /// Whether a place is in a record whose loss would be noticed.
    pub fn is_in_proven_record(&self, file: &File, offset: usize) -> bool {
        let proven = self
            .places
            .iter()
            .take_while(|place| place.zxid <= self.proven);
        let mut here = proven.filter(|place| segment(place.generation) == *file);
        here.any(|place| (place.offset..place.offset + place.length).contains(&offset))
    }

    /// Places in sectors with records whose loss would be noticed, and with nothing of the record
    /// that notices.
    pub fn proven_sectors(&self) -> Vec<(File, usize)> {
        let count = self.proven_places();
        let Some(witness) = self.places.get(count) else {
            return Vec::new();
        };
        let first = witness.offset / SECTOR_BYTES;
        let is_safe = |place: &&Place| {
            let last = (place.offset + place.length - 1) / SECTOR_BYTES;
            place.generation != witness.generation || last < first
        };
        let places = self.places[..count].iter().filter(is_safe);
        places
            .map(|place| (segment(place.generation), place.offset))
            .collect()
    }

    /// The last segment before the segment of the record that would reveal its loss.
    pub fn proven_segment(&self) -> Option<File> {
        let count = self.proven_places();
        let witness = self.places.get(count)?;
        let place = self.places[..count]
            .iter()
            .rfind(|place| place.generation != witness.generation)?;
        (place.zxid > self.base.0).then(|| segment(place.generation))
    }

    fn proven_places(&self) -> usize {
        self.places
            .partition_point(|place| place.zxid <= self.proven)
    }

    /// The records from the first of the log to the first gap, also where no snapshot leads to them.
    pub fn first_records(&self, disk: &impl DurableDisk) -> Vec<Mark> {
        let manifest = self.manifest.as_ref();
        let first =
            manifest.and_then(|manifest| segments(disk, manifest, self.storage_id, 0).next());
        let Some((generation, header)) = first else {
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
        image.follow(disk);
        image.records
    }

    /// The zxid of the newest snapshot that a server can load, or 0. The base is known by its header alone, and may have
    /// corrupted behind the header.
    pub fn newest_sound_snapshot(&self, disk: &impl DurableDisk, corrupt: &SortedSet<File>) -> u64 {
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

    /// Whether the disk holds the history up to `mark`; `chain_at` is the true history.
    pub fn holds(&self, mark: Mark, chain_at: impl Fn(u64) -> Option<u64>) -> bool {
        if mark.0 <= self.base.0 {
            return chain_at(self.base.0) == Some(self.base.1);
        }
        self.records.binary_search(&mark).is_ok()
    }

    fn find_base(&mut self, disk: &impl DurableDisk) {
        self.base = (0, 0);
        self.records.clear();
        self.places.clear();
        self.proven = 0;
        self.committed = 0;
        self.overclaims = None;
        self.undead = None;
        self.tail = None;
        let Some(manifest) = &self.manifest else {
            return;
        };
        for (zxid, length, checksum) in manifest.snapshots.iter().rev() {
            let Some(bytes) = disk.durable_file(&snapshot(*zxid, *checksum)) else {
                continue;
            };
            let whole = u64::try_from(bytes.len()) == Ok(*length);
            if let (true, Ok(mark)) = (whole, snapshot_mark(bytes))
                && mark.0 == *zxid
            {
                self.base = mark;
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

    /// The oldest snapshot, if the log begins behind it. A log without segments begins at the base.
    fn out_of_reach(&self, disk: &impl DurableDisk) -> Option<u64> {
        let manifest = self.manifest.as_ref()?;
        let first = segments(disk, manifest, self.storage_id, 0).next();
        let first = first.map_or(self.base.0, |(_, header)| header.previous.0);
        oldest_snapshot(manifest, disk).filter(|oldest| first > *oldest)
    }

    /// Follows the records from where the log ended before.
    fn follow(&mut self, disk: &impl DurableDisk) {
        let (Some(mut tail), Some(manifest)) = (self.tail, &self.manifest) else {
            return;
        };
        let mut bytes = disk
            .durable_file(&segment(tail.generation))
            .unwrap_or_default();
        loop {
            let rest = bytes.get(tail.offset..).unwrap_or_default();
            let seed = (self.storage_id.unwrap_or_default(), tail.generation);
            if let Ok((mark, said, length)) = frame(rest, tail.last, seed, manifest) {
                let (durable_upto, committed) = said;
                let Tail {
                    generation, offset, ..
                } = tail;
                self.places.push(Place {
                    zxid: mark.0,
                    generation,
                    offset,
                    length,
                });
                self.proven = self.proven.max(durable_upto);
                self.committed = self.committed.max(committed);
                if durable_upto >= mark.0 {
                    self.overclaims = self.overclaims.or(Some(mark.0));
                }
                tail.offset += length;
                tail.last = mark;
                if mark.0 > self.base.0 {
                    self.records.push(mark);
                } else if mark.0 == self.base.0 && mark.1 != self.base.1 {
                    // The records before the base are of another history, so no record follows the base.
                    break;
                }
                continue;
            }
            let mut later = segments(disk, manifest, self.storage_id, tail.generation + 1);
            let next = later.find(|(_, header)| header.previous == tail.last);
            let Some((generation, _)) = next else { break };
            let mut left = (0..rest.len()).step_by(8).map(|at| &rest[at..]);
            let undead = left.find_map(|left| sealed(left, seed).ok());
            self.undead = undead.map(|(zxid, ..)| zxid).or(self.undead);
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

/// The segments that count from a generation on, oldest first, as their names are sorted.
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
