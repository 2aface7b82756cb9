//! Restoring a backup into a live tree.

use crate::support::*;
use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::Arc;
use zk_types::{Acl, ErrorCode, Op, SessionId, TxnHeader, WallTime, Zxid};
use znode_tree::{Loader, Obstacle, Restoration, RestoreStep, Tree, TreeConfig};

/// The fields of a node that a restore sets.
#[derive(Clone, Debug, PartialEq)]
struct Restored {
    data: Option<Vec<u8>>,
    acl: Vec<Acl>,
    version: i32,
    aversion: i32,
    cversion: i32,
    owner: i64,
}

fn nodes(tree: &Tree) -> BTreeMap<String, Restored> {
    let mut nodes = BTreeMap::new();
    tree.each_stored(&mut |node| {
        // Each server counts the usage of quotas itself.
        let data = node
            .data
            .filter(|_| !node.path.ends_with("zookeeper_stats"));
        let restored = Restored {
            data: data.map(<[u8]>::to_vec),
            acl: node.acl.to_vec(),
            version: node.stat.version,
            aversion: node.stat.aversion,
            cversion: node.stat.cversion,
            owner: node.stat.owner,
        };
        nodes.insert(node.path.to_owned(), restored);
    });
    nodes
}

/// Compares a tree with a backup. Nodes that already existed may have higher versions.
fn assert_matches_backup(tree: &Tree, backup: &BTreeMap<String, Restored>) {
    let mut restored = nodes(tree);
    for (path, node) in &mut restored {
        let expected = &backup[path];
        for (found, least) in [
            (&mut node.version, expected.version),
            (&mut node.aversion, expected.aversion),
            (&mut node.cversion, expected.cversion),
        ] {
            assert!(std::mem::replace(found, least) >= least, "{path}");
        }
    }
    assert_eq!(restored, *backup);
}

/// A server with nodes of each kind, a quota, and counters that have moved.
fn populated() -> Server {
    let mut server = Server::with(znode_tree::TreeConfig {
        extended_types: true,
        ..znode_tree::TreeConfig::new([3, 4])
    });
    for path in ["/a", "/a/b", "/a/b/c", "/locks", "/zookeeper/quota/a"] {
        server.make(path);
    }
    server
        .write(&create_with(
            "/zookeeper/quota/a/zookeeper_limits",
            "count=9,bytes=9",
        ))
        .unwrap();
    server
        .write(&create_with("/zookeeper/quota/a/zookeeper_stats", ""))
        .unwrap();
    server.write(&set("/a/b", "one", -1)).unwrap();
    server.write(&set("/a/b", "two", -1)).unwrap();
    server.write(&set("/", "of the root", -1)).unwrap();
    let acl = Op::SetAcl {
        path: Some("/a/b/c".into()),
        acl: raw(&[acl(1, "digest", "u:h")]),
        version: -1,
    };
    server.write(&acl).unwrap();
    for _ in 0..5 {
        server.write(&create("/locks/n-", SEQUENTIAL)).unwrap();
    }
    for number in 0..4 {
        server
            .write(&delete(&format!("/locks/n-000000000{number}"), -1))
            .unwrap();
    }
    server.write(&create("/a/owned", EPHEMERAL)).unwrap();
    server
}

/// Restores in transactions of at most `steps_max` steps, and returns the number of steps.
fn restore(server: &mut Server, backup: &Tree, root: &str, steps_max: usize) -> usize {
    let mut restoration = Restoration::new(backup.clone(), root).unwrap();
    let steps = steps_of(&mut restoration, server);
    for steps in steps.chunks(steps_max) {
        apply(server, steps).unwrap();
    }
    steps.len()
}

fn steps_of(restoration: &mut Restoration, server: &Server) -> Vec<RestoreStep> {
    let mut rounds = 0..1_000_000;
    while !restoration.is_over() {
        assert!(rounds.next().is_some(), "the restoration never ends");
        restoration.look(&server.tree, 1);
    }
    let (done, total) = restoration.position();
    assert_eq!(done, total);
    restoration.take().unwrap()
}

/// Restores a copy, and returns how many nodes were created, changed and deleted.
fn copy(server: &mut Server, backup: &Tree, root: &str, target: &str) -> [usize; 3] {
    let restoration = Restoration::new(backup.clone(), root).unwrap();
    let mut restoration = restoration.to(target).unwrap();
    let steps = steps_of(&mut restoration, server);
    apply(server, &steps).unwrap();
    let counts = restoration.counts();
    [counts.created, counts.changed, counts.deleted]
}

