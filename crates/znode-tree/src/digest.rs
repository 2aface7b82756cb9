//! Apache's tree digest, version 2: a wrapping sum over nodes, updated by differences.
//!
//! A changed node is serialized at once and hashed later, together with others: hashing bytes
//! directly after writing them stalls the processor. The hash of a node is kept, so that its
//! removal does not read the data.

use crate::node::{NO_NODE, Node, NodeIndex};
use crate::slab::{CHUNK_NODES, locate};
use alloc::vec::Vec;
use core::mem;
use crc32fast::Hasher;

/// A tree's digest. [`Digest::value`] includes the nodes whose hashing is deferred.
#[derive(Clone, Debug, Default)]
pub(crate) struct Digest {
    total: u64,
    /// Hash of each node, 0 until the hash is computed. Chunks never move.
    hashes: Vec<Vec<u32>>,
    /// Serialized nodes that are still to be hashed.
    buffer: Vec<u8>,
    /// The end of each serialized node, and its index: [`NO_NODE`] after a further change.
    deferred: Vec<(usize, NodeIndex)>,
}

impl Digest {
    /// Adds a node in its current state. Nodes below `/zookeeper` are ignored.
    ///
    /// Source: `operations.md` §5.4.
    pub(crate) fn add(&mut self, path: &[u8], index: NodeIndex, node: &Node) {
        let Some(path) = digested_path(path) else {
            return;
        };
        let data = node.data.as_deref().unwrap_or_default();
        if path.len() + data.len() > COPIED_BYTES_MAX {
            return self.store_hash(index, hash_node(path, data, node));
        }
        self.buffer.extend_from_slice(path);
        self.buffer.extend_from_slice(data);
        let start = self.buffer.len();
        self.buffer.extend_from_slice(&[0; STAT_BYTES]);
        serialize_stat(node, &mut self.buffer[start..]);
        self.deferred.push((start + STAT_BYTES, index));
        if self.deferred.len() == DEFERRED_MAX {
            self.hash_deferred();
        }
    }

    /// Subtracts a node that was added earlier.
    pub(crate) fn subtract(&mut self, index: NodeIndex) {
        let (chunk, offset) = locate(index);
        let sum = self
            .hashes
            .get_mut(chunk)
            .map_or(0, |hashes| mem::take(&mut hashes[offset]));
        self.total = self.total.wrapping_sub(sum.into());
        if sum == 0 {
            let mut deferred = self.deferred.iter_mut().rev();
            if let Some((_, queued)) = deferred.find(|(_, queued)| *queued == index) {
                *queued = NO_NODE;
            }
        }
    }

    pub(crate) fn value(&self) -> u64 {
        let hashes = hashes_of(&self.buffer, &self.deferred).map(|(_, sum)| u64::from(sum));
        hashes.fold(self.total, u64::wrapping_add)
    }

    /// Adds the hash of a node that has none.
    #[inline]
    fn store_hash(&mut self, index: NodeIndex, sum: u32) {
        let (chunk, offset) = locate(index);
        if chunk >= self.hashes.len() {
            self.hashes
                .resize_with(chunk + 1, || alloc::vec![0; CHUNK_NODES]);
        }
        self.hashes[chunk][offset] = sum;
        self.total = self.total.wrapping_add(sum.into());
    }

    fn hash_deferred(&mut self) {
        let mut buffer = mem::take(&mut self.buffer);
        let mut deferred = mem::take(&mut self.deferred);
        for (index, sum) in hashes_of(&buffer, &deferred) {
            self.store_hash(index, sum);
        }
        buffer.clear();
        deferred.clear();
        // Reuse the allocations.
        (self.buffer, self.deferred) = (buffer, deferred);
    }
}

/// The path as the digest covers it; `None` for a node that it ignores.
pub(crate) fn digested_path(path: &[u8]) -> Option<&[u8]> {
    (!path.starts_with(b"/zookeeper/")).then_some(if path == b"/" { &[] } else { path })
}

/// What a node with this [`digested_path`] and data adds to the digest.
pub(crate) fn hash_node(path: &[u8], data: &[u8], node: &Node) -> u32 {
    let mut fixed = [0; STAT_BYTES];
    serialize_stat(node, &mut fixed);
    let mut hasher = Hasher::new();
    for part in [path, data, &fixed] {
        hasher.update(part);
    }
    hasher.finalize()
}

