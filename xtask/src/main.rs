//! Development tasks, under a single command: `cargo xtask <command>`.
//!
//! This binary builds in seconds. Commands that drive real servers or search for mutants are in the
//! `workbench` package, which is built on demand.
#![expect(clippy::print_stdout, reason = "these commands print their results")]
#![allow(
    clippy::disallowed_methods,
    reason = "these commands drive other programs: they read the clock and wait for them"
)]

mod ci;
mod explore;
mod names;
mod package;
mod platform;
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
  bench      Benchmark Vivarium against Apache ZooKeeper, etcd and Raft libraries

Release:
  dist       Build the server with profile-guided optimisation
  package    Build a Debian package and a Python wheel";

/// Those that this binary does not implement are the workbench's.
const COMMANDS: &str =
    "ci tidy test simulate interop bench dist package mutants coverage real stand-in help";

/// The exit code for wrong arguments.
const USAGE: u8 = 2;

fn main() -> ExitCode {
    match run() {
        Ok(code) => code,
        Err(error) => {
            if error.is::<lexopt::Error>() {
                // Its cause repeats it.
                println!("failed: {error}");
                ExitCode::from(USAGE)
            } else {
                println!("failed: {error:#}");
                ExitCode::FAILURE
            }
        }
    }
}

fn run() -> Result<ExitCode> {
    let mut args = Parser::from_env();
    let command = match args.next()? {
        Some(Arg::Value(command)) => command.string()?,
        None | Some(Arg::Short('h') | Arg::Long("help")) => {
            println!("{HELP}");
            return Ok(ExitCode::SUCCESS);
        }
        Some(other) => return Err(other.unexpected().into()),
    };
    match &*command {
        "ci" => ci::run(args),
        "tidy" => tidy::run(args),
        "test" => test::run(args),
        "package" => package::run(args),
        "simulate" => simulate::run(&args.raw_args()?.collect::<Vec<_>>()),
        _ => {
            names::check("command", &command, COMMANDS.split(' '))?;
            let mut forwarded = vec![command.into()];
            forwarded.extend(args.raw_args()?);
            workbench(&forwarded)
        }
    }
}

/// Parses a command's options. `accept` receives each long option's name, and returns whether it is
/// known. Returns false after printing the help, in which case the command should not run.
fn read_options(
    mut args: Parser,
    help: &str,
    mut accept: impl FnMut(&str, &mut Parser) -> Result<bool, lexopt::Error>,
) -> Result<bool, lexopt::Error> {
    while let Some(arg) = args.next()? {
        let name = match arg {
            Arg::Short('h') => "help".to_owned(),
            Arg::Short('p') => "package".to_owned(),
            Arg::Long(name) => name.to_owned(),
            Arg::Short(_) | Arg::Value(_) => return Err(arg.unexpected()),
        };
        if name == "help" {
            println!("{help}");
            return Ok(false);
        }
        if !accept(&name, &mut args)? {
            return Err(Arg::Long(&name).unexpected());
        }
    }
    Ok(true)
}

/// Builds the package `workbench`, runs it with these arguments, and returns its exit code.
fn workbench(args: &[OsString]) -> Result<ExitCode> {
    names::check_options(&texts(args))?;
    platform::require_unix("this command", "simulate fleet")?;
    // In the caller's directory: arguments may contain relative paths.
    let mut command = Command::new(cargo().get_program());
    command.args([
        "run",
        "--quiet",
        "--package",
        "workbench",
        "--manifest-path",
    ]);
    command.arg(root().join("Cargo.toml")).arg("--").args(args);
    let status = command.status().context("cannot start cargo")?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(ExitCode::from(code.unwrap_or(1)))
}

/// The arguments that are valid Unicode.
fn texts(args: &[OsString]) -> Vec<&str> {
    args.iter().filter_map(|arg| arg.to_str()).collect()
}