fn apply(server: &mut Server, steps: &[RestoreStep]) -> Result<(), ErrorCode> {
    let header = TxnHeader::new(SessionId::NONE, Zxid(server.next), WallTime(server.now));
    let prepared = server.tree.prepare_restoration(&header, steps);
    server.queue.push((header, prepared?));
    server.next += 1;
    server.apply();
    Ok(())
}

#[test]
fn an_empty_tree_becomes_the_backup_without_its_ephemerals() {
    let backup = populated();
    let mut expected = nodes(&backup.tree);
    expected.remove("/a/owned").unwrap();
    for steps_max in [1, 3, usize::MAX] {
        let mut server = Server::new();
        restore(&mut server, &backup.tree, "/", steps_max);
        assert_eq!(nodes(&server.tree), expected, "the counters are equal, too");
        assert_eq!(
            restore(&mut server, &backup.tree, "/", 1),
            0,
            "nothing differs"
        );
        // The next sequential node gets the number that was next when the backup was made.
        server.write(&create("/locks/n-", SEQUENTIAL)).unwrap();
        assert!(server.tree.stat("/locks/n-0000000005").is_some());
    }
}

#[test]
fn the_usage_of_a_quota_that_was_set_during_a_restore_is_not_overwritten() {
    const STATS: &str = "/zookeeper/quota/a/zookeeper_stats";
    let mut server = Server::new();
    let mut restoration = Restoration::new(populated().tree, "/zookeeper/quota").unwrap();
    let steps = steps_of(&mut restoration, &server);
    server.make("/zookeeper/quota/a");
    server.make(STATS);
    apply(&mut server, &steps).unwrap();
    let usage = server.tree.get_data(STATS, &[]).unwrap().0.unwrap();
    assert_eq!(&usage[..], b"count=0,bytes=0");
}

#[test]
fn changes_since_the_backup_are_reverted() {
    let backup = populated().tree;
    let mut server = populated();
    let expected = nodes(&server.tree);
    server.write(&set("/a/b", "three", -1)).unwrap();
    server.write(&delete("/a/b/c", -1)).unwrap();
    for path in ["/new", "/new/one", "/a/b/new", "/a/b/c"] {
        server.make(path);
    }
    server.write(&delete("/locks/n-0000000004", -1)).unwrap();
    restore(&mut server, &backup, "/", usize::MAX);
    assert_matches_backup(&server.tree, &expected);
}

#[test]
fn a_subtree_is_restored_alone_with_the_nodes_above_it() {
    let backup = populated().tree;
    let mut server = Server::new();
    server.make("/other");
    restore(&mut server, &backup, "/a/b", 1);
    let restored = nodes(&server.tree);
    assert_eq!(restored["/a/b"], nodes(&backup)["/a/b"]);
    assert_eq!(restored["/a/b/c"], nodes(&backup)["/a/b/c"]);
    assert!(restored.contains_key("/other") && !restored.contains_key("/locks"));
    for root in ["/none", "/a/owned"] {
        let none = Restoration::new(backup.clone(), root);
        assert_eq!(none.unwrap_err(), ErrorCode::NoNode, "{root}");
    }
}

#[test]
fn live_ephemerals_and_their_parents_are_kept() {
    let backup = populated().tree;
    let mut server = Server::new();
    for path in ["/new", "/new/one"] {
        server.make(path);
    }
    server.write(&create("/new/lock", EPHEMERAL)).unwrap();
    // The backup has a node of that name.
    server.write(&create("/locks", EPHEMERAL)).unwrap();
    let mut restoration = Restoration::new(backup.clone(), "/").unwrap();
    let steps = steps_of(&mut restoration, &server);
    assert_eq!(restoration.counts().deleted, 1, "only /new/one can go");
    let refused = apply(&mut server, &steps).unwrap_err();
    assert_eq!(refused, ErrorCode::NoChildrenForEphemerals);
    assert!(server.pending().is_empty());
    server.write(&delete("/locks", -1)).unwrap();
    restore(&mut server, &backup, "/", usize::MAX);
    let restored = nodes(&server.tree);
    assert!(restored.contains_key("/new/lock") && !restored.contains_key("/new/one"));
}

