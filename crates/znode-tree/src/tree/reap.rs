//! Finds the containers and TTL nodes that are due for deletion.
//!
//! Only childless nodes can be due, and they are indexed by deadline. A search therefore takes time
//! proportional to its result, not to the number of containers.

use super::Tree;
use crate::node::{Node, NodeIndex};
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::RangeInclusive;
use zk_types::{NodeKind, WallTime};

/// The parameters of [`Tree::expired_containers`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReapLimits {
    /// Milliseconds after which a container that never had a child is due; `None` for never.
    pub never_used_ms: Option<i64>,
    /// The maximum number of paths to return.
    pub count_max: usize,
}

/// The childless container and TTL nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reapable(BTreeSet<(Due, NodeIndex)>);

/// When a childless node may be deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Due {
    /// At once: a container whose last child is gone.
    Emptied,
    /// After this time: a TTL node.
    After(WallTime),
    /// Some time after its last change: a container that never had a child.
    Unused(WallTime),
}

impl Due {
    /// `None` unless the node is a childless container or TTL node.
    fn of(node: &Node) -> Option<Due> {
        if node.children > 0 {
            return None;
        }
        match node.kind() {
            NodeKind::Container if node.cversion != 0 => Some(Due::Emptied),
            NodeKind::Container => Some(Due::Unused(node.mtime)),
            NodeKind::Ttl(ttl_ms) => {
                Some(Due::After(WallTime(node.mtime.0.saturating_add(ttl_ms))))
            }
            NodeKind::Persistent | NodeKind::Ephemeral(_) => None,
        }
    }
}

impl Reapable {
    /// Indexes the node in its current state, if it can become due.
    pub(crate) fn insert(&mut self, index: NodeIndex, node: &Node) {
        if let Some(due) = Due::of(node) {
            self.0.insert((due, index));
        }
    }

    /// Removes a node from the index. Call this before changing the node.
    pub(crate) fn remove(&mut self, index: NodeIndex, node: &Node) {
        if let Some(due) = Due::of(node) {
            assert!(self.0.remove(&(due, index)), "reapable nodes are indexed");
        }
    }

    fn within(&self, range: RangeInclusive<Due>) -> impl Iterator<Item = NodeIndex> + '_ {
        let (first, last) = range.into_inner();
        self.0
            .range((first, NodeIndex::MIN)..=(last, NodeIndex::MAX))
            .map(|(_, index)| *index)
    }
}

/// # Optional: container and TTL nodes
impl Tree {
    /// The paths of container and TTL nodes that are due at `now`, for `DeleteContainer`: first
    /// the containers that were used, then by when they became due.
    ///
    /// Nothing else deletes these nodes, so the leader calls this regularly. It prepares each
    /// `DeleteContainer` with the session [`SessionId::NONE`](crate::SessionId::NONE), and ignores
    /// a refusal: the node is in use again.
    ///
    /// The time is proportional to the number of returned paths. Source: `client-protocol.md` §6.7
    /// and §6.8.
    pub fn expired_containers(&self, now: WallTime, limits: ReapLimits) -> Vec<Box<str>> {
        const EARLIEST: WallTime = WallTime(i64::MIN);
        let before = |at: i64| at.checked_sub(1).map(WallTime);
        let emptied = self.reapable.within(Due::Emptied..=Due::Emptied);
        let expired = before(now.0).map(|last| Due::After(EARLIEST)..=Due::After(last));
        let unused = limits
            .never_used_ms
            .and_then(|ms| before(now.0.saturating_sub(ms)))
            .map(|last| Due::Unused(EARLIEST)..=Due::Unused(last));
        let later = [expired, unused].into_iter().flatten();
        emptied
            .chain(later.flat_map(|range| self.reapable.within(range)))
            .take(limits.count_max)
            .map(|index| self.path_of(index).into_boxed_str())
            .collect()
    }
}
