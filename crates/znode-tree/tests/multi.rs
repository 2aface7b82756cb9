//! Multi requests: `client-protocol.md` §9.

use crate::support::*;
use std::assert_matches;
use zk_types::{CreateCall, CreateOp, ErrorCode, KeeperOp, Op, SessionId, Zxid};
use znode_tree::Refusal;

fn multi(ops: Vec<Op<'static>>) -> Op<'static> {
    Op::Multi(ops)
}

fn call(call: CreateCall, path: &str, flags: i32) -> Op<'static> {
    Op::Create(CreateOp {
        call,
        ..create_op(path, flags)
    })
}

#[test]
fn each_operation_sees_the_ones_before_it() {
    let mut server = Server::new();
    let reply = server
        .write(&multi(vec![
            create("/m", PERSISTENT),
            call(CreateCall::Create2, "/m/c", PERSISTENT),
            set("/m", "x", 0),
            check("/m", 1),
            delete("/m/c", 0),
            create("/m/c", PERSISTENT),
            create("/m/s", SEQUENTIAL),
        ]))
        .unwrap();
    let WriteOutcome::Multi(parts) = reply else {
        panic!("{reply:?}")
    };
    assert_eq!(parts[0].path(), "/m");
    assert_eq!(parts[0].stat().num_children, 0);
    let stat = parts[2].stat();
    assert_eq!((stat.version, stat.cversion, stat.num_children), (1, 1, 1));
    assert_eq!(
        (&parts[3], &parts[4]),
        (&WriteOutcome::Done, &WriteOutcome::Done)
    );
    assert_eq!(parts[6].path(), "/m/s0000000002");
    assert_eq!(server.names("/m"), ["c", "s0000000002"]);
    assert_eq!(server.stat("/m/c").czxid, Zxid(1));
    assert_eq!(server.stat("/m").cversion, 4);
}

#[test]
fn a_failed_multi_returns_a_code_per_operation() {
    let mut server = Server::new();
    server.make("/a");
    let ops = vec![create("/b", PERSISTENT), check("/a", 7), delete("/a", -1)];
    let codes = vec![
        None,
        Some(ErrorCode::BadVersion),
        Some(ErrorCode::RuntimeInconsistency),
    ];
    assert_eq!(server.write(&multi(ops)), Err(Refusal::Multi(codes)));
}

#[test]
fn a_failed_multi_leaves_nothing_behind() {
    let mut server = Server::new();
    let me = Sender::new(ME, &[]);
    server.make("/p");
    server.prepare(&me, &create("/p/s", SEQUENTIAL)).unwrap();
    let ops = vec![
        create("/p/s", SEQUENTIAL),
        create("/p/e", EPHEMERAL),
        set("/p", "x", 0),
        delete("/p/s0000000000", -1),
        check("/none", 0),
    ];
    let refused = server.prepare(&me, &multi(ops));
    assert_matches!(refused, Err(Refusal::Multi(_)));
    server.prepare(&me, &create("/p/s", SEQUENTIAL)).unwrap();
    server.prepare(&me, &set("/p", "y", 0)).unwrap();
    server.prepare(&me, &Op::CloseSession).unwrap();
    server.apply_all();
    assert_eq!(server.names("/p"), ["s0000000000", "s0000000001"]);
    assert_eq!(server.tree.last_zxid(), Zxid(5));
}

#[test]
fn an_ephemeral_created_in_the_same_multi_may_not_have_children() {
    let mut server = Server::new();
    let ops = vec![create("/e", EPHEMERAL), create("/e/x", PERSISTENT)];
    let codes = vec![None, Some(ErrorCode::NoChildrenForEphemerals)];
    assert_eq!(server.write(&multi(ops)), Err(Refusal::Multi(codes)));
}

#[test]
fn an_empty_multi_still_checks_the_session() {
    let mut server = Server::new();
    let expired = expired_session(SessionId(9));
    server.rejects_as(&expired, &multi(Vec::new()), ErrorCode::SessionExpired);
    assert_eq!(
        server.write(&multi(Vec::new())),
        Ok(WriteOutcome::Multi(Vec::new()))
    );
    assert_eq!(server.tree.last_zxid(), Zxid(1));
}

