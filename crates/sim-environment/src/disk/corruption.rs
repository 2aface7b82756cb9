//! Corruption and loss of data on a simulated disk. A promise is the stored `acceptedEpoch`, and a
//! `key` is a seed.

use super::{FAULT_STREAM, SECTOR, SimDisk, Survival};
use crate::rng::Rng;
use std::cmp::Reverse;
use wal::{Directory, File, Recovered, Repair, Unread, Wal, WalConfig};
use zk_types::{Record, ServerId, Zxid};

/// How many places are tried for a corruption that recovery can detect.
const CORRUPTION_ATTEMPTS: u32 = 8;

/// Where a copy in a metadata file has its version.
const VERSION_OFFSET: usize = 8;

impl SimDisk {
    /// The stray file that is named like a snapshot.
    pub const STRAY_SNAPSHOT: &str = "snapshot.0000000100000001-000000000000000f";

    /// Flips a bit of a durable byte.
    pub fn flip_bit(&mut self, file: &File, offset: usize, bit: u8) {
        self.change(file, |bytes| {
            if let Some(byte) = bytes.get_mut(offset) {
                *byte ^= 1 << bit;
            }
        });
    }

    /// Flips a bit in a log segment or in the newest snapshot, unless recovery would take that for
    /// a torn write.
    pub fn corrupt_log(&mut self, rng: &mut Rng) {
        let snapshot = self.newest_snapshot();
        let files = self.durable_files();
        let files = files
            .filter(|(file, _)| file.name.starts_with("log.") || Some(*file) == snapshot.as_ref());
        let used = |(file, bytes): (&File, &[u8])| {
            let last = bytes.iter().rposition(|byte| *byte != 0)?;
            Some((file.clone(), last + 1))
        };
        let used: Vec<(File, usize)> = files.filter_map(used).collect();
        let Some((last, _)) = self.recovered().filter(|_| !used.is_empty()) else {
            return;
        };
        for _ in 0..CORRUPTION_ATTEMPTS {
            let (file, length) = &used[rng.index(used.len())];
            let mut corrupt = self.clone();
            corrupt.flip_bit(file, rng.index(*length), rng.pick(&[0, 3, 7]));
            let found = corrupt.recovered();
            if found.is_some_and(|(end, is_whole)| end == last || !is_whole) {
                *self = corrupt;
                return;
            }
        }
    }

    /// The end of the log that a server with peers would recover and whether it would be whole, if
    /// it can start.
    fn recovered(&self) -> Option<(Zxid, bool)> {
        let mut copy = self.clone();
        copy.stop_faults();
        let me = Wal::identity(&mut copy).ok()??.server;
        let (wal, found) = copy.recover(me)?;
        let last = found.records.last().map(|record| record.zxid);
        Some((last.unwrap_or(found.committed), wal.defect().is_none()))
    }

    /// Whether a server with peers would start as whole after a power cut that also took this
    /// metadata file.
    pub fn overlooks_loss_of(&self, name: &str) -> bool {
        let (mut copy, file) = (self.clone(), metadata_file(name));
        copy.power_lost(&[], Survival::Lost, &mut Rng::new(0, 0, 0));
        copy.lose(&file);
        copy.recovered().is_some_and(|(_, is_whole)| is_whole)
    }

    /// Whether the disk has a durable `history` file.
    pub fn has_history(&self) -> bool {
        self.durable.contains_key(&metadata_file("history"))
    }

    /// Whether a server with peers would start from this disk, and not be whole.
    pub fn has_defect(&self, me: ServerId) -> bool {
        let recovered = self.clone().recover(me);
        recovered.is_some_and(|(wal, _)| wal.defect().is_some())
    }

    /// The records after the snapshot that a server would start from.
    pub fn records(&self, me: ServerId) -> Vec<Record> {
        let mut copy = self.clone();
        copy.stop_faults();
        copy.recover(me).map_or_default(|(_, found)| found.records)
    }

    fn recover(mut self, me: ServerId) -> Option<(Wal, Recovered)> {
        self.crash_after(None);
        let config = WalConfig {
            segment_bytes: WalConfig::SEGMENT_BYTES_MIN,
            ..WalConfig::with_repair(me, Repair::Peers)
        };
        Wal::recover(config, &mut self, 0, &mut Unread).ok()
    }

