//! A simulated disk: a page cache over sectors, with file names that become durable separately from
//! file contents.
//!
//! A write is visible at once, and durable once the file is synced. A name is durable once its
//! directory is synced. A process crash keeps the page cache. After a power loss, the seed decides
//! how much unsynced data survives. File timestamps are not modelled.

mod by_hand;
mod corruption;
mod counters;
mod inode;
mod io_faults;
mod lies;
mod names;
mod volume;

pub use self::corruption::{is_snapshot, metadata_file};
pub use self::counters::Counters;
use self::inode::Inode;
pub use self::io_faults::DiskError;
pub use self::io_faults::IoFault;
use self::lies::Lie;
pub use self::lies::LieKind;
use self::names::NameChange;
pub use self::volume::Volume;
use crate::rng::Rng;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use wal::{Disk, DiskOp, DiskTask, File};

/// The unit of atomic writes.
const SECTOR: usize = 512;
/// The unit of tearing within a sector, for [`Survival::Torn`].
const TEAR: usize = 64;

/// The random stream of faults that have a key of their own.
const FAULT_STREAM: u8 = 11;

/// What happens to unsynced writes in a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Survival {
    /// All are lost.
    Lost,
    /// A sector keeps any of its versions.
    Mixed,
    /// As `Mixed`, and a sector may hold part of a write.
    Torn,
}

/// One server's disk.
#[derive(Clone, Debug, Default)]
pub struct SimDisk {
    inodes: BTreeMap<usize, Inode>,
    next_inode: usize,
    cached: BTreeMap<File, usize>,
    durable: BTreeMap<File, usize>,
    names_pending: Vec<NameChange>,
    next_write: u64,
    durable_version: u64,
    external_changes: u64,
    /// The number of recovery operations until the machine crashes.
    crash_after: Option<u32>,
    io_fault: Option<IoFault>,
    /// The error of the last recovery operation.
    failed: Option<DiskError>,
    failed_reads: u64,
    /// Sectors that cannot be read, by file.
    unreadable: BTreeSet<(usize, usize)>,
    /// Files of which every read fails for a while.
    failing_reads: BTreeSet<usize>,
    /// One misdirected read: the file, the sector, and the sector that is read instead.
    misread: Option<(File, usize, usize)>,
    lie: Option<Lie>,
    counters: Counters,
    volume: Volume,
    /// The capacity that is left while other programs fill the volume.
    squeezed: Option<u64>,
}

impl SimDisk {
    /// Increases whenever durable data changes.
    pub fn durable_version(&self) -> u64 {
        self.durable_version
    }

    /// How often durable data changed other than by operations and crashes.
    pub fn external_changes(&self) -> u64 {
        self.external_changes
    }

    /// The serial of the last write so far: a sync that begins now covers the writes up to this
    /// serial.
    pub fn last_write(&self) -> u64 {
        self.next_write
    }

    /// Crashes the machine after this many more recovery operations.
    pub fn crash_after(&mut self, operations: Option<u32>) {
        self.crash_after = operations;
    }

    /// Counts of faults that changed data.
    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Counts an event that concerns this disk.
    pub fn count_if(&mut self, happened: bool, name: &'static str) {
        self.counters.count_if(happened, name);
    }

    /// The durable files with their durable bytes, sorted by name.
    pub fn durable_files(&self) -> impl Iterator<Item = (&File, &[u8])> {
        self.durable
            .iter()
            .map(|(file, inode)| (file, self.inodes[inode].durable.as_slice()))
    }

    /// The durable bytes of one file.
    pub fn durable_file(&self, file: &File) -> Option<&[u8]> {
        self.durable
            .get(file)
            .map(|inode| self.inodes[inode].durable.as_slice())
    }

    /// The durable file of that name.
    pub fn durable_named(&self, name: &str) -> Option<File> {
        self.durable.keys().find(|file| file.name == name).cloned()
    }

