//! Checks written with go-zookeeper/zk, and that library's own tests. The latter start servers with
//! `zkServer.sh`, which `stand_in` shims to start Vivarium.

use super::super::report::Report;
use super::super::transport::Transport;
use super::super::{Against, CONFIG_LINES, checks, install, stand_in};
use crate::apache;
use crate::process::{output, program, root};
use anyhow::Result;
use std::fs;

pub(in super::super) fn run(transport: Transport, report: &mut Report) -> Result<()> {
    let Some(folder) = report.or_skip(install::go()) else {
        return Ok(());
    };
    fs::copy(
        root().join("xtask/interop/go/main.go"),
        folder.join("main.go"),
    )?;
    output(
        program("go")
            .current_dir(&folder)
            .args(["build", "-o", "checks", "."]),
    )?;
    let mut ensemble = transport.start("go", 3, CONFIG_LINES)?;
    let mut command = transport.program(folder.join("checks"));
    command.arg(ensemble.connect_string());
    checks::run(&mut command, Some(&mut ensemble), report)?;
    if report.is_success() {
        ensemble.discard();
    }
    Ok(())
}

pub(in super::super) fn run_tests(against: Against, report: &mut Report) -> Result<()> {
    let Some(folder) = report.or_skip(install::go_tests()) else {
        return Ok(());
    };
    let mut command = program("go");
    stand_in::prepare(&mut command, against)?;
    command
        .current_dir(folder)
        .env("ZOOKEEPER_BIN_PATH", stand_in::folder()?)
        // Otherwise the tests of reconfiguration are skipped.
        .env("ZK_VERSION", apache::VERSION)
        .args(["test", "-count=1", "-v", "-timeout=900s", "."]);
    checks::run_translated(&mut command, None, report, translate)
}

/// Converts a result line of `go test -v` to our format. Failure details are on earlier lines.
fn translate(line: &str) -> Option<String> {
    let line = line.trim_start().strip_prefix("--- ")?;
    let (word, rest) = line.split_once(": ")?;
    let name = rest.split(' ').next()?;
    let verdict = match word {
        "PASS" => "ok",
        "FAIL" => "FAILED",
        "SKIP" => "skipped",
        _ => return None,
    };
    Some(format!("{verdict} {name}"))
}

#[cfg(test)]
mod tests {
    use super::translate;

    #[test]
    fn verdicts_are_read_from_what_go_prints() {
        let translated = |line| translate(line).expect("a verdict");
        assert_eq!(translated("--- PASS: TestLock (3.11s)"), "ok TestLock");
        assert_eq!(
            translated("    --- FAIL: TestA/b (0.00s)"),
            "FAILED TestA/b"
        );
        assert!(translate("=== RUN   TestLock").is_none());
    }
}
