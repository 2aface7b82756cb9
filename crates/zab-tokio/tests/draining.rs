//! Nodes that avoid leading.

use crate::cluster::{Cluster, id, leader, run, under_load, values};

#[test]
fn the_lead_moves_to_the_only_willing_node_and_no_command_is_lost() {
    run(async {
        let cluster = Cluster::new(3);
        let nodes = cluster.start_all(|it| it).await;
        let first = leader(&nodes[0]).await;
        let move_away_and_back = async {
            for willing in [(first + 1) % 3, first] {
                for (number, node) in nodes.iter().enumerate() {
                    node.avoid_leading(number != willing);
                }
                let mut status = nodes[willing].status();
                let leads = status.wait_for(|it| it.leader == Some(id(willing)));
                leads.await.unwrap();
            }
        };
        let written = under_load(&nodes[first], move_away_and_back).await;
        assert!(values(&nodes[0]).await.into_iter().eq(0..*written.end()));
    });
}
