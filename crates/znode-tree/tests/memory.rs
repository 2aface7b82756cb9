//! The estimate of a tree's memory, and the limit on it.

use crate::support::*;
use zk_types::{Acl, CreateCall, CreateOp, ErrorCode, Op, SessionId, WallTime, Zxid};
use znode_tree::{Refusal, Restoration};

const FULL: ErrorCode = ErrorCode::QuotaExceeded;

/// The estimated size of an empty znode with a two-byte path.
const NODE: u64 = 194;

fn leave_room(server: &mut Server, bytes: i64) {
    let limit = server.tree.memory_bytes().checked_add_signed(bytes);
    server.pending().limit_memory(limit);
}

#[test]
fn pending_writes_count_up_to_the_last_byte() {
    let mut server = Server::new();
    let (before, anyone) = (server.tree.memory_bytes(), Sender::new(SessionId(1), &[]));
    server.pending().limit_memory(Some(before + 2 * NODE + 3));
    let full = Err(Refusal::Error(FULL));
    server.prepare(&anyone, &create_with("/a", "1")).unwrap();
    assert_eq!(server.prepare(&anyone, &create_with("/b", "123")), full);
    server.prepare(&anyone, &create_with("/b", "12")).unwrap();
    assert_eq!(server.prepare(&anyone, &set("/a", "12", -1)), full);
    server.prepare(&anyone, &delete("/b", -1)).unwrap();
    server.prepare(&anyone, &set("/a", "12", -1)).unwrap();
    assert_eq!(server.pending().take_memory_refusals(), 2);
    server.apply_all();
    assert!(server.pending().is_empty());
    assert_eq!(server.tree.memory_bytes(), before + NODE + 2);
}

#[test]
fn above_the_limit_only_growth_is_refused() {
    let mut server = Server::new();
    server.write(&create_with("/a", "123")).unwrap();
    server.write(&create_with("/b", "123")).unwrap();
    server.pending().limit_memory(Some(0));
    let if_missing = |path| {
        Op::Create(CreateOp {
            call: CreateCall::IfNotExists,
            ..create_op(path, PERSISTENT)
        })
    };
    for grows in [
        create("/c", PERSISTENT),
        create("/c", EPHEMERAL),
        set("/a", "1234", -1),
        if_missing("/c"),
    ] {
        server.rejects(&grows, FULL);
    }
    server.rejects(&create("/a", PERSISTENT), ErrorCode::NodeExists);
    server.rejects(&set("/a", "1234", 7), ErrorCode::BadVersion);
    let grows_at_last = Op::Multi(vec![
        check("/a", -1),
        create_with("/c", "1234"),
        delete("/b", -1),
    ]);
    let codes = vec![None, Some(FULL), Some(ErrorCode::RuntimeInconsistency)];
    assert_eq!(server.write(&grows_at_last), Err(Refusal::Multi(codes)));
    let moves = Op::Multi(vec![create_with("/c", "123"), delete("/b", -1)]);
    let session = Op::CreateSession { timeout_ms: 1 };
    for fits in [
        moves,
        if_missing("/a"),
        set("/a", "abc", -1),
        set("/a", "a", -1),
        delete("/a", -1),
        session,
    ] {
        server.write(&fits).unwrap();
    }
}

#[test]
fn an_acl_counts_once_while_a_live_znode_has_it() {
    let user = |name: &str| {
        [
            acl(31, "world", "anyone"),
            acl(1, "digest", &format!("{name}:x")),
        ]
    };
    let mut server = Server::new();
    let empty = server.tree.memory_bytes();
    server.write(&create_acl("/a", &user("ann"))).unwrap();
    let acl_bytes = server.tree.memory_bytes() - empty - NODE;
    server.write(&create_acl("/b", &user("ann"))).unwrap();
    assert_eq!(server.tree.memory_bytes(), empty + 2 * NODE + acl_bytes);
    assert_eq!(
        load(&server.snapshot()).memory_bytes(),
        server.tree.memory_bytes()
    );

    // A snapshot holds on to replaced ACLs, on this server alone.
    server.tree.begin_snapshot();
    leave_room(&mut server, 0);
    server.rejects(&set_acl("/a", &user("bob"), -1), FULL);
    server.write(&set_acl("/b", &Acl::open(), -1)).unwrap();
    server.write(&set_acl("/a", &user("bob"), -1)).unwrap();
    server.rejects(&set_acl("/a", &user("carol"), -1), FULL);
    server.write(&set_acl("/a", &Acl::open(), -1)).unwrap();
    assert_eq!(server.tree.memory_bytes(), empty + 2 * NODE);
}

