//! Parents and paths of the nodes in a snapshot.
//!
//! Most nodes come after their parents. Such a node is attached and hashed at once, while the node is in the
//! processor's cache.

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
    /// How many children of each node did not come yet.
    missing: Vec<u32>,
    /// The hash of each node's path. The index is built from these, because the nodes have left the cache by then.
    hashes: Vec<u32>,
    /// The last requested parent: its place in the snapshot, and its index in the tree.
    latest: Option<(NodeIndex, NodeIndex)>,
    /// Nodes that precede their parents in the snapshot.
    orphans: Vec<NodeIndex>,
    /// Orphans and their descendants without a path.
    unnamed: BTreeSet<NodeIndex>,
    /// Parents with children out of the order of creation.
    disordered: BTreeSet<NodeIndex>,
    paths: Paths,
    /// Containers, TTL nodes and ephemerals; they enter their indexes after all children are known.
    kinds: Vec<NodeIndex>,
}

impl Families {
    /// Whether a node may have this place: they ascend.
    pub(super) fn may_have(&self, place: NodeIndex) -> bool {
        u64::from(place) >= self.places.next
    }

    /// Adds the node that has this place in the snapshot. Its parent and child count are as the snapshot states them.
    #[inline]
    pub(super) fn push(
        &mut self,
        tree: &mut Tree,
        place: NodeIndex,
        mut node: Node,
    ) -> Result<(), Damage> {
        let index = tree.nodes.slots();
        let children = mem::take(&mut node.children);
        self.places.push(place, index);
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

    /// Completes the tree once all nodes have come.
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
                self.name_below(tree, index);
            }
        }
        // Who is its own ancestor is below no node with a path.
        if !self.unnamed.is_empty() {
            return Err(Damage::Cycle);
        }
        // Places that became free were taken by later nodes.
        for parent in self.disordered {
            tree.order_children(parent);
        }
        for index in self.kinds {
            tree.list_by_kind(index);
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

    /// Finds the parent with this place in the snapshot among the first `nodes` nodes, and counts one of its children.
    #[inline]
    fn claim_parent(
        &mut self,
        place: NodeIndex,
        nodes: NodeIndex,
    ) -> Result<Option<NodeIndex>, Damage> {
        let parent = match self.latest {
            Some((latest, parent)) if latest == place => parent,
            Some(_) | None => {
                let Some(parent) = self.places.find(place, nodes) else {
                    return Ok(None);
                };
                self.latest = Some((place, parent));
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
    fn name_below(&mut self, tree: &mut Tree, top: NodeIndex) {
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

/// Paths of nodes, most of which have the parent of the one before.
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

/// Where the places of a snapshot are in the tree: each run of places without a gap, as the first
/// of it there and here.
#[derive(Clone, Debug, Default)]
struct Places {
    runs: Vec<(NodeIndex, NodeIndex)>,
    /// The first place in the snapshot after the last run.
    next: u64,
}

impl Places {
    /// A place that is not before `next`.
    fn push(&mut self, place: NodeIndex, index: NodeIndex) {
        if u64::from(place) != self.next || self.runs.is_empty() {
            self.runs.push((place, index));
        }
        self.next = u64::from(place) + 1;
    }

    /// Where a place of the snapshot is in a tree of so many nodes.
    fn find(&self, place: NodeIndex, nodes: NodeIndex) -> Option<NodeIndex> {
        let after = self.runs.partition_point(|(first, _)| *first <= place);
        let (first, index) = self.runs[..after].last()?;
        let end = self.runs.get(after).map_or(nodes, |(_, end)| *end);
        Some(index + (place - first)).filter(|found| *found < end)
    }
}

fn to_usize(index: NodeIndex) -> usize {
    usize::try_from(index).expect("addresses have 32 bits or more")
}
