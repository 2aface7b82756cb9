//! Checks the tree's indexes and counters against its nodes.

use crate::Tree;
use crate::node::ROOT;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

impl Tree {
    /// Describes the counters that disagree with the nodes, for the simulator's oracles. Takes linear time. ACLs are
    /// not checked during a snapshot, which holds its own references to them.
    pub fn out_of_balance(&self) -> Vec<&'static str> {
        let mut lists = BTreeSet::from([self.nodes[ROOT].acl]);
        self.walk_below(ROOT, &mut |node| {
            lists.insert(node.acl);
        });
        let has_wrong_length = self.ephemerals.values().any(|owned| {
            let paths = owned.nodes.iter().map(|index| self.path_length(*index));
            paths.sum::<usize>() != owned.path_bytes
        });
        let checks = [
            (
                "access lists that no node has",
                self.snapshot.is_none() && self.acls.len() != lists.len(),
            ),
            ("lengths of ephemeral nodes that are gone", has_wrong_length),
            ("usage that no quota's nodes have", self.miscounts_a_quota()),
        ];
        checks
            .into_iter()
            .filter_map(|(description, failed)| failed.then_some(description))
            .collect()
    }
}