#[test]
fn steps_come_in_pieces_that_fit_into_a_transaction() {
    let mut backup = Server::new();
    let data = "x".repeat(900_000);
    for number in 0..5 {
        let large = create_with(&format!("/large-{number}"), &data);
        backup.write(&large).unwrap();
    }
    let mut server = Server::new();
    for number in 0..30_000 {
        server.make(&format!("/surplus-{number}"));
    }
    let mut restoration = Restoration::new(backup.tree.clone(), "/").unwrap();
    let mut rounds = 0..1_000_000;
    while !restoration.is_over() {
        assert!(rounds.next().is_some(), "the restoration never ends");
        restoration.look(&server.tree, 100_000);
        assert!(restoration.bytes() < 2 << 20, "{}", restoration.bytes());
        let steps = restoration.take().unwrap();
        if !steps.is_empty() {
            apply(&mut server, &steps).unwrap();
        }
    }
    assert_matches_backup(&server.tree, &nodes(&backup.tree));
}

#[test]
fn a_restored_parent_never_reuses_a_sequential_name() {
    let mut backup = Server::new();
    backup.make("/queue");
    for _ in 0..5 {
        backup.write(&create("/queue/n-", SEQUENTIAL)).unwrap();
    }
    let mut server = Server::new();
    restore(&mut server, &backup.tree, "/queue/n-0000000003", usize::MAX);
    server.write(&create("/queue/n-", SEQUENTIAL)).unwrap();
    assert_eq!(server.names("/queue"), ["n-0000000003", "n-0000000005"]);
}

#[test]
fn a_child_named_restored_does_not_keep_a_counter_from_being_raised() {
    let (mut backup, mut server) = (Server::new(), Server::new());
    for path in ["/queue", "/queue/restored", "/queue/restored_"] {
        backup.make(path);
        server.make(path);
    }
    backup.write(&create("/queue/n-", SEQUENTIAL)).unwrap();
    backup.write(&delete("/queue/n-0000000002", -1)).unwrap();
    restore(&mut server, &backup.tree, "/", usize::MAX);
    server.write(&create("/queue/n-", SEQUENTIAL)).unwrap();
    let names = ["n-0000000003", "restored", "restored_"];
    assert_eq!(server.names("/queue"), names);
}

#[test]
fn a_copy_gets_the_counter_of_the_backup_on_both_sides_of_each_overflow() {
    let near = |limit: i32| (-4..=1).map(move |by| limit.wrapping_add(by));
    for age in near(i32::MAX).chain(near(-1)) {
        let mut backup = Server::new();
        backup.tree.age_root(age);
        backup.make("/a");
        backup.make("/b");
        let mut server = Server::new();
        copy(&mut server, &backup.tree, "/", "/copy");
        let counter = nodes(&server.tree)["/copy"].cversion;
        assert_eq!(counter, age.wrapping_add(2), "{age}");
    }
}

#[test]
fn an_existing_node_gets_an_overflowed_counter_of_the_backup() {
    let overflowed = (0..6).map(|by| (0, i32::MIN + by));
    for (before, wanted) in overflowed.chain([(-9, -1)]) {
        let mut server = Server::new();
        for age in [before, wanted] {
            let mut backup = Server::new();
            backup.tree.age_root(age);
            copy(&mut server, &backup.tree, "/", "/copy");
            assert_eq!(nodes(&server.tree)["/copy"].cversion, age);
        }
    }
}

#[test]
fn an_older_backup_does_not_reset_an_overflowed_counter() {
    let mut server = Server::new();
    for age in [i32::MIN + 9, 0, 3] {
        let mut backup = Server::new();
        backup.tree.age_root(age);
        copy(&mut server, &backup.tree, "/", "/copy");
        assert_eq!(nodes(&server.tree)["/copy"].cversion, i32::MIN + 9);
    }
}

