//! The exact values of limits, estimates and offsets.

use crate::support::*;
use zk_types::{CreateOp, ErrorCode, Op, WallTime, Zxid};
use znode_tree::{Loader, Refusal, Restoration, TreeConfig};

#[test]
fn a_pending_close_frees_exactly_the_memory_of_its_ephemerals() {
    let (mut server, other) = (Server::new(), Sender::new(OTHER, &[]));
    let node = CreateOp {
        acl: raw(&[acl(3, "world", "anyone")]),
        ..CreateOp::new("/a", b"123").ephemeral()
    };
    server.write(&Op::Create(node)).unwrap();
    let used = server.tree.memory_bytes();
    server.pending().limit_memory(Some(used));
    server
        .prepare(&Sender::new(ME, &[]), &Op::CloseSession)
        .unwrap();
    let freed = 3 + 256 + 128 + "worldanyone".len();
    let mut create = |bytes| server.prepare(&other, &create_with("/b", &"x".repeat(bytes)));
    assert_eq!(
        create(freed + 1),
        Err(Refusal::Error(ErrorCode::QuotaExceeded))
    );
    assert_eq!(create(freed), Ok(()));
}

#[test]
fn collecting_ephemerals_continues_where_it_stopped() {
    let mut server = Server::new();
    for path in ["/a", "/b", "/c"] {
        server.write(&create(path, EPHEMERAL)).unwrap();
    }
    let steps = [(); 2].map(|()| server.tree.collect_ephemerals(ME, 2));
    assert_eq!(steps, [false, true]);
}

#[test]
fn a_ttl_node_is_kept_in_the_last_millisecond_of_its_ttl() {
    let mut server = Server::with_ttl_nodes();
    server.write(&create_ttl("/a", TTL, 10)).unwrap();
    server.now += 10;
    server.rejects(&delete_container("/a"), ErrorCode::BadVersion);
    server.now += 1;
    server.write(&delete_container("/a")).unwrap();
}

#[test]
fn an_acl_may_have_1024_entries() {
    let list = Vec::from_iter((0..1_025).map(|at| acl(31, "digest", &format!("{at}:x"))));
    let mut server = Server::new();
    server.rejects(&create_acl("/a", &list), ErrorCode::InvalidAcl);
    server.write(&create_acl("/a", &list[1..])).unwrap();
}

#[test]
fn the_estimates_of_a_snapshot_and_a_backup_include_acls() {
    let mut server = Server::new();
    for at in 0..20 {
        let list = [acl(31, "digest", &format!("{at:0200}:x"))];
        server.write(&create_acl(&format!("/{at}"), &list)).unwrap();
    }
    let bytes = server.snapshot();
    assert!(bytes.len() as u64 <= server.tree.snapshot_bytes_max());
    let mut loader = Loader::for_backup(TreeConfig::new([1, 2]));
    loader.push(&bytes).unwrap();
    assert!(loader.backup_bytes() > 20 * (144 + 256 + 128 + 200));
}

#[test]
fn the_offset_of_damage_does_not_depend_on_the_pieces() {
    let snapshot = Server::new().snapshot();
    let twice = snapshot.repeat(2);
    for piece in [1, 50, twice.len()] {
        let mut loader = Loader::new(TreeConfig::new([1, 2]));
        let pushed = twice.chunks(piece).try_for_each(|it| loader.push(it));
        assert_eq!(pushed.unwrap_err().at, snapshot.len() as u64);
    }
}

#[test]
fn a_restore_that_adds_nothing_is_allowed_above_the_memory_limit() {
    let mut server = Server::new();
    server.write(&create_with("/a", "123")).unwrap();
    let mut restoration = Restoration::new(server.tree.clone(), "/a").unwrap();
    restoration.limit_memory(0);
    restoration.look(&server.tree, usize::MAX);
    assert!(restoration.is_checked());
    assert_eq!(restoration.obstacle(), None);
}

#[test]
fn restoring_the_limits_of_a_quota_recounts_its_usage() {
    const LIMITS: &str = "/zookeeper/quota/a/zookeeper_limits";
    const STATS: &str = "/zookeeper/quota/a/zookeeper_stats";
    let mut server = Server::new();
    for path in ["/a", "/zookeeper/quota/a", LIMITS, STATS] {
        server.make(path);
    }
    let mut restoration = Restoration::new(server.tree.clone(), LIMITS).unwrap();
    server.write(&delete(LIMITS, -1)).unwrap();
    server.make("/a/b");
    (0..5).for_each(|_| restoration.look(&server.tree, usize::MAX));
    let header = zk_types::TxnHeader::new(ME, Zxid(server.next), WallTime(0));
    let tree = &mut server.tree;
    let txn = tree.prepare_restoration(&header, &restoration.take().unwrap());
    tree.apply(&header, &txn.unwrap(), &mut |_| {});
    let usage = tree.get_data(STATS, &[]).unwrap().0.unwrap();
    assert_eq!(&usage[..], b"count=2,bytes=0");

    let mut violated = Vec::new();
    tree.recount(&mut violated);
    assert_eq!(violated, [""; 0]);
}
