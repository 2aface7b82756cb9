//! A disk in memory that can lose or tear its unsynced data, for tests and simulations.

mod inode;

use crate::format::as_u64;
use crate::{Directory, Disk, DiskOp, File};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::fmt;
use inode::Inode;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A [`Disk`] in memory, with two separate directories and unlimited space. A clone is an
/// independent copy.
///
/// Segments are preallocated, so set a small [`crate::WalConfig::segment_bytes`] to save memory.
///
/// # A property test
///
/// The disk fails an operation and tears unsynced writes, both from a seed. The log must keep every
/// synced entry and invent none:
///
/// ```
/// use proptest::{collection::vec, prelude::*};
/// use wal::{BlockingLog, MemoryDisk};
///
/// let entries = vec(vec(any::<u8>(), 0..2_000), 20);
/// proptest!(|(entries in entries, operations in 35..90u64, seed: u64)| {
///     let mut disk = MemoryDisk::default();
///     disk.fail_after(operations, seed); // `open` takes 35.
///     let (mut log, _) = BlockingLog::open(disk, seed)?;
///     let write = |entry: &&Vec<u8>| log.append(entry).and_then(|()| log.sync()).is_ok();
///     let synced = entries.iter().take_while(write).count();
///
///     let mut disk = log.into_disk();
///     disk.cut_power_and_tear(seed);
///     let (_, replay) = BlockingLog::open(disk, seed)?;
///     let found: Vec<_> = replay.entries.iter().map(|entry| entry.to_vec()).collect();
///     prop_assert!(found.len() >= synced && entries.starts_with(&found));
/// });
/// ```
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct MemoryDisk {
    /// Names and contents become durable separately, so a name refers to an inode number.
    names: BTreeMap<File, u64>,
    durable_names: BTreeMap<File, u64>,
    /// Oldest first.
    unsynced_names: Vec<NameChange>,
    inodes: BTreeMap<u64, Inode>,
    inodes_created: u64,
    /// The arguments of [`MemoryDisk::fail_after`], less the operations since then.
    failure: Option<(u64, u64)>,
}

/// Why an operation of a [`MemoryDisk`] failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MemoryDiskError {
    /// The operation needs a file that does not exist.
    #[error("{0} does not exist")]
    Missing(File),
    /// The file would be larger than the memory that can be allocated.
    #[error("{0} does not fit in memory; use smaller segments")]
    TooLarge(File),
    /// [`MemoryDisk::fail_after`] made the operation fail.
    #[error("the disk failed, as the test requested")]
    Injected,
}

/// A name and the inode that it now refers to, if any.
type NameChange = (File, Option<u64>);

/// Draws the numbers of one seed.
struct Rng {
    seed: u64,
    drawn: u64,
}

impl Rng {
    fn new(seed: u64) -> Rng {
        Rng { seed, drawn: 0 }
    }

    /// 0 if `end` is 0.
    #[expect(clippy::little_endian_bytes, reason = "these bytes are never stored")]
    fn below(&mut self, end: usize) -> usize {
        self.drawn += 1;
        let number = xxh3_64_with_seed(&self.drawn.to_le_bytes(), self.seed);
        saturated(number % as_u64(end).max(1))
    }

    fn flip(&mut self) -> bool {
        self.below(2) == 0
    }
}

