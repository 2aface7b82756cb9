//! Runs each file in `sim/scenarios`, with no delay. A file with a `# Mutant:` line must also fail
//! with that deliberate bug.

use crate::helpers::{counter, options};
use sim::{Mechanisms, Profile, Scenario, Verdict};
use std::path::{Path, PathBuf};
use xtask::mutants::{Killer, Table};

fn scenarios() -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
    sim::scenario_files(&root).unwrap_or_else(|error| panic!("{error}"))
}

fn read(file: &Path) -> Scenario {
    sim::read_scenario(file).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn every_scenario_has_its_verdict_and_expected_lines() {
    let files = scenarios();
    assert!(files.len() >= 5, "{files:?}");
    let mut surprises = Vec::new();
    for file in files {
        let scenario = read(&file);
        let outcome = sim::run_scenario(&scenario);
        let verdict = outcome.report.verdict;
        if scenario.mutants().next().is_some() && verdict != Verdict::Pass {
            let name = file.display();
            surprises.push(format!(
                "{name}: must pass without its mutant, but the verdict is {verdict:?}"
            ));
        }
        surprises.extend(
            outcome
                .surprise
                .map(|it| format!("{}: {it}", file.display())),
        );
    }
    assert!(surprises.is_empty(), "{}", surprises.join("\n"));
}

/// `expect pass` also holds when a scenario no longer reaches its bug.
#[cfg(mutants)]
#[test]
fn every_scenario_violates_a_rule_with_each_of_its_mutants() {
    use Verdict::{History, Liveness, Resource, Safety};
    let mut survivors = Vec::new();
    for file in scenarios() {
        let scenario = read(&file);
        for mutant in scenario.mutants() {
            sim::activate(mutant);
            let verdict = sim::run_scenario(&scenario).report.verdict;
            sim::activate("");
            if !matches!(verdict, Safety | History | Liveness | Resource) {
                survivors.push(format!(
                    "cargo xtask simulate --scenario {} --mutant {mutant}",
                    file.display()
                ));
            }
        }
    }
    assert!(
        survivors.is_empty(),
        "these runs violate no rule; see \"Regression scenarios\" in docs/scenarios.md:\n{}",
        survivors.join("\n")
    );
}

#[test]
fn every_scenario_states_its_point() {
    let mut files = scenarios();
    assert!(!files.is_empty());
    files.retain(|file| {
        let scenario = read(file);
        scenario.mutants().next().is_none()
            && scenario.expected_lines.is_empty()
            && !scenario.has_stated_replies()
    });
    assert!(
        files.is_empty(),
        "add stated replies, expected lines or a mutant to {files:#?}"
    );
}

/// No other test that `faults.txt` cites has a torn record, and no transcript shows one.
#[test]
fn the_power_loss_before_the_sync_tears_a_record() {
    let text = include_str!("../scenarios/recovery/power-goes-everywhere-before-the-sync.zks");
    let report = sim::run_scenario(&Scenario::read(text).unwrap()).report;
    assert!(counter(&report, "torn record") > 0);
}

#[test]
fn every_regression_scenario_names_a_mutant() {
    let mut files = scenarios();
    files.retain(|file| file.starts_with(concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/found")));
    assert!(!files.is_empty());
    files.retain(|file| read(file).mutants().next().is_none());
    assert!(files.is_empty(), "add `# Mutant: NAME` to {files:#?}");
}

#[test]
fn every_scenario_in_the_table_of_mutants_names_its_mutant() {
    let files = scenarios();
    let table = Table::load().unwrap();
    let rows = table.rows().iter().filter_map(|row| match &row.killer {
        Killer::Scenario(name) => Some((&*row.name, format!("{name}.zks"))),
        Killer::Rule(_) | Killer::Tests(_) => None,
    });
    let rows = Vec::from_iter(rows);
    assert!(!rows.is_empty());
    for (mutant, name) in rows {
        let file = files.iter().find(|file| file.ends_with(&name));
        let scenario = read(file.unwrap_or_else(|| panic!("there is no {name}")));
        assert!(
            scenario.mutants().any(|it| it == mutant),
            "add `# Mutant: {mutant}` to {name}"
        );
    }
}

#[test]
fn a_scenario_is_read_as_it_is_printed() {
    for scenario in scenarios().iter().map(|file| read(file)) {
        let printed = scenario.print().expect("it is printable");
        assert_eq!(Scenario::read(&printed), Ok(scenario), "{printed}");
    }
}

#[test]
fn the_shipped_mechanisms_follow_the_tick_and_yield_to_knobs_in_any_order() {
    let mut lines = [
        "shipped mechanisms",
        "knob tick = 50000",
        // The value with `bare mechanisms`.
        "knob holding = \"nowhere\"",
        "knob undo_window = 7",
    ];
    for _ in 0..lines.len() {
        lines.rotate_left(1);
        let scenario = Scenario::read(&lines.join("\n")).unwrap();
        let knobs = &scenario.script.knobs;
        assert_eq!(knobs.failover_timeout, Some(25_000), "{lines:?}");
        assert!(!knobs.holding.is_on_at(0), "{lines:?}");
        assert_eq!(knobs.undo_window, Some(7), "{lines:?}");
        let printed = scenario.print().unwrap();
        assert_eq!(printed.matches("knob ").count(), 3, "{printed}");
        assert_eq!(Scenario::read(&printed), Ok(scenario), "{printed}");
    }
}

#[test]
fn only_a_statement_turns_the_mechanisms_off() {
    for (text, mechanisms) in [
        ("faults end at 1s", Mechanisms::Shipped),
        ("noise latency \"on\" # seed 7", Mechanisms::Shipped),
        ("seed 7\nshipped mechanisms", Mechanisms::Shipped),
        ("bare mechanisms", Mechanisms::Bare),
        ("seed 7\nbare mechanisms", Mechanisms::Bare),
        ("seed 0", Mechanisms::Shipped),
    ] {
        let scenario = Scenario::read(text).expect(text);
        let are_on = scenario.script.knobs.failover_timeout.is_some();
        assert_eq!(scenario.mechanisms, mechanisms, "{text}");
        assert_eq!(are_on, mechanisms == Mechanisms::Shipped, "{text}");
        assert_eq!(Scenario::read(&scenario.print().unwrap()), Ok(scenario));
    }
}

#[test]
fn the_deleted_knobs_of_earlier_releases_do_nothing() {
    let knobs = "knob feeds_only_members = false\nknob holds_first_clients = false\n\
                 knob random_passwords = false\nknob status_sharing = 0\nknob sharing = 1";
    let read = |lines: &str| Scenario::read(&format!("seed 7\n{lines}")).unwrap();
    assert_eq!(read(knobs), read(""));
}

#[test]
fn the_examples_of_the_manual_pass_with_the_shipped_mechanisms() {
    let page = crate::manual::page("docs/scenario-reference.md");
    let blocks = page.split("```");
    let texts = blocks.filter_map(|block| block.strip_prefix("text"));
    let examples = Vec::from_iter(texts.filter(|text| text.contains("\nensemble ")));
    assert!(!examples.is_empty());
    for example in examples {
        let scenario = Scenario::read(example).expect(example);
        assert_eq!(scenario.mechanisms, Mechanisms::Shipped, "{example}");
        assert_eq!(sim::run_scenario(&scenario).surprise, None, "{example}");
    }
}

#[test]
fn a_run_printed_as_a_scenario_replays_identically() {
    for seed in 0..6 {
        let (report, script) = sim::record(&options(seed, Profile::Lite));
        let mut scenario = Scenario::of(script);
        // The kind of a fault is only used for counting, and is not printed.
        for injection in &mut scenario.script.faults {
            injection.kind = None;
        }
        let text = scenario.print().expect("it is printable");
        let read = Scenario::read(&text).unwrap_or_else(|error| panic!("{error}: {text}"));
        assert!(read == scenario, "{text}");
        assert_eq!(
            sim::run_scenario(&read).report.trace_hash,
            report.trace_hash
        );
    }
}

#[test]
fn a_create_keeps_its_acl() {
    let line = "c1 multi create /a null ephemeral acl rw acl cdrwa creator stat ; delete /a";
    let scenario = Scenario::read(&format!("ensemble 1 servers 1 clients\nat 1s: {line}\n"));
    let printed = scenario.unwrap().print().unwrap();
    assert!(printed.contains(line), "{printed}");
}

#[test]
fn a_partition_with_nobody_on_one_side_is_read_as_it_is_printed() {
    let line = "do {\"block\":{\"rift\":{\"between\":[]},\"length\":40000}}";
    let text = format!("ensemble 3 servers 1 clients\nat 5ms: {line}\n");
    let scenario = Scenario::read(&text).expect("it is read");
    let printed = scenario.print().expect("it is printable");
    assert_eq!(Scenario::read(&printed), Ok(scenario), "{printed}");
}

#[test]
fn a_shrunk_partition_may_name_removed_machines() {
    for text in [
        "at 5ms: part s1 c9 for 1s if possible",
        "seed 7 swarm\nat 5ms: part s1 c9 for 1s",
        "# Found by swarm 0, shrunk from 9 to 5 events.\nat 5ms: part s1 c9 for 1s",
    ] {
        Scenario::read(text).expect(text);
    }
}

#[test]
fn an_error_names_the_invalid_line() {
    for (text, line) in [
        ("ensemble 3 servers 1 clients\nfly", 2),
        ("at 5: c1 sync /", 1),
        ("at 5ms: c0 sync /", 1),
        ("at 5ms: c1 create /a", 1),
        ("at 5ms: c1 create /a \"x", 1),
        ("at 5ms crash s1", 1),
        ("when s1 flies: crash s1", 1),
        ("shipped", 1),
        ("shipped mechanisms off", 1),
        ("knob wings = 2", 1),
        ("knob tick = 100", 1),
        ("knob servers = 0", 1),
        ("knob tick = \"long\"", 1),
        ("noise latency \"loud\"", 1),
        ("ensemble 0 servers 1 clients", 1),
        ("ensemble 1 servers 99999999 clients", 1),
        ("# A comment.\n\nat 5ms: crash s9", 3),
        ("at 9ms: c1 sync /\nat 5ms: c9 sync /", 2),
        ("\nat 5ms: isolate s9 for 1s", 2),
        ("\nat 5ms: mute s1 s9 for 1s", 2),
        ("\nat 5ms: part c9 for 1s", 2),
        ("\nat 5ms: part s1 c9 for 1s", 2),
        ("\nat 5ms: pause c9 for 1s if possible", 2),
        ("\nwhen s9 leads: c1 sync /", 2),
        ("\nwhen c9 connected: c1 sync /", 2),
        ("\nat 5ms: clone s1 for 1s", 2),
        ("at 5ms: c1 create /a \"\\q\"", 1),
        ("", 1),
        ("# Only\n# comments.\n", 2),
        ("at 5ms: do {\"die\":{}}", 1),
        ("expect victory", 1),
        ("expect", 1),
        ("expect pass and s2 leads", 1),
        ("expect void if possible", 1),
        ("expect 2.000400 c1 is connected", 1),
    ] {
        let error = Scenario::read(text).expect_err(text);
        assert_eq!(error.line, line, "{text}: {error}");
    }
}

#[test]
fn the_layout_of_a_file_does_not_matter() {
    let plain = r#"ensemble 1 servers 1 clients
knob tick = 50000
noise latency "on"
at 2s: c1 create /a#1 "x \x23 \"y\x0a"
at 3s: reset c1->s1:client#0 if possible
when s1 leads: do {"wall-jump":{"server":0,"by_ms":5}}
faults end at 8s
expect safety "S21 #1"
"#;
    let typed = [
        "ensemble\t1 server   1 client # the smallest",
        "knob\ttick=50000\t# fast",
        "  noise   latency   \"on\"",
        r##"at   2s :   c1   create   /a#1   "x # \"y\n"# "data"##,
        "at\t3s:\treset\tc1->s1:client#0\tif  possible # if open",
        "when  s1  leads:do\t{\"wall-jump\":{\"server\":0,\"by_ms\":5}}",
        "faults  end  at  8s",
        "expect   safety   \"S21 #1\"  # a mutant",
    ];
    let plain = Scenario::read(plain).expect("it is read");
    assert!(plain.script.faults[0].line.is_optional && !plain.script.ops[0].line.is_optional);
    assert_eq!(Scenario::read(&typed.join("\r\n")), Ok(plain));
}

#[test]
fn a_wrong_value_of_any_knob_is_answered_with_a_valid_example() {
    let unknown = Scenario::read("knob wings = 2").unwrap_err().what;
    let (_, names) = unknown.split_once("the knobs are ").unwrap();
    for name in names.split(", ").chain(["migration"]) {
        for value in ["2s", "-1.5"] {
            let error = Scenario::read(&format!("knob {name} = {value}")).unwrap_err();
            let example = error.what.rsplit('`').nth(1).unwrap();
            assert!(example.starts_with(&format!("knob {name} = ")), "{error}");
            assert!(
                !example.ends_with("null") && !example.ends_with("[]"),
                "{error}"
            );
            Scenario::read(example).expect(example);
        }
    }
}

#[test]
fn a_first_counter_is_accepted_only_if_it_works() {
    let read = |value: &str| Scenario::read(&format!("knob first_counter = {value}"));
    let error = read("100000").unwrap_err().what;
    let example = error.rsplit_once("= ").unwrap().1.trim_end_matches('`');
    for value in ["null", "1", example, "4294901609"] {
        let lines = format!("knob first_counter = {value}\nat 1s: c1 create /a null -> created");
        assert_eq!(
            crate::expected_lines::play(&lines).surprise,
            None,
            "{value}"
        );
    }
    assert!(["0", "2", "4294967295"].iter().all(|it| read(it).is_err()));
}
