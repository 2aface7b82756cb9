//! `expect` statements that name lines of the transcript, and what a transcript shows.

use sim::{Outcome, Scenario};

/// The lines begin at line 4.
pub(crate) fn play(lines: &str) -> Outcome {
    let text =
        format!("ensemble 3 servers 2 clients\nshipped mechanisms\nfaults end at 2s\n{lines}");
    sim::run_scenario(&Scenario::read(&text).expect("a scenario"))
}

#[test]
fn an_expected_line_matches_whole_words_from_the_beginning() {
    for (expected, line, is_match) in [
        ("c1 sees NodeCreated /a", "c1 sees NodeCreated /a", true),
        ("c1 sees NodeCreated /a", "c1 sees NodeCreated /a/b", false),
        ("c1 sees NodeCreated /a", "c1 sees NodeCreated /a;b", false),
        (
            "c1 ls / -> error: lost",
            "c1 ls / -> error ConnectionLoss: lost; unknown",
            true,
        ),
        (
            "c1 reads -> error: a ; error: b",
            "c1 reads -> error NoNode: a ; error NoAuth: b",
            true,
        ),
        ("c1 sees NodeCreated /a", "c1 sees NodeCreated /a:1", false),
        ("c1 sees NodeCreated /a", "c1 sees NodeCreated /a b", false),
        ("c1 get /a", "c1 get /a,b -> null", false),
        ("c1 get /a", "c1 get /a: -> null", false),
        ("c1 get /a", "c1 get /a watching -> null", true),
        ("c1 get /a", "c1 get /a -> error NoNode: gone", false),
        ("c1 get /a ->", "c1 get /a -> no reply", false),
        ("c1 reads", "c1 reads ls / ; ls /a -> [] ; error: a", false),
        (r#"c1 set /a "x""#, r#"c1 set /a "x" times 40 -> ok"#, false),
        (r#"c1 get /a -> "x""#, r#"c1 get /a -> "x" times 40"#, false),
        ("c1 created /a", "c1 created /a:1 at 1.2", false),
        ("s1 refused it for /a", "s1 refused it for /a: why", true),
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

#[test]
fn a_forbidden_line_counts_only_between_its_neighbours() {
    for (expected, holds) in [
        ("no c1 sees", false),
        ("no c1 sees|fault pause c2", true),
        ("fault pause c2|no c2 lost|no c1 sees|all healed", false),
        ("c1 sees|no c1 sees", false),
        ("no c1 sees|c1 sees|no c1 sees|c1 sees|no c1 sees", true),
        ("all healed|no c1 sees|no c1 lost", true),
    ] {
        let text = format!(
            "at 1s: c1 watch /a\nat 1s: pause c2 for 1ms\nat 1.5s: c1 create /a null\n\
             at 1.5s: c1 delete /a\nexpect {}",
            expected.replace('|', "\nexpect ")
        );
        let outcome = play(&text);
        assert_eq!(outcome.missing, None);
        assert_eq!(outcome.surprise.is_none(), holds, "{expected}");
        let scenario = Scenario::read(&format!("knob clients = 2\n{text}")).unwrap();
        assert_eq!(Scenario::read(&scenario.print().unwrap()), Ok(scenario));
    }
}

#[test]
fn every_beginning_of_a_promised_wording_can_be_forbidden() {
    for line in [
        "all healed",
        "fault slow syncs s1",
        "fault part c1",
        "c1 sees NodeDeleted /s9",
        "c1 has an expired session: it gave up",
        "s1 is following s2 in epoch 2",
        "s3 synchronises s1 by SNAP",
        "c1 get /a -> \"x\", version 1",
        "c1 ls / -> [a]",
        "c1 multi check /a ; delete /b -> error NoNode",
    ] {
        let requests = "at 1s: c1 watch / recursive\nat 1s: c1 get /a\nat 1s: c1 ls /\nat 1s: c1 exists /s9\nat 1s: c1 multi check /a ; delete /b";
        for end in line
            .match_indices(' ')
            .map(|(at, _)| at)
            .chain([line.len()])
        {
            let text = format!(
                "{requests}\nexpect no {}",
                line[..end].trim_end_matches([',', ':'])
            );
            assert_eq!(Scenario::read(&text).expect(&text).warnings, []);
        }
    }
}

#[test]
fn a_slip_in_a_forbidden_line_is_refused() {
    for line in [
        "",
        "pass",
        "c2 sees",
        "c1 lost s4",
        "s01 is leading",
        "s1 leads",
        "c1 is leading",
        "s1 dies",
        "c1 sees NodeChanged",
        "c1 sees NodeCreated a",
        "fault crush",
        "fault crash s4",
        "fault crash c1",
        "c1 create /a -> created",
        "c1 create /a null -> ok",
        "c1 get /a -> x",
        "c1 get /a->null",
        "c1 get /a -> \"\\n\"",
        "c1 get /a -> error NoNodes",
        "c1 get /a -> no reply",
        "c1 ls / -> [b, a]",
        "s1 is leading\nknob neighbours = true",
    ] {
        assert_eq!(
            Scenario::read(&format!("expect no {line}"))
                .expect_err(line)
                .line,
            1
        );
    }
}

#[test]
fn a_client_says_whether_it_gave_up_its_session() {
    let outcome = play(
        "knob clients = 3
         faults end at 10s
         at 1s: part c1 c2 for 8s
         at 1s: disconnect c3 to c3 for 5s",
    );
    for ending in [
        "c1 has an expired session: it gave up",
        "c2 has an expired session",
        "c3 has an expired session",
    ] {
        assert!(
            outcome.transcript.iter().any(|it| it.ends_with(ending)),
            "{ending}"
        );
    }
}

#[test]
fn a_failed_line_is_echoed_without_control_characters() {
    let failure = play("at 1s: c1 sync / -> \u{1b}c\nexpect s1 \u{1b}c")
        .surprise
        .unwrap();
    assert_eq!(failure.matches("\\u{1b}c").count(), 2, "{failure}");
}

#[test]
fn faults_that_reports_omit_are_in_the_transcript() {
    let outcome = play(
        "when s1 looks: suggest s1 s3
         at 1s: probes key 1
         expect fault suggest s1
         expect fault probes",
    );
    assert_eq!(outcome.surprise, None);
}
