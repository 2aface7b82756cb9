//! An ensemble for the tests of other languages.

use crate::support::shell_ok;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

#[test]
fn a_testbed_runs_commands_until_its_input_ends() {
    let mut testbed = Command::new(env!("CARGO_BIN_EXE_vivarium"))
        .args(["--quiet", "testbed", "--servers", "3"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut commands = testbed.stdin.take().unwrap();
    let answers = BufReader::new(testbed.stdout.take().unwrap());
    let mut answers = answers.lines().map(Result::unwrap);
    let first = answers.next().unwrap();
    let servers = first.strip_prefix("connect string: ").unwrap();
    shell_ok(servers, &["create", "/app", "hello"]);
    let mut ask = |command: &str| {
        writeln!(commands, "{command}").unwrap();
        answers.next().unwrap()
    };
    let leader = ask("leader");
    assert_eq!(ask(&format!("kill {leader}")), "ok");
    assert_eq!(ask("serving"), "ok");
    assert_ne!(ask("leader"), leader);
    assert_eq!(shell_ok(servers, &["get", "/app"]), "hello\n");
    assert_eq!(ask(&format!("restart {leader}")), "ok");
    assert_eq!(
        ask("pause 4"),
        "error: \"pause 4\" is not a valid command for 3 servers"
    );
    drop(commands);
    assert!(testbed.wait().unwrap().success());
}
