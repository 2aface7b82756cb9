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

/// Saves a scenario, and returns the options that name it.
fn scenario(name: &str, text: &str) -> String {
    let file = format!("{}/{name}.zks", env!("CARGO_TARGET_TMPDIR"));
    std::fs::write(file, text).expect("the directory is writable");
    format!("--scenario {name}.zks")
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
fn bad_input_is_a_usage_error() {
    for arguments in [
        "--svg missing/drawing.svg",
        "replay --trace missing",
        "replay --scenario missing",
        "replay --profile lite --commands nonsense",
        "shrink --profile lite --seed 1",
    ] {
        simulate(arguments, 2);
    }
}

#[cfg(mutants)]
#[test]
fn the_debugger_replays_a_scenario_with_a_mutant() {
    let scenario = include_str!("../scenarios/protocol/one-write.zks");
    std::fs::write(
        concat!(env!("CARGO_TARGET_TMPDIR"), "/replay.zks"),
        scenario,
    )
    .unwrap();
    let arguments = "replay --scenario replay.zks --mutant commit-without-a-quorum --commands";
    let (out, _) = simulate(&format!("{arguments} goto\tbroken"), 0);
    assert!(out.contains("S21"), "{out}");
}

#[cfg(mutants)]
#[test]
fn a_shrunk_scenario_names_its_mutant() {
    let (out, _) = simulate(
        "shrink --seed 2 --mutant commit-without-a-quorum --seconds 1",
        10,
    );
    assert!(
        out.contains("\n# Mutant: commit-without-a-quorum\n"),
        "{out}"
    );
}

#[cfg(mutants)]
#[test]
fn a_surviving_mutant_that_no_run_reached_is_reported_as_such() {
    let mutant = "--profile quiet --mutant restore-drops-an-overflowed-counter";
    let (out, _) = simulate(&format!("--seed 0 {mutant} --svg unwritten.svg"), 0);
    assert!(
        out.contains("No run reached") && out.contains("no diagram"),
        "{out}"
    );
    let (out, _) = simulate(&format!("fleet --runs 1 {mutant}"), 0);
    assert!(out.contains("No run reached"), "{out}");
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
    let arguments = "--seeds 2..50 --json --mutant commit-without-a-quorum";
    let runs = objects(&simulate(arguments, 10).0);
    let kills = runs.iter().filter(|run| run["killed"] == true);
    assert_eq!(kills.count(), 1);
    assert_eq!(runs.last().unwrap()["killed"], true);
}

#[cfg(mutants)]
#[test]
fn an_aimed_search_fails_unless_it_reaches_its_probe() {
    let search = "fleet --from 0 --runs 2 --profile quiet --json --out aimed --near";
    let summary = &objects(&simulate(&format!("{search} bootstrap-begins"), 0).0)[0];
    assert_eq!(summary["near"]["reached"], 2);
    let summary = &objects(&simulate(&format!("{search} fault-in-a-restore"), 15).0)[0];
    let never = summary["probes"]["never_reached"].as_array().unwrap();
    assert!(never.contains(&"fault-in-a-restore".into()));
    let (_, err) = simulate(&format!("{search} fault-in-restore"), 2);
    assert!(err.contains("`fault-in-a-restore`"), "{err}");
}

#[cfg(mutants)]
#[test]
fn the_printed_command_repeats_a_variant() {
    let mut hashes = std::collections::BTreeSet::new();
    for variant in ["", " --settings 2", " --settings 2 --noise 9"] {
        let mutant = "--json --mutant commit-without-a-quorum";
        let runs = objects(
            &simulate(
                &format!("--profile lite --seeds 2..50{variant} {mutant}"),
                10,
            )
            .0,
        );
        let kill = runs.last().unwrap();
        let command = kill["story"].as_array().unwrap().last().unwrap();
        let options = command
            .as_str()
            .unwrap()
            .strip_prefix("cargo xtask simulate ");
        let again = objects(&simulate(&format!("{} {mutant}", options.unwrap()), 10).0);
        assert_eq!(again[0]["chain"], kill["chain"]);
        hashes.insert(kill["chain"].to_string());
    }
    assert!(hashes.len() > 1);
}

#[test]
fn a_run_without_a_script_cannot_have_other_noise() {
    simulate("--seed 1 --profile recipes --noise 2", 2);
}

#[cfg(mutants)]
#[test]
fn a_missing_line_exits_with_15_unless_a_violation_is_unexpected() {
    let (text, mutant) = (
        "faults end at 1s\nexpect s1 dies",
        "--mutant commit-without-a-quorum",
    );
    let file = scenario("misses", text);
    assert!(simulate(&file, 15).0.contains("line 2 (`expect s1 dies`)"));
    assert!(
        !simulate(&format!("{file} {mutant}"), 10)
            .0
            .contains("line 2")
    );
    let file = scenario("misses", &format!("{text}\nexpect safety \"S21\""));
    simulate(&format!("{file} {mutant}"), 15);
}

#[test]
fn a_line_that_comes_too_early_is_delayed_by_up_to_16_ms_in_every_view() {
    let down_for = |ms: u32| {
        let crash = format!("at 1s: crash s1 process back {ms}ms");
        let later = "at 1s: pause s1 for 1ms\nat 1001ms: c1 whoami\nfaults end at 1002ms";
        scenario("early", &format!("{crash}\n{later}"))
    };
    let (out, _) = simulate(&format!("{} --trace early.txt", down_for(3)), 0);
    for part in [
        "delayed by 4 ms",
        "1.000000 fault crash",
        "1.004000 fault pause",
        "1.006000 all healed",
    ] {
        assert!(out.contains(part), "{out}");
    }
    let trace = std::fs::read_to_string(concat!(env!("CARGO_TARGET_TMPDIR"), "/early.txt"));
    assert!(trace.unwrap().contains("pause s1"));
    let (_, err) = simulate(&format!("replay {} --commands step", down_for(15)), 0);
    assert!(err.contains("delayed by 16 ms"), "{err}");
    let (out, _) = simulate(&down_for(17), 15);
    assert!(out.contains("1.000000 skipped line 2"), "{out}");
}

#[test]
fn a_statement_that_overrides_an_earlier_one_gets_a_warning() {
    let text = "knob tick = 50000\nknob tick = 60000\nknob  tick = 60000\nfaults end at 1s
        ensemble 3 servers 1 client\nensemble 1 server 1 client\nexpect s1 is leading";
    let (_, err) = simulate(&scenario("overrides", text), 0);
    let warnings = Vec::from_iter(err.lines());
    assert_eq!(warnings.len(), 2, "{err}");
    assert!(warnings[0].contains("line 2: this overrides the `knob tick` of line 1"));
    assert!(warnings[1].contains("line 6: this overrides the `ensemble` of line 5"));
}

#[test]
fn only_the_text_output_folds_failed_attempts() {
    let text = "ensemble 1 server 2 clients\nat 1s: crash s1 process\nfaults end at 3s";
    let file = scenario("folds", text);
    let (out, _) = simulate(&file, 0);
    let (json, err) = simulate(&format!("{file} --json"), 0);
    assert_eq!((objects(&json).len(), err.as_str()), (1, ""));
    for attempt in ["c1 cannot connect", "c2 cannot connect"] {
        let count = |text: &str| {
            text.split_once("fault crash")
                .unwrap()
                .1
                .matches(attempt)
                .count()
        };
        assert_eq!(count(&out), 1, "{out}");
        assert!(
            out.contains(&format!("(and {} more failed", count(&json) - 1)),
            "{out}"
        );
    }
}

#[test]
fn every_output_says_if_the_mechanisms_are_off() {
    for (line, are_off) in [("", false), ("seed 7", false), ("bare mechanisms", true)] {
        let file = scenario("bare", &format!("{line}\nfaults end at 100ms"));
        let views = "--svg bare.svg --html bare.html --trace";
        let mut outputs = vec![
            simulate(&format!("{file} {views} bare.txt"), 0).0,
            simulate(&format!("{file} --json --trace bare.trace"), 0).0,
            simulate(&format!("replay {file} --commands step"), 0).1,
            simulate("replay --trace bare.trace --commands step", 0).1,
        ];
        for view in ["svg", "txt", "html"] {
            let file = format!("{}/bare.{view}", env!("CARGO_TARGET_TMPDIR"));
            let text = std::fs::read_to_string(file).unwrap();
            // The page's script has the words in any case.
            outputs.push(text.split("<script").next().unwrap().to_owned());
        }
        for output in outputs {
            let says_so = output.contains("without the shipped mechanisms");
            assert_eq!(says_so, are_off, "{line}: {output}");
        }
    }
}

#[test]
fn a_void_run_passes_only_a_file_that_expects_it() {
    let void = include_str!("../scenarios/neighbours/clone-and-original-promise-one-epoch.zks");
    let number = 1 + void.lines().position(|it| it == "expect void").unwrap();
    let line = format!("line {number} (`expect pass`)");
    for (verdict, words) in [("expect pass", line.as_str()), ("", "that is no pass")] {
        let (out, _) = simulate(&scenario("void", &void.replace("expect void", verdict)), 15);
        assert!(
            out.contains(words) && out.contains("write `expect void`"),
            "{out}"
        );
    }
}

#[test]
fn the_player_for_real_servers_skips_expected_lines_only_on_request() {
    // The player refuses the fault before it looks for the launcher.
    scenario("unchecked", "at 1s: suggest s1 s2\nexpect s2 is leading");
    for (flags, code, words) in [
        (
            &[][..],
            2,
            "line 2: `expect s2 is leading` cannot be checked",
        ),
        (&["--skip-expect"], 15, "expected lines are not checked"),
    ] {
        let mut player = Command::new(env!("CARGO_BIN_EXE_real"));
        player.current_dir(env!("CARGO_TARGET_TMPDIR")).args(flags);
        let output = player.args(["--stage", "none", "unchecked.zks"]).output();
        let output = output.expect("the binary starts");
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{error}");
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn a_wrong_reply_fails_a_delayed_run() {
    let text = "at 1s: c1 sync / -> error\nat 1s: crash s1 process back 3ms\n\
                at 1s: pause s1 for 1ms\nat 2s: c1 sync / -> no reply\nfaults end at 3s";
    let (out, _) = simulate(&format!("{} --json", scenario("replies", text)), 15);
    let run = &objects(&out)[0];
    assert_eq!(run["delay"]["ms"], 4);
    assert!(run["failure"].as_str().unwrap().contains("line 4"), "{out}");
}

#[test]
fn the_player_for_real_servers_refuses_an_unknown_flag() {
    let mut player = Command::new(env!("CARGO_BIN_EXE_real"));
    let output = player.args(["--apach", "evidence.json"]).output();
    let output = output.expect("the binary starts");
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{error}");
    assert!(error.contains("unexpected argument '--apach'"), "{error}");
}
