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

#[test]
fn an_observer_rejects_a_server_only_while_it_has_a_diverged_volume() {
    let text = r#"ensemble 4 servers 12 clients
        bare mechanisms
        knob neighbours = true
        knob observers = 1
        at 1s: c1 create /first "1"
        at 2s: clone ensemble of s1 for 3s
        at 4s: c1 create /original "2"
        at 4s: c9 create /forked "3"
        at 5.5s: crash s3 process back 100ms
        at 5.8s: c1 create /more "4"
        at 6s: swap disks s3 s11 for 3s
        at 7s: crash s4 process back 1ms
        at 11s: crash s2 process back 2s
        faults end at 16s
        expect s4 rejected a peer
        expect fault the mistake is corrected
        expect s4 is following s3 in epoch 3"#;
    let outcome = sim::run_scenario(&Scenario::read(text).unwrap());
    assert_eq!(outcome.surprise, None);
    let lines = outcome.transcript.iter().rev();
    let mut after_the_repair = lines.take_while(|line| !line.contains("the mistake is corrected"));
    let rejection = after_the_repair.find(|line| line.contains("s4 rejected a peer"));
    assert_eq!(rejection, None);
}
