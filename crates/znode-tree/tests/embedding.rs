//! Methods that serve other users of the crate, and that a server rarely or never calls.

use crate::support::*;
use znode_tree::Zxid;
use znode_tree::{AccessList, ErrorCode, Op, Refusal, Restoration};

#[test]
fn discarded_changes_no_longer_affect_requests() {
    let (mut server, me) = (Server::new(), Sender::new(ME, &[]));
    server.make("/kept");
    let ops = [
        create("/e", EPHEMERAL),
        create("/s", SEQUENTIAL),
        set("/kept", "new", 0),
        delete("/kept", 1),
        Op::CloseSession,
    ];
    let [first, second] = [(); 2].map(|()| {
        server.next = 2;
        ops.iter().for_each(|op| server.prepare(&me, op).unwrap());
        assert_eq!(server.pending().closing_sessions(), 1);
        assert!(!server.pending().is_empty() && server.pending().len() >= ops.len());
        server.tree.discard_prepared();
        assert_eq!(
            (server.pending().len(), server.pending().closing_sessions()),
            (0, 0)
        );
        std::mem::take(&mut server.queue)
    });
    assert_eq!(first, second);
}

#[test]
fn the_memory_limit_outlasts_the_discarded_changes() {
    let mut server = Server::new();
    server.pending().limit_memory(Some(0));
    server.tree.discard_prepared();
    server.rejects(&create("/a", PERSISTENT), ErrorCode::QuotaExceeded);
}

#[test]
fn a_snapshot_is_under_way_until_its_end_is_read_or_it_is_abandoned() {
    let mut tree = Server::new().tree;
    assert!(!tree.is_snapshotting());
    tree.begin_snapshot();
    let mut rounds = 0..1_000_000;
    while tree.snapshot_chunk(1).is_some() {
        assert!(rounds.next().is_some(), "the snapshot never ends");
        assert!(tree.is_snapshotting());
    }
    assert!(!tree.is_snapshotting());
    tree.begin_snapshot();
    assert!(tree.is_snapshotting());
    tree.abandon_snapshot();
    assert!(!tree.is_snapshotting());
}

#[test]
fn one_request_may_create_a_ttl_znode_while_they_are_disabled() {
    let (mut server, mut me) = (Server::new(), Sender::new(ME, &[]));
    server.write(&create("/c", CONTAINER)).unwrap();
    server.write(&create("/e", EPHEMERAL)).unwrap();
    let op = create_ttl("/c/t", TTL, 100);
    server.rejects(&op, ErrorCode::Unimplemented);
    assert!(!server.tree.has_ttl_nodes());

    me.rights.ttl_nodes = true;
    server.prepare(&me, &op).unwrap();
    server.make("/later");
    assert!(server.tree.has_ttl_nodes());
    server.write(&delete("/c/t", -1)).unwrap();
    assert!(!server.tree.has_ttl_nodes());
}

#[test]
fn acls_are_ordered_like_their_entries() {
    let entries = [
        acl(1, "ip", "::1"),
        acl(1, "world", "anyone"),
        acl(3, "ip", "::1"),
    ];
    let lists = [
        &entries[..0],
        &entries[..1],
        &entries[..2],
        &entries[1..],
        &entries[2..],
    ];
    for one in lists {
        for other in lists {
            let order = AccessList::from(one).partial_cmp(&AccessList::from(other));
            assert_eq!(order, one.partial_cmp(other));
        }
    }
}

#[test]
fn a_dry_run_counts_the_steps_that_it_discards() {
    let (mut backup, live) = (Server::new(), Server::new().tree);
    for path in ["/a", "/a/b", "/outside"] {
        backup.write(&create_with(path, "data")).unwrap();
    }
    let mut real = Restoration::new(backup.tree, "/a").unwrap();
    let (mut dry, mut steps) = (real.clone(), 0);
    assert_eq!((dry.backup_zxid(), dry.position()), (Zxid(3), (0, 2)));
    let mut rounds = 0..1_000_000;
    while !real.is_over() {
        assert!(rounds.next().is_some(), "the restoration never ends");
        real.look(&live, 1);
        dry.look(&live, 1);
        let taken = real.take().unwrap();
        assert_eq!(dry.step_count(), taken.len());
        assert_eq!(dry.bytes(), taken.iter().map(|it| it.bytes()).sum());
        steps += taken.len();
        dry.discard();
        assert_eq!((dry.step_count(), dry.bytes()), (0, 0));
    }
    assert!(steps >= 2);
    assert_eq!((dry.counts(), dry.position()), (real.counts(), (2, 2)));
}

#[test]
fn a_refusal_names_the_operation_that_failed() {
    let code = ErrorCode::NoNode;
    assert_eq!(Refusal::Error(code).to_string(), code.to_string());
    let multi = Refusal::Multi(vec![
        None,
        Some(code),
        Some(ErrorCode::RuntimeInconsistency),
    ]);
    assert_eq!(
        multi.to_string(),
        format!("the multi failed at index 1: {code}")
    );
}
