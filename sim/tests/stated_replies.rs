//! Requests that state their replies.

use crate::expected_lines::play;
use sim::Scenario;

#[test]
fn each_request_is_compared_with_its_own_reply() {
    let lines = [
        (r#"create /a "x -> y ; #""#, "created /a", "error"),
        (r#"create /a "x -> y ; #""#, "error NodeExists", "created"),
        ("get /a", r#""x -> y ; #", version 0 # why"#, r#""x""#),
        ("get /b", "error: the node", "error No"),
        ("sync /", "ok if possible", "no reply if possible"),
        ("multi set /a null ; check /a", "ok ; ok", "ok ; ok ; ok"),
        (
            "multi delete /a ; check /b",
            "error RolledBack ; error NoNode",
            "error ; ok",
        ),
    ];
    for trigger in ["at 1s", "when c1 connected"] {
        let line = |request, reply| format!("{trigger}: c1 {request} -> {reply}\n");
        let right = lines
            .map(|(request, reply, _)| line(request, reply))
            .concat();
        assert_eq!(play(&right).surprise, None);
        let wrong = lines
            .map(|(request, _, reply)| line(request, reply))
            .concat();
        assert_eq!(play(&wrong).surprise.unwrap().lines().count(), lines.len());
        let printed = Scenario::read(&right).unwrap().print().unwrap();
        assert_eq!(Scenario::read(&printed), Scenario::read(&right));
        assert_ne!(Scenario::read(&printed), Scenario::read(&wrong));
    }
}

#[test]
fn a_reply_after_the_faults_is_no_reply() {
    for fault in [
        "at 1s: crash s2\nat 1s: crash s3",
        "at 1500.001ms: pause c1 for 9s",
    ] {
        let failure =
            |reply| play(&format!("{fault}\nat 1.5s: c1 create /a null -> {reply}")).surprise;
        assert_eq!(failure("no reply"), None);
        assert!(
            failure("created")
                .unwrap()
                .contains("no reply before the faults ended")
        );
    }
}

#[test]
fn a_deadline_counts_from_its_line_and_replaces_the_end_of_the_faults() {
    // The reply comes a little after 4 s.
    let outage = "at 1s: crash s1 process back 3s\nat 1s: crash s2 process back 3s";
    for (end, trigger) in [
        ("9s", "at 2s"),
        ("4s", "at 2s"),
        ("9s", "at 2s: crash s3 process back 1ms\nwhen s3 down"),
    ] {
        let failure = |reply| {
            let request = format!("{trigger}: c2 create /a null -> {reply}");
            let lines = format!("{outage}\n{request}\nfaults end at {end}");
            let scenario =
                Scenario::read(&format!("ensemble 3 servers 2 clients\n{lines}")).unwrap();
            let printed = Scenario::read(&scenario.print().unwrap()).unwrap();
            assert_eq!(printed.script.ops, scenario.script.ops);
            play(&lines).surprise
        };
        assert_eq!(failure("created within 3.5s"), None);
        assert_eq!(failure("no reply   within\t1s if possible"), None);
        assert!(
            failure("created within 1s")
                .unwrap()
                .contains("by its deadline at 3.0")
        );
        assert!(
            failure("no reply within 3.5s")
                .unwrap()
                .contains("was answered `created")
        );
    }
}

#[test]
fn only_a_final_unquoted_time_is_a_deadline() {
    let lines = r#"at 1s: c1 create "/a within 1us" "x within 1us" -> created /a within 1us within 1s
        at 1s: c1 get "/a within 1us" -> "x within 1us"
        at 1s: c1 ls / -> [a within 1us, zookeeper]
        at 1s: c1 create "/b within reach" null -> created /b within reach"#;
    assert_eq!(play(lines).surprise, None);
    let warnings = Scenario::read(lines).unwrap().warnings;
    assert_eq!(Vec::from_iter(warnings.iter().map(|it| it.line)), [4]);
}

#[test]
fn a_login_lasts_through_later_connections_and_sessions() {
    let lines = r#"at 1s: c1 create /a "x" acl r creator -> error InvalidAcl
        at 1s: c1 auth "user:password"
        at 1s: c1 create /a "x" acl r creator -> created
        at 1.1s: c1 set /a "y" -> error NoAuth
        at 1.1s: c1 setacl / cdrwa creator -> ok
        at 1.2s: disconnect c1 to c1 for 1ms
        at 1.4s: c1 get /a -> "x"
        at 1.5s: c1 close
        at 1.7s: c1 get /a -> "x""#;
    assert_eq!(play(lines).surprise, None);
    let scenario = Scenario::read(lines).unwrap();
    assert_eq!(Scenario::read(&scenario.print().unwrap()), Ok(scenario));
}

#[test]
fn several_acls_add_up() {
    let lines = r#"at 1s: c1 auth "user:password"
        at 1s: c1 create /a "x" acl r acl cdrwa creator -> created
        at 1.1s: c2 get /a -> "x"
        at 1.1s: c2 set /a "y" -> error NoAuth
        at 1.2s: c1 set /a "y" -> ok"#;
    assert_eq!(play(lines).surprise, None);
}

#[test]
fn the_replies_about_logins_and_acls_are_those_of_the_manual() {
    let lines = r#"at 1s: c1 auth "app:password"
        at 1s: c1 whoami -> [digest:app, ip:10.0.0.4]
        at 1s: c1 getacl / -> [world:anyone:cdrwa]"#;
    assert_eq!(play(lines).surprise, None);
}

#[test]
fn an_error_may_be_spelt_as_in_zookeeper() {
    let request = "c1 create /a null acl r creator";
    for name in ["InvalidAcl", "InvalidACL", "INVALIDACL"] {
        let reply = format!("{request} -> error {name}");
        let outcome = play(&format!("at 1s: {reply}\nexpect {reply}"));
        assert_eq!(outcome.surprise, None, "{name}");
        let banned = play(&format!("at 1s: {request} -> error\nexpect no {reply}"));
        assert_eq!(banned.contradictions.len(), 1, "{name}");
    }
}

#[test]
fn a_skipped_request_is_not_checked() {
    let outcome = play("at 1s: pause c1 for 1ms\nat 1s: c1 sync / -> error if possible");
    assert_eq!((outcome.skipped.len(), outcome.surprise), (1, None));
}

#[test]
fn a_reply_that_cannot_be_checked_is_refused() {
    for action in [
        "c1 sync / ->",
        "c1 sync / -> if possible",
        "c1 sync / if possible -> ok",
        "c1 sync / -> within 1s",
        "c1 close -> ok",
        "c1 auth \"a:b\" -> ok",
        "crash s1 -> ok",
        "c1 create /a null -> ok\nknob neighbours = true",
    ] {
        assert_eq!(
            Scenario::read(&format!("at 1s: {action}"))
                .expect_err(action)
                .line,
            1
        );
    }
}
