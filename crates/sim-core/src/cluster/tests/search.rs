//! Does at random what a service does: it submits, reads and gives up, while clocks step.

use super::*;
use proptest::prelude::{Strategy, prop_oneof};

proptest! {
    // Proptest's default is 256, so that `PROPTEST_CASES` scales this too.
    #![proptest_config(Config::with_cases(Config::default().cases.div_ceil(4)))]

    #[test]
    fn a_service_that_cancels_survives_every_fault(seed: u64, faults in faults_and_calm()) {
        serve(seed, faults);
    }
}

/// Short lists too, because a later election ends some mistakes before they show.
fn faults_and_calm() -> impl Strategy<Value = Vec<Fault>> {
    prop_oneof![sim_core::faults(3, 1..4), sim_core::faults(3, 4..20)]
}

fn serve(seed: u64, faults: Vec<Fault>) {
    let mut rng = Rng::new(seed, 0, 2);
    let (voters, spare) = rng.pick(&[(3, 0), (3, 0), (3, 0), (2, 1), (3, 1), (5, 0)]);
    let apply_time = ms(rng.pick(&[0, 0, 2]));
    // Up to four of the seed's failover timeouts, which is twice its peer timeout.
    let failover_ms = if seed.is_multiple_of(3) { 1_000 } else { 150 };
    let pause_max = failover_ms * rng.pick(&[0, 0, 1, 4]);
    let mut pause = || ms(rng.range(0, pause_max));
    let mut cluster = Cluster::<Tickets>::builder(seed, voters)
        .spare_nodes(spare)
        .apply_time(apply_time)
        .save_time(pause())
        .digest_time(pause())
        .restore_time(pause())
        .build();
    for fault in faults {
        act(&mut cluster, &mut rng);
        cluster.inflict(fault);
        for _ in 0..2 {
            act(&mut cluster, &mut rng);
            cluster.run(rng.log_uniform(10_000, 2 * SECOND));
        }
    }
    act(&mut cluster, &mut rng);
    let sold = cluster.settle().sold;
    assert!(all_different(cluster.replies()));
    for node in 0..voters + spare {
        let state = cluster.read_stale(node).map(|(state, _)| state.sold);
        assert_eq!(state, Some(sold), "node {node} is up to date");
    }
}

/// A burst of calls, with gaps that are short enough for a request to be at any stage.
fn act(cluster: &mut Cluster<Tickets>, rng: &mut Rng) {
    let nodes = cluster.hosts.len();
    for _ in 0..rng.below(30) {
        let node = rng.index(nodes);
        match rng.below(100) {
            0..45 => drop(cluster.submit_once(node, Buy)),
            45..53 => drop(cluster.submit(node, Buy)),
            53..58 => drop(cluster.begin_read(node)),
            58..66 => cluster.cancel(RequestId(cluster.next_id().0.saturating_sub(1))),
            66..82 => {
                let index = rng.index(cluster.pending.len() + 1);
                let id = cluster.pending.keys().nth(index).copied();
                cluster.cancel(id.unwrap_or(RequestId(0)));
            }
            82..94 => drop(cluster.read_stale(node)),
            94..96 => cluster.advance_clock(ms(rng.log_uniform(1, 86_400_000))),
            96..98 => cluster.step_clock(node, rng.below(120_000).cast_signed() - 60_000),
            98 => drop(cluster.add_member(node, rng.index(nodes))),
            _ if rng.percent(50) => drop(cluster.remove_member(node, rng.index(nodes))),
            _ => cluster.shut_down(node),
        }
        if rng.percent(40) {
            cluster.run(rng.log_uniform(1, 10_000));
        }
    }
}

#[cfg(mutants)]
#[test]
fn the_search_kills_the_mutants_of_cancelling() {
    for (mutant, symptom) in [
        ("cancelled-command-is-resent", "cancellation: request"),
        ("cancel-removes-the-entry", "has not answered request"),
    ] {
        zk_types::activate_mutant(mutant);
        let report = failure(|| {
            proptest!(fixed_search(256), |(seed: u64, faults in faults_and_calm())| serve(seed, faults));
        });
        zk_types::activate_mutant("");
        assert!(report.contains(symptom), "{mutant}: {report}");
        println!("{mutant}: killed");
    }
}
