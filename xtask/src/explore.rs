//! Runs the model checker, which is a test of `zab-core` because it needs the private state.

use crate::read_options;
use anyhow::{Context, Result};
use lexopt::{Parser, ValueExt};
use std::ffi::OsString;
use std::process::{ExitCode, Stdio};
use xtask::{cargo, root};

const HELP: &str = "\
Model-check the protocol within small scopes (see docs/testing.md).

Usage: cargo xtask simulate explore [--scope NAME] [--mutant NAME]

  --scope NAME   One scope, such as `broadcast` or `deposed/wipe+sync`; a prepared state with
                 all pairs of faults, such as `deposed`; `quick`; or `all` (the default)
  --mutant NAME  Turn on a deliberate bug, or with `all` each that is in scope

A violation is printed as a script, and the exit code is 10.";

/// The simulator's exit code for a violated invariant.
const VIOLATION: u8 = 10;

/// A test of `zab-core` keeps this up to date.
const NAMES: &str = include_str!("../../crates/zab-core/src/tests/cluster/world/explore/names.txt");

/// All values of `--scope`.
fn scope_names() -> Vec<String> {
    let of_kind = |kind| NAMES.lines().filter_map(move |it| it.strip_prefix(kind));
    let simple = of_kind("scope ").chain(of_kind("state "));
    let mut names: Vec<String> = (simple.chain(["all", "quick"]).map(String::from)).collect();
    for state in of_kind("state ") {
        for (index, first) in of_kind("fault ").enumerate() {
            let seconds = of_kind("fault ").skip(index);
            names.extend(seconds.map(|second| format!("{state}/{first}+{second}")));
        }
    }
    names
}

pub(crate) fn run(args: &[OsString]) -> Result<ExitCode> {
    let (mut scope, mut mutant) = ("all".to_owned(), None);
    let runs = read_options(Parser::from_args(args), HELP, |name, args| {
        match name {
            "scope" => scope = args.value()?.string()?,
            "mutant" => mutant = Some(args.value()?.string()?),
            _ => return Ok(false),
        }
        Ok(true)
    })?;
    if !runs {
        return Ok(ExitCode::SUCCESS);
    }
    anyhow::ensure!(
        scope_names().contains(&scope),
        "there is no scope called {scope}; see \"Model checking\" in docs/testing.md"
    );
    let mut name = "explore::no_order_of_events";
    match mutant.as_deref() {
        Some("all") => name = "explore::mutants",
        Some(mutant) => ensure_listed(mutant)?,
        None => {}
    }
    let test = || {
        let mut command = cargo();
        command.args(["test", "--quiet", "--package", "zab-core", "--lib"]);
        if let Some(mutant) = &mutant {
            xtask::with_mutants(&mut command).env("ZAB_MUTANT", mutant);
        }
        command
    };
    xtask::run(test().arg("--no-run"))?;
    let mut search = test();
    search
        .args(["--", name, "--nocapture"])
        .env("ZAB_SCOPE", scope);
    // The search reports on standard error, to keep apart from the lines of the test harness.
    search.stdout(Stdio::null()).stderr(std::io::stdout());
    let status = search.status().context("cannot start cargo")?;
    Ok(ExitCode::from(if status.success() { 0 } else { VIOLATION }))
}

/// A misspelt mutant would be off, and the search would pass.
fn ensure_listed(mutant: &str) -> Result<()> {
    let table = std::fs::read_to_string(root().join("sim/mutants.md"))?;
    let is_listed = table.contains(&format!("| `{mutant}` |"));
    anyhow::ensure!(is_listed, "sim/mutants.md has no mutant called {mutant}");
    Ok(())
}
