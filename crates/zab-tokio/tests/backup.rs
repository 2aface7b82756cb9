//! Backups, and restores from them.

use crate::cluster::{Cluster, Command, List, Node, leader, run, under_load, values};
use serde::{Deserialize, Serialize};
use std::assert_matches;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use zab_tokio::{Builder, Error, StartError, StateMachine, Zxid};

/// A later version of [`List`].
#[derive(Default, Serialize, Deserialize)]
struct Later(Vec<u64>);

impl StateMachine for Later {
    type Command = ();
    type Reply = ();
    const VERSION: u32 = List::VERSION + 1;

    fn apply(&mut self, (): ()) {}
}

fn snapshots_often(builder: Builder) -> Builder {
    builder.settings(|it| (it.snapshot_commands, it.segment_bytes) = (20, 4 << 10))
}

async fn zxid(node: &Node) -> Zxid {
    node.read_with_zxid(|_, zxid| zxid).await.unwrap()
}

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    let names = entries.map(|it| it.unwrap().file_name().into_string().unwrap());
    names.collect()
}

#[test]
fn a_backup_of_a_busy_cluster_restores_one_member_or_all() {
    run(async {
        let (cluster, storage) = (Cluster::new(3), tempfile::tempdir().unwrap());
        let backup = storage.path().join("backup");
        let nodes = cluster.start_all(snapshots_often).await;
        let written = under_load(&nodes[1], async {
            let before = zxid(&nodes[1]).await;
            assert!(nodes[0].backup(&backup).await.unwrap() >= before);
        });
        let (written, last_token) = (written.await, zxid(&nodes[1]).await);
        drop(nodes);
        assert_eq!(names(storage.path()), ["backup"]);
        let mode = fs::metadata(&backup).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);

        for restored in [1..2, 0..3] {
            let cluster = Cluster::new(3);
            for node in restored {
                cluster.builder(node).restore::<List>(&backup).unwrap();
            }
            let nodes = cluster.start_all(snapshots_often).await;
            let count = nodes[2].submit(Command::Push(0)).await.unwrap() as u64 - 1;
            assert!(written.contains(&count));
            for node in &nodes {
                assert!(values(node).await.into_iter().eq((0..count).chain([0])));
            }
            assert!(zxid(&nodes[2]).await > last_token);
        }
    });
}

#[test]
fn a_restored_node_joins_a_cluster_that_still_runs() {
    run(async {
        let cluster = Cluster::new(3);
        let backup = cluster.home.path().join("backup");
        let nodes = cluster.start_all(|it| it).await;
        let first = leader(&nodes[0]).await;
        let other = (first + 1) % 3;
        nodes[first].submit(Command::Push(1)).await.unwrap();
        nodes[first].backup(&backup).await.unwrap();
        nodes[first].submit(Command::Push(2)).await.unwrap();
        nodes[other].shutdown().await.unwrap();
        fs::remove_dir_all(cluster.home.path().join(other.to_string())).unwrap();
        cluster.builder(other).restore::<List>(&backup).unwrap();
        let restored = cluster.start(other).await;
        assert_eq!(values(&restored).await, [1, 2]);
        assert_eq!(restored.submit(Command::Push(3)).await.unwrap(), 3);
        assert_eq!(values(&nodes[first]).await, [1, 2, 3]);
    });
}

#[test]
fn a_backup_to_an_unusable_path_fails_and_the_node_serves_on() {
    run(async {
        let cluster = Cluster::new(1);
        let node = cluster.start(0).await;
        for (name, message) in [
            ("0/backup", "inside the data directory"),
            ("missing/backup", "No such file"),
            ("", "not a regular file"),
        ] {
            let path = cluster.home.path().join(name);
            let error = node.backup(&path).await.unwrap_err();
            assert_matches!(&error, Error::Backup { path: named, .. } if *named == path);
            assert!(error.to_string().contains(message), "{error}");
        }
        assert_eq!(names(cluster.home.path()), ["0"]);
        assert_eq!(values(&node).await, []);
    });
}

#[test]
fn a_refused_restore_names_the_file_and_changes_nothing() {
    run(async {
        let (old, new) = (Cluster::new(1), Cluster::new(3));
        let path = |name: &str| old.home.path().join(name);
        let node = old.builder(0).start::<Later>().await.unwrap();
        node.backup(path("later")).await.unwrap();
        node.shutdown().await.unwrap();
        let mut bytes = fs::read(path("later")).unwrap();
        let middle = bytes.len() / 2;
        fs::write(path("short"), &bytes[..middle]).unwrap();
        bytes[middle] ^= 1;
        fs::write(path("corrupt"), bytes).unwrap();

        let members_file = new.home.path().join("lists/0");
        let check = |restored: Result<(), StartError>, name, message| {
            let error = restored.unwrap_err().to_string();
            assert!(error.contains(path(name).to_str().unwrap()), "{error}");
            assert!(error.contains(message), "{error}");
            assert_eq!(names(new.home.path()), [""; 0]);
        };
        for (name, message) in [
            ("missing", "No such file"),
            ("short", "use another copy"),
            ("corrupt", "use another copy"),
            ("later", "the version that took it"),
        ] {
            let builder = new.builder(0).members_file(&members_file);
            check(builder.restore::<List>(path(name)), name, message);
        }
        let used = old.builder(0).members_file(&members_file);
        check(
            used.restore::<Later>(path("later")),
            "later",
            "has used this directory",
        );
    });
}

#[test]
fn a_copy_of_a_stopped_nodes_directory_restores_its_cluster() {
    run(async {
        let (old, new) = (Cluster::new(3), Cluster::new(3));
        let nodes = old.start_all(snapshots_often).await;
        let written = under_load(&nodes[0], async {}).await;
        let last_token = zxid(&nodes[0]).await;
        let mut status = nodes[0].status();
        status.wait_for(|it| it.need.is_none()).await.unwrap();
        nodes[0].shutdown().await.unwrap();
        let mut copy = std::process::Command::new("cp");
        copy.arg("-a")
            .args([&old, &new].map(|it| it.home.path().join("0")));
        assert!(copy.status().unwrap().success());

        new.builder(0).refound().unwrap();
        for node in &new.start_all(snapshots_often).await {
            assert!(values(node).await.into_iter().eq(0..*written.end()));
            assert!(zxid(node).await > last_token);
        }
    });
}
