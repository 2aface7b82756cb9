use super::*;

const SLOW: &str = "test a::b has been running for over 60 seconds\n";
const SUMMARY: &str = "test result: FAILED. 41 passed; 2 failed; 0 ignored; 0 measured; \
                       0 filtered out; finished in 0.05s\n";

fn counts(passed: u64, failed: u64) -> Counts {
    Counts { passed, failed }
}

/// A watchdog that has read `output` at `now`, in chunks of this size.
fn after(output: &str, now: Duration, chunk: usize) -> Watchdog {
    let (mut watchdog, mut lines) = (Watchdog::default(), String::new());
    for bytes in output.as_bytes().chunks(chunk) {
        watchdog.read(now, bytes, &mut |line| lines += &format!("{line}\n"));
    }
    assert_eq!(lines.lines().count(), output.matches('\n').count());
    watchdog
}

fn check(watchdog: &mut Watchdog, now: Duration) -> (String, bool) {
    let mut said = String::new();
    let kills = watchdog.check(now, &mut |line| said += line);
    (said, kills)
}

#[test]
fn a_test_is_named_at_five_minutes_and_fails_at_thirty() {
    let began = MINUTE * 7;
    for (output, now) in [
        ("test a::b ... ", began),
        ("test a::b - should panic ... ", began),
        ("test a::b ... a server starts\nand serves\n", began),
        (SLOW, began + MINUTE),
        (&*format!("{SLOW}test a::bc ... ignored\n"), began + MINUTE),
    ] {
        for chunk in [1, 1_000] {
            let output = format!("\nrunning 9 tests\ntest x ... ok\ntest y ... FAILED\n{output}");
            let mut watchdog = after(&output, now, chunk);
            for (minutes, text, kills) in [
                (5, "test: a::b has run for 5 minutes", false),
                (30, "test: a::b FAILED", true),
            ] {
                let due = began + MINUTE * minutes;
                let early = check(&mut watchdog, due - Duration::from_millis(1));
                assert_eq!(early, (String::new(), false), "{output}");
                let (said, has_killed) = check(&mut watchdog, due);
                assert!(said.starts_with(text), "{output}: {said}");
                assert_eq!(has_killed, kills);
                assert_eq!(check(&mut watchdog, due), (String::new(), false));
            }
            watchdog.read(MINUTE * 40, SUMMARY.as_bytes(), &mut |_| ());
            assert_eq!(watchdog.total, counts(41 + 1, 2 + 2));
            assert_eq!(watchdog.failures, ["y", "a::b (hung)"]);
        }
    }
}

#[test]
fn a_test_that_has_ended_is_left_alone() {
    for (output, total) in [
        ("test a::b ... ok\n", counts(0, 0)),
        ("test a::b ... ignored, too slow\n", counts(0, 0)),
        ("test a::b ... a server starts\nok\n", counts(0, 0)),
        (&*format!("{SLOW}test a::b ... FAILED\n"), counts(0, 0)),
        (
            &*format!("{SLOW}test a::b - compile ... ok\n"),
            counts(0, 0),
        ),
        (&*format!("test x ... ok\n{SLOW}{SUMMARY}"), counts(41, 2)),
        // The binary has crashed.
        ("test x ... ok\ntest y ... \nrunning 1 test\n", counts(1, 0)),
        ("test result: nonsense\n", counts(0, 0)),
    ] {
        let mut watchdog = after(output, MINUTE, 1);
        let outcome = check(&mut watchdog, MINUTE * 100);
        assert_eq!(outcome, (String::new(), false), "{output}");
        assert_eq!(watchdog.total, total, "{output}");
    }
}

#[test]
fn only_the_descendants_of_cargo_are_killed() {
    let processes = "  1   0\n  5  30\n 10   1\n 20  10\n 21  10\n 30  20\n 40  21\n200   1\n";
    assert_eq!(descendants(processes, 20), [30, 5]);
    assert_eq!(descendants(processes, 5), []);
}

#[test]
#[cfg(unix)]
fn a_hung_binary_is_killed_and_the_next_one_runs() {
    if !xtask::exists("ps") {
        return eprintln!("skipped: `ps` is not installed");
    }
    let hangs = "tail -f /dev/null & printf 'test a::b ... '; wait";
    let cargo = r#"sh -c "$0"; printf '\n%s' "$1""#;
    let mut cargo_command = program("sh");
    cargo_command.args(["-c", cargo, hangs, SUMMARY]);
    let mut times = (0..).map(|reads| MINUTE * HUNG_MINUTES * reads);
    let mut lines = Vec::new();
    let outcome = supervise(
        cargo_command.stderr(Stdio::null()),
        || times.next().unwrap(),
        |line| lines.push(line.to_owned()),
    );
    assert!(lines[0].starts_with("test: a::b FAILED"), "{lines:?}");
    assert_eq!(lines.last().unwrap(), "test: failed: a::b (hung)");
    assert_eq!(outcome.unwrap(), (counts(41, 3), false));
}
