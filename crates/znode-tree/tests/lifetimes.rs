//! The lifetimes of ephemeral, container and TTL nodes: `client-protocol.md` §6.6 to §6.8.

use crate::support::*;
use zk_types::{CreateCall, CreateOp, ErrorCode, Op, SessionId, Txn, WallTime, Zxid};
use znode_tree::{ChangeKind, ReapLimits, Refusal, Tree};

#[test]
fn closing_a_session_deletes_what_it_owns_and_nothing_else() {
    let mut server = Server::new();
    let other = Sender::new(OTHER, &[]);
    server.make("/p");
    server.write(&create("/p/mine", EPHEMERAL)).unwrap();
    server.write(&create("/top", EPHEMERAL)).unwrap();
    server
        .write_as(&other, &create("/p/other", EPHEMERAL))
        .unwrap();
    assert_eq!(server.stat("/top").ephemeral_owner, ME);
    assert_eq!(server.tree.ephemeral_count(), 3);
    server.changes.clear();
    assert_eq!(server.write(&Op::CloseSession), Ok(WriteOutcome::Done));
    assert_eq!(server.names("/p"), ["other"]);
    assert_eq!(server.names("/"), ["p", "zookeeper"]);
    assert_eq!(server.stat("/p").pzxid, Zxid(5));
    assert_eq!(server.stat("/").pzxid, Zxid(5));
    assert_eq!(
        server.tree.sessions_with_ephemerals().collect::<Vec<_>>(),
        [OTHER]
    );
    assert_eq!(
        server.changes,
        [
            (ChangeKind::Deleted, "/p/mine".into()),
            (ChangeKind::ChildrenChanged, "/p".into()),
            (ChangeKind::Deleted, "/top".into()),
            (ChangeKind::ChildrenChanged, "/".into()),
        ]
    );
}

#[test]
fn a_closing_session_takes_its_pending_ephemerals_with_it() {
    let mut server = Server::new();
    let me = Sender::new(ME, &[]);
    server.write(&create("/applied", EPHEMERAL)).unwrap();
    server.write(&create("/gone", EPHEMERAL)).unwrap();
    server.prepare(&me, &create("/pending", EPHEMERAL)).unwrap();
    server.prepare(&me, &delete("/gone", -1)).unwrap();
    server.prepare(&me, &create("/brief", EPHEMERAL)).unwrap();
    server.prepare(&me, &delete("/brief", -1)).unwrap();
    server.prepare(&me, &create("/brief", PERSISTENT)).unwrap();
    server.prepare(&me, &Op::CloseSession).unwrap();
    let (_, txn) = server.queue.last().unwrap();
    assert_eq!(
        *txn,
        Txn::CloseSession {
            paths: vec!["/applied".into(), "/pending".into()]
        }
    );
    assert_eq!(
        server.prepare(&me, &create("/late", EPHEMERAL)),
        Err(Refusal::Error(ErrorCode::SessionExpired))
    );
    let failed = server.prepare(
        &me,
        &Op::Multi(vec![
            create("/late", EPHEMERAL),
            create("/later", EPHEMERAL),
        ]),
    );
    let codes = vec![
        Some(ErrorCode::SessionExpired),
        Some(ErrorCode::RuntimeInconsistency),
    ];
    assert_eq!(failed, Err(Refusal::Multi(codes)));
    server.apply_all();
    assert_eq!(server.names("/"), ["brief", "zookeeper"]);
}

#[test]
fn a_session_may_be_closed_twice() {
    let mut server = Server::new();
    let me = Sender::new(ME, &[]);
    server.write(&create("/e", EPHEMERAL)).unwrap();
    server.prepare(&me, &Op::CloseSession).unwrap();
    server.prepare(&me, &Op::CloseSession).unwrap();
    assert_eq!(server.queue[1].1, Txn::CloseSession { paths: Vec::new() });
    server.apply();
    assert_eq!(
        server.prepare(&me, &create("/late", EPHEMERAL)),
        Err(Refusal::Error(ErrorCode::SessionExpired))
    );
    server.apply();
}

#[test]
fn a_new_session_changes_nothing_in_the_tree() {
    let mut server = Server::new();
    assert_eq!(
        server.write(&Op::CreateSession { timeout_ms: 4_000 }),
        Ok(WriteOutcome::Done)
    );
    assert_eq!(server.tree.last_zxid(), Zxid(1));
    assert_eq!(server.tree.digest(), 1_371_985_504);
    assert!(server.changes.is_empty());
}

#[test]
fn the_total_size_of_ephemeral_paths_per_session_is_limited() {
    let mut server = Server::new();
    let path = |at: usize| format!("/{at}{}", "n".repeat((1 << 20) - 3));
    for at in 10..42 {
        server.write(&create(&path(at), EPHEMERAL)).unwrap();
    }
    let refused = Err(Refusal::Error(ErrorCode::BadArguments));
    assert_eq!(server.write(&create("/e", EPHEMERAL)), refused);
    server.write(&create("/p", PERSISTENT)).unwrap();
    server.write(&delete(&path(10), -1)).unwrap();
    server.write(&create("/e", EPHEMERAL)).unwrap();
    server.write(&Op::CloseSession).unwrap();
    assert_eq!(server.tree.ephemeral_count(), 0);
}

