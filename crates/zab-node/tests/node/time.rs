//! The warnings about clocks. `sim-core` tests the times under faults.

use crate::network::Network;
use std::time::Duration;
use zab_node::{Context, Input, Instant, Notice, ServerId, Settings};

const HOUR: Duration = Duration::from_secs(3_600);

fn reporting(settings: &mut Settings) {
    settings.reports_changes = true;
}

/// Node 3 leads.
pub(crate) fn three_nodes(change: fn(&mut Settings)) -> Network {
    let mut network = Network::default();
    (1..=3).for_each(|id| network.start(id, change));
    network.run_for(2_000);
    assert_eq!(network.nodes[&1].leader(), Some(ServerId(3)));
    network
}

fn set_clock_ahead(network: &mut Network, node: u64, by: Duration) {
    let time = network.now.since(Instant::ZERO) + by;
    network.give(node, Input::WallClock(time));
}

/// Submits a command at node 1, and returns its context.
fn write(network: &mut Network) -> Context {
    network.contexts.clear();
    network.write(1, [network.answers.len() as u64]);
    *network.contexts.last().unwrap()
}

/// Takes the warnings that contain `text`, and returns their nodes.
fn warned(network: &mut Network, text: &str) -> Vec<u64> {
    let is_wanted = |notice: &Notice| notice.is_warning() && notice.to_string().contains(text);
    let notices = network.notices.extract_if(.., |(_, it)| is_wanted(it));
    let mut nodes: Vec<u64> = notices.map(|(node, _)| node).collect();
    nodes.sort_unstable();
    nodes
}

#[test]
fn each_node_warns_of_a_time_that_is_far_from_its_own_clock() {
    let mut network = three_nodes(reporting);
    set_clock_ahead(&mut network, 3, Duration::from_secs(5));
    set_clock_ahead(&mut network, 2, HOUR);
    write(&mut network);
    assert_eq!(warned(&mut network, "3595 s behind this node's"), [2]);
    assert_eq!(warned(&mut network, "wall clock"), [0; 0]);

    set_clock_ahead(&mut network, 3, HOUR);
    write(&mut network);
    assert_eq!(warned(&mut network, "3600 s ahead of this node's"), [1]);
    (2..=3).for_each(|node| set_clock_ahead(&mut network, node, Duration::ZERO));
    write(&mut network);
    assert_eq!(warned(&mut network, "ahead of this node's"), [3]);

    network.run_for(600_000);
    write(&mut network);
    assert_eq!(warned(&mut network, "3593 s ahead"), [1, 2, 3]);
    network.kill(2);
    network.start(2, reporting);
    network.run_for(2_000);
    assert_eq!(warned(&mut network, "ahead of this node's"), [2]);
}

#[test]
fn old_records_cause_no_warning() {
    let mut network = three_nodes(reporting);
    write(&mut network);
    network.kill(2);
    write(&mut network);
    network.run_for(60_000);
    network.start(2, reporting);
    network.run_for(5_000);
    assert_eq!(network.state(2), [0, 1]);
    assert_eq!(warned(&mut network, "wall clock"), [0; 0]);
}