    /// The disk as a process sees it: everything that was written and named counts as durable.
    pub fn as_cached(&self) -> SimDisk {
        let mut disk = self.clone();
        disk.durable.clone_from(&disk.cached);
        for inode in disk.inodes.values_mut() {
            inode.durable.clone_from(&inode.cached);
        }
        disk
    }

    /// Whether a power loss could take the file's name, or any of its writes.
    pub fn risks(&self, file: &File) -> bool {
        self.cached.get(file).is_some_and(|number| {
            self.durable.get(file) != Some(number) || !self.inodes[number].pending.is_empty()
        })
    }

    /// Whether writes to both halves of a file may still be lost or torn.
    pub fn risks_both_halves(&self, file: &File, half: usize) -> bool {
        let Some(number) = self.cached.get(file) else {
            return false;
        };
        let pending = &self.inodes[number].pending;
        let first = pending.iter().any(|write| write.offset < half);
        let second = pending
            .iter()
            .any(|write| write.offset + write.bytes.len() > half);
        first && second
    }

    /// Starts an operation. Its changes are visible at once, and durable after [`SimDisk::finish`].
    /// An allocation only happens when it is finished.
    ///
    /// # Errors
    /// When the operation fails; the disk keeps any partial effect.
    pub fn begin(&mut self, op: &DiskOp) -> Result<(), DiskError> {
        self.fail(op)?;
        self.check_space(op)?;
        match op {
            DiskOp::Write {
                file,
                offset,
                bytes,
            } => self.write(file, position(*offset), bytes),
            DiskOp::Rename { from, to } | DiskOp::Recycle { from, to } => {
                if let Some(inode) = self.cached.remove(from) {
                    self.cached.insert(to.clone(), inode);
                    let change = NameChange::Rename(from.clone(), to.clone(), inode);
                    self.names_pending.push(change);
                }
            }
            DiskOp::Remove { file } => {
                if self.cached.remove(file).is_some() {
                    self.names_pending.push(NameChange::Unbind(file.clone()));
                }
            }
            DiskOp::Allocate { .. }
            | DiskOp::Sync { .. }
            | DiskOp::Truncate { .. }
            | DiskOp::SyncDirectory { .. }
            | DiskOp::Read { .. } => {}
        }
        Ok(())
    }

    /// Completes an operation and returns its result. `last_write` is the last write when the
    /// operation began.
    pub fn finish(&mut self, op: &DiskOp, last_write: u64) -> Vec<u8> {
        match op {
            DiskOp::Allocate { file, bytes } => {
                self.allocate(file, position(*bytes));
                self.sync_directory(file.directory);
                return self.free_space(file.directory);
            }
            DiskOp::Sync { file } => self.sync(file, last_write),
            DiskOp::Truncate { file, bytes } => {
                self.sync_and_truncate(file, position(*bytes), last_write);
            }
            DiskOp::SyncDirectory { directory } => {
                self.sync_directory(*directory);
                return self.free_space(*directory);
            }
            DiskOp::Read {
                file,
                offset,
                bytes_max,
            } => {
                return self.read(file, *offset, *bytes_max);
            }
            DiskOp::Write { .. }
            | DiskOp::Rename { .. }
            | DiskOp::Recycle { .. }
            | DiskOp::Remove { .. } => {}
        }
        Vec::new()
    }

    /// As [`SimDisk::begin`]. A verdict does all its work when it is finished.
    ///
    /// # Errors
    /// When the task's operation fails.
    pub fn begin_task(&mut self, task: &DiskTask) -> Result<(), DiskError> {
        if task.is_verdict() {
            return Ok(());
        }
        self.begin(&task.op)
    }

    /// As [`SimDisk::finish`].
    pub fn finish_task(&mut self, task: &DiskTask, last_write: u64) -> Vec<u8> {
        if !task.is_verdict() {
            return self.finish(&task.op, last_write);
        }
        // A planned crash counts the operations of the next recovery.
        let crash_after = self.crash_after.take();
        let verdict = task.run(self);
        self.crash_after = crash_after;
        verdict.unwrap_or_default()
    }

