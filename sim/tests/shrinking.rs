//! Tests the shrinker, which reduces a failing run to the requests and faults that cause the
//! failure.

use sim::{NoiseRules, Scenario, Script, Tracing, Verdict};
use std::fmt::Write as _;

/// A run that claims to be fault-free, but pauses a client until its session expires.
fn script_with_undeclared_fault() -> Script {
    let mut text = String::from("ensemble 1 servers 2 clients\nknob has_scripted_faults = false\n");
    for number in 0..40 {
        let (client, at) = (number % 2 + 1, 2_000 + number * 50);
        writeln!(text, "at {at}ms: c{client} create /n{number} \"x\"").expect("cannot fail");
    }
    for at in [150, 2_900, 3_700] {
        let jump = "{\"wall-jump\":{\"server\":0,\"by_ms\":5}}";
        writeln!(text, "at {at}ms: do {jump}").expect("cannot fail");
    }
    text.push_str("at 3s: pause c1 for 60s\nfaults end at 70s\n");
    let mut script = Scenario::read(&text).expect("a valid scenario").script;
    script.noise = NoiseRules::default();
    script
}

#[test]
fn a_shrunk_run_is_minimal_and_violates_the_same_rule() {
    let script = script_with_undeclared_fault();
    let whole = sim::run_script(&script, Tracing::Off);
    assert_ne!(whole.verdict, Verdict::Pass);
    let shrunk = sim::shrink(script, &mut || true, &mut |_| true).expect("it fails");
    assert_eq!(
        (shrunk.report.verdict, &shrunk.report.rule),
        (whole.verdict, &whole.rule)
    );
    assert!(shrunk.before.ops > 20);
    assert_eq!((shrunk.after.ops, shrunk.after.deviations), (0, 1));
    assert_eq!(shrunk.script.noise, NoiseRules::silent());
    let again = sim::run_script(&shrunk.script, Tracing::Off);
    assert_eq!(again, shrunk.report);

    let text = shrunk.scenario(0).print().expect("it is printable");
    let play = |text: &str| sim::run_scenario(&Scenario::read(text).expect("it is read"));
    let rule = whole.rule.expect("it failed");
    assert!(text.contains(&format!("# Rule: {rule}")), "{text}");
    assert!(!text.contains("mechanisms"), "{text}");
    assert!(play(&text).surprise.is_some_and(|it| it.contains(&rule)));
    // Declaring the fault is the fix. It may also make an action impossible.
    let fixed = text.replace("knob has_scripted_faults = false", "");
    assert_eq!(play(&fixed).surprise, None);
    let outcome = play(&format!("{fixed}faults end at 0s"));
    assert_eq!((outcome.surprise, outcome.skipped.len()), (None, 1));
}
