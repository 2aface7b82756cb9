//! A cluster that begins with one voter.

use crate::cluster::{Cluster, Command, List, run, values};
use std::assert_matches;
use std::fs;
use zab_tokio::{StartError, zab_node};

#[test]
fn a_founder_that_has_lost_its_disk_founds_no_second_cluster() {
    run(async {
        let cluster = Cluster::new(1);
        let node = cluster.start(0).await;
        node.submit(Command::Push(1)).await.unwrap();
        node.shutdown().await.unwrap();
        fs::remove_dir_all(cluster.home.path().join("0")).unwrap();
        for _ in 0..2 {
            let error = cluster.builder(0).start::<List>().await.unwrap_err();
            assert_matches!(
                error,
                StartError::Node(zab_node::StartError::NotFounded),
                "{error}"
            );
        }

        cluster.builder(0).create_directory(false).found().unwrap();
        let strict = cluster.builder(0).create_directory(false);
        assert_eq!(values(&strict.start().await.unwrap()).await, []);
    });
}

#[test]
fn founding_fails_on_a_used_directory_and_changes_nothing() {
    run(async {
        let cluster = Cluster::new(1);
        let is_refused = || {
            matches!(
                cluster.builder(0).found(),
                Err(StartError::Node(zab_node::StartError::AlreadyUsed))
            )
        };
        assert!(is_refused());
        let node = cluster.start(0).await;
        node.submit(Command::Push(1)).await.unwrap();
        let found = cluster.builder(0).found();
        assert_matches!(found, Err(StartError::DirectoryInUse(_)));
        node.shutdown().await.unwrap();
        assert!(is_refused());
        assert_eq!(values(&cluster.start(0).await).await, [1]);
    });
}
