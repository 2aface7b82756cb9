//! Index of the watched paths with their watchers.

use crate::chunks::Chunks;
use crate::names::{Name, Names};
use crate::watchers::Watchers;
use alloc::vec::Vec;
use core::hash::Hasher;
use hashbrown::HashTable;
use siphasher::sip::SipHasher13;

/// The number of a watched path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PathId(u32);

/// Hash table of paths. The hash has a secret key, because clients choose the paths.
#[derive(Clone, Debug)]
pub(crate) struct Paths<W> {
    hash_key: [u64; 2],
    /// [`SHARDS`] tables, or none before the first path.
    index: Vec<HashTable<Indexed>>,
    len: usize,
    names: Names,
    entries: Chunks<Entry<W>>,
    free: Vec<PathId>,
    /// The length of all paths.
    bytes: usize,
}

/// The number of a path with half of its hash. So a lookup rarely reads other paths, and growth of
/// the table reads none.
#[derive(Clone, Copy, Debug)]
struct Indexed {
    hash: u32,
    id: PathId,
}

/// A free entry has no watchers and an empty path.
#[derive(Clone, Debug)]
struct Entry<W> {
    name: Name,
    watchers: Watchers<W>,
}

impl<W: Copy + Ord> Paths<W> {
    pub(crate) fn new(hash_key: [u64; 2]) -> Self {
        Paths {
            hash_key,
            index: Vec::new(),
            len: 0,
            names: Names::new(),
            entries: Chunks::new(1),
            free: Vec::new(),
            bytes: 0,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn path(&self, id: PathId) -> &str {
        self.names.path(self.entry(id).name)
    }

    pub(crate) fn watchers(&self, id: PathId) -> &Watchers<W> {
        &self.entry(id).watchers
    }

    pub(crate) fn watchers_mut(&mut self, id: PathId) -> &mut Watchers<W> {
        &mut self.entry_mut(id).watchers
    }

    /// The number of a watched path, if any.
    pub(crate) fn find(&self, path: &str) -> Option<PathId> {
        if self.len == 0 {
            return None;
        }
        self.find_hashed(path, self.hash(path.as_bytes()))
    }

    /// The number of a path, assigned if necessary. The caller must add a watcher.
    pub(crate) fn intern(&mut self, path: &str) -> PathId {
        let hash = self.hash(path.as_bytes());
        if let Some(id) = self.find_hashed(path, hash) {
            return id;
        }
        self.bytes += path.len();
        let entry = Entry {
            name: self.names.add(path),
            watchers: Watchers::None,
        };
        let id = match self.free.pop() {
            Some(id) => {
                *self.entry_mut(id) = entry;
                id
            }
            None => PathId(self.entries.push([entry])),
        };
        self.len += 1;
        self.index.resize_with(SHARDS, HashTable::new);
        self.index[shard(hash)].insert_unique(spread(hash), Indexed { hash, id }, |other| {
            spread(other.hash)
        });
        id
    }

    /// Removes a path without watchers. The last removal from a large table frees its memory.
    pub(crate) fn release_if_unwatched(&mut self, id: PathId) {
        let entry = self.entry_mut(id);
        if !entry.watchers.is_empty() {
            return;
        }
        let name = core::mem::replace(&mut entry.name, Name::EMPTY);
        let hash = self.hash(self.names.bytes(name));
        self.bytes -= self.names.bytes(name).len();
        self.names.remove(name);
        self.index[shard(hash)]
            .find_entry(spread(hash), |other| other.id == id)
            .expect("a watched path is in the index")
            .remove();
        self.free.push(id);
        self.len -= 1;
        // A small table keeps its memory, or every single watch would allocate the index again.
        if self.len == 0 && self.free.len() > SHARDS {
            *self = Paths::new(self.hash_key);
        }
    }

    /// The watched proper ancestors of `path`, from the root down.
    pub(crate) fn ancestors<'a>(&'a self, path: &'a str) -> impl Iterator<Item = PathId> + 'a {
        let mut hasher = self.hasher();
        let mut hashed = 0;
        let ends = path
            .match_indices('/')
            .map(|(end, _)| end)
            .filter(move |_| path != ROOT);
        ends.filter_map(move |end| {
            hasher.write(&path.as_bytes()[hashed..end]);
            hashed = end;
            let ancestor = if end == 0 { ROOT } else { &path[..end] };
            self.find_hashed(ancestor, low_half(hasher.finish()))
        })
    }

    /// All watched paths, in arbitrary order.
    pub(crate) fn ids(&self) -> impl Iterator<Item = PathId> + '_ {
        let ids = (0..self.entries.rows()).map(PathId);
        ids.filter(|id| !self.watchers(*id).is_empty())
    }

    /// The numbers after `last`, including free ones.
    pub(crate) fn ids_after(&self, last: Option<PathId>) -> impl Iterator<Item = PathId> {
        (last.map_or(0, |id| id.0 + 1)..self.entries.rows()).map(PathId)
    }

    fn entry(&self, id: PathId) -> &Entry<W> {
        &self.entries.row(id.0)[0]
    }

    fn entry_mut(&mut self, id: PathId) -> &mut Entry<W> {
        &mut self.entries.row_mut(id.0)[0]
    }

    fn find_hashed(&self, path: &str, hash: u32) -> Option<PathId> {
        self.index
            .get(shard(hash))?
            .find(spread(hash), |other| {
                other.hash == hash && self.names.bytes(self.entry(other.id).name) == path.as_bytes()
            })
            .map(|found| found.id)
    }

    /// The root hashes as the empty string, so that the hash of a path continues the parent's.
    fn hash(&self, path: &[u8]) -> u32 {
        let mut hasher = self.hasher();
        hasher.write(if path == ROOT.as_bytes() { b"" } else { path });
        low_half(hasher.finish())
    }

    fn hasher(&self) -> SipHasher13 {
        SipHasher13::new_with_keys(self.hash_key[0], self.hash_key[1])
    }
}

const ROOT: &str = "/";

/// The index is split into tables that grow independently, so that growth never takes long.
const SHARDS: usize = 128;

#[expect(
    clippy::cast_possible_truncation,
    reason = "half of a hash is what is kept"
)]
fn low_half(hash: u64) -> u32 {
    hash as u32
}

/// Expands a stored hash to 64 bits, because `HashTable` uses both the high and the low bits.
fn spread(hash: u32) -> u64 {
    u64::from(hash).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// Selects a shard by hash bits that `HashTable` itself does not use.
fn shard(hash: u32) -> usize {
    usize::from(spread(hash).to_be_bytes()[1]) % SHARDS
}
