//! Runs each file in `sim/scenarios`. A transcript beside it must match too; `BLESS=1` rewrites it.

use crate::helpers::options;
use sim::{Expect, Profile, Scenario};
use std::fs;
use std::path::{Path, PathBuf};

fn scenarios() -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
    let mut found = Vec::new();
    let mut folders = vec![root];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).expect("a folder") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "zks") {
                found.push(path);
            }
        }
    }
    found.sort();
    found
}

#[test]
fn every_scenario_has_its_verdict_and_transcript() {
    let bless = std::env::var_os("BLESS").is_some();
    let files = scenarios();
    assert!(files.len() >= 5, "{files:?}");
    let mut surprises = Vec::new();
    for file in files {
        let text = fs::read_to_string(&file).expect("a scenario");
        let scenario = Scenario::read(&text).unwrap_or_else(|error| panic!("{file:?}: {error}"));
        let outcome = sim::run_scenario(&scenario);
        surprises.extend(
            outcome
                .surprise
                .map(|it| format!("{}: {it}", file.display())),
        );
        let transcript_file = file.with_extension("txt");
        if !transcript_file.exists() {
            continue;
        }
        let transcript = outcome.transcript.join("\n") + "\n";
        if bless {
            fs::write(&transcript_file, &transcript).expect("a transcript is written");
        }
        let reviewed = fs::read_to_string(&transcript_file).expect("a transcript");
        assert_eq!(
            transcript, reviewed,
            "{file:?} has a new transcript; review it, and save it with BLESS=1"
        );
    }
    assert!(surprises.is_empty(), "{}", surprises.join("\n"));
}

#[test]
fn a_scenario_is_read_as_it_is_printed() {
    for file in scenarios() {
        let text = fs::read_to_string(&file).expect("a scenario");
        let scenario = Scenario::read(&text).expect("it is read");
        let printed = scenario.print().expect("it is printable");
        assert_eq!(Scenario::read(&printed), Ok(scenario), "{printed}");
    }
}

#[test]
fn a_run_printed_as_a_scenario_replays_identically() {
    for seed in 0..6 {
        let (report, script) = sim::record(&options(seed, Profile::Lite));
        let mut scenario = Scenario {
            title: vec!["A run.".to_owned()],
            script,
            anchored: Vec::new(),
            expect: Expect::Pass,
        };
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
    let line = "c1 multi create /a null ephemeral acl rw stat ; delete /a";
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
        "\u{feff}ensemble\t1 server   1 client # the smallest",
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
