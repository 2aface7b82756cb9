//! The effects of writes on nodes: `client-protocol.md` §6.

use crate::support::*;
use zk_types::{
    Acl, CreateOp, CreateTxn, ErrorCode, Identity, NodeKind, Op, Perms, SessionId, Stat, Txn,
    TxnHeader, WallTime, Zxid,
};
use znode_tree::{ChangeKind, Refusal, Tree};

const ZERO: Stat = Stat {
    czxid: Zxid(0),
    mzxid: Zxid(0),
    ctime: WallTime(0),
    mtime: WallTime(0),
    version: 0,
    cversion: 0,
    aversion: 0,
    ephemeral_owner: SessionId::NONE,
    data_length: 0,
    num_children: 0,
    pzxid: Zxid(0),
};

#[test]
fn the_fresh_tree_is_the_documented_one() {
    let server = Server::new();
    assert_eq!(
        server.stat("/"),
        Stat {
            cversion: -1,
            num_children: 1,
            ..ZERO
        }
    );
    assert_eq!(
        server.stat("/zookeeper"),
        Stat {
            cversion: -2,
            num_children: 2,
            ..ZERO
        }
    );
    assert_eq!(server.stat("/zookeeper/quota"), ZERO);
    assert_eq!(
        server.stat("/zookeeper/config"),
        Stat {
            aversion: -1,
            ..ZERO
        }
    );
    for path in ["/", "/zookeeper", "/zookeeper/quota"] {
        assert_eq!(
            server.tree.acl_of(path).unwrap()[..],
            [Acl::world(Perms::ALL)]
        );
    }
    assert_eq!(
        server.tree.acl_of("/zookeeper/config").unwrap()[..],
        [Acl::world(Perms::READ)]
    );
    assert_eq!(server.tree.digest(), 1_371_985_504);
    assert_eq!(server.tree.node_count(), 4);
    assert_eq!(server.tree.approximate_data_size(), 44);
    assert_eq!(server.tree.acl_count(), 2);
    assert_eq!(server.tree.get_data("/", &[]).unwrap().0.unwrap().len(), 0);
}

#[test]
fn the_config_node_is_set_without_a_transaction() {
    let mut server = Server::new();
    let mut changes = Vec::new();
    server.tree.set_config(
        b"version=1",
        Zxid(0x1_0000_0000),
        WallTime(5),
        &mut |change| {
            changes.push((change.kind, change.path.to_string()));
        },
    );
    let stat = server.stat("/zookeeper/config");
    assert_eq!(
        (stat.version, stat.mzxid, stat.mtime),
        (-1, Zxid(0x1_0000_0000), WallTime(5))
    );
    assert_eq!(stat.data_length, 9);
    assert_eq!(
        changes,
        [(ChangeKind::DataChanged, "/zookeeper/config".into())]
    );
    assert_eq!(server.tree.last_zxid(), Zxid::ZERO);
    assert_eq!(server.tree.digest(), 1_371_985_504);
    assert_eq!(server.tree.approximate_data_size(), 53);
}

#[test]
fn create_sets_the_stat_of_the_node_and_its_parent() {
    let mut server = Server::new();
    server.make("/a");
    server.now = 2_000;
    let reply = server.write(&create_with("/a/b", "data")).unwrap();
    let expected = Stat {
        czxid: Zxid(2),
        mzxid: Zxid(2),
        pzxid: Zxid(2),
        ctime: WallTime(2_000),
        mtime: WallTime(2_000),
        data_length: 4,
        ..ZERO
    };
    assert_eq!(reply.stat(), expected);
    assert_eq!(server.stat("/a/b"), expected);
    let parent = server.stat("/a");
    assert_eq!((parent.cversion, parent.num_children), (1, 1));
    assert_eq!(
        (parent.czxid, parent.mzxid, parent.pzxid),
        (Zxid(1), Zxid(1), Zxid(2))
    );
    assert_eq!((parent.mtime, parent.version), (WallTime(1_000), 0));
    assert_eq!(server.stat("/").cversion, 0);
}

#[test]
fn delete_updates_the_stat_of_the_parent() {
    let mut server = Server::new();
    server.make("/a");
    server.make("/a/b");
    server.write(&delete("/a/b", 0)).unwrap();
    let parent = server.stat("/a");
    assert_eq!(
        (parent.cversion, parent.num_children, parent.pzxid),
        (2, 0, Zxid(3))
    );
    assert_eq!(parent.mzxid, Zxid(1));
    assert_eq!(server.tree.exists("/a/b", &[]), Err(ErrorCode::NoNode));
}

