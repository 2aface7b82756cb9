//! The model's quotas and memory estimate, which it always counts from scratch.

use super::reference::{Model, ModelNode};
use std::collections::BTreeSet;
use zk_types::{Acl, ErrorCode, Perms};

/// A number of znodes, and the bytes of their data.
pub(super) type Usage = [i64; 2];

impl Model {
    /// How much more the quota that covers `path` allows. It is negative above a limit.
    pub(super) fn quota_room(&self, path: &str) -> Option<Usage> {
        let quota = self.covering(path)?;
        let (limits, used) = (self.quotas[quota], self.usage(quota));
        Some([limits[0] - used[0], limits[1] - used[1]])
    }

    pub(super) fn check_quota(&self, path: &str, change: Usage) -> Result<(), ErrorCode> {
        let mut measures = self.quota_room(path).into_iter().flatten().zip(change);
        if measures.any(|(room, change)| change != 0 && change > room) {
            return Err(ErrorCode::QuotaExceeded);
        }
        Ok(())
    }

    pub(super) fn write_quota_stats(&mut self) {
        for quota in self.quotas.keys() {
            let [count, bytes] = self.usage(quota);
            let stats = self.nodes.get_mut(&quota_node(quota, "stats")).unwrap();
            stats.data = Some(format!("count={count},bytes={bytes}").into());
        }
    }

    /// The memory estimate without [`Model::stats_bytes`], which a leader does not predict.
    pub(super) fn memory(&self) -> i64 {
        let mut acls: BTreeSet<&[Acl]> = self.nodes.values().map(|node| &*node.acl).collect();
        acls.remove(&[Acl::world(Perms::ALL)][..]);
        let entries = acls.iter().copied().flatten();
        let entries = entries.map(|entry| 128 + entry.scheme.len() + entry.id.len());
        let paths = self.nodes.keys().map(|path| 192 + path.len());
        let fixed = 256 * acls.len() + entries.chain(paths).sum::<usize>();
        let data: i64 = self.nodes.values().map(data_bytes).sum();
        i64::try_from(fixed).unwrap() + data - self.stats_bytes()
    }

    pub(super) fn stats_bytes(&self) -> i64 {
        let bytes = |quota: &&str| data_bytes(&self.nodes[&quota_node(quota, "stats")]);
        self.quotas.keys().map(bytes).sum()
    }

    /// Whether the request that began at `before` has grown the tree by more than there is room.
    pub(super) fn exceeds_memory(&self, before: &Model) -> bool {
        self.memory_room
            .is_some_and(|room| self.memory() - before.memory() > room.max(0))
    }

    /// Only the deepest quota counts a znode.
    fn covering(&self, path: &str) -> Option<&'static str> {
        self.quotas.keys().copied().rfind(|quota| {
            path.strip_prefix(quota)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        })
    }

    fn usage(&self, quota: &str) -> Usage {
        self.nodes
            .iter()
            .filter(|(path, _)| self.covering(path) == Some(quota))
            .fold([0, 0], |[count, bytes], (_, node)| {
                [count + 1, bytes + data_bytes(node)]
            })
    }
}

/// The path of a quota's `limits` or `stats` znode.
pub(super) fn quota_node(quota: &str, name: &str) -> String {
    format!("/zookeeper/quota{quota}/zookeeper_{name}")
}

pub(super) fn length(data: Option<&[u8]>) -> i64 {
    data.map_or(0, |data| data.len().try_into().unwrap())
}

pub(super) fn data_bytes(node: &ModelNode) -> i64 {
    length(node.data.as_deref())
}
