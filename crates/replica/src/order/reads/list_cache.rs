//! Keeps long lists of children encoded, because all watchers of a znode list it after each change.
//! The caller checks each reader's permission. Values need no cache: the tree holds them as they
//! are sent.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use zk_types::{Stat, mutant};

const BYTES_MAX: usize = 64 << 20;

/// An entry besides its path and names.
const ENTRY_BYTES: usize = 160;

#[derive(Clone)]
pub(crate) struct ListCache {
    lists: BTreeMap<Box<str>, List>,
    /// Shorter lists are cheap to encode again.
    list_bytes_min: usize,
    bytes: usize,
    capacity: usize,
}

#[derive(Clone)]
struct List {
    /// The parent's Stat, which changes whenever the list does.
    stat: Stat,
    names: Box<[u8]>,
}

impl ListCache {
    pub(crate) fn new(list_bytes_min: usize) -> Self {
        ListCache {
            lists: BTreeMap::new(),
            list_bytes_min,
            bytes: 0,
            capacity: 0,
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn recount(&self) -> usize {
        let lists = self.lists.iter();
        lists
            .map(|(path, list)| ENTRY_BYTES + path.len() + list.names.len())
            .sum()
    }

    pub(crate) fn set_capacity(&mut self, bytes: usize) {
        self.capacity = bytes.min(BYTES_MAX);
    }

    pub(crate) fn clear(&mut self) {
        self.lists.clear();
        self.bytes = 0;
    }

    pub(super) fn get(&self, path: &str, stat: &Stat) -> Option<&[u8]> {
        let list = self.lists.get(path)?;
        mutant!("cached-list-outlives-a-change", return Some(&list.names));
        (list.stat == *stat).then_some(&*list.names)
    }

    /// Replaces the list of `path`. A full cache starts over, which costs each crowd one more
    /// encoding.
    pub(super) fn insert(&mut self, path: &str, stat: &Stat, names: &[u8]) {
        let size = |names: &[u8]| ENTRY_BYTES + path.len() + names.len();
        if let Some(old) = self.lists.remove(path) {
            self.bytes -= size(&old.names);
        }
        if names.len() < self.list_bytes_min || size(names) > self.capacity {
            return;
        }
        if self.bytes + size(names) > self.capacity {
            self.clear();
        }
        self.bytes += size(names);
        self.lists.insert(
            path.into(),
            List {
                stat: *stat,
                names: names.into(),
            },
        );
    }
}
