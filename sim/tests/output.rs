//! The output of the `simulate` binary.

use serde_json::Value;
use sim::trace::Kind;
use sim::{Options, Profile, Tracing};
use sim_oracles::rule::Rule;
use std::fs;
use std::process::Command;

const DIRECTORY: &str = env!("CARGO_TARGET_TMPDIR");

fn simulate(arguments: &str, exit_code: i32) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_simulate"));
    command.current_dir(DIRECTORY).args(arguments.split(' '));
    let output = command.output().expect("the binary starts");
    let text = String::from_utf8(output.stdout).expect("the output is text");
    assert_eq!(output.status.code(), Some(exit_code), "{text}");
    text
}

#[test]
fn a_pass_names_the_checked_rules_briefly_and_without_ids() {
    let text = simulate("--seed 0 --profile quiet", 0);
    assert!(
        text.starts_with("Passed") && text.lines().count() < 40,
        "{text}"
    );
    let named = Rule::ALL.iter().filter(|rule| text.contains(rule.name()));
    assert!(named.count() >= 10, "{text}");
    assert!(
        Rule::ALL.iter().all(|rule| !text.contains(rule.id())),
        "{text}"
    );
}

#[cfg(mutants)]
#[test]
fn a_failure_names_the_command_that_prints_its_rule() {
    let text = simulate("--seed 2 --mutant commit-without-a-quorum", 10);
    let (_, rest) = text.split_once("see `cargo xtask simulate ").expect(&text);
    let rule = simulate(rest.split('`').next().expect("a command"), 0);
    assert!(rule.contains(Rule::DurableQuorum.when()), "{rule}");
}

#[test]
fn the_rules_the_promises_and_the_faults_are_printed() {
    let rules = simulate("rules", 0);
    assert!(Rule::ALL.iter().all(|rule| rules.contains(rule.title())));
    assert!(simulate("rules s21", 0).starts_with("S21 durable quorum: "));
    assert!(simulate("rules S999", 2).starts_with("there is no rule `S999`; "));
    assert!(simulate("rules --promises", 0).contains("not too early: "));
    let faults = simulate("faults --list", 0);
    assert!(sim::catalogue().iter().all(|it| faults.contains(it.name)));
}

#[test]
fn fleet_reports_checks_by_rule_and_resumes_at_the_next_seed() {
    let text = simulate("fleet --out fleet --runs 3 --from 10", 0);
    assert!(
        text.contains("excused") && text.contains("seeds 10..13"),
        "{text}"
    );
    let json = simulate("fleet --out fleet --runs 2 --json", 0);
    let json: Value = serde_json::from_str(&json).expect("one object");
    assert_eq!(json["rounds"][1], 15);
    let rules = json["rules"].as_array().expect("a list of rules");
    assert!(rules.iter().any(|rule| rule["checked"].as_u64() > Some(0)));
    let page = fs::read_to_string(format!("{DIRECTORY}/fleet/report.html"));
    assert!(page.expect("a report").contains(Rule::WriteResult.title()));
}

/// The page in this directory, and the arguments of its commands that run something.
fn report_in(directory: &str) -> (String, Vec<String>) {
    let page = fs::read_to_string(format!("{DIRECTORY}/{directory}/report.html"));
    let page = page.expect("a report");
    let commands = page.split("cargo xtask simulate ").skip(1);
    let commands = commands.filter_map(|rest| rest.split(['\n', '<']).next());
    let commands = commands.filter(|command| !command.starts_with("rules"));
    let commands = commands.map(str::to_owned).collect();
    (page, commands)
}

#[test]
fn the_report_of_a_passing_search_has_the_command_that_repeats_it() {
    let counts = |arguments: &str| {
        let json = simulate(&format!("{arguments} --json"), 0);
        let json: Value = serde_json::from_str(&json).expect("one object");
        ["rounds", "worlds", "rules"].map(|key| json[key].clone())
    };
    let first = counts("fleet --from 4 --runs 5 --shard 2/2 --profile recipes --out passing");
    let (page, commands) = report_in("passing");
    assert!(page.contains("s of CPU time"), "{page}");
    assert_eq!(page.matches("never ran").count(), Profile::FLEET.len() - 1);
    // Another test writes to the directory that the page names.
    let command = commands[0].replace("fleet-repeated", "passing-repeated");
    assert_eq!(counts(&command), first);
}

