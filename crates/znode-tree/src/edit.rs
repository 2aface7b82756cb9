//! The three primitive edits: attach, alter and detach a node.
//!
//! They maintain the path index, the sibling lists, the counters, the digest and any running
//! snapshot. Callers handle zxids, versions and notifications.

use crate::Tree;
use crate::node::{NO_NODE, Node, NodeIndex};
use alloc::vec::Vec;
use core::mem;
use zk_types::NodeKind;

impl Tree {
    /// Adds a node at `path`, and links it to `node.parent` without updating the parent's versions.
    /// The caller must have set the path hash and taken a reference to the ACL.
    pub(crate) fn attach(&mut self, path: &str, mut node: Node) -> NodeIndex {
        let index = self.nodes.next_index();
        let parent = node.parent;
        self.note_created(index);
        if parent != NO_NODE {
            self.save_for_snapshot(parent);
            self.reapable.remove(parent, &self.nodes[parent]);
            self.link_new(index, &mut node);
        }
        self.index.insert(node.path_hash, index);
        self.nodes.insert(node);
        self.add_to_totals(path.as_bytes(), index);
        self.index_by_kind(index);
        index
    }

    /// Adds a node to the digest and the counters.
    #[inline]
    pub(crate) fn add_to_totals(&mut self, path: &[u8], index: NodeIndex) {
        let node = &self.nodes[index];
        self.digest.add(path, index, node);
        self.node_count += 1;
        self.acls.add_node(node.acl);
        self.data_size += size_of_node(path, node);
    }

    /// Adds a node to the ephemeral or reapable index, if it belongs in one. Its children must be
    /// linked already.
    pub(crate) fn index_by_kind(&mut self, index: NodeIndex) {
        let node = &self.nodes[index];
        match node.kind() {
            NodeKind::Persistent => {}
            NodeKind::Ephemeral(session) => {
                let path_bytes = self.path_length(index);
                let owned = self.ephemerals.entry(session).or_default();
                owned.nodes.insert(index);
                owned.path_bytes += path_bytes;
                self.ephemeral_count += 1;
            }
            NodeKind::Container | NodeKind::Ttl(_) => self.reapable.insert(index, node),
        }
    }

    /// Changes fields of a node, but not its links, name or kind.
    pub(crate) fn alter(&mut self, path: &str, index: NodeIndex, change: impl FnOnce(&mut Node)) {
        self.save_for_snapshot(index);
        let node = &mut self.nodes[index];
        self.digest.subtract(index);
        self.reapable.remove(index, node);
        change(node);
        self.reapable.insert(index, node);
        self.digest.add(path.as_bytes(), index, node);
    }

    /// Removes a childless node and releases its ACL.
    pub(crate) fn detach(&mut self, path: &str, index: NodeIndex) {
        assert_eq!(
            self.nodes[index].children, 0,
            "only a childless node is deleted"
        );
        if self.is_snapshotting() {
            zk_types::mutant!("snapshot-loses-a-deleted-znode", self.note_created(index));
            self.save_for_snapshot(index);
        }
        let parent = self.nodes[index].parent;
        self.save_for_snapshot(parent);
        self.reapable.remove(index, &self.nodes[index]);
        self.reapable.remove(parent, &self.nodes[parent]);
        self.unlink(index);
        self.reapable.insert(parent, &self.nodes[parent]);
        self.index.remove(self.nodes[index].path_hash, index);
        let node = self.nodes.remove(index);
        self.digest.subtract(index);
        self.node_count -= 1;
        self.data_size -= size_of_node(path.as_bytes(), &node);
        self.acls.remove_node(node.acl);
        match node.kind() {
            NodeKind::Persistent | NodeKind::Container | NodeKind::Ttl(_) => {}
            NodeKind::Ephemeral(session) => {
                let owned = self
                    .ephemerals
                    .get_mut(&session)
                    .expect("every owner is listed");
                assert!(owned.nodes.remove(&index), "every ephemeral node is listed");
                owned.path_bytes -= path.len();
                if owned.nodes.is_empty() {
                    self.ephemerals.remove(&session);
                }
                self.ephemeral_count -= 1;
            }
        }
    }

    /// Updates the total data size after a node's data changed from `before` to `after` bytes.
    pub(crate) fn resize_data(&mut self, before: usize, after: usize) {
        self.data_size = self.data_size - to_u64(before) + to_u64(after);
    }

    /// Puts a node that is about to be inserted at the head of its parent's list. Returns the
    /// previous head.
    #[inline]
    pub(crate) fn link_new(&mut self, index: NodeIndex, node: &mut Node) -> Option<&Node> {
        let parent = &mut self.nodes[node.parent];
        parent.children += 1;
        node.next_sibling = mem::replace(&mut parent.first_child, index);
        let next = self.nodes.get_mut(node.next_sibling)?;
        next.previous_sibling = index;
        Some(next)
    }

    /// Puts a node at the head of its parent's list.
    pub(crate) fn link(&mut self, parent: NodeIndex, child: NodeIndex) {
        let first = self.nodes[parent].first_child;
        if first != NO_NODE {
            self.nodes[first].previous_sibling = child;
        }
        let node = &mut self.nodes[child];
        node.next_sibling = first;
        node.previous_sibling = NO_NODE;
        let node = &mut self.nodes[parent];
        node.first_child = child;
        node.children += 1;
    }

    /// Puts the children of a node in the order of their creation, the latest first. Listing by
    /// pages relies on this order.
    pub(crate) fn order_children(&mut self, parent: NodeIndex) {
        let mut children = Vec::new();
        let mut at = self.nodes[parent].first_child;
        while at != NO_NODE {
            children.push((self.nodes[at].czxid, at));
            at = self.nodes[at].next_sibling;
        }
        children.sort_unstable();
        self.nodes[parent].first_child = NO_NODE;
        self.nodes[parent].children = 0;
        for (_, child) in children {
            self.link(parent, child);
        }
    }

    fn unlink(&mut self, child: NodeIndex) {
        let node = &self.nodes[child];
        let (parent, previous, next) = (node.parent, node.previous_sibling, node.next_sibling);
        if previous == NO_NODE {
            self.nodes[parent].first_child = next;
        } else {
            self.nodes[previous].next_sibling = next;
        }
        if next != NO_NODE {
            self.nodes[next].previous_sibling = previous;
        }
        self.nodes[parent].children -= 1;
    }
}

fn size_of_node(path: &[u8], node: &Node) -> u64 {
    to_u64(path.len()) + to_u64(node.data_length())
}

fn to_u64(length: usize) -> u64 {
    u64::try_from(length).expect("a usize fits in u64")
}
