//! `cargo xtask test`: runs all tests and a range of simulation seeds, and prints the totals.

mod watchdog;

use crate::progress::with_progress;
use crate::{names, platform, read_options};
use anyhow::{Context, Result, bail, ensure};
use lexopt::{Parser, ValueExt};
use std::process::{Command, ExitCode};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Instant;
use watchdog::Counts;
use xtask::{Search, build_simulator, cargo, program, shared_build, shown};

const HELP: &str = "\
Run all tests, including doctests, then a range of simulation seeds.
A test is named when it has run for five minutes, and fails after thirty.

Usage: cargo xtask test [--seeds A..B]
       cargo xtask test [-p CRATE] [--lib] [--test NAME] [--doc] [--only NAME] [--mutant NAME]

  --seeds A..B          Seeds for short simulation runs; 0..0 skips them [default: 0..200]

These options run a part of the tests, and no seeds. They reuse the same build.

  -p, --package CRATE   Build and run only this crate's tests; may be repeated
  --lib                 Only the unit tests of libraries
  --test NAME           Only this integration test binary; may be repeated
  --doc                 Only the doctests
  --only NAME           Only the tests with NAME in their path; add -p to build less
  --mutant NAME         Run consistency properties against a deliberate bug from sim/mutants.txt,
                        and save no failing case; needs -p vivarium-sim --only consistency::";

/// The package and the module of the tests that can run against a mutant.
const PROPERTIES: (&str, &str) = ("vivarium-sim", "consistency::");

const MUTANT_VARIABLE: &str = "VIVARIUM_MUTANT";

/// The default simulation seeds.
pub(crate) const SEEDS: &str = "0..200";

/// Which tests to build and run. The default is all of them.
#[derive(Default, PartialEq, Eq)]
struct Selection {
    packages: Vec<String>,
    /// Cargo's options for them, such as `--lib`.
    targets: Vec<String>,
    name: Option<String>,
    mutant: Option<String>,
}

impl Selection {
    fn command(&self) -> Command {
        let mut command = cargo();
        command.args(["test", "--no-fail-fast"]).args(&self.targets);
        let packages: Vec<&str> = self.packages.iter().map(String::as_str).collect();
        shared_build(&mut command, &packages);
        if let Some(name) = &self.name {
            command.args(self.targets.is_empty().then_some("--tests"));
            // Without `--quiet`, cargo names every test binary.
            command.args(["--quiet", "--", name, "--format", "pretty"]);
        }
        match &self.mutant {
            Some(mutant) => command.env(MUTANT_VARIABLE, mutant),
            None => command.env_remove(MUTANT_VARIABLE),
        };
        command
    }

    /// A test that ignores the mutant would pass, as if it had run against the bug and missed it.
    /// `list` builds and lists the selected tests, so it comes last.
    fn check_mutant(&self, list: impl FnOnce() -> Result<String>) -> Result<()> {
        let Some(mutant) = &self.mutant else {
            return Ok(());
        };
        names::check_mutant(mutant)?;
        let (package, module) = PROPERTIES;
        let is_other = |line: &str| line.ends_with(": test") && !line.starts_with(module);
        if self.packages != [package]
            || self.name.is_none()
            || self.targets.iter().any(|it| !it.starts_with("--test="))
            || list()?.lines().any(is_other)
        {
            bail!(lexopt::Error::from(format!(
                "--mutant applies only to the consistency properties, but other tests are selected; \
                 use -p {package} --only {module}"
            )));
        }
        Ok(())
    }
}

pub(crate) fn run(args: Parser) -> Result<ExitCode> {
    let (mut seeds, mut selection) = (SEEDS.to_owned(), Selection::default());
    let should_run = read_options(args, HELP, |name, args| {
        let mut value = || args.value()?.string();
        match name {
            "seeds" => seeds = value()?,
            "package" => selection.packages.push(value()?),
            "lib" | "doc" => selection.targets.push(format!("--{name}")),
            "test" => selection.targets.push(format!("--test={}", value()?)),
            "only" => selection.name = Some(value()?),
            "mutant" => selection.mutant = Some(value()?),
            _ => return Ok(false),
        }
        Ok(true)
    })?;
    if seeds != "0..0" {
        names::check_range(&seeds)?;
    }
    if !should_run {
        return Ok(ExitCode::SUCCESS);
    }
    selection.check_mutant(|| {
        let list = || xtask::output(selection.command().arg("--list"));
        with_progress(|| "test: building".to_owned(), list)
    })?;
    if selection.packages.is_empty() {
        platform::require_unix("testing all crates", platform::PORTABLE_TESTS)?;
    }
    if selection == Selection::default() {
        run_all(&seeds, || Ok(Vec::new()))
    } else {
        run_part(&selection)
    }
}

