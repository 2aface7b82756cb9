//! Reads of a node's own copy of the state.

use super::*;
use zab_node::Zxid;

fn sold(cluster: &mut Cluster<Tickets>, node: usize) -> Option<u64> {
    cluster.read_stale(node).map(|(state, _)| state.sold)
}

/// A cluster that has sold two tickets, and a follower that is cut off and knows of one.
fn lagging(seed: u64) -> (Cluster<Tickets>, usize) {
    let mut cluster = Cluster::<Tickets>::new(seed, 3);
    let leader = cluster.leader().unwrap();
    let node = (leader + 1) % 3;
    buy(&mut cluster, node);
    cluster.inflict(Fault::Isolate(node));
    buy(&mut cluster, leader);
    cluster.run_for(ms(4_000));
    (cluster, node)
}

#[test]
fn a_node_without_a_leader_shows_its_own_state() {
    let (mut cluster, node) = lagging(0);
    assert_eq!(cluster.read(node), None);
    let zxid = cluster.oracle.history[0].context.zxid;
    assert_eq!(cluster.read_stale(node), Some((&Tickets { sold: 1 }, zxid)));
    cluster.inflict(Fault::Pause(node));
    assert_eq!(sold(&mut cluster, node), None);
    cluster.inflict(Fault::Crash(node));
    assert_eq!(sold(&mut cluster, node), None);
}

#[test]
fn a_node_that_lost_its_files_shows_nothing_until_it_has_caught_up() {
    for seed in 0..3 {
        let (mut cluster, node) = lagging(seed);
        cluster.inflict(Fault::WipeDisk(node));
        cluster.inflict(Fault::Restart(node));
        cluster.run_for(ms(1_000));
        assert_eq!(sold(&mut cluster, node), None);
        cluster.settle();
        assert_eq!(sold(&mut cluster, node), Some(2));
    }
}

#[test]
fn the_checks_catch_a_wrong_state_or_zxid() {
    let (mut cluster, node) = lagging(1);
    let oracle = &mut cluster.oracle;
    let second = oracle.history[1].context.zxid;
    assert!(
        oracle
            .check_earlier_state(node, &Tickets { sold: 2 }, 1)
            .is_err()
    );
    assert!(oracle.check_position(node, 1, second).is_err());
    assert!(oracle.check_position(node, 1, Zxid::ZERO).is_err());
    oracle.check_position(node, 2, Zxid(u64::MAX)).unwrap();
    let leader = cluster.leader().unwrap();
    let report = failure(|| _ = buy(&mut cluster, leader));
    assert!(report.contains("without request 2"), "{report}");
}

#[test]
fn the_checks_catch_a_partial_state_after_a_loss_of_files() {
    let (mut cluster, node) = lagging(1);
    cluster.on_files_lost(node);
    let report = failure(|| cluster.run_for(ms(1_000)));
    assert!(
        report.contains("lost its files after 2 commands"),
        "{report}"
    );
}

#[test]
fn a_log_whose_last_commands_share_a_record_counts_as_recovered() {
    let mut cluster = Cluster::<Tickets>::new(0, 3);
    let leader = cluster.leader().unwrap();
    let node = (leader + 1) % 3;
    buy(&mut cluster, leader);
    (0..5).for_each(|_| _ = cluster.submit_once(leader, Buy));
    cluster.run_for(ms(50));
    let last = cluster.hosts[node].get().unwrap().summary().last;
    assert!(last < cluster.oracle.history[5].context.zxid);
    cluster.inflict(Fault::Crash(node));
    cluster.inflict(Fault::Isolate(node));
    cluster.on_files_lost(node);
    cluster.inflict(Fault::Restart(node));
    cluster.run_for(ms(50));
    assert_eq!(sold(&mut cluster, node), Some(1));
}
