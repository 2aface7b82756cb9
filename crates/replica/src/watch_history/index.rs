//! Finds the changes of watched paths without visiting the others. The history is indexed in
//! *blocks* of consecutive entries, so that neither a new change nor a search touches older blocks.

use super::Half;
use crate::work::{self, Meter};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;
use core::mem;
use core::ops::Bound::{Included, Unbounded};
use core::ops::Range;
use zk_types::{Zxid, mutant};
use znode_tree::{ChangeKind, nearest_container};

const BLOCK_ENTRIES: usize = 4_096;

/// The work of sorting or scanning one entry.
const ENTRY_UNITS: usize = 4;

/// The paths of a client's persistent watches.
pub(crate) struct Watched<'w> {
    pub(crate) persistent: BTreeSet<&'w str>,
    pub(crate) recursive: BTreeSet<&'w str>,
}

impl Watched<'_> {
    fn matches(&self, kind: ChangeKind, path: &str) -> bool {
        let floor = |path: &str| {
            let mut before = self.recursive.range::<str, _>((Unbounded, Included(path)));
            before.next_back().copied()
        };
        self.persistent.contains(path)
            || kind != ChangeKind::ChildrenChanged && nearest_container(path, floor).is_some()
    }
}

fn blocks_of(entries: &Range<usize>) -> Range<usize> {
    if entries.is_empty() {
        return 0..0;
    }
    entries.start / BLOCK_ENTRIES..entries.end.div_ceil(BLOCK_ENTRIES)
}

impl Half {
    pub(super) fn index_after(&mut self, zxid: Zxid, meter: &mut Meter) -> bool {
        self.index
            .resize_with(self.entries.len().div_ceil(BLOCK_ENTRIES), Vec::new);
        for block in blocks_of(&self.after(zxid)) {
            let (base, indexed) = (block * BLOCK_ENTRIES, self.index[block].len());
            let length = (self.entries.len() - base).min(BLOCK_ENTRIES);
            // A few new entries are cheaper to scan than to merge.
            if length - indexed <= indexed / 64 {
                continue;
            }
            if meter.is_spent() {
                return false;
            }
            let end = length.min(indexed + meter.budget().div_ceil(ENTRY_UNITS));
            let mut sorted = mem::take(&mut self.index[block]);
            sorted.extend(
                (indexed..end).map(|offset| u16::try_from(offset).expect("a block is small")),
            );
            sorted.sort_by_key(|offset| self.path(base + usize::from(*offset)));
            self.index[block] = sorted;
            meter.charge(indexed / 2 + (end - indexed) * ENTRY_UNITS);
            if end < length {
                return false;
            }
        }
        true
    }

    /// The numbers of the matching entries after `zxid`, ascending.
    pub(super) fn find(&self, zxid: Zxid, watched: &Watched<'_>, units: &mut usize) -> Vec<usize> {
        let (missed, mut found) = (self.after(zxid), Vec::new());
        let watches = watched.persistent.len() + watched.recursive.len();
        for block in blocks_of(&missed) {
            let base = block * BLOCK_ENTRIES;
            let mut scanned = missed.start.max(base)..missed.end.min(base + BLOCK_ENTRIES);
            if let Some(sorted) = self.index.get(block).filter(|_| watches < scanned.len()) {
                *units += watches * work::REQUEST;
                self.search(base, sorted, watched, &mut found);
                scanned.start = scanned.start.max(base + sorted.len());
            }
            found.extend(scanned);
        }
        found.retain(|number| missed.contains(number));
        *units += found.len() * ENTRY_UNITS;
        found.sort_unstable();
        found.dedup();
        found.retain(|number| watched.matches(self.entries[*number].kind, self.path(*number)));
        found
    }

    /// Adds a block's entries for the watched paths, and for those below recursive watches.
    fn search(&self, base: usize, sorted: &[u16], watched: &Watched<'_>, found: &mut Vec<usize>) {
        let number = |offset: &u16| base + usize::from(*offset);
        let from = |path: &str| {
            let first = sorted.partition_point(|offset| self.path(number(offset)) < path);
            sorted[first..].iter().map(number)
        };
        for path in watched.persistent.union(&watched.recursive) {
            found.extend(from(path).take_while(|number| self.path(*number) == *path));
        }
        // An ancestor's watch comes first, so a nested one stops at its first entry.
        let mut below = BTreeSet::new();
        for path in &watched.recursive {
            let prefix = format!("{}/", path.trim_suffix('/'));
            let is_new =
                |number: &usize| self.path(*number).starts_with(&prefix) && below.insert(*number);
            let start = prefix.as_str();
            mutant!("watch-index-misses-descendants", start = *path);
            let entries = from(start);
            found.extend(entries.take_while(is_new));
        }
    }
}