fn run_part(selection: &Selection) -> Result<ExitCode> {
    let (counts, all_passed) = cargo_test(selection)?;
    if counts == Counts::default() {
        ensure!(all_passed, "cargo failed before a test had a result");
        match &selection.name {
            Some(name) => bail!("no test has `{name}` in its path"),
            None => bail!("these options select no test"),
        }
    }
    if let Some(mutant) = selection.mutant.as_ref().filter(|_| all_passed) {
        println!("test: no case detected {mutant}; PROPTEST_CASES=1000 runs more");
    }
    println!("{} passed, {} failed", counts.passed, counts.failed);
    Ok(ExitCode::from(u8::from(!all_passed)))
}

/// Runs the tests, then the simulation seeds. `others` waits for any other commands, and lists
/// those that have failed, for the summary.
pub(crate) fn run_all(
    seeds: &str,
    others: impl FnOnce() -> Result<Vec<String>>,
) -> Result<ExitCode> {
    let started = Instant::now();
    let (counts, failed) = (run_tests_and_seeds(seeds), others()?);
    let mut counts = counts?;
    println!("test: done after {} s", started.elapsed().as_secs());
    for command in failed {
        println!("test: also failed: {command}");
        counts.failed += 1;
    }
    println!("{} passed, {} failed", counts.passed, counts.failed);
    Ok(if counts.failed == 0 {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// The seeds together count as one test.
fn run_tests_and_seeds(seeds: &str) -> Result<Counts> {
    println!("test: running all tests and doctests");
    let (mut counts, all_ran) = cargo_test(&Selection::default())?;
    if !all_ran && counts.failed == 0 {
        println!("test: cargo failed before it ran every test");
        counts.failed = 1;
    }
    if seeds != "0..0" {
        println!("test: simulating seeds {seeds}");
        if simulate(seeds)? {
            counts.passed += 1;
        } else {
            counts.failed += 1;
        }
    }
    Ok(counts)
}

/// Returns whether all seeds passed.
fn simulate(seeds: &str) -> Result<bool> {
    let mut command = program(build_simulator(Search::Short)?);
    command.args(["--profile", "lite", "--seeds", seeds]);
    let status = with_progress(|| "test: still simulating".to_owned(), || command.status());
    let status = status.with_context(|| format!("cannot start {}", shown(&command)))?;
    Ok(status.success())
}

/// Runs `cargo test` and sums its results. Also returns whether cargo succeeded, because a build
/// failure produces no counts.
fn cargo_test(selection: &Selection) -> Result<(Counts, bool)> {
    let mut command = selection.command();
    // A test of `workbench` runs the server, which cargo builds only for the server's own tests.
    let has_workbench = selection.packages.iter().any(|name| name == "workbench");
    if has_workbench || selection.packages.is_empty() && !selection.targets.is_empty() {
        xtask::run(shared_build(
            cargo().args(["build", "--bin", "vivarium"]),
            &[],
        ))?;
    }
    let (is_built, passed) = (AtomicBool::new(false), AtomicU64::new(0));
    let state = || match is_built.load(Relaxed) {
        false => "test: building".to_owned(),
        true => format!("test: {} tests passed so far", passed.load(Relaxed)),
    };
    let on_line = |line: &str| {
        is_built.fetch_or(line.starts_with("running "), Relaxed);
        // Passed tests are listed only if they were asked for by name.
        let has_passed = line.ends_with(" ... ok");
        passed.fetch_add(u64::from(has_passed), Relaxed);
        if (selection.name.is_some() || !has_passed)
            && !line.is_empty()
            && line != "running 0 tests"
            && Counts::parse(line) != Some(Counts::default())
        {
            println!("{line}");
        }
    };
    let started = Instant::now();
    with_progress(state, || {
        watchdog::supervise(&mut command, || started.elapsed(), on_line)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mutant_needs_a_known_name_and_only_properties() {
        let (known, property) = ("quorum-off-by-one", "consistency::a: test\n\n1 test");
        let mixed = "consistency::a: test\nclient::a: test";
        for (mutant, package, name, listed, is_accepted) in [
            (known, "vivarium-sim", Some("a"), property, true),
            ("quorum", "vivarium-sim", Some("a"), property, false),
            (known, "wal", Some("a"), property, false),
            (known, "vivarium-sim", None, property, false),
            (known, "vivarium-sim", Some("a"), mixed, false),
        ] {
            let selection = Selection {
                packages: vec![package.to_owned()],
                targets: Vec::new(),
                name: name.map(str::to_owned),
                mutant: Some(mutant.to_owned()),
            };
            let result = selection.check_mutant(|| Ok(listed.to_owned()));
            assert_eq!(result.is_ok(), is_accepted, "{mutant} {package} {listed}");
            assert!(result.err().is_none_or(|it| it.is::<lexopt::Error>()));
        }
    }
}
