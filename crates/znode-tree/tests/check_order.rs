//! The order in which a request is validated, and each check's error code: `client-protocol.md`
//! §4.1 and §16.

use crate::support::*;
use zk_types::{CreateCall, CreateOp, ErrorCode, Op, Perms, RawAcl, SessionId};
use znode_tree::{EphemeralRight, Refusal, TreeConfig};

fn all_but(denied: Perms) -> i32 {
    Perms::ALL.0 & !denied.0
}

fn no_acl(op: CreateOp<'static>) -> Op<'static> {
    Op::Create(CreateOp {
        acl: Some(Vec::new()),
        ..op
    })
}

#[test]
fn the_published_vectors_of_create_and_delete_hold() {
    let mut server = Server::new();
    server.write(&create("/eph", EPHEMERAL)).unwrap();
    server.rejects(&create("/", PERSISTENT), ErrorCode::NodeExists);
    server.rejects(&create("a", PERSISTENT), ErrorCode::BadArguments);
    server.rejects(&create("a/b", PERSISTENT), ErrorCode::NoNode);
    server.rejects(&create("//", PERSISTENT), ErrorCode::BadArguments);
    server.rejects(
        &create("/eph/x", PERSISTENT),
        ErrorCode::NoChildrenForEphemerals,
    );
    server.rejects(
        &no_acl(create_op("/eph/x", PERSISTENT)),
        ErrorCode::InvalidAcl,
    );
    server.rejects(&create("/eph/", PERSISTENT), ErrorCode::BadArguments);
    for path in [
        "/",
        "",
        "x",
        "/zookeeper",
        "/zookeeper/quota",
        "/zookeeper/config",
        "/\0",
    ] {
        server.rejects(&delete(path, -1), ErrorCode::BadArguments);
    }
    server.rejects(&delete("/a/", -1), ErrorCode::NoNode);
    server.rejects(&delete("//", -1), ErrorCode::NoNode);
}

#[test]
fn a_null_path_is_a_marshalling_error_or_bad_arguments() {
    let mut server = Server::new();
    let creation = |flags| {
        Op::Create(CreateOp {
            path: None,
            ..create_op("", flags)
        })
    };
    server.rejects(&creation(0), ErrorCode::MarshallingError);
    server.rejects(&creation(9), ErrorCode::BadArguments);
    server.rejects(
        &Op::Delete {
            path: None,
            version: 0,
        },
        ErrorCode::MarshallingError,
    );
    server.rejects(
        &Op::DeleteContainer { path: None },
        ErrorCode::MarshallingError,
    );
    server.rejects(
        &Op::SetData {
            path: None,
            data: None,
            version: 0,
        },
        ErrorCode::BadArguments,
    );
    server.rejects(
        &Op::SetAcl {
            path: None,
            acl: open(),
            version: 0,
        },
        ErrorCode::BadArguments,
    );
}

#[test]
fn create_checks_flags_then_ttl_support_then_ttl_then_session_then_path() {
    let mut server = Server::new();
    let mut ttl_server = Server::with_ttl_nodes();
    let expired = expired_session(ME);
    for flags in [-1, 7, 99] {
        server.rejects(&create("bad", flags), ErrorCode::BadArguments);
        server.rejects_as(&expired, &create("bad", flags), ErrorCode::BadArguments);
    }
    for flags in [TTL, TTL_SEQUENTIAL] {
        server.rejects(&create("bad", flags), ErrorCode::Unimplemented);
        server.rejects(&create_ttl("bad", flags, 0), ErrorCode::Unimplemented);
        ttl_server.rejects(&create("/t", flags), ErrorCode::BadArguments);
        for ttl_ms in [-1, 0, 1 << 40] {
            ttl_server.rejects_as(
                &expired,
                &create_ttl("bad", flags, ttl_ms),
                ErrorCode::BadArguments,
            );
        }
        ttl_server.rejects_as(
            &expired,
            &create_ttl("bad", flags, 1),
            ErrorCode::SessionExpired,
        );
    }
    for ttl_ms in [-1, 0, 5] {
        ttl_server.rejects(
            &create_ttl("/t", PERSISTENT, ttl_ms),
            ErrorCode::BadArguments,
        );
    }
    let with_ttl_field = CreateOp {
        ttl_ms: 0,
        ..create_op("/t", PERSISTENT)
    };
    server.rejects(&Op::Create(with_ttl_field), ErrorCode::BadArguments);
}

#[test]
fn a_local_session_is_denied_ephemerals_before_the_path_check() {
    let mut server = Server::new();
    let mut local = Sender::new(ME, &[]);
    local.rights.ephemerals = EphemeralRight::Denied;
    for flags in [EPHEMERAL, EPHEMERAL_SEQUENTIAL] {
        server.rejects_as(
            &local,
            &create("bad", flags),
            ErrorCode::EphemeralOnLocalSession,
        );
        let container = CreateOp {
            call: CreateCall::Container,
            ..create_op("/container", flags)
        };
        server.rejects_as(
            &local,
            &Op::Create(container),
            ErrorCode::EphemeralOnLocalSession,
        );
    }
    server
        .write_as(&local, &create("/fine", PERSISTENT))
        .unwrap();
    for session in [SessionId::NONE, SessionId(i64::MIN), SessionId(-1 << 56)] {
        let odd = Sender::new(session, &[]);
        assert_eq!(
            server.write_as(&odd, &create("/odd", EPHEMERAL)),
            Err(Refusal::Error(ErrorCode::BadArguments)),
            "an owner that would read as another kind of node"
        );
    }
}

#[test]
fn create_checks_acl_then_parent_then_permission_then_path_then_presence() {
    let mut server = Server::new();
    server.make_with_perms("/denied", Perms::ADMIN.0);
    server.make_with_perms("/readable", Perms::READ.0);
    server.rejects(
        &no_acl(create_op("/none/x", PERSISTENT)),
        ErrorCode::InvalidAcl,
    );
    server.rejects(&create("/none/", PERSISTENT), ErrorCode::NoNode);
    server.rejects(&create("/denied/", PERSISTENT), ErrorCode::NoAuth);
    server.rejects(&create("/readable/x", PERSISTENT), ErrorCode::NoAuth);
    server.rejects(&create("/denied", PERSISTENT), ErrorCode::NodeExists);
    server.rejects(&create("/a\u{1}", PERSISTENT), ErrorCode::BadArguments);
    server.rejects(&create("/a\0", PERSISTENT), ErrorCode::BadArguments);
    server.write(&create("/eph", EPHEMERAL)).unwrap();
    server.rejects(&create("/eph/..", PERSISTENT), ErrorCode::BadArguments);
}

#[test]
fn a_sequential_path_is_validated_with_its_suffix() {
    let mut server = Server::new();
    server.make("/a");
    assert_eq!(
        server.write(&create("/a/", SEQUENTIAL)).unwrap().path(),
        "/a/0000000000"
    );
    assert_eq!(
        server.write(&create("/a/x-", SEQUENTIAL)).unwrap().path(),
        "/a/x-0000000001"
    );
    assert_eq!(
        server.write(&create("/a/..", SEQUENTIAL)).unwrap().path(),
        "/a/..0000000002"
    );
    server.rejects(&create("/a//", SEQUENTIAL), ErrorCode::NoNode);
}

#[test]
fn delete_checks_session_path_parent_permission_node_version_children() {
    let mut server = Server::new();
    let expired = expired_session(ME);
    server.rejects_as(&expired, &delete("/", -1), ErrorCode::SessionExpired);
    server.make("/a");
    server.make("/a/b");
    server.make_with_perms("/denied", Perms::CREATE.0);
    server.rejects(&delete("/none/x", -1), ErrorCode::NoNode);
    server.rejects(&delete("/denied/none", -1), ErrorCode::NoAuth);
    server.rejects(&delete("/none", 5), ErrorCode::NoNode);
    server.rejects(&delete("/a", 5), ErrorCode::BadVersion);
    server.rejects(&delete("/a", -2), ErrorCode::BadVersion);
    server.rejects(&delete("/a", 0), ErrorCode::NotEmpty);
    server.write(&delete("/a/b", 0)).unwrap();
    server.write(&delete("/a", -1)).unwrap();
    assert_eq!(server.tree.node_count(), 5);
}

#[test]
fn the_permission_to_delete_is_the_parents() {
    let mut server = Server::new();
    server.make_with_perms("/all", Perms::ALL.0);
    server.make_with_perms("/all/none", 0);
    server.write(&delete("/all/none", -1)).unwrap();
}

#[test]
fn set_data_checks_session_path_node_permission_version() {
    let mut server = Server::new();
    let expired = expired_session(ME);
    server.rejects_as(&expired, &set("bad", "", 0), ErrorCode::SessionExpired);
    server.make_with_perms("/denied", all_but(Perms::WRITE));
    server.make("/a");
    server.rejects(&set("/a/", "", 0), ErrorCode::BadArguments);
    server.rejects(&set("", "", 0), ErrorCode::BadArguments);
    server.rejects(&set("/none", "", 0), ErrorCode::NoNode);
    server.rejects(&set("/denied", "", 5), ErrorCode::NoAuth);
    server.rejects(&set("/a", "", 5), ErrorCode::BadVersion);
}

#[test]
fn set_acl_checks_path_list_node_permission_version() {
    let mut server = Server::new();
    let read = [acl(1, "world", "anyone")];
    server.make_with_perms("/denied", all_but(Perms::ADMIN));
    server.make("/a");
    server.rejects(&set_acl("/a/", &[], 0), ErrorCode::BadArguments);
    server.rejects(&set_acl("/none", &[], 0), ErrorCode::InvalidAcl);
    server.rejects(&set_acl("/none", &read, 0), ErrorCode::NoNode);
    server.rejects(&set_acl("/denied", &read, 5), ErrorCode::NoAuth);
    server.rejects(&set_acl("/a", &read, 5), ErrorCode::BadVersion);
    assert_eq!(
        server
            .write(&set_acl("/a", &read, 0))
            .unwrap()
            .stat()
            .aversion,
        1
    );
}

#[test]
fn check_needs_the_path_the_node_read_and_the_version() {
    let mut server = Server::new();
    server.make_with_perms("/denied", all_but(Perms::READ));
    server.make("/a");
    for (op, code) in [
        (check("/a/", 0), ErrorCode::BadArguments),
        (
            Op::Check {
                path: None,
                version: 0,
            },
            ErrorCode::BadArguments,
        ),
        (check("/none", 0), ErrorCode::NoNode),
        (check("/denied", 5), ErrorCode::NoAuth),
        (check("/a", 5), ErrorCode::BadVersion),
    ] {
        assert_eq!(
            server.write(&Op::Multi(vec![op.clone()])),
            Err(Refusal::Multi(vec![Some(code)])),
            "{op:?}"
        );
    }
    server
        .write(&Op::Multi(vec![check("/a", 0), check("/a", -1)]))
        .unwrap();
    server.rejects(&check("/a", 0), ErrorCode::Unimplemented);
}

#[test]
fn delete_container_checks_path_node_children_kind() {
    let mut server = Server::new();
    server.write(&create("/c", CONTAINER)).unwrap();
    server.make("/c/x");
    server.make("/plain");
    server.write(&create("/eph", EPHEMERAL)).unwrap();
    server.rejects(&delete_container("/"), ErrorCode::BadArguments);
    server.rejects(&delete_container("c"), ErrorCode::BadArguments);
    server.rejects(&delete_container("/none"), ErrorCode::NoNode);
    server.rejects(&delete_container("/c"), ErrorCode::NotEmpty);
    server.rejects(&delete_container("/plain"), ErrorCode::BadVersion);
    server.rejects(&delete_container("/eph"), ErrorCode::BadVersion);
    server.write(&delete("/c/x", -1)).unwrap();
    server.write(&delete_container("/c")).unwrap();
}

#[test]
fn only_the_server_itself_needs_no_permission_to_reap() {
    let mut server = Server::new();
    server.write(&create("/c", CONTAINER)).unwrap();
    server
        .write(&set_acl("/", &[acl(1, "world", "anyone")], -1))
        .unwrap();
    let op = delete_container("/c");
    server.rejects(&op, ErrorCode::NoAuth);
    for session in [ME, SessionId::NONE] {
        server.rejects_as(&expired_session(session), &op, ErrorCode::SessionExpired);
    }
    let reaper = Sender::new(SessionId::NONE, &[]);
    server.write_as(&reaper, &op).unwrap();
}

#[test]
fn a_version_that_would_become_minus_one_becomes_zero() {
    let mut server = Server::new();
    let text = b"server.1=a:1:2".as_slice();
    server
        .tree
        .set_config(text, zk_types::Zxid(0), zk_types::WallTime(7), &mut |_| {});
    assert_eq!(server.stat("/zookeeper/config").version, -1);
    assert_eq!(server.stat("/zookeeper/config").aversion, -1);
    let superuser = superuser();
    let requester = Sender::new(ME, &superuser);
    let stat = server
        .write_as(&requester, &set("/zookeeper/config", "x", -1))
        .unwrap()
        .stat();
    assert_eq!(stat.version, 0);
    let list = [acl(31, "world", "anyone")];
    let stat = server
        .write_as(&requester, &set_acl("/zookeeper/config", &list, -1))
        .unwrap()
        .stat();
    assert_eq!(stat.aversion, 0);
}

#[test]
fn a_null_acl_list_is_invalid_and_a_null_id_cannot_be_decoded() {
    let mut server = Server::new();
    let null = Op::Create(CreateOp {
        acl: None,
        ..create_op("/a", PERSISTENT)
    });
    server.rejects(&null, ErrorCode::InvalidAcl);
    let entry = RawAcl {
        perms: Perms::ALL,
        scheme: Some("world".into()),
        id: None,
    };
    let null_id = Op::Create(CreateOp {
        acl: Some(vec![entry]),
        ..create_op("/a", PERSISTENT)
    });
    server.rejects(&null_id, ErrorCode::MarshallingError);
}

#[test]
fn reads_report_an_invalid_path_as_no_node() {
    let server = Server::new();
    for path in ["a", "/none", "/zookeeper/", "//", "/../x"] {
        assert_eq!(
            server.tree.exists(path, &[]),
            Err(ErrorCode::NoNode),
            "{path}"
        );
        assert_eq!(
            server.tree.get_data(path, &[]).err(),
            Some(ErrorCode::NoNode),
            "{path}"
        );
    }
    assert_eq!(server.tree.exists("/\0", &[]), Err(ErrorCode::BadArguments));
    assert_eq!(
        server.tree.get_data("/\0", &[]).err(),
        Some(ErrorCode::NoNode)
    );
    assert_eq!(server.tree.exists("", &[]), server.tree.exists("/", &[]));
    assert_eq!(server.tree.all_children_number("/", &[]), Ok(3));
    assert_eq!(server.tree.all_children_number("/zookeeper", &[]), Ok(2));
}

#[test]
fn reads_need_their_permission() {
    let mut server = Server::new();
    server.make_with_perms("/denied", all_but(Perms::READ));
    server.make_with_perms("/admin", Perms::ADMIN.0);
    server.make_with_perms("/blind", all_but(Perms::READ | Perms::ADMIN));
    let tree = &server.tree;
    assert_eq!(tree.exists("/denied", &[]), Err(ErrorCode::NoAuth));
    assert_eq!(tree.get_data("/denied", &[]).err(), Some(ErrorCode::NoAuth));
    assert_eq!(tree.children("/denied", &[]).err(), Some(ErrorCode::NoAuth));
    assert_eq!(
        tree.all_children_number("/denied", &[]),
        Err(ErrorCode::NoAuth)
    );
    assert!(tree.get_acl("/admin", &[]).is_ok());
    assert_eq!(tree.get_acl("/blind", &[]).err(), Some(ErrorCode::NoAuth));
    assert!(tree.exists("/denied", &superuser()).is_ok());
}

#[test]
fn a_digest_is_hidden_from_those_without_admin() {
    let mut server = Server::new();
    let list = [
        acl(1, "world", "anyone"),
        acl(31, "digest", "u:hash"),
        acl(1, "ip", "1.2.3.4"),
    ];
    server.write(&create_acl("/a", &list)).unwrap();
    let ids = |identities: &[zk_types::Identity]| {
        let (list, _) = server.tree.get_acl("/a", identities).unwrap();
        list.map(|entry| entry.id.into_owned()).collect::<Vec<_>>()
    };
    assert_eq!(ids(&[]), ["anyone", "u:x", "1.2.3.4"]);
    assert_eq!(
        ids(&[identity("digest", "u:hash")]),
        ["anyone", "u:hash", "1.2.3.4"]
    );
}

#[test]
fn skip_acl_skips_every_check() {
    let mut server = Server::with(TreeConfig {
        skip_acl: true,
        ..TreeConfig::new([1, 2])
    });
    server.make_with_perms("/denied", 0);
    server.write(&set("/denied", "x", 0)).unwrap();
    assert!(server.tree.get_data("/denied", &[]).is_ok());
}
