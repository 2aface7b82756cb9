//! Live migrations from a model of an Apache ensemble.

use sim::{Options, Profile, Tracing};

fn options(seed: u64) -> Options {
    Options {
        seed,
        profile: Profile::Migration,
        trace: Tracing::Off,
    }
}

#[test]
fn migrations_lose_no_write_despite_faults_and_mistakes() {
    for seed in 0..15 {
        let report = sim::run(&options(seed));
        assert!(report.passed(), "{}", report.story.join("\n"));
    }
}
