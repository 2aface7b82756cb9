//! Development tasks, under a single command: `cargo xtask <command>`.
//!
//! This program builds in seconds. What drives real servers, or hunts mutants, is the package
//! `workbench`, built when it is asked for.
#![expect(clippy::print_stdout, reason = "these commands print their results")]
#![allow(
    clippy::disallowed_methods,
    reason = "these commands drive other programs: they read the clock and wait for them"
)]

mod ci;
mod package;
mod progress;
mod simulate;
mod test;
mod tidy;

use anyhow::{Context, Result};
use lexopt::{Arg, Parser, ValueExt};
use std::ffi::OsString;
use std::process::{Command, ExitCode};
use xtask::{cargo, root};

const HELP: &str = "\
Development tasks for Vivarium.

Usage: cargo xtask <command> [--help]

Checks:
  ci         Run what CI runs: formatting, lints and all tests
  tidy       Check formatting, dependencies, links, lints and documentation
  test       Run all tests, then 200 simulation seeds

Simulation:
  simulate   Run whole ensembles in the deterministic simulator

Real servers:
  interop    Test third-party clients and systems against real servers
  bench      Benchmark Vivarium against Apache ZooKeeper and etcd

Release:
  dist       Build the server with profile-guided optimisation
  package    Build a Debian package and a Python wheel";

/// The exit code for wrong arguments.
const USAGE: u8 = 2;

fn main() -> ExitCode {
    match run() {
        Ok(code) => code,
        Err(error) => {
            println!("failed: {error:#}");
            let is_usage = error.is::<lexopt::Error>();
            if is_usage {
                ExitCode::from(USAGE)
            } else {
                ExitCode::FAILURE
            }
        }
    }
}

fn run() -> Result<ExitCode> {
    let mut words = Parser::from_env();
    let command = match words.next()? {
        Some(Arg::Value(command)) => command.string()?,
        None | Some(Arg::Short('h') | Arg::Long("help")) => {
            println!("{HELP}");
            return Ok(ExitCode::SUCCESS);
        }
        Some(other) => return Err(other.unexpected().into()),
    };
    match &*command {
        "ci" => ci::run(words),
        "tidy" => tidy::run(words),
        "test" => test::run(words),
        "package" => package::run(words),
        "simulate" => simulate::run(&words.raw_args()?.collect::<Vec<_>>()),
        _ => {
            let mut told = vec![command.into()];
            told.extend(words.raw_args()?);
            workbench(&told)
        }
    }
}

/// Reads the options of a command; `take` says whether it knows one, by its long name. Where help is
/// asked for, prints it and gives false: there is nothing more to do.
fn read_options(
    mut words: Parser,
    help: &str,
    mut take: impl FnMut(&str, &mut Parser) -> Result<bool, lexopt::Error>,
) -> Result<bool, lexopt::Error> {
    while let Some(word) = words.next()? {
        let name = match word {
            Arg::Short('h') => "help".to_owned(),
            Arg::Long(name) => name.to_owned(),
            Arg::Short(_) | Arg::Value(_) => return Err(word.unexpected()),
        };
        if name == "help" {
            println!("{help}");
            return Ok(false);
        }
        if !take(&name, &mut words)? {
            return Err(Arg::Long(&name).unexpected());
        }
    }
    Ok(true)
}

/// Builds the package `workbench`, runs it with these arguments, and returns its exit code.
fn workbench(words: &[OsString]) -> Result<ExitCode> {
    // In the caller's directory: arguments may contain relative paths.
    let mut command = Command::new(cargo().get_program());
    command.args([
        "run",
        "--quiet",
        "--package",
        "workbench",
        "--manifest-path",
    ]);
    command.arg(root().join("Cargo.toml")).arg("--").args(words);
    let status = command.status().context("cannot start cargo")?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(ExitCode::from(code.unwrap_or(1)))
}
