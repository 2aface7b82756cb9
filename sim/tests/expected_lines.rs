//! `expect` statements that name lines of the transcript, and what a transcript shows.

use sim::{Outcome, Scenario};

/// The lines begin at line 4.
fn play(lines: &str) -> Outcome {
    let text =
        format!("ensemble 3 servers 2 clients\nshipped mechanisms\nfaults end at 2s\n{lines}");
    sim::run_scenario(&Scenario::read(&text).expect("a scenario"))
}

#[test]
fn an_expected_line_matches_whole_words_from_the_beginning() {
    for (expected, line, is_match) in [
        ("c1 sees NodeCreated /a", "c1 sees NodeCreated /a", true),
        ("c1 sees NodeCreated /a", "c1 sees NodeCreated /a/b", false),
        ("s1", "s10 starts", false),
        ("s1 starts", "s1 starts, number 1", true),
        ("c1 lost s1", "c1 lost s1: read timeout", true),
        ("s1 lost", "fault crash s1 lost", false),
        ("s1 \t is  leading # again", "s1 is leading epoch 2", true),
        (r#"c1 get / -> "\" # a""#, r#"c1 get / -> "\" # a""#, true),
        (r#"c1 get / -> "\"  a""#, r#"c1 get / -> "\" a""#, false),
    ] {
        let scenario = Scenario::read(&format!("expect {expected}")).expect(expected);
        let has_matched = scenario.expected_lines[0].matches(line);
        assert_eq!(has_matched, is_match, "{expected} in {line}");
    }
}

#[test]
fn each_expected_line_needs_a_later_line_of_its_own_in_both_engines() {
    let (connected, created) = ("expect c1 is connected to s3", "expect c1 create /a null");
    for (engine, client) in [
        ("at 0s: point c1 at s3", "c1"),
        ("knob neighbours = true\nknob clients = 3", "c3"),
    ] {
        let missing = |first, second| {
            let lines = format!("{first}\n{second}\n{engine}\nat 1s: c1 create /a null");
            let outcome = play(&lines.replace("c1", client));
            assert_eq!(outcome.surprise.is_some(), outcome.missing.is_some());
            outcome.missing.map(|line| line.number)
        };
        assert_eq!(missing(connected, created), None, "{engine}");
        assert_eq!(missing(created, connected), Some(5), "{engine}");
        assert_eq!(missing(created, created), Some(5), "{engine}");
        assert_eq!(missing("expect s1 dies", created), Some(4), "{engine}");
    }
}

#[test]
fn a_missing_line_is_shown_beside_the_closest_ones() {
    let outcome =
        play("at 1s: c1 create /a \"new\"\nat 1s: c1 get /a\nexpect c1 get /a -> \"old\"");
    let failure = outcome.surprise.unwrap();
    assert!(
        failure.starts_with("line 6 (`expect c1 get /a -> \"old\"`)"),
        "{failure}"
    );
    assert!(failure.contains("c1 get /a -> \"new\""), "{failure}");
}

#[test]
fn lines_of_one_microsecond_are_in_the_order_of_cause_and_effect() {
    let outcome = play(
        "at 1s: c1 exists /a watching
         at 1s: c1 create /a null
         when c1 answered 2: crash s1 process
         expect c1 exists /a
         expect c1 sees NodeCreated /a
         expect c1 create /a
         expect s1 dies",
    );
    assert_eq!(outcome.surprise, None);
}

#[test]
fn the_events_of_a_load_are_abbreviated_and_can_still_be_expected() {
    let events = |expected: usize| {
        let load = "at 1s: c1 watch /leak\nat 1.1s: load c2 to c2 updates 20\n";
        let outcome =
            play(&(load.to_owned() + &"expect c1 sees NodeDataChanged\n".repeat(expected)));
        assert_eq!(outcome.surprise, None);
        let lines = outcome.transcript.iter();
        Vec::from_iter(lines.filter_map(|it| Some(it.split_once(" sees ")?.1.to_owned())))
    };
    assert_eq!(events(0), ["NodeCreated /leak (and 20 more)"]);
    assert_eq!(events(20).len(), 21);
}

#[test]
fn a_power_loss_does_not_claim_that_a_running_sync_was_lost() {
    let outcome = play(
        "at 1s: slow syncs s1 to 500ms for 1s
         at 1.1s: c1 create /a null
         at 1.2s: crash s1 lost
         at 1.2s: crash s2 lost
         expect s1 dies: power loss, a running sync may have completed
         expect s2 dies: power loss, everything unsynced is gone",
    );
    assert_eq!(outcome.surprise, None);
}

#[test]
fn the_simulators_own_znodes_and_failed_dials_satisfy_no_expected_line() {
    for (setup, cause, expected) in [
        (
            "at 1s: c2 ls / watching",
            "at 1500ms: c1 create /a null",
            "c2 sees NodeChildrenChanged /",
        ),
        (
            "at 0s: point c1 at s3",
            "at 1s: crash s3 process back 1s",
            "c1 lost",
        ),
    ] {
        let is_missing = |cause| {
            let outcome = play(&format!("{setup}\n{cause}\nexpect {expected}"));
            outcome.missing.is_some()
        };
        assert!(is_missing("") && !is_missing(cause), "{expected}");
    }
}
