//! Apache's tree digest, version 2: a wrapping sum over nodes, updated by differences.
//!
//! A changed node is serialized at once and hashed later, together with others: hashing bytes directly after
//! writing them stalls the processor. The hash of a node is kept, so that its removal does not read the data.

use crate::node::{NO_NODE, Node, NodeIndex};
use crate::slab::{CHUNK_NODES, place};
use alloc::vec::Vec;
use core::mem;
use crc32fast::Hasher;

/// The digest of a tree, up to date whenever it is asked for.
#[derive(Clone, Debug, Default)]
pub(crate) struct Digest {
    summed: u64,
    /// Hash of each node, 0 until the hash is computed. Chunks never move.
    sums: Vec<Vec<u32>>,
    /// Serialized nodes that are still to be hashed.
    layouts: Vec<u8>,
    /// The end of each serialized node, and its index: [`NO_NODE`] after a further change.
    waiting: Vec<(usize, NodeIndex)>,
}

impl Digest {
    /// Counts a node as it is now; the nodes below `/zookeeper` count for nothing.
    ///
    /// Source: `operations.md` §5.4.
    pub(crate) fn add(&mut self, path: &[u8], index: NodeIndex, node: &Node) {
        if path.starts_with(b"/zookeeper/") {
            return;
        }
        let path = if path == b"/" { &[] } else { path };
        let data = node.data.as_deref().unwrap_or_default();
        if path.len() + data.len() > COPIED_BYTES_MAX {
            let mut fixed = [0; FIXED_BYTES];
            lay_out_fixed(node, &mut fixed);
            let mut hasher = Hasher::new();
            for part in [path, data, &fixed] {
                hasher.update(part);
            }
            return self.keep(index, hasher.finalize());
        }
        self.layouts.extend_from_slice(path);
        self.layouts.extend_from_slice(data);
        let start = self.layouts.len();
        self.layouts.extend_from_slice(&[0; FIXED_BYTES]);
        lay_out_fixed(node, &mut self.layouts[start..]);
        self.waiting.push((start + FIXED_BYTES, index));
        if self.waiting.len() == WAITING_MAX {
            self.sum_waiting();
        }
    }

    /// Counts a node no more that was counted.
    pub(crate) fn take_away(&mut self, index: NodeIndex) {
        let (chunk, offset) = place(index);
        let sum = self
            .sums
            .get_mut(chunk)
            .map_or(0, |sums| mem::take(&mut sums[offset]));
        self.summed = self.summed.wrapping_sub(sum.into());
        if sum == 0 {
            let mut waiting = self.waiting.iter_mut().rev();
            if let Some((_, whose)) = waiting.find(|(_, whose)| *whose == index) {
                *whose = NO_NODE;
            }
        }
    }

    pub(crate) fn value(&self) -> u64 {
        let sums = sums_of(&self.layouts, &self.waiting).map(|(_, sum)| u64::from(sum));
        sums.fold(self.summed, u64::wrapping_add)
    }

    /// Adds the hash of a node that has none.
    #[inline]
    fn keep(&mut self, index: NodeIndex, sum: u32) {
        let (chunk, offset) = place(index);
        if chunk >= self.sums.len() {
            self.sums
                .resize_with(chunk + 1, || alloc::vec![0; CHUNK_NODES]);
        }
        self.sums[chunk][offset] = sum;
        self.summed = self.summed.wrapping_add(sum.into());
    }

    fn sum_waiting(&mut self) {
        let (mut layouts, mut waiting) =
            (mem::take(&mut self.layouts), mem::take(&mut self.waiting));
        for (index, sum) in sums_of(&layouts, &waiting) {
            self.keep(index, sum);
        }
        layouts.clear();
        waiting.clear();
        // Their room is used again.
        (self.layouts, self.waiting) = (layouts, waiting);
    }
}

/// Hashes of the nodes that are still to be hashed.
fn sums_of(
    layouts: &[u8],
    waiting: &[(usize, NodeIndex)],
) -> impl Iterator<Item = (NodeIndex, u32)> {
    // Making a hasher asks which instructions the processor has.
    let fresh = Hasher::new();
    let mut start = 0;
    waiting.iter().filter_map(move |&(end, index)| {
        let layout = &layouts[mem::replace(&mut start, end)..end];
        (index != NO_NODE).then(|| {
            let mut hasher = fresh.clone();
            hasher.update(layout);
            (index, hasher.finalize())
        })
    })
}

#[inline]
fn lay_out_fixed(node: &Node, place: &mut [u8]) {
    let (words, rest) = place.split_at_mut(40);
    let (versions, owner) = rest.split_at_mut(12);
    let times = [
        node.czxid.0,
        node.mzxid.0,
        node.pzxid.0,
        node.ctime.0.cast_unsigned(),
        node.mtime.0.cast_unsigned(),
    ];
    for (place, word) in words.chunks_exact_mut(8).zip(times) {
        place.copy_from_slice(&word.to_be_bytes());
    }
    let counts = [node.version, node.cversion, node.aversion];
    for (place, version) in versions.chunks_exact_mut(4).zip(counts) {
        place.copy_from_slice(&version.to_be_bytes());
    }
    owner.copy_from_slice(&node.owner.to_be_bytes());
}

const FIXED_BYTES: usize = 60;
/// A longer layout is not worth a copy.
const COPIED_BYTES_MAX: usize = 1_024;
const WAITING_MAX: usize = 32;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::name::Name;
    use alloc::collections::BTreeMap;
    use zk_types::{Bytes, WallTime, Zxid};

    fn node(data: &[u8], version: i32) -> Node {
        Node {
            name: Name::new("n"),
            data: Some(Bytes::from(data)),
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

    /// As `operations.md` §5.4 lists the fields.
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
    fn it_is_the_sum_of_what_counts_whenever_it_is_asked_for() {
        let mut digest = Digest::default();
        let mut counted = BTreeMap::new();
        for turn in 0..10 * WAITING_MAX {
            let index = NodeIndex::try_from(turn * 7 % 50 * CHUNK_NODES / 25).expect("a few");
            if counted.remove(&index).is_some() {
                digest.take_away(index);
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
    fn the_root_has_no_path_there_and_what_is_below_zookeeper_counts_for_nothing() {
        let mut digest = Digest::default();
        digest.add(b"/zookeeper/quota", 0, &node(b"x", 0));
        assert_eq!(digest.value(), 0);
        digest.take_away(0);
        digest.add(b"/", 0, &node(b"x", 0));
        assert_eq!(digest.value(), sum_of("", &node(b"x", 0)));
    }
}
