//! A scenario passes only if it tested what it says. Each test has files that must fail or be
//! refused, and similar files that must pass.

use crate::expected_lines::play;
use sim::Scenario;

#[track_caller]
fn assert_passes(lines: &str) {
    assert_eq!(play(lines).surprise, None, "{lines}");
}

/// `number` counts within `lines`.
#[track_caller]
fn assert_fails(lines: &str, number: usize, words: &str) {
    let failure = play(lines).surprise.expect(lines);
    let names_line = failure.starts_with(&format!("line {} ", number + 3));
    assert!(names_line && failure.contains(words), "{failure}");
}

/// The last line is the invalid one.
#[track_caller]
fn assert_refused(text: &str, words: &str) {
    let error = Scenario::read(text).expect_err(text);
    let is_last = error.line == text.lines().count();
    assert!(is_last && error.what.contains(words), "{text}: {error}");
}

#[test]
fn a_ban_needs_a_path_that_a_request_can_touch() {
    let requests = "at 1s: c1 watch / recursive
        at 1s: c1 create /app/lock null
        at 1s: c1 multi create /q/n- null sequential ; check /b
        at 1s: c1 ls /app
        at 1s: c1 exists /none watching";
    let ban = |line: &str| format!("{requests}\nexpect no c1 {line}");
    for line in [
        "sees NodeDeleted /app/lokc",
        "sees NodeDeleted /ap",
        "sees NodeDeleted /app/lock/x",
        "sees NodeDeleted /q/n-",
        "sees NodeDeleted /q/n-1",
        "sees NodeCreated /leak",
        "create /app/lock null -> created /lock",
        "ls /app -> [lokc]",
    ] {
        assert_refused(&ban(line), "no request touches");
    }
    for line in [
        "sees NodeDeleted /app/lock",
        "sees NodeChildrenChanged /q",
        "sees NodeDeleted /q/n-0000000001",
        "sees NodeCreated /none",
        "sees NodeDataChanged /zookeeper/config",
        "sees NodeCreated /leak\nat 1s: load c1 to c1 updates 1",
        "ls /app -> [lock]",
    ] {
        Scenario::read(&ban(line)).expect(line);
    }
}

#[test]
fn a_ban_needs_a_request_that_is_sent() {
    let sent = "ensemble 3 servers 2 clients\nat 1s: c1 get /a:1 watching";
    for line in [
        "c1 get /b",
        "c1 get /a",
        "c1 get /a:1 -> error",
        "c2 get",
        "c1 close",
    ] {
        assert_refused(&format!("{sent}\nexpect no {line}"), "no line sends");
    }
}

#[test]
fn a_set_up_must_find_its_znode_and_have_its_rights() {
    let create = "at 1s: c1 create /a/b null";
    assert_fails(create, 1, "add `-> error NoNode`");
    assert_fails("when c1 connected: c1 get /a watching", 1, "NoNode");
    let closed = "at 1s: c1 create /a null acl r";
    assert_fails(&format!("{closed}\n{create}"), 2, "add `-> error NoAuth`");
    let stated = "expect c1 create /a/b null -> error";
    assert_fails(&format!("{create}\n{create}\n{stated}"), 2, "NoNode");
    let neighbours = "knob neighbours = true";
    assert_fails(&format!("{create}\n{neighbours}"), 1, "with neighbours");
    for rest in [" -> error", " if possible", " -> created or error NoNode"] {
        assert_passes(&format!("{create}{rest}"));
    }
    assert_passes(&format!("{create}\n{stated}"));
    assert_passes(&format!("{create}\n{stated}\n{neighbours}"));
}

#[test]
fn every_unstated_error_fails_except_a_lost_connection() {
    let create = "at 1s: c1 create /a null";
    assert_fails(
        &format!("{create}\n{create}\nseed 0"),
        2,
        "add `-> error NodeExists`",
    );
    assert_passes(&format!("# Found by swarm 1\n{create}\n{create}"));
    let multi = "at 1s: c1 multi create /a null ; delete /b";
    assert_fails(multi, 1, "add `-> error RolledBack ; error NoNode`");
    assert_fails("at 1s: c1 reads ls / ; get /a", 1, "failed with NoNode");
    assert_passes("at 1s: c1 exists /a");
    let lost = "at 1s: c1 sync /\nat 1.00001s: disconnect c1 to c1 for 10ms";
    assert!(
        play(lost)
            .transcript
            .iter()
            .any(|it| it.contains("ConnectionLoss"))
    );
    assert_passes(lost);

    let race =
        |replies: &str| format!("{create} -> {replies}\nat 1s: c2 create /a null -> {replies}");
    assert_passes(&race("created /a or error NodeExists"));
    assert_fails(&race("error NoNode or error NoAuth"), 1, "was answered");
    assert_passes("at 1s: c1 ls / -> [a] or [zookeeper]");
}

