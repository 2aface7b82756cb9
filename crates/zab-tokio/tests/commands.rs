//! Commands, reads and the stream of changes.

use crate::cluster::{Cluster, Command, leader, run, values};
use futures::FutureExt;
use futures::future::{join_all, try_join_all};
use std::assert_matches;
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
        assert_matches!(huge, Err(Error::Request(RequestError::TooLarge)));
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
            assert_matches!(change, Change::Applied { command, .. } if command == Command::Push(value));
        }
        assert_matches!(changes.recv().await, Err(StopReason::ShutDown));
        assert!(nodes[0].changes().recv().await.is_err());
    });
}

#[test]
fn a_call_that_is_no_longer_polled_holds_up_no_other() {
    run(async {
        let cluster = Cluster::new(1);
        let limit = |it: zab_tokio::Builder| it.settings(|it| it.requests_max = 1);
        let node = cluster.start_all(limit).await.remove(0);
        let mut paused = [0, 1, 2].map(|value| Box::pin(node.submit(Command::Push(value))));
        for call in &mut paused {
            let _ = call.now_or_never();
        }
        assert_eq!(node.submit(Command::Push(3)).await.unwrap(), 4);
        assert_eq!(values(&node).await, [0, 1, 2, 3]);
    });
}

#[test]
fn the_feed_is_limited_in_bytes_and_keeps_the_latest_change() {
    run(async {
        let cluster = Cluster::new(1);
        let nodes = cluster.start_all(|it| it.change_bytes_max(2_500)).await;
        let mut changes = nodes[0].changes();
        for (length, kept) in [(1_000, 2), (9_000, 1)] {
            for value in 0..5 {
                let command = Command::Padded(value, "x".repeat(length));
                nodes[0].submit(command).await.unwrap();
            }
            let missed = 5 - kept;
            assert_eq!(changes.recv().await.unwrap(), Change::Lagged { missed });
            for _ in 0..kept {
                assert_matches!(changes.recv().await, Ok(Change::Applied { .. }));
            }
        }
    });
}

#[test]
fn the_zxid_of_a_read_says_which_changes_it_includes() {
    run(async {
        let cluster = Cluster::new(3);
        let nodes = cluster.start_all(|it| it).await;
        let leader = &nodes[leader(&nodes[0]).await];
        let mut changes = leader.changes();
        let submits = join_all((0..500).map(|value| leader.submit(Command::Push(value))));
        let read = async {
            leader.changes().recv().await.unwrap();
            leader
                .read_with_zxid(|list, zxid| (list.0.clone(), zxid))
                .await
        };
        let (read, _) = tokio::join!(biased; read, submits);
        let (mut list, zxid) = read.unwrap();
        let mut last = zxid;
        for _ in 0..500 {
            if let Ok(Change::Applied {
                command: Command::Push(value),
                context,
            }) = changes.recv().await
                && context.zxid > zxid
            {
                list.push(value);
                last = context.zxid;
            }
        }
        assert!(list.into_iter().eq(0..500));
        for node in &nodes {
            node.status()
                .wait_for(|it| it.applied >= last)
                .await
                .unwrap();
        }
        let have_caught_up = |it: &zab_tokio::Status| it.lag.values().eq(&[0, 0]);
        leader.status().wait_for(have_caught_up).await.unwrap();
    });
}

#[test]
fn no_setting_hides_the_changes_from_a_subscriber() {
    run(async {
        let cluster = Cluster::new(1);
        let builder = cluster.builder(0).settings(|it| it.reports_changes = false);
        let node: crate::cluster::Node = builder.start().await.unwrap();
        let mut changes = node.changes();
        node.submit(Command::Push(1)).await.unwrap();
        let change = changes.recv().await.unwrap();
        assert_matches!(change, zab_tokio::Change::Applied { .. });
    });
}
