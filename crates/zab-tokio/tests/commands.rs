//! Commands, reads and the stream of changes.

use crate::cluster::{Cluster, Command, leader, run, values};
use futures::FutureExt;
use futures::future::{join_all, try_join_all};
use std::panic::AssertUnwindSafe;
use zab_tokio::{Change, Error, RequestError, StopReason};

#[test]
fn commands_are_applied_once_and_in_order_while_leaders_stop() {
    run(async {
        let cluster = Cluster::new(3);
        let limit = |it: zab_tokio::Builder| it.settings(|it| it.requests_max = 32);
        let mut nodes = cluster.start_all(limit).await;
        for round in 0..4 {
            let old = leader(&nodes[round % 3]).await;
            let survivor = nodes[(old + 1) % 3].clone();
            let range = round * 500..(round + 1) * 500;
            let mut changes = survivor.changes();
            let submit = |value| survivor.submit(Command::Push(value as u64));
            let stop = async {
                changes.recv().await.unwrap();
                nodes[old].shutdown().await.unwrap();
            };
            let submits = try_join_all(range.clone().map(submit));
            let (replies, (), _) = tokio::join!(submits, stop, values(&survivor));
            assert!(
                replies
                    .unwrap()
                    .into_iter()
                    .eq(range.map(|value| value + 1))
            );
            nodes[old] = limit(cluster.builder(old)).start().await.unwrap();
            for node in &nodes {
                let expected = 0..(round as u64 + 1) * 500;
                assert!(values(node).await.into_iter().eq(expected));
            }
        }
    });
}

#[test]
fn a_node_at_its_byte_limit_makes_callers_wait_in_order() {
    run(async {
        let cluster = Cluster::new(3);
        let limit = |it: zab_tokio::Builder| it.settings(|it| it.request_bytes_max = 2_000);
        let nodes = cluster.start_all(limit).await;
        let follower = &nodes[(leader(&nodes[0]).await + 1) % 3];
        let padded =
            |value| Command::Padded(value, "x".repeat(if value % 2 == 0 { 900 } else { 1 }));
        let submits = (0..200).map(|value| follower.submit(padded(value)));
        try_join_all(submits).await.unwrap();
        assert!(values(follower).await.into_iter().eq(0..200));

        let huge = follower
            .submit(Command::Padded(0, "x".repeat(2 << 20)))
            .await;
        assert!(matches!(huge, Err(Error::Request(RequestError::TooLarge))));
    });
}

#[test]
fn cancelled_calls_give_back_their_room() {
    run(async {
        let cluster = Cluster::new(1);
        let nodes = cluster
            .start_all(|it| it.settings(|it| it.requests_max = 2))
            .await;
        for value in 0..50 {
            let _ = nodes[0].submit(Command::Push(value)).now_or_never();
            let _ = nodes[0].read(|_| ()).now_or_never();
        }
        nodes[0].submit(Command::Push(50)).await.unwrap();
        let values = values(&nodes[0]).await;
        assert!(values.is_sorted_by(|a, b| a < b) && values.ends_with(&[50]));
    });
}

#[test]
fn a_panic_in_a_read_reaches_only_its_caller() {
    run(async {
        let cluster = Cluster::new(1);
        let node = cluster.start(0).await;
        let read = AssertUnwindSafe(node.read(|list| list.0[0]));
        assert!(read.catch_unwind().await.is_err());
        assert_eq!(node.submit(Command::Push(1)).await.unwrap(), 1);
    });
}

#[test]
fn a_subscriber_sees_the_commands_of_other_nodes_and_learns_when_it_lags() {
    run(async {
        let cluster = Cluster::new(3);
        let nodes = cluster.start_all(|it| it.change_capacity(4)).await;
        let mut changes = nodes[0].changes();
        join_all((0..10).map(|value| nodes[1].submit(Command::Push(value)))).await;
        values(&nodes[0]).await;
        nodes[0].shutdown().await.unwrap();
        assert_eq!(changes.recv().await.unwrap(), Change::Lagged { missed: 6 });
        for value in 6..10 {
            let change = changes.recv().await.unwrap();
            assert!(
                matches!(change, Change::Applied { command, .. } if command == Command::Push(value))
            );
        }
        assert!(matches!(changes.recv().await, Err(StopReason::ShutDown)));
        assert!(nodes[0].changes().recv().await.is_err());
    });
}
