//! Exposes the nodes' persistent fields, for export to Apache ZooKeeper's files.

use crate::node::ROOT;
use crate::preorder::Preorder;
use crate::{AccessList, Tree};
use zk_types::{NodeKind, StoredStat};

/// A node with its persistent fields.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct StoredNode<'t> {
    /// Its path.
    pub path: &'t str,
    /// Its data.
    pub data: Option<&'t [u8]>,
    /// Its ACL.
    pub acl: &'t AccessList,
    /// Its metadata.
    pub stat: StoredStat,
}

/// Exports.
#[doc(hidden)]
impl Tree {
    /// Whether the tree has any TTL node.
    pub fn has_ttl_nodes(&self) -> bool {
        let mut found = false;
        self.walk_below(ROOT, &mut |node| {
            found |= matches!(node.kind(), NodeKind::Ttl(_));
        });
        found
    }

    /// Whether any node's ACL has an entry of this scheme.
    pub fn has_acl_of_scheme(&self, scheme: &str) -> bool {
        let has_scheme = |acl| self.acls.get(acl).iter().any(|it| it.scheme == scheme);
        let mut found = has_scheme(self.nodes[ROOT].acl);
        self.walk_below(ROOT, &mut |node| found = found || has_scheme(node.acl));
        found
    }

    /// Calls `each` with every node: the root first, parents before children.
    pub fn each_stored(&self, each: &mut dyn FnMut(StoredNode<'_>)) {
        let mut walk = Preorder::new(self, ROOT, ROOT);
        while let Some((at, path)) = walk.node() {
            let node = &self.nodes[at];
            each(StoredNode {
                path,
                data: node.data.as_deref(),
                acl: self.acls.get(node.acl),
                stat: StoredStat {
                    czxid: node.czxid,
                    mzxid: node.mzxid,
                    ctime: node.ctime,
                    mtime: node.mtime,
                    version: node.version,
                    cversion: node.cversion,
                    aversion: node.aversion,
                    owner: node.owner,
                    pzxid: node.pzxid,
                },
            });
            walk.advance(self);
        }
    }
}
