//! Runs of the profile `operator`.

use sim::{Options, Profile, Tracing};
use std::collections::BTreeSet;

#[test]
fn the_operator_completes_each_kind_of_command_and_makes_each_kind_of_mistake() {
    let mut counted = BTreeSet::new();
    // The last two lose a majority.
    for seed in (0..10).chain([14, 17]) {
        let report = sim::run(&Options {
            seed,
            profile: Profile::Operator,
            trace: Tracing::Off,
        });
        assert!(report.passed(), "{}", report.story.join("\n"));
        counted.extend(report.faults.into_keys());
    }
    for what in [
        "members succeeded",
        "members failed",
        "members interrupted",
        "reconfig accepted",
        "invalid reconfig rejected",
        "backup taken",
        "restore completed",
        "restore incomplete",
        "restore marked",
        "dry run",
        "copy restored",
        "past moment backed up",
        "old template",
        "refound",
        "refound refused",
    ] {
        assert!(counted.contains(&*format!("operator: {what}")), "{what}");
    }
}
