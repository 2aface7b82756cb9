//! Runs with two ensembles.

use crate::helpers::options;
use sim::{Options, Profile, Scenario, Tracing};

#[test]
fn a_printed_or_traced_run_is_the_same_run() {
    for seed in 0..4 {
        let options = options(seed, Profile::Neighbours);
        let (report, script) = sim::record(&options);
        let scenario = Scenario::of(script);
        let read = Scenario::read(&scenario.print().unwrap()).unwrap();
        assert_eq!(
            sim::run_scenario(&read).report.trace_hash,
            report.trace_hash
        );
        let traced = sim::run(&Options {
            trace: Tracing::Full,
            ..options
        });
        assert_eq!(traced.trace_hash, report.trace_hash);
        assert!(traced.trace.is_some());
    }
}

#[test]
fn lines_that_cannot_be_played_are_rejected() {
    let error = |text: &str| Scenario::read(text).unwrap_err().what;
    assert!(error("at 1s: clone s1 for 1s").contains("needs `knob neighbours = true`"));
    for line in [
        "at 1s: pause s1 for 1s",
        "at 1s: c1 delete /a",
        "when s1 leads: c1 close",
    ] {
        let error = error(&format!("knob neighbours = true\n{line}"));
        assert!(error.contains("with neighbours"), "{error}");
    }
}