#[test]
fn an_undecodable_operation_fails_the_whole_multi() {
    let mut server = Server::new();
    let bad = [
        call(CreateCall::Create, "/x", 9),
        call(CreateCall::Create, "/x", TTL),
        call(CreateCall::Create2, "/x", TTL_SEQUENTIAL),
        call(CreateCall::Container, "/x", -1),
        Op::Create(CreateOp {
            path: None,
            ..create_op("/x", PERSISTENT)
        }),
        Op::Delete {
            path: None,
            version: 0,
        },
        set_acl("/", &[acl(31, "world", "anyone")], -1),
        Op::Multi(Vec::new()),
        Op::CloseSession,
        Op::CreateSession { timeout_ms: 1 },
        delete_container("/c"),
    ];
    for op in bad {
        let whole = multi(vec![create("/a", PERSISTENT), op.clone()]);
        server.rejects(&whole, ErrorCode::MarshallingError);
    }
    assert_eq!(server.names("/"), ["zookeeper"]);
}

#[test]
fn a_session_that_moved_fails_the_whole_and_one_that_expired_fails_its_operation() {
    let mut server = Server::new();
    let ops = multi(vec![create("/a", PERSISTENT), create("/b", PERSISTENT)]);
    let mut moved = Sender::new(ME, &[]);
    moved.rights.session_check = Err(ErrorCode::SessionMoved);
    server.rejects_as(&moved, &ops, ErrorCode::SessionMoved);
    let expired = expired_session(ME);
    let codes = vec![
        Some(ErrorCode::SessionExpired),
        Some(ErrorCode::RuntimeInconsistency),
    ];
    assert_eq!(server.write_as(&expired, &ops), Err(Refusal::Multi(codes)));
}

#[test]
fn a_create_ttl_with_other_flags_is_an_ordinary_creation_inside_a_multi() {
    let mut server = Server::with_ttl_nodes();
    let reply = server
        .write(&multi(vec![
            create_ttl("/plain", PERSISTENT, 77),
            create_ttl("/seq-", SEQUENTIAL, -1),
            create_ttl("/eph", EPHEMERAL, 0),
            create_ttl("/ttl", TTL, 10),
            create_ttl("/container", CONTAINER, -1),
        ]))
        .unwrap();
    let WriteOutcome::Multi(parts) = reply else {
        panic!("{reply:?}")
    };
    let with_stat: Vec<bool> = parts
        .iter()
        .map(|part| {
            matches!(
                part,
                WriteOutcome::Created {
                    with_stat: true,
                    ..
                }
            )
        })
        .collect();
    assert_eq!(with_stat, [false, false, false, true, true]);
    assert_eq!(server.stat("/eph").ephemeral_owner, ME);
    let codes = vec![Some(ErrorCode::BadArguments)];
    assert_eq!(
        server.write(&multi(vec![create_ttl("/x", 9, 1)])),
        Err(Refusal::Multi(codes.clone()))
    );
    assert_eq!(
        server.write(&multi(vec![create_ttl("/x", TTL, 0)])),
        Err(Refusal::Multi(codes))
    );
}

#[test]
fn the_form_of_a_result_follows_opcode_and_kind() {
    let with_stat = |op: Op<'static>, in_multi: bool| {
        let mut server = Server::new();
        let reply = server
            .write(&if in_multi { multi(vec![op]) } else { op })
            .unwrap();
        let reply = if let WriteOutcome::Multi(parts) = &reply {
            parts[0].clone()
        } else {
            reply
        };
        matches!(
            reply,
            WriteOutcome::Created {
                with_stat: true,
                ..
            }
        )
    };
    assert!(!with_stat(
        call(CreateCall::Create, "/x", PERSISTENT),
        false
    ));
    assert!(!with_stat(call(CreateCall::Create, "/x", PERSISTENT), true));
    assert!(!with_stat(call(CreateCall::Create, "/x", CONTAINER), false));
    assert!(with_stat(call(CreateCall::Create, "/x", CONTAINER), true));
    assert!(with_stat(call(CreateCall::Create2, "/x", PERSISTENT), true));
    assert!(with_stat(
        call(CreateCall::Container, "/x", PERSISTENT),
        false
    ));
}