fn saturated(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

impl MemoryDisk {
    /// Loses every write since its file's last sync, and every creation, rename and removal since
    /// its directory's last sync. A real disk may also keep any part of them: see
    /// [`MemoryDisk::cut_power_and_tear`].
    pub fn cut_power(&mut self) {
        self.failure = None;
        self.names = self.durable_names.clone();
        self.unsynced_names.clear();
        self.free_unnamed_inodes();
        for inode in self.inodes.values_mut() {
            inode.roll_back();
        }
    }

    /// As [`MemoryDisk::cut_power`], but `seed` chooses unsynced changes that survive:
    ///
    /// - any of the 512-byte sectors of each write, whole or in part;
    /// - a file's new length, with zeros in place of lost writes;
    /// - any of the creations, renames and removals, even without the earlier ones.
    ///
    /// Bytes that no unsynced write covers never change. The same calls and seed give the same
    /// files on every machine.
    pub fn cut_power_and_tear(&mut self, seed: u64) {
        let mut rng = Rng::new(seed);
        // A journal keeps a prefix of the changes, but POSIX promises no order.
        let prefix = rng.flip().then(|| rng.below(self.unsynced_names.len() + 1));
        for (at, (file, number)) in self.unsynced_names.iter().enumerate() {
            if prefix.map_or_else(|| rng.flip(), |prefix| at < prefix) {
                let names = &mut self.durable_names;
                names.retain(|name, it| name != file && Some(*it) != *number);
                names.extend(number.map(|number| (file.clone(), number)));
            }
        }
        for inode in self.inodes.values_mut() {
            inode.tear(&mut rng);
        }
        self.cut_power();
    }

    /// Lets `operations` more operations succeed, and fails the next one with
    /// [`MemoryDiskError::Injected`]. Later ones succeed again. Reads neither count nor fail. A
    /// power cut cancels a failure that is still to come, and another call replaces it.
    ///
    /// `seed` chooses whether the operation takes effect: fully, not at all, or in part. As on
    /// Linux, a failed sync may leave its writes readable, although no later sync saves them.
    pub fn fail_after(&mut self, operations: u64, seed: u64) {
        self.failure = Some((operations, seed));
    }

    fn run_in_part(&mut self, op: &DiskOp, rng: &mut Rng) -> Result<(), MemoryDiskError> {
        match (op, rng.below(4)) {
            (_, 0) => drop(self.run(op)?),
            (_, 1) => {}
            (DiskOp::Allocate { file, bytes }, _) => {
                self.create_zeros(file, as_u64(rng.below(saturated(*bytes))))?;
            }
            (
                DiskOp::Write {
                    file,
                    offset,
                    bytes,
                },
                _,
            ) => self.write(file, *offset, &bytes[..rng.below(bytes.len())])?,
            (DiskOp::Sync { file }, _) => self.inode(file)?.drop_unsynced(),
            _ => {}
        }
        Ok(())
    }

    fn inode(&mut self, file: &File) -> Result<&mut Inode, MemoryDiskError> {
        let number = self.names.get(file);
        let inode = number.and_then(|number| self.inodes.get_mut(number));
        inode.ok_or_else(|| MemoryDiskError::Missing(file.clone()))
    }

    fn create(&mut self, file: &File, inode: Inode) {
        self.inodes_created += 1;
        self.inodes.insert(self.inodes_created, inode);
        self.link(file, self.inodes_created);
    }

    fn create_zeros(&mut self, file: &File, bytes: u64) -> Result<(), MemoryDiskError> {
        let inode = Inode::zeros(bytes).ok_or_else(|| MemoryDiskError::TooLarge(file.clone()))?;
        self.create(file, inode);
        Ok(())
    }

    fn write(&mut self, file: &File, offset: u64, bytes: &[u8]) -> Result<(), MemoryDiskError> {
        if !self.names.contains_key(file) {
            self.create(file, Inode::default());
        }
        let written = self.inode(file)?.write(offset, bytes);
        written.ok_or_else(|| MemoryDiskError::TooLarge(file.clone()))
    }

    fn link(&mut self, file: &File, number: u64) {
        self.names.insert(file.clone(), number);
        self.unsynced_names.push((file.clone(), Some(number)));
    }

    fn rename(&mut self, from: &File, to: &File) -> Option<()> {
        let number = self.names.remove(from)?;
        self.link(to, number);
        Some(())
    }

    fn sync_directory(&mut self, directory: Directory) {
        self.unsynced_names
            .retain(|(file, _)| file.directory != directory);
        self.durable_names
            .retain(|file, _| file.directory != directory);
        for (file, number) in &self.names {
            if file.directory == directory {
                self.durable_names.insert(file.clone(), *number);
            }
        }
        self.free_unnamed_inodes();
    }

    fn free_unnamed_inodes(&mut self) {
        let named = self.names.values().chain(self.durable_names.values());
        let unsynced = self.unsynced_names.iter().flat_map(|(_, number)| number);
        let named: BTreeSet<&u64> = named.chain(unsynced).collect();
        self.inodes.retain(|number, _| named.contains(number));
    }

    fn lengths(&self) -> impl Iterator<Item = (&File, u64)> {
        let length = |number| as_u64(self.inodes[number].bytes.len());
        let names = self.names.iter();
        names.map(move |(file, number)| (file, length(number)))
    }
}

impl Disk for MemoryDisk {
    type Error = MemoryDiskError;

    fn list(&mut self) -> Result<Vec<(File, u64)>, MemoryDiskError> {
        let files = self.lengths().map(|(file, bytes)| (file.clone(), bytes));
        let mut files: Vec<_> = files.collect();
        files.sort_by(|(one, _), (other, _)| one.name.cmp(&other.name));
        Ok(files)
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, MemoryDiskError> {
        match &mut self.failure {
            _ if matches!(op, DiskOp::Read { .. }) => {}
            Some((0, seed)) => {
                let mut rng = Rng::new(*seed);
                self.failure = None;
                self.run_in_part(op, &mut rng)?;
                return Err(MemoryDiskError::Injected);
            }
            Some((operations, _)) => *operations -= 1,
            None => {}
        }
        match op {
            DiskOp::Allocate { file, bytes } => {
                self.create_zeros(file, *bytes)?;
                self.sync_directory(file.directory);
            }
            DiskOp::Write {
                file,
                offset,
                bytes,
            } => self.write(file, *offset, bytes)?,
            DiskOp::Sync { file } => self.inode(file)?.sync(),
            DiskOp::Truncate { file, bytes } => self.inode(file)?.truncate(*bytes),
            DiskOp::Rename { from, to } => {
                let renamed = self.rename(from, to);
                renamed.ok_or_else(|| MemoryDiskError::Missing(from.clone()))?;
            }
            DiskOp::Recycle { from, to } => {
                self.rename(from, to);
            }
            DiskOp::Remove { file } => {
                if self.names.remove(file).is_some() {
                    self.unsynced_names.push((file.clone(), None));
                }
            }
            DiskOp::SyncDirectory { directory } => self.sync_directory(*directory),
            DiskOp::Read {
                file,
                offset,
                bytes_max,
            } => {
                let offset = saturated(*offset);
                let bytes_max = saturated((*bytes_max).into());
                let read = self.inode(file).map(|it| it.read(offset, bytes_max));
                return Ok(read.unwrap_or_default());
            }
        }
        Ok(Vec::new())
    }
}

/// The files and their lengths.
impl fmt::Debug for MemoryDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.lengths()).finish()
    }
}
