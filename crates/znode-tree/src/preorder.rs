//! Walks a subtree, parents first, and keeps the current node's path up to date. Building each path
//! from the root would take time in proportion to its depth.

use crate::Tree;
use crate::node::{NO_NODE, NodeIndex, ROOT};
use crate::path::or_root;
use alloc::string::String;

#[derive(Debug)]
pub(crate) struct Preorder {
    root: NodeIndex,
    at: NodeIndex,
    /// Empty for the tree's root.
    path: String,
}

impl Preorder {
    /// Begins at the node `at` of the subtree `root`.
    pub(crate) fn new(tree: &Tree, root: NodeIndex, at: NodeIndex) -> Preorder {
        let path = if at == ROOT {
            String::new()
        } else {
            tree.path_of(at)
        };
        Preorder { root, at, path }
    }

    /// The current node and its path; `None` after the last one.
    pub(crate) fn node(&self) -> Option<(NodeIndex, &str)> {
        (self.at != NO_NODE).then(|| (self.at, or_root(&self.path)))
    }

    /// Moves to the next node.
    pub(crate) fn advance(&mut self, tree: &Tree) {
        let next = tree.next_in_preorder(self.at, self.root);
        if let Some(node) = tree.nodes.get(next) {
            while self.at != node.parent {
                let left = &tree.nodes[self.at];
                self.path.truncate(self.path.len() - left.name.len() - 1);
                self.at = left.parent;
            }
            self.path.push('/');
            self.path.push_str(&node.name);
        }
        self.at = next;
    }
}