#[test]
fn a_restore_needs_room() {
    let mut backup = Server::new();
    backup.write(&create_with("/a", "123")).unwrap();
    let mut server = Server::new();
    let mut restoration = Restoration::new(backup.tree, "/a").unwrap();
    let mut rounds = 0..1_000_000;
    while !restoration.is_over() {
        assert!(rounds.next().is_some(), "the restoration never ends");
        restoration.look(&server.tree, 100);
    }
    let steps = restoration.take().unwrap();
    for (room, outcome) in [(196, Err(FULL)), (197, Ok(()))] {
        leave_room(&mut server, room);
        let header = zk_types::TxnHeader::new(ME, Zxid(1), WallTime(1));
        let prepared = server.tree.prepare_restoration(&header, &steps);
        assert_eq!(prepared.map(drop), outcome);
    }
}

#[test]
fn the_slots_of_deleted_znodes_are_reused() {
    let mut server = Server::new();
    let paths = || (0..3_500).map(|number| format!("/{number}"));
    let empty = server.tree.memory_bytes();
    for _ in 0..2 {
        paths().for_each(|path| _ = server.make(&path));
        assert_eq!(dump(&load(&server.snapshot())), dump(&server.tree));
        paths().for_each(|path| _ = server.write(&delete(&path, -1)).unwrap());
        assert_eq!(load(&server.snapshot()).memory_bytes(), empty);
    }
}

#[test]
fn leaks_leave_the_reserve_to_locks_and_repairs() {
    let root = superuser();
    for (flags, sessions, identities) in [
        (PERSISTENT, 1, &[][..]),
        (PERSISTENT, 300, &[]),
        (PERSISTENT, 1, &root),
        (EPHEMERAL, 1, &[]),
        (EPHEMERAL, 5, &[]),
    ] {
        let mut server = Server::new();
        server.make("/leak");
        leave_room(&mut server, 0);
        server.pending().reserve_memory(64 << 10);
        for index in 0..300 {
            let leaker = Sender::new(SessionId(100 + index % sessions), identities);
            let outcome = server.prepare(&leaker, &create(&format!("/leak/{index}"), flags));
            assert!(index < 250 || outcome == Err(Refusal::Error(FULL)));
            if index % 4 == 0 {
                server.apply_all();
            }
        }
        server.apply_all();
        server.make("/locks");
        server
            .write(&Op::Multi(vec![
                check("/locks", -1),
                create("/locks/a", EPHEMERAL),
            ]))
            .unwrap();
        server.rejects(&create_with("/locks/data", "1"), FULL);
        server.rejects(&create(&format!("/{}", "x".repeat(4_096)), EPHEMERAL), FULL);
        let mixed = Op::Multi(vec![create("/locks/b", EPHEMERAL), set("/leak", "1", -1)]);
        assert!(server.write(&mixed).is_err());
        let fence = set_acl("/leak", &[acl(9, "world", "anyone")], -1);
        server.rejects(&fence, FULL);
        server
            .write_as(&Sender::new(SessionId(2), &root), &fence)
            .unwrap();
    }
}

/// Curator creates the container of each refused znode, and a container that never had a child is
/// not reaped.
#[test]
fn a_leak_of_containers_leaves_room_for_the_parents_of_locks() {
    let mut server = Server::new();
    server.make("/leak");
    leave_room(&mut server, 0);
    server.pending().reserve_memory(1 << 20);
    let leak = |index: &u32| {
        server
            .write(&create(&format!("/leak/{index}"), CONTAINER))
            .is_ok()
    };
    assert!((0..5_000).take_while(leak).count() < 1_600);
    server.make("/locks");
    server.write(&create("/locks/a", CONTAINER)).unwrap();
}

#[test]
fn a_crowd_that_leaks_ephemerals_leaves_room_for_the_container_of_a_lock() {
    let mut server = Server::new();
    server.make("/leak");
    leave_room(&mut server, 0);
    server.pending().reserve_memory(64 << 10);
    for index in 0..500 {
        let leaker = Sender::new(SessionId(100 + index % 47), &[]);
        let outcome = server.write_as(&leaker, &create(&format!("/leak/{index}"), EPHEMERAL));
        assert!(index < 400 || outcome.is_err());
    }
    server.write(&create("/lock", CONTAINER)).unwrap();
    server.write(&create("/lock/holder", EPHEMERAL)).unwrap();
}