#[test]
fn ephemerals_are_found_by_string_prefix() {
    let mut server = Server::new();
    server.make("/ab");
    for path in ["/a1", "/a2", "/ab/c", "/b"] {
        server.write(&create(path, EPHEMERAL)).unwrap();
    }
    let found = |prefix: &str| {
        let mut paths = Vec::new();
        server
            .tree
            .ephemerals_of(ME, prefix, &mut |path| paths.push(path.to_string()));
        paths.sort();
        paths
    };
    assert_eq!(found("/a"), ["/a1", "/a2", "/ab/c"]);
    assert_eq!(found("/ab/"), ["/ab/c"]);
    assert_eq!(found("/"), ["/a1", "/a2", "/ab/c", "/b"]);
    assert_eq!(found(" "), found(""));
    assert_eq!(found("").len(), 4);
}

fn due(tree: &Tree, now: i64, never_used_ms: Option<i64>) -> Vec<Box<str>> {
    tree.expired_containers(
        WallTime(now),
        ReapLimits {
            never_used_ms,
            count_max: 100,
        },
    )
}

#[test]
fn containers_and_ttl_nodes_report_no_owner() {
    let mut server = Server::with_ttl_nodes();
    server.write(&create("/c", CONTAINER)).unwrap();
    server.write(&create_ttl("/t", TTL, 100)).unwrap();
    for path in ["/c", "/t"] {
        assert_eq!(server.stat(path).ephemeral_owner, SessionId::NONE);
        server
            .write(&create(&format!("{path}/e"), EPHEMERAL))
            .unwrap();
    }
}

#[test]
fn a_container_is_a_container_whichever_opcode_made_it() {
    for call in [
        CreateCall::Create,
        CreateCall::Create2,
        CreateCall::Container,
    ] {
        for multi in [false, true] {
            let mut server = Server::new();
            let flags = if call == CreateCall::Container { 0 } else { 4 };
            let op = Op::Create(CreateOp {
                call,
                ..create_op("/c", flags)
            });
            server
                .write(&if multi { Op::Multi(vec![op]) } else { op })
                .unwrap();
            assert_eq!(*due(&server.tree, 9_000_000, Some(300_000)), ["/c".into()]);
            server.write(&delete_container("/c")).unwrap();
        }
    }
}

#[test]
fn create_container_with_the_sequential_flag_appends_a_suffix() {
    let mut server = Server::new();
    let op = CreateOp {
        call: CreateCall::Container,
        ..create_op("/c-", SEQUENTIAL)
    };
    let reply = server.write(&Op::Create(op)).unwrap();
    assert_eq!(reply.path(), "/c-0000000000");
    server.write(&delete_container("/c-0000000000")).unwrap();
}

#[test]
fn a_container_is_due_when_its_last_child_is_gone_or_it_never_had_one_for_long() {
    let mut server = Server::new();
    server.write(&create("/used", CONTAINER)).unwrap();
    server.write(&create("/new", CONTAINER)).unwrap();
    server.make("/used/x");
    assert!(due(&server.tree, 9_000_000, None).is_empty());
    server.write(&delete("/used/x", -1)).unwrap();
    assert_eq!(*due(&server.tree, 1_001, None), ["/used".into()]);
    assert_eq!(due(&server.tree, 301_000, Some(300_000)).len(), 1);
    assert_eq!(due(&server.tree, 301_001, Some(300_000)).len(), 2);
    let limits = ReapLimits {
        never_used_ms: Some(0),
        count_max: 1,
    };
    assert_eq!(
        server
            .tree
            .expired_containers(WallTime(9_000), limits)
            .len(),
        1
    );
}

#[test]
fn a_childless_ttl_node_is_due_once_unmodified_for_its_ttl() {
    let mut server = Server::with_ttl_nodes();
    server.write(&create_ttl("/t", TTL, 100)).unwrap();
    assert_eq!(
        server
            .write(&create_ttl("/t-", TTL_SEQUENTIAL, 100))
            .unwrap()
            .path(),
        "/t-0000000001"
    );
    assert!(due(&server.tree, 1_100, None).is_empty());
    assert_eq!(due(&server.tree, 1_101, None).len(), 2);
    server.now = 1_090;
    server.write(&set("/t", "", -1)).unwrap();
    assert_eq!(*due(&server.tree, 1_101, None), ["/t-0000000001".into()]);
    server.make("/t/x");
    assert_eq!(due(&server.tree, 9_000, None).len(), 1);
}

#[test]
fn a_pending_write_prevents_reaping() {
    let mut server = Server::with_ttl_nodes();
    let me = Sender::new(ME, &[]);
    server.write(&create("/c", CONTAINER)).unwrap();
    server.write(&create_ttl("/t", TTL, 100)).unwrap();
    server.now = 5_000;
    server.prepare(&me, &create("/c/x", PERSISTENT)).unwrap();
    server.prepare(&me, &set("/t", "", -1)).unwrap();
    assert_eq!(
        server.prepare(&me, &delete_container("/c")),
        Err(Refusal::Error(ErrorCode::NotEmpty))
    );
    assert_eq!(
        server.prepare(&me, &delete_container("/t")),
        Err(Refusal::Error(ErrorCode::BadVersion))
    );
}

#[test]
fn a_recreated_container_is_not_reaped() {
    let mut server = Server::new();
    let me = Sender::new(ME, &[]);
    server.write(&create("/c", CONTAINER)).unwrap();
    server.make("/c/x");
    server.write(&delete("/c/x", -1)).unwrap();
    // The reaper picks the path twice before the first deletion is applied, and a client recreates
    // it in between.
    server.prepare(&me, &delete_container("/c")).unwrap();
    server.prepare(&me, &create("/c", CONTAINER)).unwrap();
    assert_eq!(
        server.prepare(&me, &delete_container("/c")),
        Err(Refusal::Error(ErrorCode::BadVersion))
    );
}
