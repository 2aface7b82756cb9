//! The contents of one file of a [`super::MemoryDisk`], and what a crash leaves of them.

use super::{Rng, saturated};
use alloc::vec::Vec;
use core::ops::Range;

const SECTOR_BYTES: usize = 512;

#[derive(Clone, Default)]
pub(super) struct Inode {
    pub(super) bytes: Vec<u8>,
    /// An undo log, oldest first. A durable copy would double the memory in use.
    unsynced: Vec<Write>,
    /// The durable contents, once a failed sync has dropped writes that are still visible.
    durable: Option<Vec<u8>>,
}

#[derive(Clone)]
struct Write {
    range: Range<usize>,
    /// Shorter than `range` if the write made the file longer.
    old_bytes: Vec<u8>,
    old_length: usize,
}

impl Inode {
    /// A synced file. `None` if the memory cannot be allocated.
    pub(super) fn zeros(length: u64) -> Option<Inode> {
        let mut inode = Inode::default();
        inode.grow(usize::try_from(length).ok()?)?;
        Some(inode)
    }

    fn grow(&mut self, length: usize) -> Option<()> {
        let length = length.max(self.bytes.len());
        self.bytes.try_reserve(length - self.bytes.len()).ok()?;
        self.bytes.resize(length, 0);
        Some(())
    }

    /// `None` if the memory cannot be allocated.
    pub(super) fn write(&mut self, offset: u64, bytes: &[u8]) -> Option<()> {
        if bytes.is_empty() {
            return Some(());
        }
        let start = usize::try_from(offset).ok()?;
        let range = start..start.checked_add(bytes.len())?;
        let old_bytes = self.read(start, bytes.len());
        let old_length = self.bytes.len();
        self.grow(range.end)?;
        self.bytes[range.clone()].copy_from_slice(bytes);
        self.unsynced.push(Write {
            range,
            old_bytes,
            old_length,
        });
        Some(())
    }

    pub(super) fn read(&self, offset: usize, bytes_max: usize) -> Vec<u8> {
        let rest = self.bytes.get(offset..).unwrap_or_default();
        rest[..rest.len().min(bytes_max)].to_vec()
    }

    pub(super) fn sync(&mut self) {
        if let Some(durable) = &mut self.durable {
            durable.resize(self.bytes.len(), 0);
            for Write { range, .. } in &self.unsynced {
                durable[range.clone()].copy_from_slice(&self.bytes[range.clone()]);
            }
        }
        self.unsynced.clear();
    }

    pub(super) fn truncate(&mut self, length: u64) {
        self.sync();
        self.bytes.truncate(saturated(length));
        self.sync();
    }

    /// As Linux does after a failed sync: the writes stay visible, but no later sync writes them.
    pub(super) fn drop_unsynced(&mut self) {
        let visible = self.bytes.clone();
        self.roll_back();
        self.durable = Some(core::mem::replace(&mut self.bytes, visible));
    }

    /// Returns to the durable contents, and returns the unsynced writes, newest first.
    pub(super) fn roll_back(&mut self) -> Vec<(usize, Vec<u8>)> {
        let undo = |write: Write| {
            let target = &mut self.bytes[write.range.clone()];
            let written = target.to_vec();
            target[..write.old_bytes.len()].copy_from_slice(&write.old_bytes);
            self.bytes.truncate(write.old_length);
            (write.range.start, written)
        };
        let writes = self.unsynced.drain(..).rev().map(undo).collect();
        if let Some(durable) = self.durable.take() {
            self.bytes = durable;
        }
        writes
    }

    /// Keeps any of the sectors of each unsynced write, and perhaps the new length without them.
    pub(super) fn tear(&mut self, rng: &mut Rng) {
        let length = self.bytes.len();
        // With a fixed rate, a long write would never survive whole, or with one sector missing.
        let lost_of_16 = [0, 1, 8, 8, 15][rng.below(5)];
        for (mut at, bytes) in self.roll_back().into_iter().rev() {
            let (first, rest) = bytes.split_at(bytes.len().min(SECTOR_BYTES - at % SECTOR_BYTES));
            for sector in [first].into_iter().chain(rest.chunks(SECTOR_BYTES)) {
                let kept = match (rng.below(16) < lost_of_16, rng.below(8)) {
                    (false, _) => sector.len(),
                    (true, 0) => rng.below(sector.len()),
                    // A small file has its header and payload in the first bytes.
                    (true, 1) => rng.below(sector.len().min(64)),
                    (true, _) => 0,
                };
                if kept > 0 {
                    self.bytes.resize(self.bytes.len().max(at + kept), 0);
                    self.bytes[at..at + kept].copy_from_slice(&sector[..kept]);
                }
                at += sector.len();
            }
        }
        if rng.flip() {
            self.bytes.resize(length, 0);
        }
    }
}
