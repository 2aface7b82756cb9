//! A write to a quota needs ADMIN on its target.

use crate::support::*;
use zk_types::{Acl, CreateCall, CreateOp, ErrorCode, Identity, KeeperOp, Op, Perms};
use znode_tree::{Refusal, Restriction, TreeConfig};

const DIRECTORY: &str = "/zookeeper/quota/app";
const LIMITS: &str = "/zookeeper/quota/app/zookeeper_limits";
const STATS: &str = "/zookeeper/quota/app/zookeeper_stats";

fn alice() -> [Identity; 1] {
    [identity("digest", "alice:hash")]
}

/// Everybody else has all permissions but ADMIN.
fn owned() -> [Acl; 2] {
    [acl(31, "digest", "alice:hash"), acl(15, "world", "anyone")]
}

fn with_app() -> Server {
    let mut server = Server::new();
    server.write(&create_acl("/app", &owned())).unwrap();
    server
}

fn with_quota() -> Server {
    let mut server = with_app();
    for path in [DIRECTORY, LIMITS, STATS] {
        let op = create(path, PERSISTENT);
        server.write_as(&Sender::new(ME, &alice()), &op).unwrap();
    }
    server
}

/// Asserts that Alice and the super user may send `op`, and an anonymous client may not.
#[track_caller]
fn needs_admin(server: fn() -> Server, op: &Op<'_>) {
    let mut refusing = server();
    let refusal = refusing.write(op).unwrap_err();
    let code = ErrorCode::NoAuth;
    let expected = [Refusal::Error(code), Refusal::Multi(vec![Some(code)])];
    assert!(expected.contains(&refusal), "{op:?}: {refusal}");
    let restriction = refusing.pending().take_restriction();
    assert_eq!(restriction, Some(Restriction::QuotaAdmin), "{op:?}");
    for identities in [alice(), superuser()] {
        let outcome = server().write_as(&Sender::new(ME, &identities), op);
        assert!(outcome.is_ok(), "{op:?}: {outcome:?}");
    }
}

#[test]
fn every_way_to_set_a_quota_needs_admin() {
    let with_directory = || {
        let mut server = with_app();
        server.make(DIRECTORY);
        server
    };
    for path in [LIMITS, STATS] {
        let if_not_exists = Op::Create(CreateOp {
            call: CreateCall::IfNotExists,
            ..create_op(path, PERSISTENT)
        });
        let ops = [PERSISTENT, EPHEMERAL, CONTAINER].map(|flags| create(path, flags));
        for op in ops.into_iter().chain([if_not_exists]) {
            needs_admin(with_directory, &op);
            needs_admin(with_directory, &Op::Multi(vec![op]));
        }
    }
}

#[test]
fn closing_the_directory_of_all_quotas_needs_admin_on_the_root() {
    let with_owned_root = || {
        let mut server = Server::new();
        server.write(&set_acl("/", &owned(), -1)).unwrap();
        server
    };
    let closed = [Acl::world(Perms::READ)];
    needs_admin(with_owned_root, &set_acl("/zookeeper/quota", &closed, -1));
}

#[test]
fn every_way_to_change_or_delete_a_quota_needs_admin() {
    let recursive = |path: &'static str| {
        Op::Keeper(KeeperOp::DeleteRecursive {
            path: Some(path.into()),
            nodes_max: 9,
        })
    };
    for path in [LIMITS, STATS] {
        let try_delete = Op::Keeper(KeeperOp::TryDelete {
            path: Some(path.into()),
            version: -1,
        });
        let changes = [set(path, "count=1", -1), delete(path, -1), try_delete];
        for op in changes.into_iter().chain([path, DIRECTORY].map(recursive)) {
            needs_admin(with_quota, &op);
            needs_admin(with_quota, &Op::Multi(vec![op]));
        }
    }
}

#[test]
fn nobody_else_can_lock_the_administrator_out() {
    let closed = [Acl::world(Perms::READ)];
    for path in [DIRECTORY, LIMITS, STATS] {
        needs_admin(with_quota, &set_acl(path, &closed, -1));
    }
    needs_admin(with_quota, &create(&format!("{LIMITS}/x"), PERSISTENT));
    needs_admin(with_app, &create_acl(DIRECTORY, &closed));
    needs_admin(with_app, &create(DIRECTORY, EPHEMERAL));
}

#[test]
fn the_nearest_existing_ancestor_stands_in_for_a_missing_target() {
    let with_directories = || {
        let mut server = with_app();
        for rest in ["", "/a", "/a/b"] {
            server.make(&format!("{DIRECTORY}{rest}"));
        }
        server
    };
    let limits = create("/zookeeper/quota/app/a/b/zookeeper_limits", PERSISTENT);
    needs_admin(with_directories, &limits);
    // The owner of a subtree needs no right to its ancestors, not even to tidy up.
    let mut server = with_directories();
    server.make("/app/a");
    server.write(&limits).unwrap();
    for rest in ["/a/b/zookeeper_limits", "/a/b", "/a", ""] {
        let path = format!("{DIRECTORY}{rest}");
        server.write(&delete(&path, -1)).unwrap();
    }
}

#[test]
fn pending_changes_of_the_target_count() {
    let (anonymous, limits) = (Sender::new(ME, &[]), create(LIMITS, PERSISTENT));
    let mut server = Server::new();
    server.make(DIRECTORY);
    let multi = Op::Multi(vec![create_acl("/app", &owned()), limits.clone()]);
    let refusal = Refusal::Multi(vec![None, Some(ErrorCode::NoAuth)]);
    assert_eq!(server.write(&multi), Err(refusal));
    let creation = create_acl("/app", &owned());
    server.prepare(&anonymous, &creation).unwrap();
    server.rejects(&limits, ErrorCode::NoAuth);
    server.apply_all();
    let (alice, opening) = (alice(), set_acl("/app", &Acl::open(), -1));
    let owner = Sender::new(ME, &alice);
    server.prepare(&owner, &opening).unwrap();
    server.write(&limits).unwrap();
}

#[test]
fn the_acls_of_the_quota_still_bind_the_administrator() {
    let (mut server, alice) = (with_quota(), alice());
    let closing = set_acl(LIMITS, &[Acl::world(Perms::READ)], -1);
    let operator = superuser();
    let operator = Sender::new(ME, &operator);
    server.write_as(&operator, &closing).unwrap();
    let raise = set(LIMITS, "count=99", -1);
    server.rejects_as(&Sender::new(ME, &alice), &raise, ErrorCode::NoAuth);
}

#[test]
fn without_acl_checks_anybody_sets_a_quota() {
    let mut server = Server::with(TreeConfig {
        skip_acl: true,
        ..TreeConfig::new([1, 1])
    });
    server.write(&create_acl("/app", &owned())).unwrap();
    server.make(DIRECTORY);
    server.write(&create(LIMITS, PERSISTENT)).unwrap();
}
