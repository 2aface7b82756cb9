//! `cargo xtask ci`: runs the lints and tests of CI. `--long` adds differential and mutation
//! testing, all golden runs, faults on real servers, and the examples that are workspaces of their own.

use crate::{platform, read_options, simulate, test, workbench};
use anyhow::{Context, Result};
use lexopt::Parser;
use std::ffi::OsString;
use std::process::ExitCode;
use xtask::{cargo_for_example, program, root};

const HELP: &str = "\
Run what CI runs: all tests, and `tidy --lints`, which includes formatting and clippy.

Usage: cargo xtask ci [--long [--strict]]

  --long   Also run all of `tidy`, compare behaviour with Apache ZooKeeper, check
           that the simulator finds a sample of deliberate bugs, repeat all golden
           runs, run twenty seeds on real servers and a hundred on the example store,
           and run the examples on compio and turmoil.
  --strict Fail if Apache ZooKeeper cannot be installed, instead of skipping it.";

const LONG_COMMANDS: [&[&str]; 4] = [
    &["simulate", "golden"],
    &["interop", "--only", "differential"],
    &["mutants", "--quick"],
    &["real", "--seeds", "0..20"],
];

/// The cargo subcommand that checks each.
const SHELL_EXAMPLES: [(&str, &str); 2] = [
    ("test", "crates/zab-driver/examples/compio"),
    ("run", "crates/zab-node/examples/turmoil"),
];

/// Runs all checks, also after a failure.
pub(crate) fn run(args: Parser) -> Result<ExitCode> {
    let (mut is_long, mut is_strict) = (false, false);
    let should_run = read_options(args, HELP, |name, _| {
        is_long |= name == "long";
        is_strict |= name == "strict";
        Ok(matches!(name, "long" | "strict"))
    })?;
    if !should_run {
        return Ok(ExitCode::SUCCESS);
    }
    anyhow::ensure!(is_long || !is_strict, "--strict needs --long");
    platform::require_unix("`ci`", platform::PORTABLE_TESTS)?;
    let mut failed = Vec::new();
    for subcommand in LONG_COMMANDS.iter().filter(|_| is_long) {
        let command = format!("cargo xtask {}", subcommand.join(" "));
        println!("ci: {command}");
        let mut args: Vec<OsString> = subcommand.iter().map(Into::into).collect();
        if is_strict && subcommand[0] == "interop" {
            args.push("--strict".into());
        }
        let code = if subcommand[0] == "simulate" {
            simulate::run(&args[1..])?
        } else {
            workbench(&args)?
        };
        if code != ExitCode::SUCCESS {
            failed.push(command);
        }
    }
    if is_long {
        println!("ci: the example store");
        if xtask::run(
            cargo_for_example("test")
                .arg("--locked")
                .env("SEEDS", "0..100"),
        )
        .is_err()
        {
            failed.push("cargo test, in the example store".to_owned());
        }
        for (subcommand, folder) in SHELL_EXAMPLES {
            println!("ci: {folder}");
            let mut command = cargo_for_example(subcommand);
            command.current_dir(root().join(folder)).arg("--locked");
            if xtask::run(&mut command).is_err() {
                failed.push(format!("cargo {subcommand}, in {folder}"));
            }
        }
    }
    // The tests and their build leave cores idle at times, and a low priority fills just those gaps.
    let mut tidy = program("nice");
    tidy.args(["-n", "19"]).arg(std::env::current_exe()?);
    tidy.arg("tidy").args((!is_long).then_some("--lints"));
    let mut tidy = tidy.spawn().context("cannot start `nice`")?;
    test::run_all(test::SEEDS, || {
        if !tidy.wait()?.success() {
            failed.push("cargo xtask tidy".to_owned());
        }
        Ok(failed)
    })
}
