//! The contents of one file: the page cache, the durable bytes, and the writes in between.

use super::counters::Counters;
use super::{SECTOR, Survival, TEAR, put};
use crate::rng::Rng;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

/// Bytes that are copied only when they change. Checks clone whole disks, and change few files.
#[derive(Clone, Debug, Default)]
pub(super) struct Contents(Arc<Vec<u8>>);

impl Deref for Contents {
    type Target = Vec<u8>;

    fn deref(&self) -> &Vec<u8> {
        &self.0
    }
}

impl DerefMut for Contents {
    fn deref_mut(&mut self) -> &mut Vec<u8> {
        Arc::make_mut(&mut self.0)
    }
}

/// The contents of one file.
#[derive(Clone, Debug, Default)]
pub(super) struct Inode {
    pub(super) cached: Contents,
    pub(super) durable: Contents,
    pub(super) pending: Vec<PendingWrite>,
    /// Sectors that a failed sync marked clean: the page cache shows them, but later syncs skip
    /// them until they are written again.
    pub(super) marked_clean: BTreeSet<usize>,
}

#[derive(Clone, Debug)]
pub(super) struct PendingWrite {
    pub(super) serial: u64,
    pub(super) offset: usize,
    pub(super) bytes: Vec<u8>,
    /// The overwritten bytes, up to the file's former end.
    under: Vec<u8>,
    length_before: usize,
}

impl Inode {
    pub(super) fn durable(bytes: Vec<u8>) -> Self {
        let bytes = Contents(Arc::new(bytes));
        Inode {
            cached: bytes.clone(),
            durable: bytes,
            ..Inode::default()
        }
    }

    /// A durable file of zeros. Most large ones are never written, so they share their bytes.
    pub(super) fn zeros(length: usize) -> Self {
        thread_local! {
            static SHARED: RefCell<BTreeMap<usize, Contents>> = RefCell::default();
        }
        if !length.is_power_of_two() {
            return Inode::durable(vec![0; length]);
        }
        let new = || Contents(Arc::new(vec![0; length]));
        let zeros = SHARED.with_borrow_mut(|all| all.entry(length).or_insert_with(new).clone());
        Inode {
            cached: zeros.clone(),
            durable: zeros,
            ..Inode::default()
        }
    }

    pub(super) fn write(&mut self, serial: u64, offset: usize, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        let length_before = self.cached.len();
        let end = offset + bytes.len();
        // A sector is written whole, including its other cached bytes.
        let again: Vec<usize> = sectors(offset, bytes.len())
            .filter(|sector| self.marked_clean.contains(sector))
            .collect();
        let from = again
            .first()
            .map_or(offset, |first| offset.min(first * SECTOR));
        let to = again.last().map_or(end, |last| {
            end.max(((last + 1) * SECTOR).min(length_before))
        });
        let under = self.cached[from.min(length_before)..to.min(length_before)].to_vec();
        put(&mut self.cached, offset, bytes);
        for sector in again {
            self.marked_clean.remove(&sector);
        }
        self.pending.push(PendingWrite {
            serial,
            offset: from,
            bytes: self.cached[from..to].to_vec(),
            under,
            length_before,
        });
    }

    /// Undoes all but the first `keep` bytes of the last write.
    pub(super) fn shorten_last_write(&mut self, keep: usize) {
        let Some(last) = self.pending.last_mut() else {
            return;
        };
        if keep >= last.bytes.len() {
            return;
        }
        last.bytes.truncate(keep);
        let from = last.offset + keep;
        self.cached.truncate(last.length_before.max(from));
        if let Some(under) = last.under.get(keep..) {
            put(&mut self.cached, from, under);
        }
    }

    /// Makes every write up to `last_write` durable.
    pub(super) fn sync(&mut self, last_write: u64) {
        let Inode {
            durable, pending, ..
        } = self;
        pending.retain(|write| {
            if write.serial <= last_write {
                put(durable, write.offset, &write.bytes);
            }
            write.serial > last_write
        });
    }

    /// Truncates a file whose writes are all durable.
    pub(super) fn truncate(&mut self, length: usize) {
        self.cached.truncate(length);
        self.durable.truncate(length);
        self.marked_clean
            .retain(|sector| *sector < length.div_ceil(SECTOR));
    }