#[test]
fn set_data_updates_the_stat_even_if_the_data_is_equal() {
    let mut server = Server::new();
    server.write(&create_with("/a", "x")).unwrap();
    server.now = 3_000;
    let stat = server.write(&set("/a", "x", 0)).unwrap().stat();
    assert_eq!(
        (stat.version, stat.mzxid, stat.mtime),
        (1, Zxid(2), WallTime(3_000))
    );
    assert_eq!(
        (stat.czxid, stat.ctime, stat.pzxid),
        (Zxid(1), WallTime(1_000), Zxid(1))
    );
    assert_eq!(server.stat("/a"), stat);
}

#[test]
fn set_acl_changes_only_aversion_in_the_stat() {
    let mut server = Server::new();
    server.make("/a");
    let before = server.stat("/a");
    server.now = 3_000;
    let reply = server
        .write(&set_acl("/a", &[acl(1, "world", "anyone")], 0))
        .unwrap();
    assert_eq!(
        reply.stat(),
        Stat {
            aversion: 1,
            ..before
        }
    );
    assert_eq!(
        server.tree.acl_of("/a").unwrap()[..],
        [acl(1, "world", "anyone")]
    );
}

#[test]
fn null_and_empty_data_are_different() {
    let mut server = Server::new();
    let null = Op::Create(CreateOp {
        data: None,
        ..create_op("/null", PERSISTENT)
    });
    assert_eq!(server.write(&null).unwrap().stat().data_length, 0);
    server.make("/empty");
    let data = |server: &Server, path: &str| {
        server
            .tree
            .get_data(path, &[])
            .unwrap()
            .0
            .map(|data| data.to_vec())
    };
    assert_eq!(data(&server, "/null"), None);
    assert_eq!(data(&server, "/empty"), Some(Vec::new()));
    let path = Some("/empty".into());
    server
        .write(&Op::SetData {
            path,
            data: None,
            version: -1,
        })
        .unwrap();
    assert_eq!(data(&server, "/empty"), None);
}

#[test]
fn the_built_in_nodes_are_ordinary_but_for_deletion() {
    let mut server = Server::new();
    assert_eq!(
        server.write(&set("/", "root", 0)).unwrap().stat().version,
        1
    );
    server.write(&set("/zookeeper", "x", 0)).unwrap();
    server.make("/zookeeper/foo");
    assert_eq!(server.names("/zookeeper"), ["config", "foo", "quota"]);
}

#[test]
fn a_pipelined_acl_of_the_root_is_seen_by_the_next_creation() {
    let mut server = Server::new();
    let me = Sender::new(ME, &[]);
    server
        .prepare(&me, &set_acl("/", &[acl(1, "world", "anyone")], -1))
        .unwrap();
    assert_eq!(
        server.prepare(&me, &create("/a", PERSISTENT)),
        Err(Refusal::Error(ErrorCode::NoAuth))
    );
}

#[test]
fn the_counter_of_sequential_names_counts_every_creation_and_no_deletion() {
    let mut server = Server::new();
    server.make("/p");
    for name in ["a", "b", "c", "d", "e"] {
        server.make(&format!("/p/{name}"));
    }
    server.write(&delete("/p/a", -1)).unwrap();
    assert_eq!(server.stat("/p").cversion, 6);
    assert_eq!(
        server.write(&create("/p/s-", SEQUENTIAL)).unwrap().path(),
        "/p/s-0000000005"
    );
    assert_eq!(
        server
            .write(&create("/p/t-", EPHEMERAL_SEQUENTIAL))
            .unwrap()
            .path(),
        "/p/t-0000000006"
    );
}

#[test]
fn pipelined_sequential_creations_see_each_other() {
    let mut server = Server::new();
    let me = Sender::new(ME, &[]);
    server.prepare(&me, &create("/p", PERSISTENT)).unwrap();
    for _ in 0..3 {
        server.prepare(&me, &create("/p/s-", SEQUENTIAL)).unwrap();
    }
    for _ in 0..4 {
        server.apply();
    }
    assert_eq!(
        server.names("/p"),
        ["s-0000000000", "s-0000000001", "s-0000000002"]
    );
}