/// Hashes of the nodes that are still to be hashed.
fn hashes_of(
    buffer: &[u8],
    deferred: &[(usize, NodeIndex)],
) -> impl Iterator<Item = (NodeIndex, u32)> {
    // Cloning a hasher avoids repeating the CPU feature detection.
    let fresh = Hasher::new();
    let mut start = 0;
    deferred.iter().filter_map(move |&(end, index)| {
        let serialized = &buffer[mem::replace(&mut start, end)..end];
        (index != NO_NODE).then(|| {
            let mut hasher = fresh.clone();
            hasher.update(serialized);
            (index, hasher.finalize())
        })
    })
}

#[inline]
fn serialize_stat(node: &Node, out: &mut [u8]) {
    let (words, rest) = out.split_at_mut(40);
    let (versions, owner) = rest.split_at_mut(12);
    let times = [
        node.czxid.0,
        node.mzxid.0,
        node.pzxid.0,
        node.ctime.0.cast_unsigned(),
        node.mtime.0.cast_unsigned(),
    ];
    for (out, word) in words.as_chunks_mut().0.iter_mut().zip(times) {
        *out = word.to_be_bytes();
    }
    let counts = [node.version, node.cversion, node.aversion];
    for (out, version) in versions.as_chunks_mut().0.iter_mut().zip(counts) {
        *out = version.to_be_bytes();
    }
    owner.copy_from_slice(&node.owner.to_be_bytes());
}

const STAT_BYTES: usize = 60;
/// Larger nodes are hashed at once instead of being copied.
const COPIED_BYTES_MAX: usize = 1_024;
const DEFERRED_MAX: usize = 32;

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeMap;
    use smol_str::SmolStr;
    use zk_types::{Bytes, WallTime, Zxid};

    fn node(data: &[u8], version: i32) -> Node {
        Node {
            name: SmolStr::new("n"),
            data: Some(Bytes::from(data)).into(),
            czxid: Zxid(1),
            mzxid: Zxid(0x0102_0304_0506_0708),
            pzxid: Zxid(3),
            ctime: WallTime(4),
            mtime: WallTime(-5),
            owner: 6,
            version,
            cversion: 8,
            aversion: -9,
            parent: NO_NODE,
            first_child: NO_NODE,
            next_sibling: NO_NODE,
            previous_sibling: NO_NODE,
            children: 0,
            acl: 0,
            path_hash: 0,
        }
    }

    /// Hashes the fields in the order of `operations.md` §5.4.
    fn sum_of(path: &str, node: &Node) -> u64 {
        let mut whole = path.as_bytes().to_vec();
        whole.extend_from_slice(node.data.as_deref().unwrap_or_default());
        for zxid in [node.czxid, node.mzxid, node.pzxid] {
            whole.extend_from_slice(&zxid.0.to_be_bytes());
        }
        for time in [node.ctime, node.mtime] {
            whole.extend_from_slice(&time.0.to_be_bytes());
        }
        for count in [node.version, node.cversion, node.aversion] {
            whole.extend_from_slice(&count.to_be_bytes());
        }
        whole.extend_from_slice(&node.owner.to_be_bytes());
        crc32fast::hash(&whole).into()
    }

    #[test]
    fn the_digest_always_equals_the_sum_of_the_node_hashes() {
        let mut digest = Digest::default();
        let mut counted = BTreeMap::new();
        for turn in 0..10 * DEFERRED_MAX {
            let index = NodeIndex::try_from(turn * 7 % 50 * CHUNK_NODES / 25).expect("a few");
            if counted.remove(&index).is_some() {
                digest.subtract(index);
            }
            if turn % 3 != 0 {
                let length = [0, 1, 100, COPIED_BYTES_MAX - 2, COPIED_BYTES_MAX - 1][turn % 5];
                let node = node(&alloc::vec![9; length], i32::try_from(turn).expect("a few"));
                digest.add(b"/a", index, &node);
                counted.insert(index, sum_of("/a", &node));
            }
            assert_eq!(digest.value(), counted.values().sum(), "turn {turn}");
        }
    }

    #[test]
    fn the_root_has_an_empty_path_and_nodes_below_zookeeper_are_ignored() {
        let mut digest = Digest::default();
        digest.add(b"/zookeeper/quota", 0, &node(b"x", 0));
        assert_eq!(digest.value(), 0);
        digest.subtract(0);
        digest.add(b"/", 0, &node(b"x", 0));
        assert_eq!(digest.value(), sum_of("", &node(b"x", 0)));
    }
}
