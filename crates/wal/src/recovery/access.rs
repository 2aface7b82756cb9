//! Recovery's wrapper around the disk. It caches the file list, adds context to errors, and
//! collects *findings*: problems and repairs to report to the operator. An unreadable block reads
//! as zeros, so that the checksums reject it like any other corruption.
//!
//! Each way to read builds on the one before:
//!
//! - `read_or_fail` is one disk read, for callers that must not mistake a bad block for zeros.
//! - `read_or_zeros` puts zeros in place of unreadable blocks.
//! - `read_piece` also limits the size, for callers that stream a long range.
//! - `read_prefix` joins the pieces from the start of a file.
//! - `read_slots` and `peek` decode a metadata file. Only the former has it rewritten later.

use super::{Finding, RecoveryError};
use crate::format::as_u64;
use crate::format::names::{self, Name};
use crate::format::slots::{self, SlotKind, Slots, Stale, StaleReason};
use crate::wal::DiskSpace;
use crate::{Directory, Disk, DiskOp, File, FreeSpace, WalConfig};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::Range;

/// The unit in which reads fail: a page of the operating system's cache.
const BLOCK_BYTES: u64 = 4096;
const SECTOR_BYTES: usize = 512;

pub(super) struct Access<'a, D: Disk> {
    disk: &'a mut D,
    /// The size of one read.
    read_bytes: u32,
    /// Every file found at the start, with its length.
    pub(super) files: BTreeMap<File, u64>,
    pub(super) findings: Vec<Finding>,
    /// The free space that the disk reported.
    pub(super) room: DiskSpace,
    /// The offsets of the blocks that could not be read.
    unreadable: BTreeSet<(File, u64)>,
    /// The metadata files that were read, each with its valid copy and the state of the other.
    slots: Vec<(File, Vec<u8>, Option<Stale>)>,
}

impl<'a, D: Disk> Access<'a, D> {
    pub(super) fn new(disk: &'a mut D, read_bytes: u32) -> Result<Self, RecoveryError<D::Error>> {
        let list = disk.list();
        let files = list.map_err(|error| RecoveryError::Disk {
            doing: "list",
            file: None,
            error,
        })?;
        let read_bytes = read_bytes.max(WalConfig::READ_BYTES_MIN);
        Ok(Access::with_files(
            disk,
            read_bytes,
            files.into_iter().collect(),
        ))
    }

