//! What becomes of each action of a scenario: its reply, or the reason why it was skipped.

use serde_json::Value;
use sim::{Outcome, Scenario};
use std::fs;
use std::process::{Command, Output};

/// The lines begin at line 3.
fn play(lines: &str) -> Outcome {
    let text = format!("ensemble 3 servers 1 client\nfaults end at 4s\n{lines}");
    sim::run_scenario(&Scenario::read(&text).expect("a scenario"))
}

fn assert_shown(outcome: &Outcome, part: &str) {
    let transcript = outcome.transcript.join("\n");
    assert!(transcript.contains(part), "{part}:\n{transcript}");
}

#[test]
fn a_skipped_action_fails_the_scenario_unless_its_line_allows_that() {
    let down = "at 1.5s: crash s1 process";
    for (before, line, why) in [
        ("", "at 5s: crash s3 process", "`faults end`"),
        ("", "at 5s: c1 get /", "`faults end`"),
        ("", "at 2s: flip s1 \"none\" at 9 bit 1", "no such file"),
        ("at 2s: wipe s1", "at 2.1s: wipe s2", "the fault budget"),
        ("at 2s: crash s1", "at 3s: pause s1 for 1s", "was down"),
        ("at 2s: pause c1 for 1s", "at 2.5s: c1 get /", "was paused"),
        ("at 2s: crash s1", "when s1 down: crash s1", "was down"),
        ("", "when s1 applied 9.9: c1 get /", "never held"),
        (
            "when s1 down: c1 get / if possible",
            "when s3 leads: c1 get /",
            "waits for line 3",
        ),
        (
            "when s3 leads: c1 get /",
            "when s3 looks: c1 get /",
            "never held between line 3 and",
        ),
        (
            "",
            "when s1 durable 1.0: hide s1 history for 1s and crash lost",
            "not yet a full member",
        ),
        ("", "at 2s: restate members", "`knob reconfigures = true`"),
        (
            "",
            "at 2s: crash s1 at file \"none\" operation 1 process",
            "never reached",
        ),
        (
            "knob reconfigures = true\nat 1s: crash s1 process",
            "at 2s: reconfig voter voter absent",
            "the leader refused it",
        ),
        (
            "",
            "at 2s: reset s1->s3:quorum#0 after dialler bytes 9999999",
            "never arrived",
        ),
        (
            "",
            "at 2s: blackhole s1->s3:quorum#0 after dialler bytes 9999999",
            "never arrived",
        ),
        (down, "at 2s: storm s1 watches 10", "accepted none"),
        (
            down,
            "at 2s: reset links s1 after 1s",
            "no quorum connection",
        ),
        (down, "at 2s: slow cpu s1 times 5 for 1s", "was down"),
        (down, "at 2s: slow syncs s1 to 1s for 1s", "was down"),
        (
            down,
            "at 2s: fail disk s1 with write-error for 1s",
            "was down",
        ),
        ("knob neighbours = true", "at 1ms: c1 close", "not serving"),
        ("knob neighbours = true", "at 5s: crash s1", "`faults end`"),
    ] {
        let failure = play(&format!("{before}\n{line}")).surprise.expect(line);
        let number = 3 + before.split('\n').count();
        let named = format!("line {number} (`{line}`) was skipped");
        for part in [&named, why, "add `if possible`"] {
            assert!(failure.contains(part), "{failure}");
        }
        let allowed = play(&format!("{before}\n{line} if possible"));
        assert_eq!(allowed.surprise, None);
        assert_shown(&allowed, &format!("skipped line {number}"));
    }
}

#[test]
fn a_request_between_two_sessions_begins_the_next_one() {
    let outcome = play(
        "knob think_time = 1000000
         at 2s: c1 close
         at 2.1s: c1 get / if possible
         at 2.2s: c1 create /a \"1\" ephemeral
         at 3.5s: c1 close
         at 3.6s: c1 get /a -> error",
    );
    assert_eq!(outcome.surprise, None);
    assert_shown(&outcome, "skipped line 5");
    assert_shown(&outcome, "-> created /a");
    // So the session that was closed was still the owner.
    assert_shown(&outcome, "c1 get /a -> error NoNode: ");
}

