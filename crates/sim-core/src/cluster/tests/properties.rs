//! What a failing property shrinks to, and what it reports.

use super::*;
use proptest::test_runner::RngSeed;
use std::cell::RefCell;

fn config() -> Config {
    Config {
        cases: 4,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    }
}

#[test]
fn a_long_list_is_shrunk_again_after_a_later_argument() {
    let seeds = RefCell::new(BTreeSet::new());
    let report = failure(|| {
        proptest!(config(), |(seed: u64, faults in sim_core::faults(1, 2_000), needed in 2..50_usize)| {
            seeds.borrow_mut().insert(seed);
            let crashes = faults.iter().filter(|it| **it == Fault::Crash(0));
            assert!(crashes.count() < needed);
        });
    });
    let minimal = "faults = [Crash(0), Crash(0)], needed = 2";
    assert!(report.contains(minimal), "{report}");
    assert_eq!(seeds.borrow().len(), 1);
}

#[test]
fn an_assertion_of_the_test_is_reported_with_the_lost_reply() {
    let report = failure(|| {
        proptest!(config(), |(seed: u64, faults in sim_core::faults(3, 12))| {
            let mut cluster = Cluster::<Tickets>::new(seed, 3);
            let mut requests = Vec::new();
            for fault in faults {
                requests.extend((0..3).map(|node| cluster.submit(node, Buy)));
                cluster.inflict(fault);
                cluster.run_for(ms(500));
            }
            let unknown = Outcome::Failed(RequestError::OutcomeUnknown);
            prop_assert!(requests.iter().all(|id| *cluster.outcome(*id) != unknown));
        });
    });
    for part in ["Seed ", "request 0 at node 0: Buy", "** ", "REPLY LOST"] {
        assert!(report.contains(part), "{report}");
    }
    assert_eq!(report.matches(" failed at ").count(), 1, "{report}");
}

#[test]
fn a_failure_that_does_not_repeat_is_called_so() {
    let is_first = Cell::new(true);
    let report = failure(|| proptest!(config(), |(_seed: u64)| assert!(!is_first.take())));
    assert!(report.contains("passed when it was run again"), "{report}");
}
