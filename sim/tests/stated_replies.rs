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
        "c1 close -> ok",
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
