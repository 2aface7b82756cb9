//! `cargo xtask ci`: runs the lints and tests of CI. `--long` adds differential and mutation
//! testing, and faults on real servers.

use crate::{platform, read_options, test, tidy, workbench};
use anyhow::Result;
use lexopt::Parser;
use std::process::ExitCode;

const HELP: &str = "\
Run what CI runs: clippy, all tests, `tidy --quick`, the libraries' documentation,
and a build of the protocol crates without the standard library.

Usage: cargo xtask ci [--long]

  --long   Also run all of `tidy`, compare behaviour with Apache ZooKeeper, check
           that the simulator finds a sample of deliberate bugs, and run twenty seeds
           on real servers.";

const LONG_COMMANDS: [&[&str]; 3] = [
    &["interop", "--only", "differential"],
    &["mutants", "--quick"],
    &["real", "--seeds", "0..20"],
];

/// Runs all checks, also after a failure.
pub(crate) fn run(args: Parser) -> Result<ExitCode> {
    let mut is_long = false;
    let should_run = read_options(args, HELP, |name, _| {
        is_long |= name == "long";
        Ok(name == "long")
    })?;
    if !should_run {
        return Ok(ExitCode::SUCCESS);
    }
    platform::require_unix("`ci`", platform::PORTABLE_TESTS)?;
    let mut failed = Vec::new();
    let depth = if is_long {
        tidy::Depth::All
    } else {
        tidy::Depth::Ci
    };
    for subcommand in LONG_COMMANDS.iter().filter(|_| is_long) {
        let command = format!("cargo xtask {}", subcommand.join(" "));
        println!("ci: {command}");
        let args: Vec<_> = subcommand.iter().map(Into::into).collect();
        if workbench(&args)? != ExitCode::SUCCESS {
            failed.push(command);
        }
    }
    test::run_all(test::SEEDS, failed, || tidy::check(depth))
}
