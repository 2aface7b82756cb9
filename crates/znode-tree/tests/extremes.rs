//! Sizes and limits of zero, and of the largest value.

use crate::support::*;
use zk_types::{ErrorCode, KeeperOp, Op, WallTime};
use znode_tree::{ReapLimits, TreeConfig};

fn populated() -> Server {
    let mut server = Server::new();
    server.make("/a");
    server.write(&create_with("/a/b", "data")).unwrap();
    server.write(&create("/a/e", EPHEMERAL)).unwrap();
    server.write(&create("/c", CONTAINER)).unwrap();
    server
}

#[test]
fn every_chunk_size_gives_the_same_snapshot() {
    let mut server = populated();
    let whole = server.snapshot();
    for bytes_max in [0, 1, usize::MAX >> 8, usize::MAX / 2, usize::MAX] {
        server.tree.begin_snapshot();
        let chunks = std::iter::from_fn(|| server.tree.snapshot_chunk(bytes_max));
        let chunks: Vec<_> = chunks.take(100).collect();
        assert_eq!(chunks.concat(), whole, "{bytes_max}");
        assert_eq!(chunks.len() == 1, bytes_max > 1);
        assert!(chunks.iter().all(|chunk| chunk.capacity() < 1 << 16));
    }
}

#[test]
fn a_step_of_no_nodes_does_nothing_and_an_unlimited_one_finishes() {
    let Server { tree, .. } = &mut populated();
    let (mut walk, mut survey) = (tree.begin_walk("/a", &[]).unwrap(), tree.begin_survey());
    for (nodes_max, paths) in [(0, 0), (usize::MAX, 2)] {
        let (mut listed, is_over) = (0, nodes_max > 0);
        tree.go_on_walking(&mut walk, &[], nodes_max, &mut |_| {
            listed += 1;
            true
        });
        assert_eq!((listed, walk.is_over()), (paths, is_over));
        assert_eq!(tree.continue_survey(&mut survey, nodes_max), is_over);
        assert_eq!(tree.collect_ephemerals(ME, nodes_max), is_over);
        let page = tree.children_page("/a", &[], None, nodes_max).unwrap();
        assert_eq!(page.names.len(), paths.max(1));
    }
}

#[test]
fn reaping_accepts_any_limits() {
    let tree = populated().tree;
    for (now, never_used_ms, count_max, due) in [
        (i64::MAX, 0, usize::MAX, 1),
        (i64::MAX, 0, 0, 0),
        (i64::MAX, i64::MAX, usize::MAX, 0),
        (i64::MIN, i64::MAX, usize::MAX, 0),
    ] {
        let limits = ReapLimits {
            never_used_ms: Some(never_used_ms),
            count_max,
        };
        assert_eq!(tree.expired_containers(WallTime(now), limits).len(), due);
    }
}

#[test]
fn writes_accept_any_limits() {
    let mut server = Server::with(TreeConfig {
        data_bytes_max: 0,
        ..TreeConfig::new([1, 2])
    });
    server.rejects(&create_with("/a", "x"), ErrorCode::BadArguments);
    server.pending().limit_memory(Some(0));
    server.rejects(&create("/a", PERSISTENT), ErrorCode::QuotaExceeded);
    server.pending().reserve_memory(u64::MAX);
    server.make("/a");
    server.pending().limit_memory(Some(u64::MAX));
    server.make("/a/b");
    let delete_all = |nodes_max| {
        let path = Some("/a".into());
        Op::Keeper(KeeperOp::DeleteRecursive { path, nodes_max })
    };
    server.rejects(&delete_all(0), ErrorCode::NotEmpty);
    server.write(&delete_all(u32::MAX)).unwrap();
}
