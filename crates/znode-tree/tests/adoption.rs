//! Importing Apache's fuzzy snapshots and logs.

use crate::support::*;
use proptest::prelude::*;
use std::assert_matches;

use std::collections::{BTreeSet, VecDeque};
use zk_types::{
    Acl, CreateCall, CreateOp, CreateTxn, NodeKind, Op, SessionId, StoredStat, Txn, TxnHeader,
    WallTime, Zxid,
};
use znode_tree::strategies::op;
use znode_tree::{Adoption, Before, Misfit, Tree, TreeConfig};

/// Whether an operation is one of Apache's.
fn is_apache(op: &Op<'_>) -> bool {
    if let Op::Multi(parts) = op {
        return parts.iter().all(is_apache);
    }
    let is_keepers = |create: &CreateOp<'_>| create.call == CreateCall::IfNotExists;
    !matches!(op, Op::Keeper(_)) && !matches!(op, Op::Create(create) if is_keepers(create))
}

/// A server and its log.
struct Writer {
    server: Server,
    remaining: VecDeque<(i64, Op<'static>)>,
    log: Vec<(TxnHeader, Txn)>,
}

impl Writer {
    fn write(&mut self, count: usize) {
        for _ in 0..count {
            let Some((session, op)) = self.remaining.pop_front() else {
                return;
            };
            let identities = superuser();
            let requester = Sender::new(SessionId(session), &identities);
            self.server.now += 1;
            if self.server.prepare(&requester, &op).is_ok() {
                self.log.extend(self.server.queue.last().cloned());
                self.server.apply();
            }
        }
    }

    /// A node as it is now, with the paths of its children.
    #[expect(
        clippy::type_complexity,
        reason = "all parts of a node, to be compared"
    )]
    fn read(&self, wanted: &str) -> Option<(Option<Vec<u8>>, Vec<Acl>, StoredStat, Vec<String>)> {
        let mut found = None;
        self.server.tree.each_stored(&mut |node| {
            if node.path == wanted {
                let data = node.data.map(<[u8]>::to_vec);
                found = Some((data, node.acl.to_vec(), node.stat));
            }
        });
        let (data, acl, stat) = found?;
        let above = wanted.trim_end_matches('/');
        let names = self.server.names(wanted);
        let children = names.iter().map(|name| format!("{above}/{name}"));
        Some((data, acl, stat, children.collect()))
    }

    fn access_lists(&self) -> BTreeSet<Vec<Acl>> {
        let mut lists = BTreeSet::new();
        self.server.tree.each_stored(&mut |node| {
            lists.insert(node.acl.to_vec());
        });
        lists
    }
}

proptest! {
    #[test]
    fn a_fuzzy_snapshot_and_its_log_reproduce_the_tree(
        ops in prop::collection::vec((1..4_i64, op().prop_filter("Apache's", is_apache)), 0..80),
        before in 0..40_usize,
        between in prop::collection::vec(0..4_usize, 30),
    ) {
        let config = TreeConfig { extended_types: true, ..TreeConfig::new([5, 6]) };
        let mut writer = Writer {
            server: Server::with(config.clone()),
            remaining: ops.into(),
            log: Vec::new(),
        };
        writer.write(before);
        writer.log.clear();
        // Apache writes the ACL table first, and then each node as its traversal reaches it.
        let known = writer.access_lists();
        let mut adoption = Adoption::new(config);
        let mut open = vec![String::from("/")];
        let mut pauses = between.into_iter();
        while let Some(path) = open.pop() {
            if let Some((data, acl, stat, children)) = writer.read(&path) {
                let acl = known.contains(&acl).then_some(&*acl);
                adoption.add(&path, data.as_deref(), acl, &stat).unwrap();
                open.extend(children);
            }
            writer.write(pauses.next().unwrap_or(0));
        }
        writer.write(usize::MAX);
        for (header, txn) in &writer.log {
            adoption.replay(header, txn).unwrap();
        }
        let last = writer.server.tree.last_zxid();
        prop_assert_eq!(adoption.digest(), writer.server.tree.digest());
        let tree = adoption.finish(last, |_| true).unwrap();
        prop_assert_eq!(dump(&tree), dump(&writer.server.tree));
    }
}

fn header(session: SessionId, zxid: u64) -> TxnHeader {
    TxnHeader {
        session,
        cxid: 0,
        zxid: Zxid(zxid),
        time: WallTime(0),
    }
}

/// Imports every node of `tree` except `skip`.
fn imported(tree: &Tree, skip: &str) -> Adoption {
    let mut adoption = Adoption::new(TreeConfig::new([1, 2]));
    tree.each_stored(&mut |node| {
        if node.path != skip {
            let added = adoption.add(node.path, node.data, Some(node.acl), &node.stat);
            added.unwrap();
        }
    });
    adoption
}