#[cfg(mutants)]
#[test]
fn the_commands_in_the_report_of_a_failing_search_repeat_the_failure() {
    let mutant = "--mutant commit-without-a-quorum";
    let json = simulate(
        &format!("fleet --from 2 --profile swarm {mutant} --out failing --json"),
        10,
    );
    let json: Value = serde_json::from_str(&json).expect("one object");
    let rule = json["kills"][0]["rule"].as_str().expect("a run fails");
    let (title, _) = rule.split_once(':').expect("a rule has a title");
    let (page, commands) = report_in("failing");
    assert!(
        page.contains("one failure") && page.contains(title),
        "{page}"
    );
    let [run, shrink, search] = &commands[..] else {
        panic!("{commands:?}");
    };
    for command in [run, search] {
        let text = simulate(command, 10);
        assert!(text.contains(title), "{command}: {text}");
    }
    simulate(&format!("{shrink} --seconds 1"), 10);
    simulate(&format!("--scenario found.zks {mutant}"), 10);
}

#[test]
fn merged_shards_have_the_counts_of_one_process() {
    let counts = |arguments: &str, exit_code| {
        let json: Value = serde_json::from_str(&simulate(arguments, exit_code)).expect("JSON");
        ["worlds", "rules", "probes", "void", "commit"].map(|key| json[key].clone())
    };
    let whole = counts("fleet --json --from 3 --runs 5 --out whole", 0);
    simulate("fleet --from 3 --runs 5 --shard 1/2 --out shard-1", 0);
    simulate("fleet --from 3 --runs 2 --shard 2/2 --out shard-2", 0);
    let text = simulate("fleet merge shard-1 shard-2 --out merged", 15);
    assert!(text.contains("The first 3 runs") && text.contains("unfinished shards: 2/2"));
    simulate("fleet --runs 5 --shard 2/2 --out shard-2", 0);
    let merged = counts("fleet merge shard-1 shard-2 shard-1 --json --out merged", 0);
    assert_eq!(merged, whole);

    let write = |name: &str, text: &str| {
        fs::create_dir_all(format!("{DIRECTORY}/{name}")).expect("it is writable");
        fs::write(format!("{DIRECTORY}/{name}/found.json"), text).expect("it is writable");
    };
    let saved = fs::read_to_string(format!("{DIRECTORY}/shard-2/found.json")).expect("it saved");
    write("cut", &saved[..saved.len() / 2]);
    write("edited", &saved.replace("\"next\": 7", "\"next\": 70"));
    write("old", r#"{"first": 3, "next": 8, "failures": []}"#);
    for (arguments, words) in [
        ("merge shard-1 cut", "cannot parse"),
        ("merge shard-1 edited", "is damaged"),
        ("merge shard-1 old", "an earlier release"),
        ("merge shard-1 .", "has no found.json"),
        ("merge shard-1 merged", "has merged results"),
        ("merge shard-1 whole", "N = 1"),
        ("merge shard-1 --out ./shard-1", "would be overwritten"),
        ("merge shard-1 --out whole", "would be overwritten"),
        ("--shard 2/2 --out shard-1", "holds the shard 1/2"),
    ] {
        let text = simulate(&format!("fleet {arguments}"), 2);
        assert!(text.contains(words), "{text}");
    }
}

#[test]
fn a_failed_scenario_prints_its_verdict_its_events_and_its_command_once() {
    let scenario =
        "ensemble 3 servers 1 clients\nwhen s1 applied 9.9: crash s1\nfaults end at 1s\n";
    fs::write(format!("{DIRECTORY}/fails.zks"), scenario).expect("the directory is writable");
    let text = simulate("--scenario fails.zks", 15);
    for part in ["FAILED", "is leading epoch 1", "cargo xtask simulate --"] {
        assert_eq!(text.matches(part).count(), 1, "{text}");
    }
    assert!(text.ends_with("cargo xtask simulate --scenario fails.zks\n"));
    assert!(!looks_like_debug(&text), "{text}");
}

/// Whether the text has something like `Name { .. }` or `Name(..)`.
fn looks_like_debug(text: &str) -> bool {
    let is_tuple = |word: &str| word.starts_with(char::is_uppercase) && word.contains('(');
    text.contains(" { ") || text.split_whitespace().any(is_tuple)
}

#[test]
fn the_events_of_stories_have_no_debug_text() {
    let mut found = Vec::new();
    for profile in [Profile::Lite, Profile::Operator, Profile::Migration] {
        for seed in 0..4 {
            let report = sim::run(&Options {
                profile,
                trace: Tracing::Full,
                ..Options::seed(seed)
            });
            let mut events = report.trace.expect("tracing is on").events;
            // Traffic can contain any bytes.
            events
                .retain(|event| !matches!(event.kind, Kind::Sent | Kind::Received | Kind::Dropped));
            found.extend(
                events
                    .into_iter()
                    .map(|event| event.words)
                    .filter(|text| looks_like_debug(text)),
            );
        }
    }
    found.sort();
    found.dedup();
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn knobs_obey_the_limit_on_machines() {
    for knob in [
        "servers = 33",
        "clients = 253",
        "clients = 18446744073709551615",
    ] {
        let text = format!("ensemble 3 servers 2 clients\nknob {knob}\nexpect pass");
        assert_eq!(sim::Scenario::read(&text).expect_err(knob).line, 2);
    }
    assert!(sim::Scenario::read("knob clients = 254\nknob servers = 1").is_ok());
}

#[test]
fn a_scenario_may_use_every_address() {
    let scenario = "ensemble 3 servers 2 clients\nknob clients = 252\n\
                    at 1s: c252 create /a null\nfaults end at 1s";
    fs::write(format!("{DIRECTORY}/many.zks"), scenario).expect("the directory is writable");
    simulate("--scenario many.zks", 0);
}

#[test]
fn the_views_of_a_scenario_name_no_seed() {
    fs::write(format!("{DIRECTORY}/idle.zks"), "faults end at 1s")
        .expect("the directory is writable");
    simulate("--scenario idle.zks --html idle.html --svg idle.svg", 0);
    for file in ["idle.html", "idle.svg"] {
        let view = fs::read_to_string(format!("{DIRECTORY}/{file}")).expect("it was written");
        assert!(
            view.contains(">scenario") && !view.contains("seed 0"),
            "{file}"
        );
    }
    let replay = simulate("replay --scenario idle.zks", 0);
    assert!(replay.starts_with("scenario, "), "{replay}");
}

#[test]
fn the_command_that_repeats_a_scenario_quotes_its_path() {
    let scenario = "when s1 applied 9.9: crash s1\nfaults end at 1s";
    fs::write(format!("{DIRECTORY}/it's.zks"), scenario).expect("the directory is writable");
    let text = simulate("--scenario it's.zks", 15);
    assert!(text.ends_with("--scenario \"it's.zks\"\n"), "{text}");
}

#[cfg(mutants)]
#[test]
fn a_report_has_the_expected_reply_and_the_events_of_its_znode() {
    for (mutant, requests, seen) in [
        (
            "ephemeral-kept-after-expiry",
            "at 3s: c1 close\nat 4s: c2 exists /a",
            "with success; expected NoNode",
        ),
        (
            "ephemeral-kept-after-expiry",
            "at 3s: c1 close",
            "still has /a; expected it to be gone",
        ),
        (
            "stat-with-the-wrong-mzxid",
            "at 3s: c1 set /a null",
            "with mzxid 1.3; expected mzxid 1.4",
        ),
        (
            "stat-with-the-wrong-mzxid",
            "at 3s: c1 exists /",
            "with mzxid 1.3; expected mzxid 0.0",
        ),
    ] {
        let scenario = format!(
            "ensemble 3 servers 2 clients\nat 2s: c1 create /a null ephemeral\n{requests}\n\
             at 5s: isolate s1 for 1ms\nat 6s: c2 create /later null\nfaults end at 7s"
        );
        fs::write(format!("{DIRECTORY}/wrong.zks"), scenario).expect("the directory is writable");
        let text = simulate(&format!("--scenario wrong.zks --mutant {mutant}"), 11);
        let (_, report) = text.split_once("  setup: ").expect(&text);
        assert!(
            report.contains(seen) && report.contains(" reads from "),
            "{report}"
        );
        for words in ["no faults", "seed 0", "error 0", "/later"] {
            assert!(!report.contains(words), "`{words}` in {report}");
        }
    }
}

#[cfg(mutants)]
#[test]
fn a_report_gives_the_cause_and_ends_with_the_failing_step() {
    let writes = "bare mechanisms
        knob snapshot_txns = 4\nknob window_bytes_max = 1000\nknob chunk_bytes = 64
        at 1s: load c1 to c1 children 100\nfaults end at 3s";
    let scenario = format!("{writes}\nat 2s: crash s1 back 1ms");
    fs::write(format!("{DIRECTORY}/cause.zks"), scenario).expect("the directory is writable");
    simulate("--scenario cause.zks", 0);
    let text = simulate(
        "--scenario cause.zks --mutant start-forgets-the-sessions",
        10,
    );
    let last_event = text.lines().nth_back(1).unwrap();
    assert!(
        text.contains("s1 loaded its state from `snapshot."),
        "{text}"
    );
    assert!(last_event.contains("this step violates S31"), "{text}");
}

/// The lines of the report on a scenario that goes on after the mutant has acted, last first.
#[cfg(mutants)]
fn report_of(mutant: &str, actions: &str) -> Vec<String> {
    let file = format!("{mutant}.zks");
    let scenario =
        format!("ensemble 3 servers 2 clients\n{actions}\nat 4s: c1 get /a\nfaults end at 5s");
    fs::write(format!("{DIRECTORY}/{file}"), scenario).expect("the directory is writable");
    let mut command = Command::new(env!("CARGO_BIN_EXE_simulate"));
    command.args([
        "--scenario",
        &file,
        "--mutant",
        mutant,
        "--html",
        &format!("{mutant}.html"),
    ]);
    let output = command.current_dir(DIRECTORY).output().expect("it starts");
    std::assert_matches!(output.status.code(), Some(10..=13), "{output:?}");
    let text = String::from_utf8(output.stdout).expect("the output is text");
    let (_, report) = text.split_once("  setup: ").expect(&text);
    let events = report
        .lines()
        .map(str::trim)
        .filter(|line| line.starts_with(char::is_numeric));
    events.rev().map(str::to_owned).collect()
}

#[cfg(mutants)]
#[test]
fn a_report_ends_at_the_offence_although_its_rule_is_checked_after_the_run() {
    for (mutant, actions, event, verdict) in [
        (
            "stat-with-the-wrong-mzxid",
            "at 2s: c1 create /a null\nat 3s: c1 exists /\nat 3s: c1 exists /",
            "reply to exists / #2",
            "this reply violates H4",
        ),
        (
            "open-session-refused",
            "at 2s: disconnect c1 to c1 for 1ms",
            "refused: session expired",
            "this reply violates E11",
        ),
        (
            "watch-left-armed",
            "at 2s: c1 exists /a watching\nat 2.5s: c2 create /a null\nat 3s: c2 set /a null",
            "watch: data changed /a",
            "this watch event violates W2",
        ),
        (
            "version-check-ignores-pending-writes",
            "at 2s: c1 create /a null\n\
             at 3s: c1 set /a null version 0\nat 3s: c1 set /a null version 0",
            "applies 1.5",
            "this transaction violates H1",
        ),
        (
            "one-request-too-many",
            "knob requests_max = 1\nat 2s: c1 create /a null\nat 2s: c1 create /b null",
            "logged up to 1.4",
            "this step violates C7",
        ),
    ] {
        let lines = report_of(mutant, actions);
        assert!(
            lines[0].contains(verdict) && lines[1].contains(event),
            "{lines:#?}"
        );
        assert_eq!(lines[0].split(' ').next(), lines[1].split(' ').next());
    }
}

#[cfg(mutants)]
#[test]
fn a_report_says_why_the_server_refused_the_request() {
    let actions = concat!(
        r#"knob throttles = {"closes_stale":false,"connections_max":0,"drops_connects":false,"#,
        r#""handshake_timeout":null,"large_bytes_max":0,"per_ip_max":0,"wait_max":1}"#,
        "\nknob requests_max = 1\nat 1s: c1 create /b null\nat 1s: c1 create /throttled-too null",
        "\nat 2s: c1 create /a null\nat 2s: c1 close"
    );
    let lines = report_of("throttle-drops-anything", actions);
    let reason = lines
        .iter()
        .find(|it| it.contains("throttled_op_wait_time"));
    assert!(
        reason.is_some_and(|it| it.starts_with("2.") && !it.contains("times since")),
        "{lines:#?}"
    );
}