#[test]
fn sequential_creates_are_rejected_after_the_last_number() {
    let mut server = Server::new();
    server.make("/p");
    let txn = Txn::Create(CreateTxn {
        path: "/p/x".into(),
        data: None,
        acl: vec![Acl::world(Perms::ALL)],
        kind: NodeKind::Persistent,
        parent_cversion: i32::MAX - 1,
        with_stat: false,
    });
    let header = TxnHeader {
        session: ME,
        cxid: 0,
        zxid: Zxid(server.next),
        time: WallTime(server.now),
    };
    server.next += 1;
    server.tree.apply(&header, &txn, &mut |_| {});
    let (next, requester) = (create("/p/s-", SEQUENTIAL), Sender::new(ME, &[]));
    let (rejected, code) = (
        Refusal::Error(ErrorCode::BadArguments),
        ErrorCode::BadArguments,
    );
    // Earlier parts of a multi count, and so do pending creates.
    let three = server.prepare(&requester, &Op::Multi(vec![next.clone(); 3]));
    assert_eq!(three, Err(Refusal::Multi(vec![None, None, Some(code)])));
    server.prepare(&requester, &next).unwrap();
    server.prepare(&requester, &next).unwrap();
    assert_eq!(server.prepare(&requester, &next), Err(rejected));
    server.apply_all();
    server.make("/p/y");
    server.rejects(&next, code);
    server.rejects(&create("/p/s-", SEQUENTIAL | EPHEMERAL), code);
    assert_eq!(
        server.names("/p"),
        ["s-2147483646", "s-2147483647", "x", "y"]
    );
}

#[test]
fn a_parent_is_reported_once_half_of_its_sequence_numbers_are_used() {
    for (age, left) in [
        ((1 << 30) - 2, None),
        ((1 << 30) - 1, Some(1 << 30)),
        (i32::MAX, Some(0)),
    ] {
        let mut server = Server::new();
        server.tree.age_root(age);
        server.write(&create("/s-", SEQUENTIAL)).unwrap();
        let high = server.pending().take_high_sequence();
        assert_eq!(server.tree.high_sequences(), high.as_slice());
        let start = high.map(|it| it.to_string().split(" of ").next().unwrap().to_owned());
        assert_eq!(start, left.map(|left| format!("/ has {left}")));
        server.make("/plain");
        assert_eq!(server.pending().take_high_sequence(), None);
    }
}

#[test]
fn versions_wrap_around_and_skip_the_number_that_means_any() {
    for (before, after) in [(i32::MAX, i32::MIN), (-2, 0)] {
        let mut server = Server::new();
        server.make("/a");
        let open = [acl(31, "world", "anyone")];
        let aged = [
            Txn::SetData {
                path: "/a".into(),
                data: None,
                version: before,
            },
            Txn::SetAcl {
                path: "/a".into(),
                acl: vec![Acl::world(Perms::ALL)],
                version: before,
            },
        ];
        for txn in aged {
            let header = TxnHeader {
                session: ME,
                cxid: 0,
                zxid: Zxid(server.next),
                time: WallTime(server.now),
            };
            server.next += 1;
            server.tree.apply(&header, &txn, &mut |_| {});
        }
        server.write(&set("/a", "x", before)).unwrap();
        server.write(&set_acl("/a", &open, before)).unwrap();
        let stat = server.stat("/a");
        assert_eq!((stat.version, stat.aversion), (after, after));
    }
}

#[test]
fn changes_are_reported_in_notification_order() {
    let mut server = Server::new();
    let ops = vec![
        create("/a", PERSISTENT),
        create("/a/b", PERSISTENT),
        set("/a/b", "x", 0),
        delete("/a/b", 1),
        check("/a", 0),
    ];
    server.write(&Op::Multi(ops)).unwrap();
    server
        .write(&set_acl("/a", &[acl(31, "world", "anyone")], 0))
        .unwrap();
    assert_eq!(
        server.changes,
        [
            (ChangeKind::Created, "/a".into()),
            (ChangeKind::ChildrenChanged, "/".into()),
            (ChangeKind::Created, "/a/b".into()),
            (ChangeKind::ChildrenChanged, "/a".into()),
            (ChangeKind::DataChanged, "/a/b".into()),
            (ChangeKind::Deleted, "/a/b".into()),
            (ChangeKind::ChildrenChanged, "/a".into()),
        ]
    );
}

#[test]
fn a_change_carries_the_acl_for_checking_watchers() {
    let mut server = Server::new();
    let own = [acl(31, "digest", "u:h")];
    let me = Sender::new(ME, &[]);
    server.prepare(&me, &create_acl("/a", &own)).unwrap();
    server.prepare(&me, &delete("/a", -1)).unwrap();
    for (kind, (header, txn)) in [ChangeKind::Created, ChangeKind::Deleted]
        .into_iter()
        .zip(&server.queue)
    {
        let mut seen = Vec::new();
        server.tree.apply(header, txn, &mut |change| {
            seen.push((change.kind, change.acl.to_vec()));
        });
        assert_eq!(
            seen,
            [
                (kind, own.to_vec()),
                (ChangeKind::ChildrenChanged, vec![Acl::world(Perms::ALL)]),
            ]
        );
    }
}

