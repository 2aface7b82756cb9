//! Parents and paths of the nodes in a snapshot.
//!
//! Most nodes come after their parents. Such a node is attached and hashed at once, while the node is in the
//! processor's cache.

use super::damage::Damage;
use super::node_record::NodeRecord;
use crate::node::{NO_NODE, NodeIndex, ROOT, kind_of_owner};
use crate::path_index::PathIndex;
use crate::tree::Tree;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use zk_types::NodeKind;

/// The parents and children found so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Families {
    places: Places,
    /// How many children of each node did not come yet.
    missing: Vec<u32>,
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

    /// Takes the node that came to `index`, where its parent is still named by its place in the
    /// snapshot.
    #[inline]
    pub(super) fn push(
        &mut self,
        tree: &mut Tree,
        index: NodeIndex,
        record: &NodeRecord<'_>,
    ) -> Result<(), Damage> {
        self.places.push(record.index, index);
        self.missing.push(record.children);
        match kind_of_owner(record.owner) {
            NodeKind::Persistent => {}
            NodeKind::Ephemeral(_) if record.children > 0 => return Err(Damage::Children),
            NodeKind::Ephemeral(_) | NodeKind::Container | NodeKind::Ttl(_) => {
                self.kinds.push(index);
            }
        }
        if index == ROOT {
            enter(tree, "/", ROOT);
        } else if !self.join(tree, index)? {
            self.orphans.push(index);
            self.unnamed.insert(index);
        } else if self.is_unnamed(tree.nodes[index].parent) || tree.nodes[index].parent == index {
            self.unnamed.insert(index);
        } else {
            self.name(tree, index, record.name);
        }
        Ok(())
    }

    /// Completes the tree once all nodes have come.
    pub(super) fn finish(mut self, tree: &mut Tree) -> Result<(), Damage> {
        let orphans = core::mem::take(&mut self.orphans);
        for &index in &orphans {
            if !self.join(tree, index)? {
                return Err(Damage::Parent);
            }
            self.disordered.insert(tree.nodes[index].parent);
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
        let hashes = (0..nodes.slots()).map(|index| (nodes[index].path_hash, index));
        tree.index = PathIndex::of(hashes, is_same).ok_or(Damage::Duplicate)?;
        Ok(())
    }

    /// Turns the parent's place in the snapshot into its place here, and lists the node among its
    /// children; false when the parent is not there.
    #[inline]
    fn join(&mut self, tree: &mut Tree, index: NodeIndex) -> Result<bool, Damage> {
        let nodes = &mut tree.nodes;
        let place = nodes[index].parent;
        let parent = match self.latest {
            Some((latest, parent)) if latest == place => parent,
            Some(_) | None => {
                let Some(parent) = self.places.find(place, nodes.slots()) else {
                    return Ok(false);
                };
                self.latest = Some((place, parent));
                parent
            }
        };
        let missing = &mut self.missing[to_usize(parent)];
        *missing = missing.checked_sub(1).ok_or(Damage::Children)?;
        nodes[index].parent = parent;
        let first = nodes[parent].first_child;
        if first != NO_NODE && nodes[first].czxid > nodes[index].czxid {
            self.disordered.insert(parent);
        }
        tree.link(parent, index);
        Ok(true)
    }

    fn is_unnamed(&self, index: NodeIndex) -> bool {
        !self.unnamed.is_empty() && self.unnamed.contains(&index)
    }

    /// Sets the path of a node below a parent with a known path.
    fn name(&mut self, tree: &mut Tree, index: NodeIndex, name: &str) {
        let path = self.paths.below(tree, tree.nodes[index].parent, name);
        enter(tree, path, index);
    }

    /// Sets the paths of an orphan and its descendants.
    fn name_below(&mut self, tree: &mut Tree, top: NodeIndex) {
        let mut at = top;
        loop {
            self.unnamed.remove(&at);
            let name = tree.nodes[at].name.clone();
            self.name(tree, at, name.as_str());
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

#[inline]
fn enter(tree: &mut Tree, path: &str, index: NodeIndex) {
    tree.nodes[index].path_hash = tree.hash(path);
    tree.count(path, index);
}

/// Paths of nodes, most of which have the parent of the one before.
#[derive(Clone, Debug, Default)]
struct Paths {
    parent: Option<NodeIndex>,
    /// Length of the parent's path, without the slash of the root.
    parent_bytes: usize,
    path: String,
}

impl Paths {
    fn below(&mut self, tree: &Tree, parent: NodeIndex, name: &str) -> &str {
        if self.parent != Some(parent) {
            self.path.clear();
            tree.append_path(parent, &mut self.path);
            (self.parent, self.parent_bytes) = (Some(parent), self.path.len());
        }
        self.path.truncate(self.parent_bytes);
        self.path.push('/');
        self.path.push_str(name);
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
