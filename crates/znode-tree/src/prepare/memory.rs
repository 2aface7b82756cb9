//! Tracks how a request changes the tree's estimated memory, and enforces the memory limit.

use super::Preparation;
use crate::AccessList;
use crate::footprint::{acl_bytes, node_bytes};
use crate::usage::{Usage, length};
use zk_types::{ErrorCode, mutant};

impl Preparation<'_> {
    /// Notes that the node at `path` is created, resized or deleted.
    pub(super) fn note_size(&mut self, path: &str, change: Usage) {
        self.grow(change.count * length(node_bytes(path)) + change.bytes);
    }

    /// Records that a node gains (`nodes` is 1) or loses (-1) this ACL. Only its first and last user change the memory.
    pub(super) fn note_acl(&mut self, acl: &AccessList, nodes: i64) {
        let bytes = length(acl_bytes(acl));
        if bytes == 0 {
            return;
        }
        let before = i64::from(self.tree.acls.nodes_with(acl)) + self.pending.acl_nodes(acl);
        self.pending.note_acl_nodes(self.zxid, acl, nodes);
        if before == 0 || before + nodes == 0 {
            self.grow(nodes * bytes);
        }
    }

    fn grow(&mut self, bytes: i64) {
        if bytes != 0 {
            self.growth += bytes;
            self.pending.note_growth(self.zxid, bytes);
        }
    }

    /// Whether the request so far grows the tree, and leaves it above the limit.
    pub(super) fn exceeds_memory(&self) -> bool {
        let grows = mutant!("full-memory-refuses-all", self.growth > 0, self.growth != 0);
        grows && self.pending.exceeds_memory(self.tree)
    }

    /// Runs as a request's last check. On failure, rolls the pending changes back to the first `notes_before`.
    pub(super) fn check_memory(&mut self, notes_before: usize) -> Result<(), ErrorCode> {
        if !self.exceeds_memory() {
            return Ok(());
        }
        self.pending.roll_back(notes_before);
        self.pending.count_memory_refusal();
        Err(ErrorCode::QuotaExceeded)
    }
}
