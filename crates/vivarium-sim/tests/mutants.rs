//! `VIVARIUM_MUTANT` is never ignored in silence. The first tests pass without it, and the others
//! run them in a process that has it.

use proptest::test_runner::Config;
use std::process::Command;
use vivarium_sim::{Simulation, Workload, proptest};

const MUTANT: &str = "multi-ignores-a-failed-check";

/// Only the second of these simulations reaches the mutant.
fn a_failed_check_fails_a_multi(seed: u64) -> bool {
    drop(Simulation::new(seed, 1));
    let mut workload = Workload::new(seed, std::cell::Cell::new(false));
    workload.once(async |client, has_failed| {
        let (path, version) = ("/absent".into(), None);
        let check = vivarium_client::MultiOp::Check { path, version };
        has_failed.set(client.multi(vec![check]).await.is_err());
        Ok(())
    });
    let has_failed = workload.seen.get();
    drop(workload);
    drop(Simulation::new(seed, 1));
    has_failed
}

#[test]
fn plain() {
    assert!(a_failed_check_fails_a_multi(1));
}

proptest! {
    #![proptest_config(Config::with_cases(2))]

    #[test]
    fn property(seed: u64) {
        assert!(a_failed_check_fails_a_multi(seed));
    }
}

/// Whether the test passes, and its output.
fn run(test: &str, mutant: &str) -> (bool, String) {
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", test])
        .envs([("VIVARIUM_MUTANT", mutant), ("PROPTEST_CASES", "2")])
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(text.contains("running 1 test"), "{text}");
    (output.status.success(), text)
}

#[test]
fn a_mutant_takes_effect_or_is_named_once() {
    for test in ["mutants::plain", "mutants::property"] {
        for (mutant, passes, warnings) in [
            (MUTANT, false, 0),
            ("queue-misses-a-new-item", true, 1),
            ("", true, 0),
        ] {
            let (has_passed, text) = run(test, mutant);
            let warning = format!("{test} never reached a mutant named `{mutant}`");
            assert_eq!(has_passed, passes, "{text}");
            assert_eq!(text.matches(&warning).count(), warnings, "{text}");
        }
    }
}

#[test]
fn an_unknown_mutant_is_refused() {
    for test in ["mutants::plain", "mutants::property"] {
        let (has_passed, text) = run(test, "multi-ignores-failed-check");
        let advice = format!("which is no mutant; the nearest name is `{MUTANT}`");
        assert!(!has_passed && text.contains(&advice), "{text}");
    }
}

#[test]
fn the_lines_that_keep_a_case_name_its_mutant() {
    let (_, text) = run("mutants::property", MUTANT);
    assert!(
        text.contains(&format!("// This run had VIVARIUM_MUTANT={MUTANT}.")),
        "{text}"
    );
}
