//! The tables of faults: their syntax, their documentation, and that every kind can be injected.

use sim::{Fault, FaultKind, Scenario, Stage, StageOptions};

fn read(line: &str) -> Fault {
    let scenario =
        Scenario::read(&format!("at 1s: {line}")).unwrap_or_else(|error| panic!("{line}: {error}"));
    scenario.script.faults[0].fault.clone()
}

#[test]
fn every_released_json_fault_is_read_and_has_words() {
    for line in include_str!("released/faults.tsv").lines() {
        let (json, words) = line.split_once('\t').unwrap();
        assert_eq!(read(json).to_string(), words);
        assert_eq!(read(words), read(json));
    }
}

#[test]
fn every_released_knob_and_kind_is_read() {
    let scenario = Scenario::read(include_str!("released/knobs.zks")).unwrap();
    let kinds = std::collections::BTreeSet::from_iter(scenario.script.knobs.faults);
    assert_eq!(kinds.len(), 66);
}

#[test]
fn a_syntax_error_shows_the_closest_fault() {
    let error = "slow disk s1 times 3".parse::<Fault>().unwrap_err();
    assert_eq!(
        error.to_string(),
        "expected `for`; the syntax is `slow disk SERVER times N for TIME`"
    );
}

#[test]
fn the_manual_lists_every_fault() {
    let error = "explode s1".parse::<Fault>().unwrap_err().to_string();
    assert!(error.contains("docs/scenario-reference.md"), "{error}");
    let table = Fault::syntax_table();
    assert!(
        crate::manual::page("docs/scenario-reference.md").ends_with(&table),
        "docs/scenario-reference.md must end with:\n{table}"
    );
}

#[test]
fn every_kind_is_injected_and_survived() {
    for kind in FaultKind::ALL {
        let options = StageOptions {
            servers: kind.servers_min().max(3),
            reconfigures: true,
            snapshot_txns: 150,
            segment_bytes: Some(4_096),
            ..StageOptions::default()
        };
        let mut stage = Stage::new(1, options);
        let is_injected = (0..50).any(|_| {
            stage.work_ms(150);
            stage.inject_kind(*kind)
        });
        assert!(is_injected, "{}", kind.name());
        stage.work_ms(200);
        // Healing cannot end a disk stall early.
        stage.pass_ms(6_000);
        assert!(stage.finish().faults[kind.name()] > 0);
    }
}

#[test]
fn a_member_starts_without_one_of_its_volumes() {
    for mount in ["data", "log"] {
        let mut stage = Stage::new(
            1,
            StageOptions {
                snapshot_txns: 20,
                ..StageOptions::default()
            },
        );
        stage.work_ms(2_000);
        assert!(stage.inject(read(&format!(
            "unmount s1 {mount} for 1s and crash back 1ms"
        ))));
        stage.work_ms(500);
        assert_eq!(stage.noted("refuses to start"), 0, "{mount}");
        stage.finish();
    }
}
