//! Links a snapshot's nodes to their parents, and computes their paths.
//!
//! Most nodes come after their parents, and are linked and hashed at once, while they are in the CPU cache. A node's
//! *slot* is its index in the tree that wrote the snapshot. Its new index can differ, because loading skips free slots.

use super::damage::Damage;
use crate::node::{NO_NODE, Node, NodeIndex, ROOT};
use crate::path_index::PathIndex;
use crate::tree::Tree;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::mem;
use zk_types::NodeKind;

/// The parents and children found so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Families {
    places: Places,
    /// The number of children that each node still expects.
    missing: Vec<u32>,
    /// The hash of each node's path. The index is built from these, because the nodes have left the cache by then.
    hashes: Vec<u32>,
    /// The slot and index of the last parent that was looked up.
    latest: Option<(NodeIndex, NodeIndex)>,
    /// Nodes that precede their parents in the snapshot.
    orphans: Vec<NodeIndex>,
    /// Orphans and their descendants, whose paths are not known yet.
    unnamed: BTreeSet<NodeIndex>,
    /// Parents with children out of the order of creation.
    disordered: BTreeSet<NodeIndex>,
    paths: Paths,
    /// Containers, TTL nodes and ephemerals; they enter their indexes after all children are known.
    kinds: Vec<NodeIndex>,
}

impl Families {
    /// Slots must ascend.
    pub(super) fn is_in_order(&self, slot: NodeIndex) -> bool {
        u64::from(slot) >= self.places.next
    }

    /// Adds a node whose `parent` and `children` fields still hold the snapshot's values.
    #[inline]
    pub(super) fn push(
        &mut self,
        tree: &mut Tree,
        slot: NodeIndex,
        mut node: Node,
    ) -> Result<(), Damage> {
        let index = tree.nodes.slots();
        let children = mem::take(&mut node.children);
        self.places.push(slot, index);
        self.missing.push(children);
        match node.kind() {
            NodeKind::Persistent => {}
            NodeKind::Ephemeral(_) if children > 0 => return Err(Damage::Children),
            NodeKind::Ephemeral(_) | NodeKind::Container | NodeKind::Ttl(_) => {
                self.kinds.push(index);
            }
        }
        let path = if index == ROOT {
            Some(b"/".as_slice())
        } else if let Some(parent) = self.claim_parent(node.parent, index)? {
            node.parent = parent;
            let older = tree.link_new(index, &mut node);
            if older.is_some_and(|older| older.czxid > node.czxid) {
                self.disordered.insert(parent);
            }
            (!self.is_unnamed(parent)).then(|| self.paths.of(tree, &node))
        } else {
            self.orphans.push(index);
            None
        };
        node.path_hash = path.map_or(0, |path| tree.hash_bytes(path));
        self.hashes.push(node.path_hash);
        tree.nodes.insert(node);
        if let Some(path) = path {
            tree.count(path, index);
        } else {
            self.unnamed.insert(index);
        }
        Ok(())
    }

    /// Links the orphans and builds the indexes, after the last node.
    pub(super) fn finish(mut self, tree: &mut Tree) -> Result<(), Damage> {
        let orphans = mem::take(&mut self.orphans);
        for &index in &orphans {
            let parent = self.claim_parent(tree.nodes[index].parent, tree.nodes.slots())?;
            let parent = parent.ok_or(Damage::Parent)?;
            tree.nodes[index].parent = parent;
            tree.link(parent, index);
            self.disordered.insert(parent);
        }
        if self.missing.iter().any(|missing| *missing > 0) {
            return Err(Damage::Children);
        }
        for index in orphans {
            // An orphan below another orphan has a path by now.
            if self.is_unnamed(index) && !self.is_unnamed(tree.nodes[index].parent) {
                self.assign_paths(tree, index);
            }
        }
        // Nodes in a cycle are unreachable from the root, so they never get a path.
        if !self.unnamed.is_empty() {
            return Err(Damage::Cycle);
        }
        // Slots are reused, so slot order can differ from creation order.
        for parent in self.disordered {
            tree.order_children(parent);
        }
        for index in self.kinds {
            tree.index_by_kind(index);
        }
        let nodes = &tree.nodes;
        let is_same = |one: NodeIndex, other: NodeIndex| {
            let (one, other) = (&nodes[one], &nodes[other]);
            (one.parent, one.name.as_str()) == (other.parent, other.name.as_str())
        };
        let hashes = self.hashes.into_iter().zip(0..nodes.slots());
        tree.index = PathIndex::of(hashes, is_same).ok_or(Damage::Duplicate)?;
        Ok(())
    }

