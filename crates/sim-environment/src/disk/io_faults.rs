//! Faults that make disk operations fail.

use super::{SimDisk, position};
use serde::{Deserialize, Serialize};
use wal::{Directory, DiskOp};

/// A fault that makes operations fail, without harming durable data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum IoFault {
    /// The next write fails and writes nothing.
    WriteError,
    /// The next write ends early.
    ShortWrite,
    /// The next sync fails and drops its pages; later syncs succeed without writing them.
    SyncError,
    /// The next operation gets no file descriptor.
    NoDescriptor,
    /// Operations that need space fail until the fault ends.
    Full,
    /// As `Full`, for a separate snapshot disk only.
    SnapshotsFull,
    /// The lack of space only shows when a file that grew is synced.
    FullAtSync,
    /// The file system is read-only.
    ReadOnly,
    /// The log directory is inaccessible.
    LogGone,
    /// The snapshot directory is inaccessible.
    SnapshotsGone,
}

impl IoFault {
    /// Whether the fault ends after one failed operation.
    fn is_one_shot(self) -> bool {
        match self {
            IoFault::WriteError
            | IoFault::ShortWrite
            | IoFault::SyncError
            | IoFault::NoDescriptor => true,
            IoFault::Full
            | IoFault::SnapshotsFull
            | IoFault::FullAtSync
            | IoFault::ReadOnly
            | IoFault::LogGone
            | IoFault::SnapshotsGone => false,
        }
    }

    /// Its name in reports.
    pub fn name(self) -> &'static str {
        match self {
            IoFault::WriteError => "write error",
            IoFault::ShortWrite => "short write",
            IoFault::SyncError => "failed sync",
            IoFault::NoDescriptor => "out of descriptors",
            IoFault::Full => "disk full at a write",
            IoFault::SnapshotsFull => "snapshot disk full",
            IoFault::FullAtSync => "disk full at a sync",
            IoFault::ReadOnly => "read-only disk",
            IoFault::LogGone => "log disk gone",
            IoFault::SnapshotsGone => "snapshot disk gone",
        }
    }
}

/// Why an operation failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DiskError {
    /// The machine crashed during the operation.
    #[error("the host died")]
    Died,
    /// `EIO`.
    #[error("the device failed")]
    Device,
    /// `ENOSPC`.
    #[error("no space is left")]
    Full,
    /// `EROFS`.
    #[error("the file system is read-only")]
    ReadOnly,
    /// `EMFILE`.
    #[error("no descriptor is left")]
    NoDescriptor,
}

impl SimDisk {
    /// Sets or clears the disk's fault.
    pub fn set_io_fault(&mut self, io_fault: Option<IoFault>) {
        self.io_fault = io_fault;
    }

    /// The error of the last recovery operation.
    pub fn failed(&self) -> Option<DiskError> {
        self.failed
    }

    /// How many reads of recoveries and verdicts have failed.
    pub fn failed_reads(&self) -> u64 {
        self.failed_reads
    }

    /// Whether a whole directory is inaccessible.
    pub fn has_lost_directory(&self) -> bool {
        matches!(
            self.io_fault,
            Some(IoFault::LogGone | IoFault::SnapshotsGone)
        )
    }

    /// Fails an operation that the current fault affects, and applies its partial effect.
    pub(super) fn fail(&mut self, op: &DiskOp) -> Result<(), DiskError> {
        self.fail_to_read(op)?;
        let Some(io_fault) = self.io_fault else {
            return Ok(());
        };
        let Some(error) = self.error(io_fault, op) else {
            return Ok(());
        };
        self.counters.count(io_fault.name());
        if io_fault.is_one_shot() {
            self.io_fault = None;
        }
        Err(error)
    }

    fn fail_to_read(&mut self, op: &DiskOp) -> Result<(), DiskError> {
        let DiskOp::Read {
            file,
            offset,
            bytes_max,
        } = op
        else {
            return Ok(());
        };
        let (from, length) = (
            position(*offset),
            usize::try_from(*bytes_max).expect("fits"),
        );
        let read = from / super::SECTOR..(from + length).div_ceil(super::SECTOR);
        let number = self.cached.get(file);
        let is_hit = self
            .unreadable
            .iter()
            .any(|(inode, sector)| Some(inode) == number && read.contains(sector));
        if number.is_some_and(|number| self.failing_reads.contains(number)) {
            return Err(DiskError::Device);
        }
        if is_hit {
            self.counters.count("unreadable sector");
            return Err(DiskError::Device);
        }
        Ok(())
    }

    fn error(&mut self, io_fault: IoFault, op: &DiskOp) -> Option<DiskError> {
        match (io_fault, op) {
            (IoFault::WriteError, DiskOp::Write { .. } | DiskOp::Allocate { .. }) => {
                Some(DiskError::Device)
            }
            (
                IoFault::ShortWrite,
                DiskOp::Write {
                    file,
                    offset,
                    bytes,
                },
            ) => {
                self.write(file, position(*offset), &bytes[..bytes.len() / 2]);
                Some(DiskError::Device)
            }
            (IoFault::SyncError, DiskOp::Sync { file } | DiskOp::Truncate { file, .. }) => {
                let last_write = self.next_write;
                self.cached_inode(file)?.mark_clean(last_write);
                Some(DiskError::Device)
            }
            (IoFault::SnapshotsFull, op) if op.directory() == Directory::Log => None,
            (IoFault::Full | IoFault::SnapshotsFull, DiskOp::Allocate { .. }) => {
                Some(DiskError::Full)
            }
            (
                IoFault::Full | IoFault::SnapshotsFull,
                DiskOp::Write {
                    file,
                    offset,
                    bytes,
                },
            ) => {
                let length = self
                    .cached_inode(file)
                    .map_or(0, |inode| inode.cached.len());
                let there = if self.volume.copies_on_write {
                    0
                } else {
                    length
                };
                let fits = there.saturating_sub(position(*offset));
                if fits >= bytes.len() {
                    return None;
                }
                self.write(file, position(*offset), &bytes[..fits]);
                Some(DiskError::Full)
            }
            (IoFault::FullAtSync, DiskOp::Sync { file } | DiskOp::Truncate { file, .. }) => {
                let last_write = self.next_write;
                let inode = self.cached_inode(file)?;
                if inode.cached.len() <= inode.durable.len() {
                    return None;
                }
                inode.mark_clean(last_write);
                Some(DiskError::Full)
            }
            (IoFault::NoDescriptor, op) => opens(op).then_some(DiskError::NoDescriptor),
            (IoFault::ReadOnly, DiskOp::Read { .. }) => None,
            (IoFault::ReadOnly, _) => Some(DiskError::ReadOnly),
            (IoFault::LogGone, op) => {
                (op.directory() == Directory::Log).then_some(DiskError::Device)
            }
            (IoFault::SnapshotsGone, op) => {
                (op.directory() == Directory::Data).then_some(DiskError::Device)
            }
            (
                IoFault::WriteError
                | IoFault::ShortWrite
                | IoFault::SyncError
                | IoFault::Full
                | IoFault::SnapshotsFull
                | IoFault::FullAtSync,
                _,
            ) => None,
        }
    }
}

/// Whether an operation may have to open a file.
fn opens(op: &DiskOp) -> bool {
    !matches!(
        op,
        DiskOp::Rename { .. } | DiskOp::Recycle { .. } | DiskOp::Remove { .. }
    )
}
