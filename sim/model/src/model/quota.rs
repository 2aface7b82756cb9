//! Quotas, written from `client-protocol.md` §6.9. The workloads never nest them.

use super::{Model, Node, code};
use std::rc::Rc;

/// The parent of the nodes that define quotas.
pub const QUOTAS: &str = "/zookeeper/quota";

/// A number of nodes, and of bytes.
pub(super) type Usage = [i64; 2];

pub(super) fn limits_path(root: &str) -> String {
    format!("{QUOTAS}{root}/zookeeper_limits")
}

pub(super) fn length(data: Option<&Rc<[u8]>>) -> i64 {
    i64::try_from(data.map_or(0, |data| data.len())).expect("small data")
}

pub(super) fn usage<'n>(nodes: impl Iterator<Item = &'n Node>) -> Usage {
    nodes.fold([0, 0], |[count, bytes], node| {
        [count + 1, bytes + length(node.data.as_ref())]
    })
}

/// Fails if the node count or the byte count changes, and then exceeds its hard limit.
pub(super) fn check(limits: &Node, used: impl Fn() -> Usage, change: Usage) -> Result<(), i32> {
    let text = str::from_utf8(limits.data.as_deref().unwrap_or_default()).unwrap_or_default();
    let keys = ["countHardLimit=", "byteHardLimit="];
    for (measure, key) in keys.into_iter().enumerate() {
        let mut parts = text.split([',', ';']);
        let limit = parts.find_map(|part| part.strip_prefix(key)?.parse::<i64>().ok());
        if let Some(limit @ 0..) = limit
            && change[measure] != 0
            && used()[measure] + change[measure] > limit
        {
            return Err(code::QUOTA_EXCEEDED);
        }
    }
    Ok(())
}

impl Model {
    /// The node at `path` with the usage that servers write into it, if it belongs to a quota.
    pub fn usage_node(&self, path: &str, zxid: u64) -> Option<Node> {
        let root = path.strip_prefix(QUOTAS)?;
        let root = root.strip_suffix("/zookeeper_stats")?;
        self.node_at(&limits_path(root), zxid)?;
        let below = self.within(format!("{root}/"), zxid).map(|(_, node)| node);
        let [count, bytes] = usage(below.chain(self.node_at(root, zxid)));
        Some(Node {
            data: Some(format!("count={count},bytes={bytes}").as_bytes().into()),
            ..self.node_at(path, zxid)?.clone()
        })
    }
}
