//! Quotas, written from `client-protocol.md` §6.9. The workloads never nest them.

use super::{Model, Node, code, split};
use std::rc::Rc;

/// The parent of the nodes that define quotas.
pub const QUOTAS: &str = "/zookeeper/quota";

const SOFT_KEYS: [&str; 2] = ["count=", "bytes="];
const HARD_KEYS: [&str; 2] = ["countHardLimit=", "byteHardLimit="];

/// A number of nodes, and of bytes.
pub(super) type Usage = [i64; 2];

/// A subtree's usage is beyond a limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Excess {
    pub root: String,
    /// Whether bytes are counted, and not nodes.
    pub is_bytes: bool,
    pub limit: i64,
    pub used: i64,
}

/// The subtree whose limits the node at `path` holds.
pub fn quota_of(path: &str) -> Option<&str> {
    path.strip_circumfix(QUOTAS, "/zookeeper_limits")
}

/// The path that a node below [`QUOTAS`] stands for.
pub(super) fn mirrored(path: &str) -> Option<&str> {
    path.strip_prefix(QUOTAS).filter(|it| it.starts_with('/'))
}

/// The subtree whose limits or usage the node at `path` holds.
pub(super) fn target(path: &str) -> Option<&str> {
    let (root, name) = split(mirrored(path)?)?;
    matches!(name, "zookeeper_limits" | "zookeeper_stats").then_some(root)
}

/// The value of a field such as `count=`. A negative one sets no limit.
fn limit(limits: &Node, key: &str) -> Option<i64> {
    let text = str::from_utf8(limits.data.as_deref()?).ok()?;
    let value = text.split([',', ';']).find_map(|it| it.strip_prefix(key))?;
    let value = value.trim_end_matches('=').parse().ok();
    value.filter(|limit| *limit >= 0)
}

/// `None` for the server's own znodes, which cannot have a quota.
pub(super) fn limits_path(root: &str) -> Option<String> {
    let is_reserved = root == "/zookeeper" || root.starts_with("/zookeeper/");
    (!is_reserved).then(|| format!("{QUOTAS}{root}/zookeeper_limits"))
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
    for (measure, key) in HARD_KEYS.into_iter().enumerate() {
        if let Some(limit) = limit(limits, key)
            && change[measure] != 0
            && used()[measure] + change[measure] > limit
        {
            return Err(code::QUOTA_EXCEEDED);
        }
    }
    Ok(())
}

impl Model {
    fn usage_at(&self, root: &str, zxid: u64) -> Usage {
        let below = self.within(format!("{root}/"), zxid).map(|(_, node)| node);
        usage(below.chain(self.node_at(root, zxid)))
    }

    /// The limits of `root` that the transaction `zxid` has passed. A hard limit hides a soft one.
    pub fn limits_passed(&self, root: &str, zxid: u64) -> Vec<Excess> {
        let Some(limits) = limits_path(root).and_then(|path| self.node_at(&path, zxid)) else {
            return Vec::new();
        };
        let (before, after) = (self.usage_at(root, zxid - 1), self.usage_at(root, zxid));
        let passed = |measure: usize| {
            let limit = limit(limits, HARD_KEYS[measure]).or(limit(limits, SOFT_KEYS[measure]))?;
            (before[measure]..after[measure])
                .contains(&limit)
                .then(|| Excess {
                    root: root.to_owned(),
                    is_bytes: measure == 1,
                    limit,
                    used: after[measure],
                })
        };
        (0..2).filter_map(passed).collect()
    }

    /// The node at `path` with the usage that servers write into it, if it belongs to a quota.
    pub fn usage_node(&self, path: &str, zxid: u64) -> Option<Node> {
        let root = path.strip_prefix(QUOTAS)?;
        let root = root.strip_suffix("/zookeeper_stats")?;
        self.node_at(&limits_path(root)?, zxid)?;
        let [count, bytes] = self.usage_at(root, zxid);
        Some(Node {
            data: Some(format!("count={count},bytes={bytes}").as_bytes().into()),
            ..self.node_at(path, zxid)?.clone()
        })
    }
}
