//! What a node does about a failure that it has not been told of.

use crate::network::Network;
use std::time::Duration;
use zab_node::{Input, Instant, RequestError, RequestId, ServerId, Zxid};

#[test]
fn a_removal_is_refused_if_the_rest_needs_a_node_that_has_just_fallen_silent() {
    let (mut network, [leader, silent, live]) = Network::serving(|_| ());
    network.cut_off.insert(silent);
    let (id, server) = (RequestId(1), ServerId(live));
    network.give(leader, Input::RemoveMember { id, server });
    network.run_for(5_000);
    assert_eq!(network.answers.get(&1), Some(&Err(RequestError::NoQuorum)));
}

#[test]
fn a_command_that_waits_for_a_leader_is_answered_at_a_shutdown() {
    let mut network = Network::default();
    network.start(1, |_| ());
    network.submit_once(1, 7);
    network.give(1, Input::ShutDown);
    network.run_for(5_000);
    assert_eq!(
        network.answers.get(&7),
        Some(&Err(RequestError::OutcomeUnknown))
    );
}

#[test]
fn the_scrub_has_its_own_deadline_for_each_read() {
    let mut network = Network::default();
    network.start(1, |it| {
        it.members.retain(|id, _| id.0 == 1);
        (it.scrub_interval, it.chunk_bytes) = (Some(Duration::from_millis(5_003)), 1_000);
    });
    network.write(1, 0..100);
    network.run_for(4_902);
    assert_eq!(
        network.nodes[&1].next_deadline(),
        Some(Instant::from_millis(5_003))
    );
    network.run_for(1);
    assert_eq!(
        network.nodes[&1].next_deadline(),
        Some(Instant::from_millis(5_013))
    );
}

/// The commit point that a start from a copy of the node's disk would know.
fn stored_commit_point(network: &Network, id: u64) -> Zxid {
    let config = wal::WalConfig::with_repair(ServerId(id), wal::Repair::Peers);
    let mut disk = network.disks[&id].clone();
    let recovered = wal::Wal::recover(config, &mut disk, 1, &mut wal::Unread);
    recovered.unwrap().1.committed
}

#[test]
fn the_last_commit_is_stored_at_a_shutdown_and_after_an_idle_tick() {
    let (mut network, [leader, stopped, idle]) = Network::serving(|_| ());
    network.write(leader, 0..3);
    let last = network.nodes[&leader].applied();
    network.give(stopped, Input::ShutDown);
    network.run_for(1);
    let stored = |network: &Network| {
        [leader, stopped, idle].map(|id| stored_commit_point(network, id) == last)
    };
    assert_eq!(stored(&network), [false, true, false]);
    network.run_for(2_000);
    assert_eq!(stored(&network), [true; 3]);
}