#[test]
#[should_panic(expected = "is applied after")]
fn a_zxid_is_never_applied_twice() {
    let mut server = Server::new();
    server.make("/a");
    let header = TxnHeader {
        session: ME,
        cxid: 0,
        zxid: Zxid(1),
        time: WallTime(0),
    };
    server
        .tree
        .apply(&header, &Txn::CreateSession { timeout_ms: 1 }, &mut |_| {});
}

#[test]
fn names_of_any_length_and_script_are_kept() {
    let mut server = Server::new();
    let long = "/".to_string() + &"ü".repeat(500);
    for path in [
        "/a b",
        "/...",
        "/é中",
        "/a",
        "/1234567890123456789012",
        long.as_str(),
    ] {
        server.make(path);
        assert!(server.tree.exists(path, &[]).is_ok(), "{path}");
    }
    assert_eq!(server.names("/").len(), 7);
    assert!(server.names("/").contains(&"ü".repeat(500)));
}

#[test]
fn readers_on_many_threads_may_share_a_tree() {
    fn is_shareable<T: Send + Sync>() {}
    is_shareable::<Tree>();
    is_shareable::<znode_tree::Pending>();
}

#[test]
fn a_create_without_parent_cversion_increments_the_counter() {
    let mut server = Server::new();
    let txn = Txn::Create(CreateTxn {
        path: "/old".into(),
        data: None,
        acl: vec![Acl::world(Perms::ALL)],
        kind: NodeKind::Persistent,
        parent_cversion: -1,
        with_stat: false,
    });
    let header = TxnHeader {
        session: ME,
        cxid: 0,
        zxid: Zxid(1),
        time: WallTime(1),
    };
    server.tree.apply(&header, &txn, &mut |_| {});
    server.next = 2;
    assert_eq!(
        server.write(&create("/s-", SEQUENTIAL)).unwrap().path(),
        "/s-0000000001"
    );
}

#[test]
fn listings_check_the_acl_of_each_child() {
    let mut server = Server::new();
    server.make("/d");
    for at in 0..4 {
        let mut op = create_op(&format!("/d/{at}"), PERSISTENT);
        if at % 2 == 1 {
            op.acl = raw(&[acl(Perms::READ.0, "digest", "a:b")]);
        }
        server.write(&Op::Create(op)).unwrap();
    }
    let readable = |identities: &[Identity]| {
        let mut reader = server.tree.reader(identities);
        let (children, _) = server.tree.children_in_full("/d", identities).unwrap();
        let mut names: Vec<&str> = children
            .filter(|&child| reader.may_read(child))
            .map(|child| child.name())
            .collect();
        names.sort_unstable();
        names.concat()
    };
    assert_eq!(readable(&[]), "02");
    assert_eq!(readable(&[identity("digest", "a:b")]), "0123");
    let mut paths = Vec::new();
    let mut each = |path| {
        paths.push(path);
        true
    };
    server.tree.descendants("/d", &[], &mut each).unwrap();
    paths.sort();
    assert_eq!(paths, ["/d/0", "/d/2"]);
}

#[test]
fn only_the_super_user_creates_markers_of_a_restore() {
    let mut server = Server::new();
    let identities = superuser();
    let admin = Sender::new(zk_types::SessionId(1), &identities);
    for path in ["/zookeeper/restoring", "/zookeeper/restoring/%2Fapp"] {
        server.rejects(&create(path, 0), ErrorCode::NoAuth);
        server.write_as(&admin, &create(path, 0)).unwrap();
    }
    server.make("/zookeeper/restoring2");
}

#[test]
fn only_the_caller_can_refuse_a_session_whose_close_is_applied() {
    let (mut server, lock) = (Server::new(), create("/lock", EPHEMERAL));
    server
        .prepare(&Sender::new(ME, &[]), &Op::CloseSession)
        .unwrap();
    server.rejects(&lock, ErrorCode::SessionExpired);
    server.apply_all();
    server.rejects_as(&expired_session(ME), &lock, ErrorCode::SessionExpired);
    server.write(&lock).unwrap();
    assert_eq!(server.stat("/lock").ephemeral_owner, ME);
}
