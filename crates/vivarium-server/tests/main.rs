//! Tests of in-process ensembles, through a real client.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod faults;
mod resources;
mod starting;
mod warnings;

use std::process::Command;
use std::{env, thread};
use vivarium_server::{Builder, Ensemble};

/// Tests run at once, one for each core, and their servers need more files than the usual limit.
fn builder(servers: u16) -> Builder {
    rlimit::increase_nofile_limit(u64::MAX).unwrap();
    Ensemble::builder(servers)
}

/// Runs the calling test again in a child process, and returns the lines that `scenario` prints
/// there. In the child, returns `None`.
fn printed_by(scenario: impl FnOnce()) -> Option<Vec<String>> {
    const IS_CHILD: &str = "VIVARIUM_TEST_CHILD";
    if env::var_os(IS_CHILD).is_some() {
        scenario();
        return None;
    }
    let mut child = Command::new(env::current_exe().unwrap());
    child.args(["--exact", thread::current().name().unwrap()]);
    let output = child.env(IS_CHILD, "1").output().unwrap();
    let [summary, printed] =
        [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    assert!(summary.contains(" 1 passed"), "{summary}{printed}");
    // A busy machine is not healthy.
    let lines = printed.lines().filter(|line| !line.contains("an fsync of"));
    Some(lines.map(str::to_owned).collect())
}