#[test]
fn a_ban_on_events_needs_a_watch_of_that_client() {
    let file = |watch: &str, ban: &str| {
        format!(
            "ensemble 3 servers 2 clients\nat 1s: c1 create /a/b null\nat 1s: {watch}\nexpect no c2 {ban}"
        )
    };
    for (watch, ban) in [
        ("c2 exists /a/c watching", "sees NodeDeleted /a/b"),
        ("c1 exists /a/b watching", "sees NodeDeleted /a/b"),
        ("c2 watch /a", "sees NodeDeleted /a/b"),
        ("c2 get /a/b", "sees NodeDeleted"),
        ("load c2 to c2 updates 1", "sees"),
    ] {
        assert_refused(&file(watch, ban), "no line sets a watch of c2");
    }
    for (watch, ban) in [
        ("c2 ls /a/b watching", "sees NodeDataChanged /a/b"),
        ("c2 watch /a recursive", "sees NodeDeleted /a/b"),
        ("c2 exists /other watching", "sees"),
        (
            "load c1 to c2 listings 1",
            "sees NodeChildrenChanged /directory",
        ),
    ] {
        Scenario::read(&file(watch, ban)).expect(watch);
    }
}

#[test]
fn a_line_can_wait_for_a_watch_event() {
    let lines = |times: u32| {
        format!(
            "at 1s: c2 watch /a:1\nat 1.1s: c1 create /a:1 null\nat 1.2s: c1 set /a:1 \"x\"\n\
             at 1.3s: c1 set /a:1 \"y\"\nwhen c2 sees NodeCreated /a:1: c2 get /a:1 -> null\n\
             when c2 sees NodeDataChanged /a:1 times {times}: c2 get /a:1 -> \"y\""
        )
    };
    assert_passes(&lines(2));
    assert_fails(&lines(1), 6, "was answered");
    assert_fails(
        &lines(3),
        6,
        "`c2 sees NodeDataChanged /a:1 times 3` never held",
    );
    assert_refused("when c1 sees NodeGone /a: c1 sync /", "NodeCreated|");
}

#[test]
fn a_line_matches_before_the_first_action_only_if_it_says_which_one_it_means() {
    let crash = "at 0s: point c1 at s3\nat 0s: point c2 at s1\nat 1s: crash s3 process";
    for line in ["s3 is leading", "s1 is following s3", "s3 synchronises s1"] {
        let lines = format!("{crash}\nexpect {line}");
        assert_fails(&lines, 4, "after the first action, in line 6");
    }
    for line in [
        "s2 is leading",
        "s3 is leading epoch 1",
        "s1 is following s3 in epoch 1",
        "c2 is connected to s1",
        "fault point c1",
        "fault crash s3",
    ] {
        assert_passes(&format!("{crash}\nexpect {line}"));
    }
    let later = "expect s3 is leading epoch 1\nexpect s1 is following s3";
    assert_fails(&format!("{crash}\n{later}"), 5, "name the epoch");
    let skipped = "at 0s: reset s1->s2:quorum#9 if possible";
    let lines = format!("{skipped}\nat 1s: c1 sync /\nexpect s3 is leading");
    assert_fails(&lines, 3, "in line 5");
    let lines = "knob neighbours = true\nat 1s: c1 create /a null\nexpect s3 is leading";
    assert_fails(lines, 3, "in line 5");
    assert_passes("at 1s: point c1 at s1\nexpect s3 is leading");
    let lines = "at 1s: c1 sync /\nexpect no s3 is leading";
    assert_fails(lines, 2, "does not hold");
}

#[test]
fn a_reply_has_its_whole_path_and_its_whole_list() {
    for path in ["/a:1", "/a,b", "/a b"] {
        let create = format!("at 1s: c1 create \"{path}\" null -> created");
        assert_fails(&format!("{create} /a"), 1, "was answered");
        assert_passes(&format!("{create} {path}"));
    }
    for line in [
        "at 1s: c1 ls / -> [a",
        "at 1s: c1 ls / -> [a, b,",
        "at 1s: c1 reads ls / ; ls / -> [] ; [a",
        "expect c1 ls / -> [a",
        "at 1s: c1 ls /\nexpect no c1 ls / -> [zookeeper",
    ] {
        assert_refused(line, "end it with `]`");
    }
    assert_refused("expect c1 get /a -> \"two", "quoted data");
}

