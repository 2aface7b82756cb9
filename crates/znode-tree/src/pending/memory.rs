//! Predicts [`Tree::memory_bytes`](crate::Tree::memory_bytes) after the pending transactions, to enforce the memory limit.

use super::{Note, Pending};
use crate::AccessList;
use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, VecDeque};
use zk_types::{SessionId, Zxid, mutant};

#[derive(Clone, Debug, Default)]
pub(super) struct Memory {
    bytes_max: Option<u64>,
    reserve: u64,
    pub(super) growth: i64,
    /// For each ACL, the change in the number of nodes that use it. Zero entries are removed.
    pub(super) acl_nodes: BTreeMap<AccessList, i64>,
    refusals: u64,
}

impl Memory {
    /// The same limits, with nothing pending.
    pub(super) fn limits(&self) -> Memory {
        Memory {
            bytes_max: self.bytes_max,
            reserve: self.reserve,
            ..Memory::default()
        }
    }

    pub(super) fn add_acl_nodes(&mut self, acl: AccessList, nodes: i64) {
        match self.acl_nodes.entry(acl) {
            Entry::Vacant(entry) => _ = entry.insert(nodes),
            Entry::Occupied(entry) if *entry.get() == -nodes => _ = entry.remove(),
            Entry::Occupied(mut entry) => *entry.get_mut() += nodes,
        }
    }
}

impl Pending {
    /// From now on, a request fails with `QuotaExceeded` if it increases [`Tree::memory_bytes`](crate::Tree::memory_bytes) and
    /// leaves it above `bytes_max`, pending transactions included. A multi counts as a whole, and
    /// every other error takes precedence.
    pub fn limit_memory(&mut self, bytes_max: Option<u64>) {
        self.memory.bytes_max = bytes_max;
    }

    /// Lets small writes exceed that limit by up to `bytes`: ephemerals, empty znodes, and the
    /// super user's writes.
    pub fn reserve_memory(&mut self, bytes: u64) {
        self.memory.reserve = bytes;
    }

    pub(crate) fn memory_reserve(&self) -> u64 {
        self.memory.reserve
    }

    /// The number of the session's pending creates of ephemerals.
    pub(crate) fn created_count(&self, session: SessionId) -> usize {
        self.created.get(&session).map_or(0, VecDeque::len)
    }

    /// How many requests the memory limit has refused since the last call.
    pub fn take_memory_refusals(&mut self) -> u64 {
        core::mem::take(&mut self.memory.refusals)
    }

    /// The number of sessions with a pending `CloseSession`.
    #[doc(hidden)]
    pub fn closing_sessions(&self) -> usize {
        self.closing.len()
    }

    /// Whether a tree of `bytes` is more than `allowance` above the limit once everything pending is
    /// applied.
    pub(crate) fn exceeds_memory(&self, bytes: u64, allowance: u64) -> bool {
        let growth = self.memory.growth;
        mutant!("pending-growth-ignored", growth = 0);
        let is_exceeded =
            |max: u64| bytes.saturating_add_signed(growth) > max.saturating_add(allowance);
        self.memory.bytes_max.is_some_and(is_exceeded)
    }

    pub(crate) fn count_memory_refusal(&mut self) {
        self.memory.refusals += 1;
    }

    pub(crate) fn note_growth(&mut self, zxid: Zxid, bytes: i64) {
        self.memory.growth += bytes;
        self.notes.list.push_back((zxid, Note::Grown(bytes)));
    }

    /// How the pending transactions change the number of nodes with this ACL.
    pub(crate) fn acl_nodes(&self, acl: &AccessList) -> i64 {
        self.memory.acl_nodes.get(acl).copied().unwrap_or(0)
    }

    pub(crate) fn note_acl_nodes(&mut self, zxid: Zxid, acl: &AccessList, nodes: i64) {
        self.memory.add_acl_nodes(acl.clone(), nodes);
        let note = Note::AclNodes(acl.clone(), nodes);
        self.notes.list.push_back((zxid, note));
    }
}
