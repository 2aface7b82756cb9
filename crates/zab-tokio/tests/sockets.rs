//! A node's sockets wait neither for the caller's runtime, nor for the node's own work.

use crate::cluster::{Cluster, Command, leader, pass_a_batch, run};
use futures::executor::block_on;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(30);

#[test]
fn nodes_replicate_while_their_runtime_is_blocked() {
    run(async {
        let cluster = Cluster::new(3);
        let nodes = cluster.start_all(|it| it).await;
        let (node, (reply, replied)) = (nodes[0].clone(), mpsc::channel());
        thread::spawn(move || reply.send(block_on(node.submit(Command::Push(7))).unwrap()));
        assert_eq!(replied.recv_timeout(PATIENCE), Ok(1));
    });
}

#[test]
fn bytes_that_do_not_fit_into_a_socket_leave_while_the_node_is_busy() {
    const BYTES: usize = 24 << 20;
    run(async {
        let cluster = Cluster::new(3);
        let nodes = cluster.start_all(|builder| {
            builder.settings(|it| {
                (it.command_bytes_max, it.request_bytes_max) = (2 * BYTES, 2 * BYTES);
                (it.failover_timeout, it.peer_timeout) = (None, PATIENCE);
                it.catch_up_timeout = 2 * PATIENCE;
            })
        });
        let nodes = nodes.await;
        let leader = leader(&nodes[0]).await;
        let (leader, follower) = (&nodes[leader], &nodes[(leader + 1) % 3]);
        // The first command of a kind waits for its trial.
        let padded = |bytes| Command::Padded(7, "x".repeat(bytes));
        follower.submit(padded(1)).await.unwrap();

        let (applied, has_applied) = mpsc::channel();
        let block_the_follower = async {
            pass_a_batch(follower).await;
            let wait = move |_: &_| has_applied.recv_timeout(PATIENCE);
            follower.read_stale(wait).await.unwrap().0
        };
        let watch_the_leader = async {
            let mut status = leader.status();
            while leader.read(|list| list.0.len()).await.unwrap() < 2 {
                status.changed().await.unwrap();
            }
            applied.send(())
        };
        let submit = follower.submit(padded(BYTES));
        let (length, waited, _) =
            tokio::join!(biased; submit, block_the_follower, watch_the_leader);
        assert_eq!((length.unwrap(), waited), (2, Ok(())));
    });
}