#[test]
fn a_copy_changes_nothing_outside_its_path() {
    let backup = populated().tree;
    let mut server = populated();
    server.write(&set("/a/b", "newer", -1)).unwrap();
    server.make("/old");
    server.make("/older");
    let before = nodes(&server.tree);
    assert_eq!(copy(&mut server, &backup, "/a/b", "/old/x/b"), [3, 0, 0]);
    server.make("/old/x/b/extra");
    server.write(&set("/old/x/b/c", "other", -1)).unwrap_err();
    server.write(&set("/old/x/b", "other", -1)).unwrap();
    assert_eq!(copy(&mut server, &backup, "/a/b", "/old/x/b"), [0, 1, 1]);
    assert_eq!(nodes(&server.tree)["/old/x/b/c"], before["/a/b/c"]);

    assert_eq!(copy(&mut server, &backup, "/", "/old"), [5, 1, 3]);
    assert_eq!(server.names("/old"), ["a", "locks"]);
    let mut after = nodes(&server.tree);
    assert_eq!(after["/old/a/b"], nodes(&backup)["/a/b"]);
    after.retain(|path, _| !path.starts_with("/old/"));
    after.insert("/old".to_owned(), before["/old"].clone());
    assert_eq!(after, before);

    for target in ["/", "/zookeeper", "/zookeeper/a", "old", "/old/"] {
        let restoration = Restoration::new(backup.clone(), "/a").unwrap();
        assert_eq!(restoration.to(target).unwrap_err(), ErrorCode::BadArguments);
    }
}

#[test]
fn a_marker_stays_until_its_subtree_is_restored_and_is_never_restored_itself() {
    let mut server = populated();
    server.make("/a%2Fb");
    let restore_of = |server: &Server, root| Restoration::new(server.tree.clone(), root).unwrap();
    let marked = |server: &Server| server.tree.incomplete_restores().collect::<Vec<_>>();
    for root in ["/a/b", "/a%2Fb", "/a/b"] {
        let steps = restore_of(&server, root).marking();
        apply(&mut server, &steps).unwrap();
    }
    let partly_restored = server.tree.clone();
    restore(&mut server, &populated().tree, "/zookeeper", 1);
    let steps = restore_of(&server, "/a").unmarking(&server.tree);
    apply(&mut server, &steps).unwrap();
    assert_eq!(marked(&server), ["/a%2Fb"]);
    let steps = restore_of(&server, "/").unmarking(&server.tree);
    apply(&mut server, &steps).unwrap();
    restore(&mut server, &partly_restored, "/", 1);
    assert_eq!(server.names("/zookeeper"), ["config", "quota"]);
}

/// Restores `backup` through a spool, one step at a time, and returns the obstacle or the tree's
/// largest size.
fn restore_within(server: &mut Server, backup: Tree, limit: u64) -> Result<u64, Obstacle> {
    restore_subtree_within(server, backup, "/", limit)
}

fn restore_subtree_within(
    server: &mut Server,
    mut backup: Tree,
    root: &str,
    limit: u64,
) -> Result<u64, Obstacle> {
    let mut loader = Loader::for_backup(TreeConfig::new([5, 6])).only(root);
    backup.begin_snapshot();
    let mut rounds = 0..1_000_000;
    while let Some(chunk) = backup.snapshot_chunk(100) {
        assert!(rounds.next().is_some(), "the snapshot never ends");
        loader.push(&chunk).unwrap();
    }
    let spool = Arc::new(loader.take_spooled());
    let mut restoration = Restoration::new(loader.finish_backup(spool).unwrap(), root).unwrap();
    restoration.limit_memory(limit);
    let mut peak = 0;
    let mut rounds = 0..1_000_000;
    while !restoration.is_over() {
        assert!(rounds.next().is_some(), "the restoration never ends");
        restoration.look(&server.tree, 1);
        if let Some(obstacle) = restoration.obstacle() {
            assert_eq!(restoration.step_count(), 0);
            return Err(obstacle.clone());
        }
        for step in restoration.take().unwrap() {
            let zxid = Zxid(server.tree.last_zxid().0 + 1);
            let header = TxnHeader::new(SessionId::NONE, zxid, WallTime(1));
            let txn = server.tree.prepare_restoration(&header, &[step]);
            server.tree.apply(&header, &txn.unwrap(), &mut |_| {});
            peak = peak.max(server.tree.memory_bytes());
        }
    }
    Ok(peak)
}

fn with_values(sizes: &[(&str, usize)]) -> Server {
    let mut server = Server::new();
    for (path, size) in sizes {
        server
            .write(&create_with(path, &"x".repeat(*size)))
            .unwrap();
    }
    server
}

#[test]
fn a_backup_that_does_not_fit_is_refused_before_the_first_step() {
    let backup = with_values(&[("/a", 5_000), ("/b", 5_000)]).tree;
    let needed = backup.memory_bytes();
    let mut server = with_values(&[("/a", 10), ("/other", 7_000)]);
    let allowed = needed - 1;
    let refused = restore_within(&mut server, backup.clone(), allowed);
    assert_matches!(refused, Err(Obstacle::Memory { needed: said, .. }) if said == needed);
    assert_eq!(
        restore_within(&mut server, backup.clone(), needed),
        Ok(needed)
    );
    assert_matches_backup(&server.tree, &nodes(&backup));
}

