//! Loading snapshots whose nodes are out of order or inconsistent.

use super::damage::Damage;
use super::loader::Loader;
use super::node_record::NodeRecord;
use super::record::{self, FORMAT, Record};
use crate::TreeConfig;
use crate::node::{NO_NODE, NodeIndex};
use crate::tree::Tree;
use alloc::borrow::Cow;
use alloc::vec::Vec;
use zk_types::{Acl, Perms, WallTime, Zxid};

/// A node's slot, its parent's slot, its name and its child count.
type NodeSpec = (NodeIndex, NodeIndex, &'static str, u32);

fn load(nodes: &[NodeSpec], subtree: &str) -> Result<Tree, Damage> {
    let mut bytes = Vec::new();
    let head = Record::Head {
        format: FORMAT,
        zxid: Zxid(9),
        digest: 0,
        nodes: u64::try_from(nodes.len()).expect("a few"),
    };
    let entries = Cow::Owned(Vec::from([Acl::world(Perms::ALL)]));
    record::append(&mut bytes, &head);
    record::append(&mut bytes, &Record::Acl { id: 0, entries });
    for &(index, parent, name, children) in nodes {
        let node = NodeRecord {
            index,
            parent,
            name,
            data: None,
            acl: 0,
            children,
            czxid: Zxid(1),
            mzxid: Zxid(1),
            pzxid: Zxid(1),
            ctime: WallTime(0),
            mtime: WallTime(0),
            owner: 0,
            version: 0,
            cversion: 0,
            aversion: 0,
        };
        node.append(&mut bytes);
    }
    record::append(&mut bytes, &Record::End);
    let mut loader = Loader::new(TreeConfig::new([1, 2])).only(subtree);
    let loaded = loader.push(&bytes).and_then(|()| loader.finish());
    loaded.map_err(|error| error.damage)
}

#[test]
fn parent_links_are_resolved_or_the_error_is_reported() {
    let root = |children| (0, NO_NODE, "", children);
    // `Damage::Digest` means that the structure is valid: the digest is checked later, and is
    // always wrong here.
    let cases: [(&[NodeSpec], Damage); 14] = [
        (&[], Damage::NodeCount),
        (&[root(1), (1, 0, "a", 0)], Damage::Digest),
        (&[root(1), (1, 2, "c", 0), (2, 0, "p", 1)], Damage::Digest),
        (
            &[root(1), (1, 5, "x", 1), (3, 1, "y", 0), (5, 0, "p", 1)],
            Damage::Digest,
        ),
        (
            &[root(1), (1, 2, "x", 0), (2, 3, "y", 1), (3, 0, "z", 1)],
            Damage::Digest,
        ),
        (
            &[
                root(1),
                (1, 5, "x", 1),
                (2, 4, "y", 0),
                (4, 1, "z", 1),
                (5, 0, "p", 1),
            ],
            Damage::Digest,
        ),
        (&[root(0), (1, 1, "a", 1)], Damage::Cycle),
        (&[root(0), (1, 2, "a", 1), (2, 1, "b", 1)], Damage::Cycle),
        (&[root(1), (1, 7, "a", 0)], Damage::Parent),
        (&[root(2), (1, 0, "a", 0)], Damage::Children),
        (&[root(0), (1, 0, "a", 0)], Damage::Children),
        (&[root(1), (1, 0, "a", 1), (2, 0, "b", 0)], Damage::Children),
        (
            &[root(2), (1, 0, "a", 0), (2, 0, "a", 0)],
            Damage::Duplicate,
        ),
        (
            &[root(1), (1, 3, "a", 0), (2, 3, "a", 0), (3, 0, "p", 2)],
            Damage::Duplicate,
        ),
    ];
    for (nodes, damage) in cases {
        assert_eq!(load(nodes, "/").map(|_| ()), Err(damage), "{nodes:?}");
        for subtree in ["/a", "/p/x", "/none"] {
            let found = load(nodes, subtree).expect_err("the digest is wrong");
            // A parent that was dropped looks like one that is missing.
            let is_link = matches!(damage, Damage::Cycle | Damage::Children);
            assert!(
                found == damage || is_link && found == Damage::Parent,
                "{nodes:?}: {found:?}"
            );
        }
    }
}