#[test]
fn ephemerals_of_ended_sessions_are_removed() {
    let mut server = Server::new();
    server.write(&create("/mine", EPHEMERAL)).unwrap();
    server
        .write_as(&Sender::new(OTHER, &[]), &create("/other", EPHEMERAL))
        .unwrap();
    let finished = |adoption: Adoption| adoption.finish(Zxid(9), |session| session == ME).unwrap();
    let tree = finished(imported(&server.tree, ""));
    assert!(tree.stat("/mine").is_some() && tree.stat("/other").is_none());
    assert_eq!(tree.stat("/").unwrap().pzxid, Zxid(9));
    // Logs before 3.6 do not name the nodes of a closed session.
    let mut adoption = imported(&server.tree, "");
    let closed = Txn::CloseSession { paths: Vec::new() };
    adoption.replay(&header(ME, 9), &closed).unwrap();
    assert!(finished(adoption).stat("/mine").is_none());
}

#[test]
fn quotas_are_counted_and_missing_built_in_nodes_are_added() {
    let mut server = Server::new();
    for path in ["/a", "/a/b", "/zookeeper/quota/a"] {
        server.make(path);
    }
    let limits = "/zookeeper/quota/a/zookeeper_limits";
    server
        .write(&create_with(limits, "count=5,bytes=-1"))
        .unwrap();
    server.make("/zookeeper/quota/a/zookeeper_stats");
    let last = server.tree.last_zxid();
    let adoption = imported(&server.tree, "/zookeeper/config");
    let mut tree = adoption.finish(last, |_| true).unwrap();
    assert_eq!(dump(&tree), dump(&server.tree));
    assert_eq!(tree.quotas().next(), server.tree.quotas().next());
    // An imported tree can be snapshotted like any other.
    tree.begin_snapshot();
    assert_eq!(
        dump(&load(&tree.snapshot_chunk(1 << 20).unwrap())),
        dump(&tree)
    );
}

#[test]
fn a_log_with_every_transaction_needs_no_snapshot() {
    let created_as = |parent_cversion: i32, path: &str| {
        Txn::Create(CreateTxn {
            path: path.into(),
            data: None,
            acl: Acl::open().to_vec(),
            kind: NodeKind::Persistent,
            parent_cversion,
            with_stat: false,
        })
    };
    let created = |path: &str| created_as(1, path);
    let mut adoption = Adoption::without_snapshot(TreeConfig::new([1, 2]));
    for (zxid, path) in [(1, "/a"), (2, "/a/b")] {
        adoption.replay(&header(ME, zxid), &created(path)).unwrap();
    }
    let changed = Txn::SetData {
        path: "/x".into(),
        data: None,
        version: 1,
    };
    for txn in [created("/x/y"), changed] {
        let refused = adoption.replay(&header(ME, 3), &txn);
        assert_matches!(refused, Err(Misfit::Change(_)), "{txn:?}");
    }
    // The second child of a node whose first one was never created.
    let refused = adoption.replay(&header(ME, 3), &created_as(2, "/a/b/d"));
    assert_eq!(refused, Err(Misfit::Late("/a/b".into())));
    let tree = adoption.finish(Zxid(2), |_| true).unwrap();
    assert!(tree.stat("/a/b").is_some() && tree.stat("/zookeeper/quota").is_some());
}

#[test]
fn orphans_duplicates_and_invalid_paths_are_rejected() {
    let new = || Adoption::new(TreeConfig::new([1, 2]));
    let stat = StoredStat::default();
    let open = Acl::open();
    assert_eq!(
        new().add("/a", None, Some(&open), &stat),
        Err(Misfit::NoRoot)
    );
    assert_matches!(new().finish(Zxid(1), |_| true), Err(Misfit::NoRoot));
    let mut adoption = new();
    adoption.add("/", None, Some(&open), &stat).unwrap();
    adoption.add("/a", None, Some(&open), &stat).unwrap();
    for path in ["/", "/a", "/b/c", "", "/a/", "/a//b", "/a/."] {
        assert!(
            adoption.add(path, None, Some(&open), &stat).is_err(),
            "{path:?}"
        );
    }
    adoption.add("/b", None, None, &stat).unwrap();
    let unlisted = adoption.finish(Zxid(1), |_| true);
    assert_eq!(unlisted.unwrap_err(), Misfit::AccessList("/b".into()));
}

#[test]
fn children_come_in_pages_whatever_their_order_in_the_snapshot() {
    let mut adoption = Adoption::new(TreeConfig::new([1, 2]));
    let open = Acl::open();
    let nodes = [
        ("/", 0),
        ("/d", 1),
        ("/d/b", 3),
        ("/d/d", 5),
        ("/d/a", 2),
        ("/d/c", 4),
    ];
    for (path, czxid) in nodes {
        let stat = StoredStat {
            czxid: Zxid(czxid),
            ..StoredStat::default()
        };
        adoption.add(path, None, Some(&open), &stat).unwrap();
    }
    let tree = adoption.finish(Zxid(9), |_| true).unwrap();
    let mut listed = Vec::new();
    let mut before = None;
    loop {
        let page = tree.children_page("/d", &superuser(), before, 1).unwrap();
        listed.extend(page.names);
        let Some(zxid) = page.next else {
            break;
        };
        let name = listed[listed.len() - 1];
        before = Some(Before { zxid, name });
    }
    assert_eq!(listed, ["d", "c", "b", "a"]);
}
