//! Live migrations from a model of an Apache ensemble.

use crate::helpers::options;
use sim::{Profile, Settings};

#[test]
fn migrations_lose_no_write_despite_faults_and_mistakes() {
    for seed in 0..15 {
        let report = sim::run(&options(seed, Profile::Migration));
        assert!(report.passed(), "{}", report.story.join("\n"));
    }
}

#[test]
fn some_runs_start_from_an_ensemble_that_has_served() {
    let has_served = |seed: &u64| {
        let setup = Settings::draw(*seed, Profile::Migration).migration;
        setup.is_some_and(|setup| setup.has_served)
    };
    let seed = (15..100).find(has_served).expect("one run in ten does");
    let report = sim::run(&options(seed, Profile::Migration));
    assert!(report.passed(), "{}", report.story.join("\n"));
}
