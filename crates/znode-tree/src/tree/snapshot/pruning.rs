//! Selects one subtree from a snapshot's nodes, and checks the others without keeping them.
//!
//! A record names its parent by slot, and states how many children it has. A parent's path is
//! therefore needed only until its last child has come. A node that precedes its parent has no known
//! path, and is held until the parent comes.

use super::backup::Spooled;
use super::damage::Damage;
use crate::digest::{digested_path, hash_node};
use crate::node::{NO_NODE, Node, NodeIndex, ROOT};
use crate::path::{is_within, or_root};
use crate::tree::Tree;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

/// Keeps a subtree, its ancestors, and `/zookeeper`, which every tree needs.
#[derive(Clone, Debug)]
pub(super) struct Pruner {
    subtree: Box<str>,
    /// The nodes that still expect children, by slot.
    parents: BTreeMap<NodeIndex, Parent>,
    /// The nodes whose paths are not known yet, by their parent's slot and their own.
    held: BTreeMap<(NodeIndex, NodeIndex), Box<Held>>,
    /// The parents for which nodes may be held.
    arrived: Vec<NodeIndex>,
    /// The path of the current node; empty for the root.
    path: String,
    digest: u64,
    /// The estimated memory of `parents`.
    bytes: usize,
}

#[derive(Clone, Debug)]
struct Parent {
    path: Box<str>,
    /// Its index in the tree, if it is kept.
    index: NodeIndex,
    children_left: u32,
    /// The hashes of its children's names. They have 64 bits and a secret key, so two equal ones
    /// mean a duplicate.
    names: Vec<u64>,
}

/// A parent's entry, without its path and hashes.
const PARENT_BYTES: usize = 128;

/// A node whose `parent` is still a slot, and the place of its value in the spool.
pub(super) type Held = (Node, Option<Spooled>);

/// What the loader must do with a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Add it as the tree's next node. Its `parent` is now an index in that tree.
    Keep,
    Drop,
    /// Pass it to [`Pruner::hold`].
    Hold,
}

impl Pruner {
    pub(super) fn new(subtree: &str) -> Pruner {
        Pruner {
            subtree: subtree.into(),
            parents: BTreeMap::new(),
            held: BTreeMap::new(),
            arrived: Vec::new(),
            path: String::new(),
            digest: 0,
            bytes: 0,
        }
    }

    /// The estimated memory, without the held nodes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Decides about the node in `slot`. `data` is its value, if the digest is wanted.
    pub(super) fn judge(
        &mut self,
        tree: &Tree,
        (slot, node): (NodeIndex, &mut Node),
        data: Option<&[u8]>,
    ) -> Result<Verdict, Damage> {
        if slot != ROOT && !self.join_parent(tree, node)? {
            return Ok(Verdict::Hold);
        }
        let path = or_root(&self.path);
        if let Some((data, path)) = data.zip(digested_path(path.as_bytes())) {
            self.digest = self.digest.wrapping_add(hash_node(path, data, node).into());
        }
        let is_kept = is_within(path, &self.subtree)
            || is_within(&self.subtree, path)
            || is_within(path, "/zookeeper");
        if node.children > 0 {
            let parent = Parent {
                path: self.path.as_str().into(),
                index: if is_kept { tree.nodes.slots() } else { NO_NODE },
                children_left: node.children,
                names: Vec::new(),
            };
            self.bytes += PARENT_BYTES + parent.path.len();
            self.parents.insert(slot, parent);
            self.arrived.push(slot);
        }
        Ok(if is_kept {
            Verdict::Keep
        } else {
            Verdict::Drop
        })
    }

    /// Counts a node as its parent's child, and builds its path. Returns whether the parent is known.
    fn join_parent(&mut self, tree: &Tree, node: &mut Node) -> Result<bool, Damage> {
        let slot = node.parent;
        let Some(parent) = self.parents.get_mut(&slot) else {
            return Ok(false);
        };
        self.path.clear();
        self.path.extend([&*parent.path, "/", node.name.as_str()]);
        node.parent = parent.index;
        parent.names.push(tree.long_hash(node.name.as_bytes()));
        self.bytes += size_of::<u64>();
        parent.children_left -= 1;
        if parent.children_left == 0 {
            parent.names.sort_unstable();
            if parent.names.windows(2).any(|pair| pair[0] == pair[1]) {
                return Err(Damage::Duplicate);
            }
            self.bytes -= PARENT_BYTES + parent.path.len() + size_of_val(&*parent.names);
            self.parents.remove(&slot);
        }
        Ok(true)
    }

    pub(super) fn hold(&mut self, slot: NodeIndex, held: Held) {
        self.held.insert((held.0.parent, slot), Box::new(held));
    }

    /// A held node whose parent has come, with its slot. Judge it before the next call.
    pub(super) fn release(&mut self) -> Option<(NodeIndex, Held)> {
        while let Some(&parent) = self.arrived.last() {
            let mut children = self.held.range((parent, 0)..=(parent, NodeIndex::MAX));
            // A parent that has all of its children leaves any others held, which `finish` reports.
            if let Some((&key, _)) = children.next()
                && self.parents.contains_key(&parent)
            {
                return self.held.remove(&key).map(|held| (key.1, *held));
            }
            self.arrived.pop();
        }
        None
    }

    /// The digest of all nodes, once they form a tree.
    pub(super) fn finish(self) -> Result<u64, Damage> {
        if !self.held.is_empty() {
            Err(Damage::Parent)
        } else if !self.parents.is_empty() {
            Err(Damage::Children)
        } else {
            Ok(self.digest)
        }
    }
}
