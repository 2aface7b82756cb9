//! Tracks how a request changes the tree's estimated memory, and enforces the memory limit.

use super::{Preparation, parent_of};
use crate::AccessList;
use crate::footprint::{acl_bytes, node_bytes};
use crate::usage::{Usage, length};
use zk_types::{CreateTxn, ErrorCode, NodeKind, Txn, mutant};

/// A request that grows the tree by more cannot use the reserve.
const SMALL_GROWTH_MAX: i64 = 4 << 10;

/// This many ephemerals of the same session, or siblings, halve a new znode's part of the reserve.
const HALVING_NODES: u64 = 8;

/// The same for a container. Released locks leave theirs behind until the next reaping, so it takes
/// more to indicate a leak.
const HALVING_CONTAINERS: u64 = 1_024;

impl Preparation<'_> {
    /// Notes that the node at `path` is created, resized or deleted.
    pub(super) fn note_size(&mut self, path: &str, change: Usage) {
        self.grow(change.count * length(node_bytes(path)) + change.bytes);
    }

    /// Records that this many nodes gain this ACL, or lose it if negative. Only its first and last
    /// user change the memory.
    pub(super) fn note_acl(&mut self, acl: &AccessList, nodes: i64) {
        let bytes = length(acl_bytes(acl));
        if bytes == 0 {
            return;
        }
        let before = i64::from(self.tree.acls.nodes_with(acl)) + self.pending.acl_nodes(acl);
        self.pending.note_acl_nodes(self.zxid, acl, nodes);
        if before == 0 || before + nodes == 0 {
            self.grow(nodes.signum() * bytes);
        }
    }

    pub(super) fn grow(&mut self, bytes: i64) {
        if bytes != 0 {
            self.growth += bytes;
            self.pending.note_growth(self.zxid, bytes);
        }
    }

    /// Whether the request so far grows the tree, and leaves it above the limit.
    pub(super) fn exceeds_memory(&self) -> bool {
        let grows = self.growth > 0;
        mutant!("full-memory-refuses-all", grows = self.growth != 0);
        grows && self.pending.exceeds_memory(self.tree.memory_bytes(), 0)
    }

    /// Runs as a request's last check. On failure, rolls the pending changes back to the first
    /// `notes_before`.
    pub(super) fn check_memory(
        &mut self,
        notes_before: usize,
        txns: &[Txn],
    ) -> Result<(), ErrorCode> {
        if !self.exceeds_memory() || self.fits_reserve(txns) {
            return Ok(());
        }
        self.pending.roll_back(notes_before);
        self.pending.count_memory_refusal();
        Err(ErrorCode::QuotaExceeded)
    }

    #[cold]
    fn fits_reserve(&self, txns: &[Txn]) -> bool {
        let fits = |txn| {
            !self
                .pending
                .exceeds_memory(self.tree.memory_bytes(), self.reserve_for(txn))
        };
        self.growth <= SMALL_GROWTH_MAX && txns.iter().all(fits)
    }

    /// The bytes by which an operation may leave the tree above the limit.
    fn reserve_for(&self, txn: &Txn) -> u64 {
        let reserve = self.pending.memory_reserve();
        let is_super = self
            .requester
            .identities
            .iter()
            .any(|one| one.scheme == "super");
        if matches!(txn, Txn::Delete { .. } | Txn::Check { .. }) || is_super && is_repair(txn) {
            return reserve;
        }
        // An application that runs as the super user can leak too, and must leave room for locks.
        let least = if is_super { reserve / 4 } else { 0 };
        let Txn::Create(create) = txn else {
            return least;
        };
        mutant!("locks-get-no-reserve", return least);
        least.max(self.reserve_for_create(create))
    }

    /// The part shrinks as similar znodes accumulate, so a leak stops while there is still room for
    /// smaller users.
    fn reserve_for_create(&self, create: &CreateTxn) -> u64 {
        let reserve = self.pending.memory_reserve();
        let similar = if let NodeKind::Ephemeral(session) = create.kind {
            (self.tree.ephemeral_count_of(session) + self.pending.created_count(session)) as u64
        } else if create.data.as_ref().is_none_or(|data| data.is_empty()) {
            // Clients create the parents of a lock one by one, so any empty znode may be one.
            let parent = parent_of(&create.path)
                .ok()
                .and_then(|path| self.lookup(path));
            parent.map_or(0, |parent| parent.children.into())
        } else {
            return 0;
        };
        let others = similar.saturating_sub(1);
        mutant!("leak-uses-the-reserve", others = 0);
        let is_container = create.kind == NodeKind::Container;
        let halving = if is_container {
            HALVING_CONTAINERS
        } else {
            HALVING_NODES
        };
        mutant!("siblings-limit-containers", halving = HALVING_NODES);
        // A crowd's third ephemerals stop short of the containers that locks need, and a leak of
        // containers leaves room for two ephemerals of each session.
        let eighths = if matches!(create.kind, NodeKind::Ephemeral(_)) {
            6
        } else if is_container {
            5
        } else {
            4
        };
        (reserve / 8 * eighths).saturating_mul(halving) / (halving + others)
    }
}

/// Whether the operation sets an ACL or a quota, which is how an operator stops a leak.
fn is_repair(txn: &Txn) -> bool {
    if let Txn::Create(CreateTxn { path, .. }) | Txn::SetData { path, .. } = txn {
        path.starts_with("/zookeeper/quota/")
    } else {
        matches!(txn, Txn::SetAcl { .. })
    }
}
