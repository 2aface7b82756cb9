//! Reads of a node's own state.

use crate::cluster::{Cluster, Command, Node, run, stop_all_but_the_first, values};
use futures::FutureExt;
use std::assert_matches;
use std::fs;
use std::panic::AssertUnwindSafe;
use zab_tokio::{Error, StopReason, Zxid};

async fn stale_values(node: &Node) -> (Vec<u64>, Zxid) {
    node.read_stale(|list| list.0.clone()).await.unwrap()
}

#[test]
fn a_full_node_without_a_leader_shows_its_state_also_after_a_restart() {
    run(async {
        let cluster = Cluster::new(3);
        let nodes = cluster
            .start_all(|it| it.settings(|it| it.requests_max = 1))
            .await;
        for value in 0..5 {
            nodes[0].submit(Command::Push(value)).await.unwrap();
        }
        let written = nodes[0].read_with_zxid(|_, zxid| zxid).await.unwrap();
        stop_all_but_the_first(&nodes).await;
        let (values, zxid) = tokio::select! {
            biased;
            _ = nodes[0].submit(Command::Push(8)) => panic!("there is no leader"),
            read = stale_values(&nodes[0]) => read,
        };
        assert_eq!(values, [0, 1, 2, 3, 4]);
        assert!(zxid >= written);
        assert_eq!(zxid, nodes[0].status().borrow().applied);

        nodes[0].shutdown().await.unwrap();
        let stopped = nodes[0].read_stale(|_| ()).await;
        assert_matches!(stopped, Err(Error::Stopped(StopReason::ShutDown)));
        let (replayed, _) = stale_values(&cluster.start(0).await).await;
        assert_eq!(replayed, values);
    });
}

#[test]
fn a_node_without_its_files_waits_for_the_data() {
    for lost in ["0", "0/vivarium-1/manifest"] {
        run(async {
            let cluster = Cluster::new(3);
            let nodes = cluster.start_all(|it| it).await;
            nodes[0].submit(Command::Push(7)).await.unwrap();
            for node in &nodes {
                values(node).await;
            }
            for node in &nodes {
                node.shutdown().await.unwrap();
            }
            let lost = cluster.home.path().join(lost);
            fs::rename(lost, cluster.home.path().join("lost")).unwrap();
            let node = cluster.start(0).await;
            let others = async { [cluster.start(1).await, cluster.start(2).await] };
            let ((values, _), _others) = tokio::join!(biased; stale_values(&node), others);
            assert_eq!(values, [7]);
        });
    }
}

#[test]
fn a_panic_in_a_stale_read_reaches_only_its_caller() {
    run(async {
        let cluster = Cluster::new(1);
        let node = cluster.start(0).await;
        let read = AssertUnwindSafe(node.read_stale(|list| list.0[0]));
        assert!(read.catch_unwind().await.is_err());
        assert_eq!(node.submit(Command::Push(1)).await.unwrap(), 1);
    });
}