    /// The process crashed while `running` was in progress. The page cache survives.
    pub fn process_died(&mut self, running: &[DiskOp], rng: &mut Rng) {
        for op in running {
            self.interrupt(op, rng);
        }
        let unsynced = self.inodes.values().any(|inode| !inode.pending.is_empty());
        self.counters
            .count_if(unsynced, "unsynced data visible after a process crash");
        if rng.percent(50) {
            for inode in self.inodes.values_mut() {
                inode.evict(rng);
            }
        }
    }

    /// The machine lost power while `running` was in progress.
    pub fn power_lost(&mut self, running: &[DiskOp], survival: Survival, rng: &mut Rng) {
        for op in running {
            self.interrupt(op, rng);
        }
        self.names_after_power_loss(survival, rng);
        self.free_unused_inodes();
        for inode in self.inodes.values_mut() {
            inode.power_lost(survival, rng, &mut self.counters);
        }
        if let Some(lie) = &mut self.lie {
            lie.power_lost();
        }
        self.durable_version += 1;
    }

    /// Erases everything.
    pub fn wipe(&mut self) {
        self.replace(SimDisk::default());
    }

    /// Replaces all contents with those of `other`.
    pub fn replace(&mut self, other: SimDisk) {
        *self = SimDisk {
            durable_version: self.durable_version + 1,
            external_changes: self.external_changes + 1,
            counters: std::mem::take(&mut self.counters),
            volume: self.volume,
            io_fault: None,
            squeezed: None,
            crash_after: None,
            ..other
        };
    }

    fn add(&mut self, inode: Inode) -> usize {
        let number = self.next_inode;
        self.next_inode += 1;
        self.inodes.insert(number, inode);
        number
    }

    fn write(&mut self, file: &File, offset: usize, bytes: &[u8]) {
        let number = match self.cached.get(file) {
            Some(number) => *number,
            None => {
                let number = self.add(Inode::default());
                self.cached.insert(file.clone(), number);
                self.names_pending
                    .push(NameChange::Bind(file.clone(), number));
                number
            }
        };
        self.next_write += 1;
        let inode = self.inodes.get_mut(&number).expect("a name has an inode");
        if let Some(lie) = &mut self.lie {
            lie.written(file, number, offset, bytes.len(), &inode.durable);
        }
        inode.write(self.next_write, offset, bytes);
        let written = offset / SECTOR..(offset + bytes.len()).div_ceil(SECTOR);
        self.unreadable
            .retain(|(inode, sector)| *inode != number || !written.contains(sector));
    }

    fn allocate(&mut self, file: &File, length: usize) {
        let number = self.add(Inode::zeros(length));
        self.cached.insert(file.clone(), number);
        self.names_pending
            .push(NameChange::Bind(file.clone(), number));
    }

    fn sync(&mut self, file: &File, last_write: u64) {
        let Some(number) = self.cached.get(file) else {
            return;
        };
        let inode = self.inodes.get_mut(number).expect("a name has an inode");
        inode.sync(last_write);
        self.durable_version += 1;
    }

    fn sync_and_truncate(&mut self, file: &File, length: usize, last_write: u64) {
        self.sync(file, last_write);
        let inode = self.cached_inode(file).expect("the truncated file exists");
        inode.truncate(length);
    }

    fn read(&mut self, file: &File, offset: u64, bytes_max: u32) -> Vec<u8> {
        let Some(number) = self.cached.get(file) else {
            return Vec::new();
        };
        let bytes = &self.inodes[number].cached;
        let start = position(offset).min(bytes.len());
        let length = usize::try_from(bytes_max).expect("32 bits fit");
        let end = bytes.len().min(start + length);
        let mut read = bytes[start..end].to_vec();
        if let Some((misread, sector, from)) = &self.misread
            && misread == file
            && (start..end).contains(&(sector * SECTOR))
        {
            for at in 0..SECTOR {
                if let (Some(to), Some(other)) = (
                    read.get_mut(sector * SECTOR + at - start),
                    bytes.get(from * SECTOR + at),
                ) {
                    *to = *other;
                }
            }
            self.misread = None;
            self.counters.count("misdirected read");
        }
        read
    }