    /// A sync failed: its pages are marked clean without having been written.
    pub(super) fn mark_clean(&mut self, last_write: u64) {
        let marked_clean = &mut self.marked_clean;
        self.pending.retain(|write| {
            if write.serial <= last_write {
                marked_clean.extend(sectors(write.offset, write.bytes.len()));
            }
            write.serial > last_write
        });
    }

    /// Memory pressure evicts some of the sectors that were marked clean, so their old contents
    /// reappear.
    pub(super) fn evict(&mut self, rng: &mut Rng) {
        let Inode {
            cached,
            durable,
            marked_clean,
            ..
        } = self;
        marked_clean.retain(|sector| {
            if rng.percent(50) {
                return true;
            }
            let (from, to) = (sector * SECTOR, ((sector + 1) * SECTOR).min(cached.len()));
            let old = (from..to).map(|at| durable.get(at).copied().unwrap_or_default());
            cached.splice(from..to, old.collect::<Vec<u8>>());
            false
        });
    }

    /// The machine lost power. `survival` decides what happens to unsynced writes.
    pub(super) fn power_lost(
        &mut self,
        survival: Survival,
        rng: &mut Rng,
        counters: &mut Counters,
    ) {
        let longest = self.cached.len();
        let pending = std::mem::take(&mut self.pending);
        if !pending.is_empty() {
            match survival {
                Survival::Lost => counters.count("unsynced data lost"),
                Survival::Mixed => self.mix(&pending, SECTOR, rng, counters),
                Survival::Torn => self.mix(&pending, TEAR, rng, counters),
            }
        }
        let grows = longest > self.durable.len() && survival != Survival::Lost;
        if grows && !pending.is_empty() && rng.percent(30) {
            let length = rng.range(as_u64(self.durable.len()) + 1, as_u64(longest));
            self.durable
                .resize(usize::try_from(length).expect("a length"), 0);
            counters.count("length durable before data");
        }
        self.marked_clean.clear();
        self.cached = self.durable.clone();
    }

    /// Leaves each block of `unit` bytes at one of the versions that it went through.
    fn mix(
        &mut self,
        pending: &[PendingWrite],
        unit: usize,
        rng: &mut Rng,
        counters: &mut Counters,
    ) {
        let mut versions: BTreeMap<usize, usize> = BTreeMap::new();
        for write in pending {
            for block in write.blocks(unit) {
                *versions.entry(block).or_default() += 1;
            }
        }
        for kept in versions.values_mut() {
            *kept = rng.index(*kept + 1);
        }
        let mut torn = false;
        let (mut kept, mut lost) = (BTreeSet::new(), BTreeSet::new());
        for write in pending {
            let (mut some, mut all) = (false, true);
            for block in write.blocks(unit) {
                let left = versions.get_mut(&block).expect("every block was counted");
                let survives = *left > 0;
                some |= survives;
                all &= survives;
                let sector = block * unit / SECTOR;
                if !survives {
                    lost.insert(sector);
                    continue;
                }
                kept.insert(sector);
                *left -= 1;
                let from = write.offset.max(block * unit);
                let to = (write.offset + write.bytes.len()).min((block + 1) * unit);
                let bytes = &write.bytes[from - write.offset..to - write.offset];
                put(&mut self.durable, from, bytes);
            }
            torn |= some && !all && write.blocks(SECTOR).len() > 1;
        }
        counters.count_if(!lost.is_empty(), "unsynced data lost");
        counters.count_if(
            !kept.is_empty() && !lost.is_empty(),
            "part of the sectors survived",
        );
        counters.count_if(torn, "torn record");
        let is_split = unit < SECTOR && kept.intersection(&lost).next().is_some();
        counters.count_if(is_split, "torn sector");
    }
}

impl PendingWrite {
    fn blocks(&self, unit: usize) -> std::ops::Range<usize> {
        if self.bytes.is_empty() {
            return 0..0;
        }
        self.offset / unit..(self.offset + self.bytes.len() - 1) / unit + 1
    }
}

fn sectors(offset: usize, length: usize) -> std::ops::Range<usize> {
    offset / SECTOR..(offset + length).div_ceil(SECTOR)
}

fn as_u64(length: usize) -> u64 {
    u64::try_from(length).expect("a length fits 64 bits")
}
