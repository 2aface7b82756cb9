//! Loading one subtree of a snapshot, and reading a backup's spool.

use crate::support::*;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use znode_tree::{
    Backup, Damage, Loader, Restoration, RestoreStep, Spool, Tree, TreeConfig, is_within,
};

/// A tree in which creations and deletions have put many nodes in slots before their parents'.
fn churned() -> Server {
    let (mut server, mut paths) = (Server::new(), vec![String::new()]);
    for turn in 0..600_usize {
        let at = turn * turn * 31 % 97 % paths.len();
        if turn % 100 < 60 {
            let path = format!("{}/{turn}", paths[at]);
            server
                .write(&create_with(&path, &path.repeat(turn % 9)))
                .unwrap();
            paths.push(path);
        } else if at > 0 && server.write(&delete(&paths[at], -1)).is_ok() {
            paths.remove(at);
        }
    }
    server
}

fn lines(tree: &Tree, subtree: &str) -> Vec<String> {
    let mut lines = Vec::new();
    tree.each_stored(&mut |node| {
        if is_within(node.path, subtree) {
            lines.push(format!("{node:?}"));
        }
    });
    lines
}

#[derive(Debug)]
struct CountingSpool(Vec<u8>, AtomicUsize);

impl Spool for CountingSpool {
    fn read(&self, offset: u64, value: &mut [u8]) -> Result<(), String> {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.read(offset, value)
    }
}

fn spooled(snapshot: &[u8], subtree: &str) -> (Backup, Arc<CountingSpool>) {
    let mut loader = Loader::for_backup(TreeConfig::new([5, 6])).only(subtree);
    loader.push(snapshot).unwrap();
    let spool = Arc::new(CountingSpool(loader.take_spooled(), AtomicUsize::new(0)));
    (loader.finish_backup(spool.clone()).unwrap(), spool)
}

fn steps_into_an_empty_tree(backup: Backup, subtree: &str, nodes_max: usize) -> Vec<RestoreStep> {
    let (mut restoration, live) = (Restoration::new(backup, subtree).unwrap(), Server::new());
    for _ in 0..10_000 {
        restoration.look(&live.tree, nodes_max);
    }
    assert!(restoration.is_over());
    restoration.take().unwrap()
}

#[test]
fn every_subtree_is_loaded_and_restored_as_from_the_whole_snapshot() {
    let snapshot = churned().snapshot();
    let whole = load(&snapshot);
    let mut subtrees = Vec::new();
    whole.each_stored(&mut |node| subtrees.push(node.path.to_owned()));
    for subtree in &subtrees {
        let mut loader = Loader::new(TreeConfig::new([1, 2])).only(subtree);
        loader.push(&snapshot).unwrap();
        let (part, expected) = (loader.finish().unwrap(), lines(&whole, subtree));
        assert_eq!(lines(&part, subtree), expected);
        let others = subtree.matches('/').count() + lines(&whole, "/zookeeper").len();
        assert!(part.node_count() <= expected.len() + others, "{subtree}");
        assert_eq!(
            steps_into_an_empty_tree(spooled(&snapshot, subtree).0, subtree, 37),
            steps_into_an_empty_tree(whole.clone().into(), subtree, 1),
        );
    }
}

fn wide_snapshot() -> Vec<u8> {
    let mut server = Server::new();
    for parent in 0..50 {
        server.make(&format!("/{parent}"));
        for child in 0..20 {
            let value = format!("value {parent} {child:040}");
            server
                .write(&create_with(&format!("/{parent}/{child}"), &value))
                .unwrap();
        }
    }
    server.snapshot()
}

#[test]
fn a_subtree_takes_memory_and_spool_only_for_itself() {
    let snapshot = wide_snapshot();
    let ((whole, all), (part, some)) = (spooled(&snapshot, "/"), spooled(&snapshot, "/7"));
    assert!(part.memory_bytes() * 30 < whole.memory_bytes());
    assert!(some.0.len() * 30 < all.0.len());
}

#[test]
fn a_changed_value_outside_the_subtree_fails_the_digest() {
    let mut snapshot = wide_snapshot();
    let at = snapshot
        .windows(8)
        .position(|it| it == b"value 30")
        .unwrap();
    snapshot[at] ^= 1;
    let mut loader = Loader::new(TreeConfig::new([1, 2])).only("/7");
    loader.push(&snapshot).unwrap();
    assert_eq!(loader.finish().unwrap_err().damage, Damage::Digest);
}

#[test]
fn neighbouring_values_are_read_from_the_spool_at_once() {
    let (backup, spool) = spooled(&wide_snapshot(), "/");
    assert!(steps_into_an_empty_tree(backup, "/", 1_000).len() > 1_000);
    assert_eq!(spool.1.load(Ordering::Relaxed), 1);
}
