//! Long work can be interrupted at any of its steps, by scenarios and by seeds.

use crate::helpers::options;
use sim::{Fault, Profile, Scenario};
use sim_script::settings::Settings;

/// `s1` misses enough writes to need a snapshot, and has too little memory for two trees.
const CATCH_UP: &str = r#"
ensemble 3 servers 1 clients
shipped mechanisms
knob chunk_bytes = 64
knob window_bytes_max = 256
knob memory_limits = [12000,12000,12000]
at 0s: point c1 at s3
at 500ms: c1 create /large "x" times 2500
at 1s: request snapshot s1
at 1.5s: crash s1 process back 1s
at 2s: c1 create /a "x" times 300
at 2.1s: c1 set /a "y" times 300
at 2.2s: c1 set /a "z" times 300
faults end at 5s
"#;

fn failure(lines: &str) -> Option<String> {
    let scenario = Scenario::read(&format!("{CATCH_UP}{lines}")).expect("valid");
    sim::run_scenario(&scenario).surprise
}

#[test]
fn each_task_is_held_at_the_named_step() {
    for (server, task, step, operation) in [
        ("s1", "snapshot", 2, "write"),
        ("s3", "send", 3, "read"),
        ("s1", "receive", 3, "write"),
        ("s1", "install", 2, "rename"),
        ("s1", "reload", 1, "read"),
        ("s1", "removal", 1, "remove"),
    ] {
        let lines = format!(
            "at 0s: hold {server} {task} at step {step} for 300ms
            expect {server} waits for its disk to {operation}"
        );
        assert_eq!(failure(&lines), None, "{task}");
    }
}

#[test]
fn a_hold_whose_step_never_comes_is_skipped() {
    let failure = failure("at 0s: hold s2 install at step 1 for 1s").unwrap();
    assert!(failure.contains("never reached that step"), "{failure}");
}

fn seeds_of(mechanism: &str) -> impl Iterator<Item = u64> {
    (0..2_000).filter(move |seed| Settings::draw(*seed, Profile::Focus).focus == mechanism)
}

#[test]
fn seeds_interrupt_the_end_of_a_long_recovery() {
    let is_late = |fault: &Fault| {
        matches!(
            fault,
            Fault::CrashInRecovery {
                operations: 72..,
                ..
            }
        )
    };
    assert!(seeds_of("interrupted recovery").any(|seed| {
        let (_, script) = sim::record(&options(seed, Profile::Focus));
        script.faults.iter().any(|it| is_late(&it.fault))
    }));
}

#[test]
#[cfg(mutants)]
fn seeds_let_other_work_meet_a_held_task() {
    let mut unreached = vec![
        "snapshot-loses-a-deleted-znode",
        "transfer-resumes",
        "transfer-fills-the-largest-window",
        "snapshot-begins-during-an-install",
    ];
    let are_reached = seeds_of("held tasks").take(40).any(|seed| {
        let report = sim::run(&options(seed, Profile::Focus));
        assert!(!report.failed(), "{:#?}", report.story);
        let reached = sim::take_reached();
        unreached.retain(|probe| !reached.contains(probe));
        unreached.is_empty()
    });
    assert!(are_reached, "{unreached:?}");
}