#[test]
fn the_rest_of_the_tree_counts_when_a_subtree_is_restored() {
    let backup = with_values(&[("/a", 5_000)]).tree;
    let mut server = with_values(&[("/other", 7_000)]);
    let allowed = server.tree.memory_bytes() + 4_000;
    let refused = restore_subtree_within(&mut server, backup, "/a", allowed);
    assert_matches!(refused, Err(Obstacle::Memory { .. }));
}

#[cfg(mutants)]
#[test]
fn mutants_that_simulated_runs_seldom_reach_are_killed() {
    let tests: [(&str, fn()); 3] = [
        (
            "restore-keeps-a-counter-far-behind",
            an_older_backup_does_not_reset_an_overflowed_counter,
        ),
        (
            "forecast-ignores-the-live-tree",
            the_rest_of_the_tree_counts_when_a_subtree_is_restored,
        ),
        (
            "restore-drops-an-overflowed-counter",
            an_existing_node_gets_an_overflowed_counter_of_the_backup,
        ),
    ];
    for (name, test) in tests {
        zk_types::activate_mutant(name);
        let outcome = std::panic::catch_unwind(test);
        zk_types::activate_mutant("");
        assert!(outcome.is_err(), "{name} survives");
        println!("{name}: killed");
    }
}

#[test]
fn values_shrink_before_others_grow_if_memory_is_short() {
    let [small, large] = [[("/a", 10), ("/b", 9_000)], [("/a", 9_000), ("/b", 10)]];
    for (live, backup) in [(small, large), (large, small)] {
        let (mut server, backup) = (with_values(&live), with_values(&backup).tree);
        let limit = backup.memory_bytes();
        assert_eq!(
            restore_within(&mut server, backup.clone(), limit),
            Ok(limit)
        );
        assert_matches_backup(&server.tree, &nodes(&backup));
    }
}

#[test]
fn a_subtree_that_is_deleted_during_the_comparison_is_restored() {
    let mut server = populated();
    let backup = server.tree.clone();
    let mut restoration = Restoration::new(backup.clone(), "/a").unwrap();
    restoration.look(&server.tree, 1);
    assert!(!restoration.is_checked());
    for path in ["/a/owned", "/a/b/c", "/a/b", "/a"] {
        server.write(&delete(path, -1)).unwrap();
    }
    let steps = steps_of(&mut restoration, &server);
    apply(&mut server, &steps).unwrap();
    assert_eq!(nodes(&server.tree)["/a/b"], nodes(&backup)["/a/b"]);
}

#[test]
fn the_versions_of_an_existing_znode_never_go_back() {
    let backup = populated().tree;
    let versions = |server: &Server, path: &str| {
        let stat = server.tree.stat(path).unwrap();
        (stat.version, stat.aversion)
    };
    let mut server = populated();
    server.write(&set("/a/b", "three", -1)).unwrap();
    let close = Op::SetAcl {
        path: Some("/locks".into()),
        acl: raw(&[acl(31, "digest", "u:h")]),
        version: -1,
    };
    server.write(&close).unwrap();
    restore(&mut server, &backup, "/", usize::MAX);
    assert_eq!(
        [versions(&server, "/a/b"), versions(&server, "/locks")],
        [(4, 0), (0, 2)]
    );
    assert_eq!(restore(&mut server, &backup, "/", 1), 0);

    // The backup's version is the higher one, or the znode is missing.
    let mut server = Server::new();
    server.make("/a");
    server.make("/a/b");
    restore(&mut server, &backup, "/", usize::MAX);
    assert_eq!(
        [versions(&server, "/a/b"), versions(&server, "/a/b/c")],
        [(2, 0), (0, 1)]
    );
}

#[test]
fn a_snapshot_has_the_time_of_its_last_transaction() {
    let mut tree = populated().tree;
    let mut loader = znode_tree::Loader::new(znode_tree::TreeConfig::new([3, 4]));
    tree.begin_snapshot();
    while let Some(chunk) = tree.snapshot_chunk(100) {
        loader.push(&chunk).unwrap();
    }
    let loaded = loader.finish().unwrap();
    assert!(tree.last_time().is_some());
    assert_eq!(
        (loaded.last_time(), loaded.acl_count()),
        (tree.last_time(), tree.acl_count())
    );
}