#[test]
fn a_wide_subtree_is_not_walked_for_every_removal_of_a_multi() {
    let mut server = Server::new();
    server.make("/a");
    for child in 0..5_000 {
        server.make(&format!("/a/{child}"));
    }
    let rounds = |count| {
        let round = [
            Op::Keeper(KeeperOp::DeleteRecursive {
                path: Some("/a".into()),
                nodes_max: u32::MAX,
            }),
            create("/a", PERSISTENT),
        ];
        let ops: Vec<Op<'static>> = (0..count).flat_map(|_| round.clone()).collect();
        multi(ops)
    };
    let Err(Refusal::Multi(codes)) = server.write(&rounds(200)) else {
        panic!("visits to deleted nodes were not limited")
    };
    assert!(codes.contains(&Some(ErrorCode::NotEmpty)));
    server.write(&rounds(3)).unwrap();
    assert!(server.names("/a").is_empty());
}

#[test]
fn creating_quotas_on_large_subtrees_is_throttled() {
    let mut server = Server::new();
    let toggle_quota = |limits: &str, count: usize| {
        let pair = [create(limits, PERSISTENT), delete(limits, -1)];
        multi(pair.into_iter().cycle().take(2 * count).collect())
    };
    for path in ["/few", "/many"] {
        server.make(path);
        server.make(&format!("/zookeeper/quota{path}"));
    }
    let paths: Vec<String> = (0..5_000).map(|at| format!("/many/{at}")).collect();
    server
        .write(&multi(
            paths.iter().map(|path| create(path, PERSISTENT)).collect(),
        ))
        .unwrap();
    let few = "/zookeeper/quota/few/zookeeper_limits";
    let many = "/zookeeper/quota/many/zookeeper_limits";
    assert!(server.write(&toggle_quota(few, 1_000)).is_ok());
    let Err(Refusal::Multi(codes)) = server.write(&toggle_quota(many, 1_000)) else {
        panic!("the multi was not rejected")
    };
    assert!(codes.contains(&Some(ErrorCode::BadArguments)));
    server.pending().renew_effort();
    assert!(server.write(&toggle_quota(many, 100)).is_ok());
}

#[test]
fn recursive_deletes_are_throttled_after_expensive_rejections_only_if_the_budget_is_renewed() {
    let mut server = Server::new();
    let make = |server: &mut Server, top: &str, count: usize| {
        server.make(top);
        let paths: Vec<String> = (0..count).map(|at| format!("{top}/{at:0>250}")).collect();
        let creations = paths.iter().map(|path| create(path, PERSISTENT)).collect();
        server.write(&multi(creations)).unwrap();
    };
    let remove = |path: &'static str| {
        Op::Keeper(KeeperOp::DeleteRecursive {
            path: Some(path.into()),
            nodes_max: u32::MAX,
        })
    };
    for (top, count) in [("/all", 5_000), ("/some", 2_000), ("/few", 900)] {
        make(&mut server, top, count);
    }
    let refused = Err(Refusal::Error(ErrorCode::NotEmpty));
    let spend = |server: &mut Server| {
        for _ in 0..100 {
            assert_eq!(server.write(&remove("/all")), refused);
        }
    };
    spend(&mut server);
    server.write(&remove("/some")).unwrap();

    make(&mut server, "/some", 2_000);
    server.pending().renew_effort();
    spend(&mut server);
    assert_eq!(server.write(&remove("/some")), refused);
    server.write(&remove("/few")).unwrap();
    server.pending().renew_effort();
    server.write(&remove("/some")).unwrap();
}
