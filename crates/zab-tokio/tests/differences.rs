//! Nodes whose states differ.

use crate::cluster::{Cluster, run};
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};
use zab_tokio::{Error, Need, RequestError, StateMachine};

/// Becomes true only at node 2, which usually leads.
#[derive(Default, Serialize, Deserialize)]
struct Local(bool);

impl StateMachine for Local {
    type Command = ();
    type Reply = ();

    fn apply(&mut self, (): ()) {
        self.0 = std::thread::current().name() == Some("zab-node-2");
    }
}

#[test]
fn every_call_at_a_contradicted_node_fails_and_says_why() {
    run(async {
        let cluster = Cluster::new(3);
        let nodes = (0..3).map(|node| cluster.builder(node).start::<Local>());
        let nodes = try_join_all(nodes).await.unwrap();
        nodes[0].submit(()).await.unwrap();
        let mut status = nodes[2].status();
        let follows = status.wait_for(|it| {
            matches!(it.need, Some(Need::Repair { .. })) && it.leader != Some(it.id)
        });
        drop(follows.await.unwrap());
        for result in [
            nodes[2].submit(()).await,
            nodes[2].read(|_| ()).await,
            nodes[2].read_stale(|_| ()).await.map(drop),
        ] {
            let is_refused = matches!(result, Err(Error::Request(RequestError::StateDiffers)));
            assert!(is_refused, "{result:?}");
        }
        nodes[0].shutdown().await.unwrap();
        nodes[1].submit(()).await.unwrap();
        assert!(!nodes[1].read(|it| it.0).await.unwrap());
    });
}