    /// Finds the parent with this slot among the first `nodes` nodes, and counts one of its children.
    #[inline]
    fn claim_parent(
        &mut self,
        slot: NodeIndex,
        nodes: NodeIndex,
    ) -> Result<Option<NodeIndex>, Damage> {
        let parent = match self.latest {
            Some((latest, parent)) if latest == slot => parent,
            Some(_) | None => {
                let Some(parent) = self.places.find(slot, nodes) else {
                    return Ok(None);
                };
                self.latest = Some((slot, parent));
                parent
            }
        };
        let missing = &mut self.missing[to_usize(parent)];
        *missing = missing.checked_sub(1).ok_or(Damage::Children)?;
        Ok(Some(parent))
    }

    fn is_unnamed(&self, index: NodeIndex) -> bool {
        !self.unnamed.is_empty() && self.unnamed.contains(&index)
    }

    /// Sets the paths of an orphan and its descendants.
    fn assign_paths(&mut self, tree: &mut Tree, top: NodeIndex) {
        let mut at = top;
        loop {
            self.unnamed.remove(&at);
            let path = self.paths.of(tree, &tree.nodes[at]);
            let hash = tree.hash_bytes(path);
            (tree.nodes[at].path_hash, self.hashes[to_usize(at)]) = (hash, hash);
            tree.count(path, at);
            if tree.nodes[at].first_child != NO_NODE {
                at = tree.nodes[at].first_child;
                continue;
            }
            while at != top && tree.nodes[at].next_sibling == NO_NODE {
                at = tree.nodes[at].parent;
            }
            if at == top {
                return;
            }
            at = tree.nodes[at].next_sibling;
        }
    }
}

/// Builds node paths. Caches the parent's path, because consecutive nodes are usually siblings.
#[derive(Clone, Debug, Default)]
struct Paths {
    parent: Option<NodeIndex>,
    /// Length of the parent's path, without the slash of the root.
    parent_bytes: usize,
    path: Vec<u8>,
}

impl Paths {
    #[inline]
    fn of(&mut self, tree: &Tree, node: &Node) -> &[u8] {
        if self.parent != Some(node.parent) {
            tree.write_path(node.parent, &mut self.path);
            (self.parent, self.parent_bytes) = (Some(node.parent), self.path.len());
        }
        self.path.truncate(self.parent_bytes);
        self.path.push(b'/');
        self.path.extend_from_slice(node.name.as_bytes());
        &self.path
    }
}

/// Maps slots to indexes. Each run of consecutive slots is stored as its first slot and first index.
#[derive(Clone, Debug, Default)]
struct Places {
    runs: Vec<(NodeIndex, NodeIndex)>,
    /// The slot after the last run.
    next: u64,
}

impl Places {
    /// `slot` must be at least `next`.
    fn push(&mut self, slot: NodeIndex, index: NodeIndex) {
        if u64::from(slot) != self.next || self.runs.is_empty() {
            self.runs.push((slot, index));
        }
        self.next = u64::from(slot) + 1;
    }

    /// The index for `slot`, if it is among the first `nodes` nodes.
    fn find(&self, slot: NodeIndex, nodes: NodeIndex) -> Option<NodeIndex> {
        let after = self.runs.partition_point(|(first, _)| *first <= slot);
        let (first, index) = self.runs[..after].last()?;
        let end = self.runs.get(after).map_or(nodes, |(_, end)| *end);
        Some(index + (slot - first)).filter(|found| *found < end)
    }
}

fn to_usize(index: NodeIndex) -> usize {
    usize::try_from(index).expect("a u32 fits in usize")
}