#[test]
fn a_fault_that_takes_effect_later_is_not_skipped() {
    let outcome = play(
        "at 1.5s: crash s1 process back 1s
         at 2s: slow syncs s1 to 5ms for 1s
         at 2s: reset links s1 after 1s
         at 2s: storm s2 watches 2
         at 2s: reset s2->s3:quorum#0 after dialler bytes 100
         at 3s: reset links s3 after 9s",
    );
    assert_eq!(outcome.surprise, None);
}

#[cfg(mutants)]
#[test]
fn an_expected_violation_must_be_of_its_kind() {
    sim::activate("commit-without-a-quorum");
    let surprise = |kind| {
        play(&format!(
            "at 2s: c1 create /a null if possible\nexpect {kind} \"S21\""
        ))
        .surprise
    };
    let (right, wrong) = (surprise("safety"), surprise("liveness"));
    sim::activate("");
    assert_eq!(right, None);
    assert!(wrong.is_some_and(|it| it.contains("safety")));
}

#[test]
fn the_transcript_shows_each_request_with_its_reply() {
    let outcome = play(
        "at 2s: c1 create /a \"1\"
         when c1 answered 1: c1 get /a
         at 2.1s: c1 multi set /a \"2\" ; check /a
         at 2.2s: c1 get /none -> error
         at 2.3s: c1 get relative -> error
         at 2.9s: part c1 for 1s
         at 3s: c1 delete /a
         at 3.1s: disconnect c1 to c1 for 1ms",
    );
    assert_eq!(outcome.surprise, None);
    for line in [
        "c1 create /a \"1\" -> created /a",
        "c1 get /a -> \"1\", version 0",
        "check /a -> ok, version 1 ; ok",
        "c1 get /none -> error NoNode: ",
        "c1 get relative -> error BadArguments: the path is not valid",
        "c1 delete /a -> error ConnectionLoss: the connection was lost",
    ] {
        assert_shown(&outcome, line);
    }
}

/// Plays a file with this content, or a missing file.
fn simulate(name: &str, content: Option<&[u8]>) -> Output {
    let file = format!("{}/{name}.zks", env!("CARGO_TARGET_TMPDIR"));
    if let Some(content) = content {
        fs::write(&file, content).expect("the directory is writable");
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_simulate"));
    let command = command.args(["--json", "--scenario", &file]);
    command.output().expect("the binary starts")
}

#[test]
fn a_file_that_cannot_be_read_exits_with_2() {
    for (name, content, why) in [
        ("missing", None, "cannot read"),
        ("empty", Some(&b""[..]), "without a statement"),
        (
            "rule",
            Some(b"\nexpect safety \"S0\""),
            "line 2: there is no rule",
        ),
        ("malformed", Some(b"\nfly"), "line 2: unknown statement"),
        (
            "latin",
            Some(b"\n\rat 1s: c1 create /a \"# \xe9\""),
            "line 3: the text is not UTF-8",
        ),
        ("unmarked", Some(b"f\0l\0y\0"), "line 1: the text has a NUL"),
    ] {
        let output = simulate(name, content);
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{error}");
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn a_file_may_have_a_mark_any_line_ends_and_any_bytes_in_comments() {
    let marked = "\u{feff}ensemble 1 servers 1 clients\r\nfaults end at 1s\r\n";
    let utf_16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
    let commented = b"# \xe9\0\rensemble 1 servers 1 clients # \xe9\0\rfaults end at 1s\r";
    for content in [marked.as_bytes(), &utf_16, commented] {
        let output = simulate("saved", Some(content));
        assert!(output.status.success(), "{output:?}");
    }
}

#[test]
fn json_output_is_one_object_with_the_skipped_lines() {
    let output = simulate("late", Some(b"faults end at 1s\nat 2s: crash s1"));
    assert_eq!(output.status.code(), Some(15));
    let object: Value = serde_json::from_slice(&output.stdout).expect("one object");
    assert_eq!(object["verdict"], "harness");
    assert_eq!(object["skipped"][0]["line"], 2);
}
