//! Tests the profile `operator`, in which a simulated administrator runs maintenance commands.

use sim::{Options, Profile};

#[test]
fn the_operator_completes_each_kind_of_command_and_makes_each_kind_of_mistake() {
    let mut missing = vec![
        "members succeeded",
        "members failed",
        "members interrupted",
        "reconfig accepted",
        "invalid reconfig rejected",
        "backup taken",
        "backup of a lost ensemble",
        "restore completed",
        "restore incomplete",
        "restore marked",
        "dry run",
        "copy restored",
        "past moment backed up",
        "old template",
        "refound",
        "refound refused",
    ];
    for seed in 0..500 {
        let report = sim::run(&Options {
            profile: Profile::Operator,
            ..Options::seed(seed)
        });
        assert!(report.passed(), "{}", report.story.join("\n"));
        missing.retain(|event| !report.faults.contains_key(&*format!("operator: {event}")));
        if missing.is_empty() {
            return;
        }
    }
    panic!("no run had {missing:?}");
}