    /// Whether the disk has a valid promise. The identity file is written last, and earlier files
    /// do not count without it.
    pub fn has_promise(&self) -> bool {
        let is_there = |name| self.durable.contains_key(&metadata_file(name));
        is_there("promise") && is_there("identity")
    }

    /// Corrupts both copies in a metadata file. It also drops a repaired copy that a failed
    /// start left in the page cache.
    pub fn lose_copies(&mut self, name: &str) {
        let file = metadata_file(name);
        if let Some(number) = self.durable.get(&file) {
            let inode = self.inodes.get_mut(number).expect("a name has an inode");
            inode.pending.clear();
        }
        // This bit of the version is always clear. Flipping it would undo an earlier loss.
        self.change(&file, |bytes| {
            let versions = bytes.iter_mut().skip(VERSION_OFFSET).step_by(4096);
            versions.for_each(|byte| *byte |= 1);
        });
    }

    /// Whether a metadata file is long enough for [`SimDisk::lose_copies`] to change it.
    pub fn has_start_of_a_copy(&self, name: &str) -> bool {
        let bytes = self.durable_file(&metadata_file(name));
        bytes.is_some_and(|it| it.len() > VERSION_OFFSET)
    }

    /// Whether a metadata file durably holds two equal copies.
    pub fn has_two_copies(&self, name: &str) -> bool {
        let bytes = self.durable_file(&metadata_file(name)).unwrap_or_default();
        let (first, second) = bytes.split_at(bytes.len() / 2);
        first.len() == 4096 && first == second
    }

    /// Truncates a durable file to `permille` thousandths of its length.
    pub fn truncate(&mut self, file: &File, permille: u32) {
        let kept = usize::try_from(permille).expect("small");
        self.change(file, |bytes| bytes.truncate(bytes.len() * kept / 1_000));
    }

    /// Removes a file without any trace.
    pub fn lose(&mut self, file: &File) {
        self.cached.remove(file);
        self.durable.remove(file);
        self.note_external_change();
    }

    /// Replaces the files of one directory with those that `other` has there, as a mount does. That
    /// ends the faults of [`SimDisk::stop_faults`].
    pub fn mount(&mut self, directory: Directory, other: &SimDisk) {
        self.stop_faults();
        self.sync_directory(directory);
        self.cached.retain(|file, _| file.directory != directory);
        self.durable.retain(|file, _| file.directory != directory);
        for (file, inode) in &other.cached {
            if file.directory == directory {
                let number = self.add(super::Inode::durable(other.inodes[inode].cached.to_vec()));
                self.cached.insert(file.clone(), number);
                self.durable.insert(file.clone(), number);
            }
        }
        self.note_external_change();
    }

    /// Durably moves the files with matching names from one directory to the other.
    pub fn move_files(&mut self, from: Directory, to: Directory, matches: impl Fn(&str) -> bool) {
        self.sync_directory(from);
        self.sync_directory(to);
        let moved = |(mut file, inode): (File, usize)| {
            if file.directory == from && matches(&file.name) {
                file.directory = to;
            }
            (file, inode)
        };
        self.cached = std::mem::take(&mut self.cached)
            .into_iter()
            .map(moved)
            .collect();
        self.durable.clone_from(&self.cached);
        self.note_external_change();
    }

    /// Misdirects a write: the sector at `offset` is zeroed, and its contents are in the file's
    /// last sector.
    pub fn misdirect(&mut self, file: &File, offset: usize) {
        let sector = offset / SECTOR;
        self.change(file, |bytes| {
            let last = bytes.len() / SECTOR;
            let (from, to) = (sector * SECTOR, ((sector + 1) * SECTOR).min(bytes.len()));
            let misplaced = bytes[from..to].to_vec();
            bytes[from..to].fill(0);
            let there = last.saturating_sub(1) * SECTOR;
            let is_free = bytes[there..].iter().all(|byte| *byte == 0);
            if is_free && there > from && bytes.len() >= there + misplaced.len() {
                bytes[there..there + misplaced.len()].copy_from_slice(&misplaced);
            }
        });
        self.counters.count("misdirected write");
    }

