//! Live migrations from a model of an Apache ensemble.

use crate::helpers::options;
use sim::Profile;

#[test]
fn migrations_lose_no_write_despite_faults_and_mistakes() {
    for seed in 0..15 {
        let report = sim::run(&options(seed, Profile::Migration));
        assert!(report.passed(), "{}", report.story.join("\n"));
    }
}
