//! A large map without long pauses.
//!
//! A node saves, hashes, restores and drops its state on the thread that sends its heartbeats. Here
//! each of those takes a bounded time.

use rpds::RedBlackTreeMapSync;
use serde::{Deserialize, Serialize};
use std::error::Error;
use std::ops::Bound::{self, Excluded, Unbounded};
use std::{iter, mem, thread};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};
use zab_tokio::{Snapshot, StateDigest, StateMachine};

/// An allocator takes freed blocks back on the thread that allocated them, which is the node's.
/// That takes glibc's several times as long.
#[cfg(not(test))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A piece ends with the entry that reaches this size.
pub const PIECE_BYTES: usize = 64 << 10;

/// Up to this many entries are freed without a thread.
const SMALL_MAP_ENTRIES: usize = 1_000;

/// The state. It does not derive `Serialize`, which would save it in one piece.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Map {
    /// A persistent map: a clone shares the entries, and does not see later changes.
    entries: RedBlackTreeMapSync<String, String>,
    /// The sum of the entries' hashes, which does not depend on the order of the changes.
    checksum: u64,
}

/// A change to the map.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Sets some keys at once.
    Put {
        /// The keys and their values.
        entries: Vec<(String, String)>,
    },
    /// Removes a key.
    Delete {
        /// It need not exist.
        key: String,
    },
}

impl Map {
    /// The value of a key.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.entries.get(key).map(String::as_str)
    }

    fn put(&mut self, key: String, value: String) {
        let old = self.get(&key).map_or(0, |old| hash(&key, old));
        let new = hash(&key, &value);
        self.checksum = self.checksum.wrapping_sub(old).wrapping_add(new);
        self.entries.insert_mut(key, value);
    }

    fn delete(&mut self, key: &str) {
        let old = self.get(key).map_or(0, |old| hash(key, old));
        self.checksum = self.checksum.wrapping_sub(old);
        self.entries.remove_mut(key);
    }

    /// Encodes the piece that begins at `start`, and moves `start` past it.
    fn next_piece(&self, start: &mut Bound<String>) -> Option<Vec<u8>> {
        let (mut piece, mut last) = (Vec::new(), None);
        for (key, value) in self.entries.range((start.clone(), Unbounded)) {
            postcard::to_extend(&(key, value), &mut piece).expect("strings can be encoded");
            last = Some(key);
            if piece.len() >= PIECE_BYTES {
                break;
            }
        }
        *start = Excluded(last?.clone());
        Some(piece)
    }
}

/// Must be the same on every node and in every version, unlike the standard library's hasher.
fn hash(key: &str, value: &str) -> u64 {
    xxh3_64_with_seed(value.as_bytes(), xxh3_64(key.as_bytes()))
}

impl StateMachine for Map {
    type Command = Command;
    type Reply = ();

    fn apply(&mut self, command: Command) {
        match command {
            Command::Put { entries } => {
                for (key, value) in entries {
                    self.put(key, value);
                }
            }
            Command::Delete { key } => self.delete(&key),
        }
    }
}

impl Snapshot for Map {
    fn save(&self) -> Box<dyn Iterator<Item = Vec<u8>> + Send> {
        let (map, mut start) = (self.clone(), Unbounded);
        Box::new(iter::from_fn(move || map.next_piece(&mut start)))
    }

    /// Computes the checksum again. A saved checksum would match even if entries were lost.
    fn restore(&mut self, mut piece: &[u8]) -> Result<(), Box<dyn Error>> {
        while !piece.is_empty() {
            let ((key, value), rest) = postcard::take_from_bytes(piece)?;
            self.put(key, value);
            piece = rest;
        }
        Ok(())
    }

    fn state_digest(&self) -> Option<StateDigest> {
        StateDigest::of(&self.checksum)
    }
}

/// A node drops the clone in `save`, the copy that it has read back, and the state that a leader's
/// snapshot replaces.
impl Drop for Map {
    fn drop(&mut self) {
        if self.entries.size() > SMALL_MAP_ENTRIES {
            let entries = mem::take(&mut self.entries);
            // If no thread can start, this one frees the entries.
            let _ = thread::Builder::new().spawn(move || drop(entries));
        }
    }
}
