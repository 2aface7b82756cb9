//! Checks the totals of the pending changes against their notes.

use super::{Note, Pending};
use zk_types::{Violated, Zxid, invariants};

impl Pending {
    /// `applied` is the tree's last transaction.
    pub(crate) fn check_invariants(&self, applied: Zxid, violated: &mut Violated) {
        let mut created = 0;
        let mut closing = 0;
        let mut growth = 0;
        let mut acl_nodes = 0;
        for (_, note) in &self.notes.list {
            match note {
                Note::EphemeralCreated(_) => created += 1,
                Note::Closing(_) => closing += 1,
                Note::Grown(bytes) => growth += bytes,
                Note::AclNodes(_, nodes) => acl_nodes += nodes,
                Note::Node(_) | Note::QuotaUsage(..) => {}
            }
        }
        invariants! { violated;
            "only unapplied changes are pending" =>
                self.notes.list.iter().all(|(zxid, _)| *zxid > applied),
            "pending ephemerals and closes equal a recount" =>
                self.created.values().flatten().count() == created
                    && self.closing.values().sum::<usize>() == closing,
            "pending growth equals a recount" =>
                self.memory.growth == growth
                    && self.memory.acl_nodes.values().sum::<i64>() == acl_nodes,
            "the sorted paths are those with notes" =>
                self.sorted.0.as_ref().is_none_or(|paths| paths.len() == self.nodes.len()),
            "without notes, nothing is pending" =>
                !self.is_empty() || self.nodes.is_empty() && self.usage.is_empty(),
        }
    }
}
