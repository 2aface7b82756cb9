//! Runs the model checker, which is a test of `zab-core` because it needs the private state.

use crate::progress::with_progress;
use crate::{names, read_options};
use anyhow::{Context, Result, bail};
use lexopt::{Parser, ValueExt};
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::{ExitCode, Stdio};
use xtask::{cargo, executable, probes, program, root, shared_build};

const HELP: &str = "\
Run a bounded model check of the replication protocol (see sim/model-checking.md).
A scope is a starting state and a few faults. Most scopes stop at a limit, so this is no proof.

Usage: cargo xtask simulate explore [--scope NAME] [--mutant NAME]

  --scope NAME   One scope, such as `broadcast` or `deposed/wipe+sync`; a prepared state with
                 all pairs of faults, such as `deposed`; `other-history`; `quick`; or `all`
                 (the default)
  --mutant NAME  Turn on a deliberate bug of zab-core, or with `all` each that is in scope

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
    for (group, parts) in of_kind("product ").filter_map(|it| it.split_once('/')) {
        names.push(group.to_owned());
        let parts = parts.split(':').map(|part| part.split(','));
        let products = parts.fold(vec![Vec::new()], |products, choices| {
            let longer = choices.flat_map(|it| {
                products
                    .iter()
                    .map(move |start| [start, &[it][..]].concat())
            });
            longer.collect()
        });
        names.extend(
            products
                .iter()
                .map(|it| format!("{group}/{}", it.join(":"))),
        );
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
    names::check("scope", &scope, scope_names().iter())?;
    let mut name = "explore::no_order_of_events";
    match mutant.as_deref() {
        Some("all") => name = "explore::mutants",
        Some(mutant) => check_mutant(mutant)?,
        None => {}
    }
    let mut search = program(with_progress(|| "explore: building".to_owned(), build)?);
    search.args([name, "--nocapture"]).env("ZAB_SCOPE", scope);
    search.env("ZAB_MUTANT", mutant.unwrap_or_default());
    // The search reports on standard error, to keep apart from the lines of the test harness.
    search.stdout(Stdio::null()).stderr(std::io::stdout());
    let status = search.status().context("cannot start the search")?;
    match status.code() {
        Some(0) => Ok(ExitCode::SUCCESS),
        Some(_) => Ok(ExitCode::from(VIOLATION)),
        None => bail!("the search ended with {status}; it may have run out of memory"),
    }
}

/// A mutant of another crate would never be reached, and seem to survive.
fn check_mutant(mutant: &str) -> Result<(), lexopt::Error> {
    names::check_mutant(mutant)?;
    if probes::in_directory(&root().join("crates/zab-core"))?.contains_key(mutant) {
        return Ok(());
    }
    Err(format!(
        "`explore` runs only zab-core, and `{mutant}` is in another crate: use `fleet --mutant`"
    )
    .into())
}

/// Builds the tests of `zab-core`, and returns the path of their binary.
fn build() -> Result<PathBuf> {
    let mut command = cargo();
    command.args(["test", "--no-run", "--lib"]);
    executable(shared_build(&mut command, &["zab-core"]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_scopes_have_names() {
        let names = scope_names();
        for name in [
            "deposed/wipe+sync",
            "other-history",
            "other-history/fork::ww:looking",
        ] {
            assert!(names.contains(&name.to_owned()), "{name}");
        }
    }

    #[test]
    fn only_a_mutant_of_zab_core_is_accepted() {
        assert!(check_mutant("amnesiac-pong-counted").is_ok());
        assert!(check_mutant("watch-after-reply").is_err());
    }
}
