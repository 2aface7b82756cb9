//! What the `simulate` binary makes of its options.

use serde_json::Value;
use std::process::Command;

/// Standard output, then standard error.
fn simulate(arguments: &str, exit_code: i32) -> (String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_simulate"));
    command.current_dir(env!("CARGO_TARGET_TMPDIR"));
    let output = command.args(arguments.split(' ')).output();
    let output = output.expect("the binary starts");
    let [out, err] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).expect("text"));
    assert_eq!(output.status.code(), Some(exit_code), "{out}{err}");
    (out, err)
}

fn objects(text: &str) -> Vec<Value> {
    let parse = |line| serde_json::from_str(line).expect(line);
    text.lines().map(parse).collect()
}

#[test]
fn the_largest_seed_runs_once() {
    let arguments = format!("--seed {} --profile lite --jobs 2 --json", u64::MAX);
    let runs = objects(&simulate(&arguments, 0).0);
    assert_eq!(runs.len(), 1);
    assert_eq!(runs[0]["seed"], u64::MAX);
}

#[test]
fn a_search_without_runs_is_a_usage_error() {
    for arguments in ["--seeds 5..5", "faults --seeds 7..3", "fleet --runs 0"] {
        simulate(arguments, 2);
    }
}

#[test]
fn a_range_shows_its_progress_apart_from_its_results() {
    let (out, err) = simulate("--seeds 0..2 --profile lite --json", 0);
    assert_eq!(objects(&out).len(), 2);
    assert_eq!(err, "1 of 2 seeds, 0 failed\n");
}

#[cfg(mutants)]
#[test]
fn every_command_rejects_a_misspelt_mutant_with_the_nearest_name() {
    for command in ["", "twice ", "fleet ", "shrink ", "replay ", "sweep "] {
        let (_, err) = simulate(&format!("{command}--mutant commit-without-quorum"), 2);
        assert!(err.contains("`commit-without-a-quorum`"), "{err}");
    }
}

#[cfg(mutants)]
#[test]
fn a_search_for_a_mutant_prints_json_and_stops_at_the_kill() {
    let arguments = "--seeds 0..50 --profile lite --json --mutant commit-without-a-quorum";
    let runs = objects(&simulate(arguments, 10).0);
    let kills = runs.iter().filter(|run| run["killed"] == true);
    assert_eq!(kills.count(), 1);
    assert_eq!(runs.last().unwrap()["killed"], true);
}