    /// Applies the partial effect of an operation that a crash interrupted.
    fn interrupt(&mut self, op: &DiskOp, rng: &mut Rng) {
        match op {
            DiskOp::Write { file, bytes, .. } => {
                let keep = rng.index(bytes.len() / TEAR + 2) * TEAR;
                if let Some(inode) = self.cached_inode(file) {
                    inode.shorten_last_write(keep);
                }
            }
            DiskOp::Allocate { file, bytes } if rng.percent(50) => {
                let length = position(rng.range(0, *bytes));
                self.allocate(file, length);
            }
            DiskOp::Sync { file } if rng.percent(30) => self.sync(file, self.next_write),
            DiskOp::Truncate { file, bytes } if rng.percent(30) => {
                self.sync_and_truncate(file, position(*bytes), self.next_write);
            }
            DiskOp::Allocate { .. }
            | DiskOp::Sync { .. }
            | DiskOp::Truncate { .. }
            | DiskOp::SyncDirectory { .. }
            | DiskOp::Rename { .. }
            | DiskOp::Recycle { .. }
            | DiskOp::Remove { .. }
            | DiskOp::Read { .. } => {}
        }
    }

    fn cached_inode(&mut self, file: &File) -> Option<&mut Inode> {
        let number = self.cached.get(file)?;
        self.inodes.get_mut(number)
    }

    /// Frees the inodes that no name refers to, now or after a crash.
    fn free_unused_inodes(&mut self) {
        let mut used: BTreeSet<usize> = self.cached.values().copied().collect();
        used.extend(self.durable.values());
        used.extend(self.names_pending.iter().filter_map(NameChange::inode));
        self.inodes.retain(|number, _| used.contains(number));
    }
}

/// Whether an operation waits for the medium, and not only for the page cache.
pub fn is_sync(op: &DiskOp) -> bool {
    match op {
        DiskOp::Sync { .. }
        | DiskOp::Truncate { .. }
        | DiskOp::SyncDirectory { .. }
        | DiskOp::Allocate { .. } => true,
        DiskOp::Write { .. }
        | DiskOp::Rename { .. }
        | DiskOp::Recycle { .. }
        | DiskOp::Remove { .. }
        | DiskOp::Read { .. } => false,
    }
}

fn put(contents: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    if bytes.is_empty() {
        return;
    }
    let end = offset + bytes.len();
    if contents.len() < end {
        contents.resize(end, 0);
    }
    contents[offset..end].copy_from_slice(bytes);
}

fn position(bytes: u64) -> usize {
    usize::try_from(bytes).expect("simulated files are small")
}

impl Disk for SimDisk {
    type Error = DiskError;

    fn is_unreadable(error: &DiskError) -> bool {
        *error == DiskError::Device
    }

    fn list(&mut self) -> Result<Vec<(File, u64)>, DiskError> {
        self.failed = None;
        let length = |inode| u64::try_from(self.inodes[inode].cached.len()).expect("a length");
        Ok(self
            .cached
            .iter()
            .map(|(file, inode)| (file.clone(), length(inode)))
            .collect())
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, DiskError> {
        let dies = self.crash_after == Some(0);
        if let Some(left) = &mut self.crash_after {
            *left = left.saturating_sub(1);
        }
        let begun = self.begin(op);
        let outcome = if dies { Err(DiskError::Died) } else { begun };
        self.failed = outcome.err();
        self.failed_reads += u64::from(begun.is_err() && matches!(op, DiskOp::Read { .. }));
        outcome.map(|()| self.finish(op, self.next_write))
    }
}

#[cfg(test)]
mod tests;
