//! Checks with the third-party crates `zookeeper-client` and `zookeeper-async`, and the latter's
//! own tests. Those start servers from a jar, which `stand_in` shims to start Vivarium. The
//! former's tests need containers and are not run.

use super::super::Against;
use super::super::report::Report;
use super::super::transport::Transport;
use super::super::{CONFIG_LINES, checks, install, stand_in};
use crate::process::{cargo, run as run_to_end, target};
use anyhow::Result;
use std::path::PathBuf;

/// A client crate. Its check program has the same name.
#[derive(Clone, Copy)]
pub(in super::super) enum Crate {
    Client,
    Async,
}

impl Crate {
    fn name(self) -> &'static str {
        match self {
            Crate::Client => "zookeeper-client",
            Crate::Async => "zookeeper-async",
        }
    }
}

pub(in super::super) fn run(
    client: Crate,
    transport: Transport,
    report: &mut Report,
) -> Result<()> {
    let name = client.name();
    let project = install::rust()?;
    let mut command = cargo();
    command.args(["build", "--quiet", "--bin", name, "--manifest-path"]);
    command.arg(project.join("Cargo.toml"));
    if let Err(error) = run_to_end(command.arg("--target-dir").arg(built())) {
        report.skipped(&format!(
            "{name}: cargo does not fetch and build it: {error:#}"
        ));
        return Ok(());
    }
    let mut ensemble = transport.start(name, 3, CONFIG_LINES)?;
    let mut command = transport.program(built().join("debug").join(name));
    command.arg(ensemble.connect_string());
    checks::run(&mut command, Some(&mut ensemble), report)?;
    if report.is_success() {
        ensemble.discard();
    }
    Ok(())
}

pub(in super::super) fn run_tests(report: &mut Report) -> Result<()> {
    let Some(sources) = report.or_skip(install::rust_sources(Crate::Async.name())) else {
        return Ok(());
    };
    report.expect(&[]);
    let mut command = cargo();
    stand_in::put_first(&mut command)?;
    stand_in::prepare(&mut command, Against::Ours)?;
    command
        .current_dir(sources)
        .args(["test", "--no-fail-fast", "--target-dir"])
        .arg(built())
        .args(["--lib", "--tests", "--", "--test-threads=2"]);
    checks::run_translated(&mut command, None, report, translate)?;
    report.check_expected_ran();
    Ok(())
}

pub(super) fn built() -> PathBuf {
    target().join("interop").join("rust-target")
}

/// Converts a result line of `cargo test` to our format.
fn translate(line: &str) -> Option<String> {
    let (name, verdict) = line.strip_prefix("test ")?.split_once(" ... ")?;
    let verdict = match verdict {
        "ok" => "ok",
        "FAILED" => "FAILED",
        _ if verdict.starts_with("ignored") => "skipped",
        _ => return None,
    };
    Some(format!("{verdict} {name}"))
}

#[cfg(test)]
mod tests {
    use super::translate;

    #[test]
    fn verdicts_are_read_from_what_cargo_prints() {
        assert_eq!(translate("test a::b ... ok").as_deref(), Some("ok a::b"));
        assert_eq!(translate("test c ... FAILED").as_deref(), Some("FAILED c"));
        assert!(translate("test result: ok. 1 passed").is_none());
    }
}