#[test]
fn a_request_without_its_reply_must_succeed() {
    let create = "at 1s: c1 create / null -> error\nexpect c1 create /";
    assert_fails(create, 2, "matches only a success");
    assert_passes("at 1s: c1 get /\nexpect c1 get /");
}

#[test]
fn a_failing_disk_must_fail_an_operation() {
    let write = "at 1.1s: c1 create /a null";
    let fault = |error: &str| format!("at 1s: fail disk s1 with {error} for 500ms");
    assert_fails(&format!("{}\n{write}", fault("full")), 1, "`segment_bytes`");
    assert_fails(&fault("write-error"), 1, "no disk operation failed");
    // Neither another server's failure counts, nor a later one.
    for other in ["at 1s: fail disk s2", "at 1.6s: fail disk s1"] {
        let other = format!("{other} with sync-error for 300ms");
        let lines = "at 1s: fail disk s1 with sync-error for 1ms";
        let writes = format!("{write}\nat 1.7s: c1 create /b null");
        assert_fails(&format!("{lines}\n{other}\n{writes}"), 1, "was skipped");
    }
    assert_passes(&format!("{}\n{write}", fault("write-error")));
    assert_passes(&format!("{} if possible", fault("full")));
    assert_passes("at 1s: fill disk s1 leaving 100000 for 500ms");
}

#[test]
fn an_expected_line_may_have_a_deadline() {
    let lines = |expected: &str| {
        format!(
            "at 1s: c1 exists /a watching\nat 1.2s: pause c2 for 1ms\nat 1.7s: c1 create /a null\n\
             expect fault pause c2\nexpect {expected}"
        )
    };
    for expected in [
        "c1 sees NodeCreated /a within 600ms",
        "no c1 lost\nexpect c1 create /a null -> created within 600ms",
        "c1 sees\nexpect all healed within 300ms",
        "no c1 sees within 400ms\nexpect c1 sees",
    ] {
        assert_passes(&lines(expected));
        let scenario = Scenario::read(&format!("knob clients = 2\n{}", lines(expected))).unwrap();
        assert_eq!(Scenario::read(&scenario.print().unwrap()), Ok(scenario));
    }
    for (expected, words) in [
        ("c1 sees within 400ms", "after its deadline at 1.600000 s"),
        ("no c1 sees within 600ms\nexpect c1 sees", "does not hold"),
        ("no c1 lost within 60s", "move `faults end`"),
    ] {
        assert_fails(&lines(expected), 5, words);
    }
    assert_refused("expect no c1 lost\nexpect c1 lost within 1s", "above it");
}

#[test]
fn nothing_in_a_line_is_dropped_or_taken_as_text() {
    for (text, words) in [
        ("expect void\nexpect pass", "delete one of the two"),
        (
            "shipped mechanisms\nbare mechanisms",
            "delete one of the two",
        ),
        ("at 1s: c1 sync / -> ok within 5", "no valid deadline"),
        ("at 1s: c1 sync / -> ok within 5 s", "no valid deadline"),
        ("at 1s: c1 sync / -> ok within", "no valid deadline"),
        ("expect c1\nexpect c1 lost within 2sec", "no valid deadline"),
        ("at 1s: c1 sync / within 1s", "[-> REPLY [within TIME]]"),
        ("expect c1 lost if possible", "delete `if possible`"),
        ("at 1s: c1 exists /a->exists", "put spaces around it"),
        ("at 1.5us: c1 sync /", "round it"),
        (
            r#"knob deployment = {"layuot":"grown"}"#,
            "no field `layuot`",
        ),
        (
            r#"knob degraded = {"clients":[{"server":1,"timeout":9,"tick":1}]}"#,
            "no field `tick`",
        ),
    ] {
        assert_refused(text, words);
    }
    for text in [
        "expect pass\nexpect  pass",
        "at 1s: c1 exists \"/a->exists\"",
        "knob deployment = {\"layuot\":\"grown\"}\nseed 7",
    ] {
        assert_eq!(Scenario::read(text).expect(text).warnings, []);
    }
}