    /// As [`Disk::both`]; the findings of the two closures come back separately.
    pub(super) fn both<A, B: Send>(
        &mut self,
        one: impl FnOnce(&mut Access<'_, D>) -> A,
        other: impl FnOnce(&mut Access<'_, D>) -> B + Send,
    ) -> (WithFindings<A>, WithFindings<B>) {
        let read_bytes = self.read_bytes;
        let files = &self.files;
        let unreadable = &self.unreadable;
        let ((one, first), (other, second)) = self.disk.both(
            |disk| {
                let mut access = Access::with_files(disk, read_bytes, files.clone());
                access.unreadable.clone_from(unreadable);
                ((one(&mut access), access.findings), access.unreadable)
            },
            |disk| {
                let mut access = Access::with_files(disk, read_bytes, files.clone());
                access.unreadable.clone_from(unreadable);
                ((other(&mut access), access.findings), access.unreadable)
            },
        );
        self.unreadable.extend(first.into_iter().chain(second));
        (one, other)
    }

    fn with_files(disk: &'a mut D, read_bytes: u32, files: BTreeMap<File, u64>) -> Self {
        Access {
            disk,
            read_bytes,
            files,
            findings: Vec::new(),
            room: DiskSpace::default(),
            unreadable: BTreeSet::new(),
            slots: Vec::new(),
        }
    }

    pub(super) fn length(&self, file: &File) -> Option<u64> {
        self.files.get(file).copied()
    }

    pub(super) fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, RecoveryError<D::Error>> {
        let (doing, file) = match op {
            DiskOp::Allocate { file, .. } => ("allocate", Some(file)),
            DiskOp::Write { file, .. } => ("write", Some(file)),
            DiskOp::Sync { file } => ("sync", Some(file)),
            DiskOp::Rename { from, .. } | DiskOp::Recycle { from, .. } => ("rename", Some(from)),
            DiskOp::Truncate { file, .. } => ("truncate", Some(file)),
            DiskOp::Remove { file } => ("remove", Some(file)),
            DiskOp::SyncDirectory { directory } => match directory {
                Directory::Log => ("sync the log directory", None),
                Directory::Data => ("sync the data directory", None),
            },
            DiskOp::Read { file, .. } => ("read", Some(file)),
        };
        let file = file.cloned();
        let answer = self.disk.run(op);
        let answer = answer.map_err(|error| RecoveryError::Disk { doing, file, error })?;
        // No operation asks for the free space: a disk may return it as a directory sync's bytes.
        if let DiskOp::SyncDirectory { .. } = op
            && let Some(free) = FreeSpace::read(&answer)
        {
            self.room.measure(free, 0);
        }
        Ok(answer)
    }

    /// Returns a buffer for the next read to reuse.
    pub(super) fn take_back(&mut self, bytes: Vec<u8>) {
        self.disk.take_back(bytes);
    }

    pub(super) fn run_all(&mut self, ops: &[DiskOp]) -> Result<(), RecoveryError<D::Error>> {
        ops.iter().try_for_each(|op| self.run(op).map(drop))
    }

    pub(super) fn sync(&mut self, file: &File) -> Result<(), RecoveryError<D::Error>> {
        self.run(&DiskOp::Sync { file: file.clone() }).map(drop)
    }

    pub(super) fn sync_directories(&mut self) -> Result<(), RecoveryError<D::Error>> {
        self.sync_directory(Directory::Log)?;
        self.sync_directory(Directory::Data)
    }

    pub(super) fn sync_directory(
        &mut self,
        which: Directory,
    ) -> Result<(), RecoveryError<D::Error>> {
        self.run(&DiskOp::SyncDirectory { directory: which })
            .map(drop)
    }

    /// Reads at most `read_bytes` from the start of `range`.
    pub(super) fn read_piece(
        &mut self,
        file: &File,
        range: Range<u64>,
    ) -> Result<Vec<u8>, RecoveryError<D::Error>> {
        let end = range.start.saturating_add(self.read_bytes.into());
        self.read_or_zeros(file, range.start..end.min(range.end))
    }

    /// Reads a short range of a file at once, with zeros in place of unreadable blocks.
    pub(super) fn read_or_zeros(
        &mut self,
        file: &File,
        range: Range<u64>,
    ) -> Result<Vec<u8>, RecoveryError<D::Error>> {
        if let Some(bytes) = self.try_read(file, range.clone())? {
            return Ok(bytes);
        }
        let end = range.end.min(self.length(file).unwrap_or(0));
        let mut bytes = Vec::new();
        let mut start = range.start;
        while start < end {
            let block = start - start % BLOCK_BYTES;
            let next = end.min(block + BLOCK_BYTES);
            match self.try_read(file, start..next)? {
                Some(piece) => bytes.extend_from_slice(&piece),
                None => {
                    self.unreadable.insert((file.clone(), block));
                    bytes.extend((start..next).map(|_| 0));
                }
            }
            start = next;
        }
        Ok(bytes)
    }

    /// `None` if part of the range is unreadable. A drive may take seconds to give up on a sector,
    /// so a block that has failed is not read again.
    fn try_read(
        &mut self,
        file: &File,
        range: Range<u64>,
    ) -> Result<Option<Vec<u8>>, RecoveryError<D::Error>> {
        if self.has_unreadable(file, range.clone()) {
            return Ok(None);
        }
        match self.read_or_fail(file, range) {
            Err(RecoveryError::Disk { error, .. }) if D::is_unreadable(&error) => Ok(None),
            read => read.map(Some),
        }
    }

    /// Whether a read has found an unreadable block that overlaps `range`.
    pub(super) fn has_unreadable(&self, file: &File, range: Range<u64>) -> bool {
        self.unreadable.iter().any(|(bad, block)| {
            bad == file && *block < range.end && range.start < block + BLOCK_BYTES
        })
    }

    /// Rewrites the unreadable blocks of the segments, which makes a drive replace its bad sectors.
    /// An append to part of such a block would have to read it first, and fail. Only the sectors
    /// that still fail become zeros, because an earlier read may have found records in the others.
    pub(super) fn overwrite_unreadable(&mut self) -> Result<(), RecoveryError<D::Error>> {
        for (file, offset) in core::mem::take(&mut self.unreadable) {
            if !matches!(names::parse(&file), Some(Name::Segment(_))) {
                continue;
            }
            let end = self.length(&file).unwrap_or(0).min(offset + BLOCK_BYTES);
            let mut bytes = Vec::new();
            for start in (offset..end).step_by(SECTOR_BYTES) {
                let sector = start..end.min(start + as_u64(SECTOR_BYTES));
                match self.try_read(&file, sector.clone())? {
                    Some(piece) => bytes.extend_from_slice(&piece),
                    None => bytes.extend(sector.map(|_| 0)),
                }
            }
            self.run(&DiskOp::Write {
                file: file.clone(),
                offset,
                bytes,
            })?;
            self.sync(&file)?;
        }
        Ok(())
    }

    /// As [`Access::read_or_zeros`], but an unreadable block is an error.
    pub(super) fn read_or_fail(
        &mut self,
        file: &File,
        range: Range<u64>,
    ) -> Result<Vec<u8>, RecoveryError<D::Error>> {
        self.run(&DiskOp::Read {
            file: file.clone(),
            offset: range.start,
            bytes_max: u32::try_from(range.end.saturating_sub(range.start)).unwrap_or(u32::MAX),
        })
    }

    /// Reads the first `end` bytes, or the whole file if it is shorter.
    pub(super) fn read_prefix(
        &mut self,
        file: &File,
        end: u64,
    ) -> Result<Vec<u8>, RecoveryError<D::Error>> {
        let available = self.length(file).unwrap_or(0).min(end);
        let capacity = usize::try_from(available).unwrap_or(0);
        let mut start = 0;
        let mut all = Vec::with_capacity(capacity);
        while start < end {
            let piece = self.read_piece(file, start..end)?;
            if piece.is_empty() {
                break;
            }
            all.extend_from_slice(&piece);
            start += as_u64(piece.len());
            self.take_back(piece);
        }
        Ok(all)
    }

    /// Reads a metadata file, which stores its value twice, and notes it for
    /// [`Access::rewrite_slots`].
    pub(super) fn read_slots(
        &mut self,
        kind: SlotKind,
        file: &File,
    ) -> Result<Option<Value>, RecoveryError<D::Error>> {
        if self.length(file).is_none() {
            return Ok(None);
        }
        match kind.read(&self.read_prefix(file, slots::FILE_BYTES)?) {
            Slots::Value {
                sequence,
                payload,
                stale,
            } => {
                let copy = kind.encode(sequence, &payload);
                self.slots.push((file.clone(), copy, stale));
                Ok(Some((sequence, payload)))
            }
            Slots::UnknownVersion(version) => Err(RecoveryError::UnknownVersion {
                file: file.clone(),
                version,
            }),
            Slots::Lost => Ok(None),
        }
    }

    /// Rewrites both copies in the metadata files that were read: after a failed sync, a value may
    /// exist only in cached pages that are marked clean. Each copy is synced separately, so a crash
    /// cannot tear both.
    pub(super) fn rewrite_slots(&mut self) -> Result<(), RecoveryError<D::Error>> {
        for (file, copy, stale) in core::mem::take(&mut self.slots) {
            // Rewrite the copy that has the value first. In the other order:
            // 1. A process writes a new value to one copy, and is killed before it syncs.
            // 2. Recovery overwrites the other copy, which is the only durable one.
            // 3. The power fails and tears both, so the file is lost.
            let first = usize::from(stale.is_some_and(|stale| stale.slot == 0));
            for slot in [first, 1 - first] {
                self.run_all(&slots::write_copy(&file, slot, copy.clone()))?;
            }
            if let Some(stale) = stale.filter(|stale| stale.why == StaleReason::Bad) {
                let offset = slots::offset(stale.slot);
                self.findings.push(Finding::CopyRepaired { file, offset });
            }
        }
        Ok(())
    }
}

type WithFindings<T> = (T, Vec<Finding>);

/// The payload of a small file, with its sequence number.
pub(super) type Value = (u64, Vec<u8>);

/// Reads a small file that recovery will not rewrite: it may belong to another server.
pub(super) fn peek<D: Disk>(
    access: &mut Access<'_, D>,
    kind: SlotKind,
    file: &File,
) -> Result<Option<Value>, RecoveryError<D::Error>> {
    if access.length(file).is_none() {
        return Ok(None);
    }
    Ok(
        match kind.read(&access.read_prefix(file, slots::FILE_BYTES)?) {
            Slots::Value {
                sequence, payload, ..
            } => Some((sequence, payload)),
            Slots::UnknownVersion(_) | Slots::Lost => None,
        },
    )
}
