//! The warnings about clocks, and the switch to format 5. `sim-core` tests the times under faults.

use crate::network::Network;
use std::time::Duration;
use zab_node::{Context, Input, Instant, Notice, ServerId, Settings};

const HOUR: Duration = Duration::from_secs(3_600);

fn reporting(settings: &mut Settings) {
    settings.reports_changes = true;
}

/// Node 3 leads. The `old` nodes state the version of 0.1.12.
pub(crate) fn with_release_0_1_12(old: &[u64], change: fn(&mut Settings)) -> Network {
    let mut network = Network::default();
    network.of_0_1_12.extend(old);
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
    let mut network = with_release_0_1_12(&[], reporting);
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
    let mut network = with_release_0_1_12(&[], reporting);
    write(&mut network);
    network.kill(2);
    write(&mut network);
    network.run_for(60_000);
    network.start(2, reporting);
    network.run_for(5_000);
    assert_eq!(network.state(2), [0, 1]);
    assert_eq!(warned(&mut network, "wall clock"), [0; 0]);
}

#[test]
fn elapsed_equals_time_until_every_member_is_upgraded_and_then_continues() {
    let mut network = with_release_0_1_12(&[2], reporting);
    let first = write(&mut network);
    network.run_for(3_000);
    assert!(warned(&mut network, "format 5 while node 2 ").contains(&3));
    network.kill(2);
    network.run_for(600_000);
    assert_eq!(warned(&mut network, "format 5 while node 2 "), [3]);
    set_clock_ahead(&mut network, 3, HOUR);
    let last = write(&mut network);
    assert!(last.time > first.time + HOUR);
    assert_eq!([first.elapsed, last.elapsed], [first.time, last.time]);

    network.of_0_1_12.clear();
    network.start(2, reporting);
    network.run_for(2_999);
    // A member that leaves after the switch does not undo it.
    network.kill(2);
    set_clock_ahead(&mut network, 3, 2 * HOUR);
    let next = write(&mut network);
    assert!(next.time > last.time + HOUR);
    assert_eq!(next.elapsed, last.elapsed + Duration::from_secs(3));
    network.run_for(700_000);
    assert_eq!(warned(&mut network, "format 5"), [0; 0]);
}

#[test]
fn followers_warn_of_a_leader_that_blocks_the_switch() {
    let mut network = Network::default();
    network.of_0_1_12.insert(3);
    (1..=3).for_each(|id| network.start(id, reporting));
    network.run_for(5_000);
    assert_eq!(warned(&mut network, "format 5 while node 3 "), [1, 2]);
}

#[test]
fn a_new_cluster_needs_no_switch_even_if_a_member_is_absent() {
    let mut network = with_release_0_1_12(&[], reporting);
    network.kill(2);
    network.run_for(5_000);
    let first = write(&mut network);
    set_clock_ahead(&mut network, 3, HOUR);
    let next = write(&mut network);
    assert_eq!(first.elapsed, first.time);
    assert_eq!(next.elapsed, first.elapsed + Duration::from_millis(1));
    assert_eq!(warned(&mut network, "format 5"), [0; 0]);
}
