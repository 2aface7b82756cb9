//! Prefetches nodes into the CPU cache in batches, so that the cache misses of a large tree
//! overlap.

use super::Tree;
use crate::node::NodeIndex;
use crate::slab::Slab;
use core::array;
use core::hint::black_box;

/// About the number of cache misses that a CPU can have outstanding.
pub(crate) const BATCH: usize = 16;

/// # Optional: prefetching
impl Tree {
    /// Prefetches the nodes at paths that are about to be accessed. This helps when the tree is
    /// larger than the CPU caches. Invalid and missing paths are harmless.
    pub fn fetch<'a>(&self, mut paths: impl Iterator<Item = &'a [u8]>) {
        loop {
            let mut count = 0;
            let hashes: [u32; BATCH] = array::from_fn(|_| {
                let hash = paths.next().map(|path| self.hash_bytes(path));
                count += usize::from(hash.is_some());
                hash.unwrap_or_default()
            });
            self.fetch_hashed(&hashes[..count]);
            if count < BATCH {
                return;
            }
        }
    }
}

impl Tree {
    /// Finds the nodes of up to [`BATCH`] paths, with overlapping cache misses.
    pub(crate) fn find_batch<'a>(
        &self,
        paths: impl Iterator<Item = &'a str> + Clone,
    ) -> [Option<NodeIndex>; BATCH] {
        let (mut hashes, mut found, mut count) = ([0; BATCH], [None; BATCH], 0);
        for path in paths.clone() {
            hashes[count] = self.hash(path);
            count += 1;
        }
        self.fetch_hashed(&hashes[..count]);
        for ((found, path), hash) in found.iter_mut().zip(paths).zip(hashes) {
            *found = self.find_hashed(path, hash);
        }
        found
    }

    #[inline]
    fn fetch_hashed(&self, hashes: &[u32]) {
        let mut candidates = [0; BATCH];
        for (candidate, hash) in candidates.iter_mut().zip(hashes) {
            *candidate = self.index.candidate(*hash).unwrap_or_default();
        }
        let candidates = &candidates[..hashes.len()];
        fetch_nodes(&self.nodes, candidates);
        fetch_data(&self.nodes, candidates.iter().copied());
    }
}

fn fetch_nodes(nodes: &Slab, indexes: &[NodeIndex]) {
    for node in indexes.iter().filter_map(|index| nodes.get(*index)) {
        black_box(node.children ^ node.path_hash);
    }
}

/// Prefetches the first and last byte of each node's data.
pub(crate) fn fetch_data(nodes: &Slab, indexes: impl Iterator<Item = NodeIndex>) {
    let data = |index| nodes.get(index)?.data.as_deref();
    let ends = |data: &[u8]| data.first().copied().zip(data.last().copied());
    for (first, last) in indexes.filter_map(data).filter_map(ends) {
        black_box(first ^ last);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TreeConfig;

    #[test]
    fn fetch_consumes_any_number_of_arbitrary_paths() {
        let tree = Tree::new(TreeConfig::new([1, 2]));
        let paths: [&[u8]; 4] = [b"/zookeeper/quota", b"/", b"/none", b"\xff\0 no path"];
        for count in [0, 1, BATCH - 1, BATCH, BATCH + 1, 5 * BATCH] {
            let mut left = count;
            tree.fetch(paths.into_iter().cycle().take(count).inspect(|_| left -= 1));
            assert_eq!(left, 0, "of {count}");
        }
    }

    #[test]
    fn the_prefetched_node_matches_the_path() {
        let tree = Tree::new(TreeConfig::new([1, 2]));
        for path in ["/", "/zookeeper", "/zookeeper/quota", "/zookeeper/config"] {
            assert_eq!(tree.index.candidate(tree.hash(path)), tree.find(path));
        }
    }
}