    /// Makes the next read of the sector at `offset` return another sector.
    pub fn misread(&mut self, file: &File, offset: usize, key: u64) {
        if let Some(number) = self.cached.get(file) {
            let count = self.inodes[number].cached.len().div_ceil(SECTOR);
            let sector = offset / SECTOR;
            let rng = &mut Rng::new(key, FAULT_STREAM, 2);
            let other = (sector + 1 + rng.index(count.max(2) - 1)) % count.max(1);
            self.misread = Some((file.clone(), sector, other));
        }
    }

    /// Makes the sector at `offset` unreadable until it is written again.
    pub fn make_unreadable(&mut self, file: &File, offset: usize) {
        if let Some(number) = self.durable.get(file) {
            self.unreadable.insert((*number, offset / SECTOR));
        }
    }

    /// Whether some sector cannot be read, other than in a file that was set aside.
    pub fn is_unreadable(&self) -> bool {
        let used = |inode: &usize| {
            let mut files = self.cached.iter();
            files.any(|(file, other)| other == inode && !file.name.starts_with("replaced-"))
        };
        self.unreadable.iter().any(|(inode, _)| used(inode)) || self.failing_reads.iter().any(used)
    }

    /// Whether a sector of a log segment cannot be read.
    pub fn has_unreadable_segment(&self) -> bool {
        let mut segments = self
            .cached
            .iter()
            .filter(|(file, _)| file.name.starts_with("log."));
        segments.any(|(_, inode)| self.unreadable.iter().any(|(bad, _)| bad == inode))
    }

    /// Cancels misdirected reads, I/O faults and lies.
    pub fn stop_faults(&mut self) {
        self.misread = None;
        self.io_fault = None;
        self.lie = None;
    }

    /// The newest durable snapshot with its final name.
    pub fn newest_snapshot(&self) -> Option<File> {
        let files = self.durable.keys().filter(|file| is_snapshot(&file.name));
        files.min_by_key(|file| Reverse(file.name.clone())).cloned()
    }

    /// Adds files that a server must ignore.
    pub fn add_stray_files(&mut self, key: u64) {
        let rng = &mut Rng::new(key, FAULT_STREAM, 3);
        let names = [
            (Directory::Data, "snapshot.tmp"),
            (Directory::Data, "staged.tmp"),
            (Directory::Log, "identity.tmp"),
            (Directory::Log, "lost+found"),
            (Directory::Data, "core.1234"),
            (Directory::Log, "log.old"),
            (Directory::Data, SimDisk::STRAY_SNAPSHOT),
        ];
        for (directory, name) in names {
            let file = File {
                directory,
                name: name.to_owned(),
            };
            if !self.cached.contains_key(&file) && rng.percent(60) {
                let mut bytes = vec![0; rng.index(2_000)];
                rng.fill(&mut bytes);
                let number = self.add(super::Inode::durable(bytes));
                self.cached.insert(file.clone(), number);
                self.durable.insert(file, number);
            }
        }
        self.durable_version += 1;
    }

    /// Durable data changed without an operation of the server.
    pub(super) fn note_external_change(&mut self) {
        self.durable_version += 1;
        self.external_changes += 1;
    }

    /// Swaps the disks of two machines. I/O faults and full volumes stay with the machine.
    pub fn exchange(&mut self, other: &mut SimDisk) {
        std::mem::swap(self, other);
        std::mem::swap(&mut self.io_fault, &mut other.io_fault);
        std::mem::swap(&mut self.squeezed, &mut other.squeezed);
    }

    fn change(&mut self, file: &File, mut how: impl FnMut(&mut Vec<u8>)) {
        if let Some(number) = self.durable.get(file) {
            let inode = self.inodes.get_mut(number).expect("a name has an inode");
            how(&mut inode.durable);
            // Pending writes overwrite the damage.
            inode.cached = inode.durable.clone();
            for write in &inode.pending {
                super::put(&mut inode.cached, write.offset, &write.bytes);
            }
            inode.marked_clean.clear();
            self.note_external_change();
        }
    }
}

/// A file that stores two copies of one value.
pub fn metadata_file(name: &str) -> File {
    File {
        directory: Directory::Log,
        name: name.to_owned(),
    }
}

/// Whether a file is a finished snapshot, which has its final name.
pub fn is_snapshot(name: &str) -> bool {
    name.starts_with("snapshot.") && !name.ends_with("tmp")
}
