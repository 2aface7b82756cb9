//! A sole voter starts from an empty disk only if that was marked.

use crate::network::{Network, Numbers};
use crate::single::{run, settings, start, submit};
use sim_environment::SimDisk;
use std::assert_matches;
use std::time::Duration;
use zab_node::{
    Disk, DiskOp, Input, Instant, Need, Node, RequestId, ServerId, Settings, StartError, found,
};

fn is_refused(settings: Settings, disk: &mut SimDisk) -> bool {
    let started = Node::<Numbers>::start(settings, disk, Instant::ZERO, Duration::ZERO);
    matches!(started, Err(StartError::NotFounded))
}

#[test]
fn a_sole_voter_without_a_mark_is_refused_and_leaves_no_trace() {
    let mut disk = SimDisk::default();
    for is_new in [false, true] {
        let mut settings = settings(1);
        settings.is_new = is_new;
        assert!(is_refused(settings, &mut disk));
        assert_eq!(disk.list().unwrap(), []);
    }
    found(&settings(1), &mut disk).unwrap();
    let node = start::<Numbers>(settings(1), &mut disk);
    assert_eq!(node.leader(), Some(ServerId(1)));
}

#[test]
fn a_used_disk_is_not_founded_again() {
    for (voters, commands) in [(1, 0), (1, 1), (3, 0)] {
        let mut disk = SimDisk::default();
        let mut node = start::<Numbers>(settings(voters), &mut disk);
        (0..commands).for_each(|number| submit(&mut node, number));
        run(&mut node, &mut disk);
        let files = disk.list().unwrap();
        let result = found(&settings(voters), &mut disk);
        assert_matches!(result, Err(StartError::AlreadyUsed));
        assert_eq!(disk.list().unwrap(), files);
    }
}

#[test]
fn neither_a_leftover_mark_nor_a_start_with_another_list_permits_a_second_cluster() {
    let mut disk = SimDisk::default();
    start::<Numbers>(settings(1), &mut disk);
    for (file, _) in disk.list().unwrap() {
        if !file.name.starts_with("founded.") {
            disk.run(&DiskOp::Remove { file }).unwrap();
        }
    }
    assert!(is_refused(settings(1), &mut disk));
    let mut three = settings(3);
    three.seed = [8; 32];
    start::<Numbers>(three, &mut disk);
    assert!(is_refused(settings(1), &mut disk));
}

#[test]
fn a_node_that_misses_its_volume_helps_no_empty_cluster() {
    for unmounted in [&[1][..], &[3], &[1, 2, 3]] {
        let mut network = Network::default();
        (1..=3).for_each(|id| network.start(id, |it| it.has_served = unmounted.contains(&id)));
        network.run_for(60_000);
        let serves = network.nodes.values().any(|it| it.leader().is_some());
        assert!(!serves, "{unmounted:?}: {:?}", network.notices);
        assert_eq!(
            network.nodes[&unmounted[0]].waiting().unwrap().need,
            Need::Volume
        );
    }
}

#[test]
fn a_node_that_misses_its_volume_joins_a_leader_also_after_its_removal() {
    for is_removed in [false, true] {
        let (mut network, [leader, node, _]) = Network::serving(|_| ());
        network.write(leader, [7]);
        if is_removed {
            let (id, server) = (RequestId(0), ServerId(node));
            network.give(leader, Input::RemoveMember { id, server });
            network.run_for(1_000);
        }
        network.kill(node);
        network.disks.remove(&node);
        network.start(node, |it| it.has_served = true);
        network.run_for(5_000);
        assert_eq!(
            network.state(node),
            [7],
            "{is_removed}: {:?}",
            network.notices
        );
    }
}

#[test]
fn a_majority_of_founded_nodes_needs_no_other_member() {
    for (founded, serves) in [(1, false), (2, true)] {
        let mut network = Network::default();
        for id in 1..=founded {
            let mut settings = settings(3);
            (settings.me, settings.seed[0]) = (ServerId(id), id.try_into().unwrap());
            found(&settings, network.disks.entry(id).or_default()).unwrap();
        }
        (1..=2).for_each(|id| network.start(id, |_| ()));
        // Their leader first waits for a member with data.
        network.run_for(60_000);
        assert_eq!(network.nodes[&1].leader().is_some(), serves);
    }
}
