//! The capacity of a simulated disk, which the log and snapshot directories share.

use super::io_faults::{DiskError, IoFault};
use super::{SimDisk, position};
use serde::{Deserialize, Serialize};
use wal::{Directory, DiskOp, FreeSpace};

/// The properties of a disk's volume.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Volume {
    /// The capacity in bytes; `None` for a disk without a limit.
    pub bytes: Option<u64>,
    /// Whether overwriting needs free space, so that even a write into a preallocated file can
    /// fail.
    pub copies_on_write: bool,
}

/// The free bytes of a volume without a limit.
const UNLIMITED_FREE_BYTES: u64 = 1 << 40;

impl SimDisk {
    /// An empty disk.
    pub fn with(volume: Volume) -> Self {
        SimDisk {
            volume,
            ..SimDisk::default()
        }
    }

    fn used_bytes(&self) -> u64 {
        let used = self.cached.values();
        let used: usize = used.map(|inode| self.inodes[inode].cached.len()).sum();
        u64::try_from(used).expect("a length fits")
    }

    /// Other programs use up all but `free` bytes. What the server deletes becomes free again.
    pub fn fill(&mut self, free: u64) {
        let free = self.free_bytes().map_or(free, |before| before.min(free));
        self.squeezed = Some(self.used_bytes() + free);
    }

    /// The other programs delete their files. A volume that has reported its free space keeps
    /// reporting it.
    pub fn unfill(&mut self) {
        self.squeezed = Some(self.volume.bytes.unwrap_or(UNLIMITED_FREE_BYTES));
    }

    /// The free bytes of a disk with a limit.
    pub fn free_bytes(&self) -> Option<u64> {
        let capacity = self.squeezed.or(self.volume.bytes)?;
        let free = capacity.saturating_sub(self.used_bytes());
        Some(if self.io_fault == Some(IoFault::Full) {
            0
        } else {
            free
        })
    }

    /// The free space reported to a server while an operation waits for space. As on real servers,
    /// a directory that rejects writes counts as full even if its volume is not, for example under
    /// a quota.
    pub fn free_space_while_full(&self, directory: Directory) -> FreeSpace {
        let free = self
            .free_bytes()
            .filter(|_| !self.is_snapshot_directory_full(directory));
        FreeSpace::new(directory, self.volume_of(directory), free.unwrap_or(0))
    }

    /// The result of an allocation or a directory sync.
    pub(super) fn free_space(&self, directory: Directory) -> Vec<u8> {
        // As with real disks, a server knows both of its volumes before one of them fills.
        let bytes = self.free_bytes().unwrap_or(UNLIMITED_FREE_BYTES);
        FreeSpace::new(directory, self.volume_of(directory), bytes).to_bytes()
    }

    fn is_snapshot_directory_full(&self, directory: Directory) -> bool {
        self.io_fault == Some(IoFault::SnapshotsFull) && directory == Directory::Data
    }

    /// A limited volume holds both directories. Otherwise, snapshots that have no room are on a
    /// volume of their own.
    fn volume_of(&self, directory: Directory) -> u64 {
        let is_separate = self.is_snapshot_directory_full(directory) && self.free_bytes().is_none();
        if is_separate { 2 } else { 1 }
    }

    /// Fails an operation that needs more space than is free.
    pub(super) fn check_space(&mut self, op: &DiskOp) -> Result<(), DiskError> {
        let Some(free) = self.free_bytes() else {
            return Ok(());
        };
        let length = |file| {
            let inode = self.cached.get(file);
            inode.map_or(0, |inode| self.inodes[inode].cached.len())
        };
        let grows = match op {
            DiskOp::Allocate { file, bytes } => position(*bytes).saturating_sub(length(file)),
            DiskOp::Write {
                file,
                offset,
                bytes,
            } => (position(*offset) + bytes.len()).saturating_sub(length(file)),
            DiskOp::Sync { .. }
            | DiskOp::Truncate { .. }
            | DiskOp::Rename { .. }
            | DiskOp::Recycle { .. }
            | DiskOp::Remove { .. }
            | DiskOp::SyncDirectory { .. }
            | DiskOp::Read { .. } => 0,
        };
        if grows as u64 <= free {
            return Ok(());
        }
        self.counters.count("volume full");
        Err(DiskError::Full)
    }
}
