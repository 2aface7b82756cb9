//! Every test, with the counts at the end.

use crate::progress::telling;
use crate::read_options;
use anyhow::{Context, Result};
use lexopt::{Parser, ValueExt};
use std::io::{BufRead, BufReader};
use std::process::{Command, ExitCode, Stdio};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::Instant;
use xtask::{cargo, like_tests, program, root, shown, target};

const HELP: &str = "\
Run all tests, including doctests, then a range of simulation seeds.

Usage: cargo xtask test [--seeds A..B]

  --seeds A..B   Seeds for short simulation runs; 0..0 skips them [default: 0..200]";

/// Default seeds of the simulated worlds.
pub(crate) const SEEDS: &str = "0..200";

/// What compiles the workspace's crates.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Compiler {
    Rustc,
    /// The same compiler with clippy's lints. Any warning fails the build.
    Clippy,
}

/// What cargo counted.
#[derive(Clone, Copy, Default, Debug, PartialEq, Eq)]
struct Counts {
    passed: u64,
    failed: u64,
}

/// Reads which worlds to run, and runs everything.
pub(crate) fn run(words: Parser) -> Result<ExitCode> {
    let mut seeds = SEEDS.to_owned();
    let is_wanted = read_options(words, HELP, |name, words| {
        if name == "seeds" {
            seeds = words.value()?.string()?;
        }
        Ok(name == "seeds")
    })?;
    if is_wanted {
        run_all(&seeds, Compiler::Rustc, Vec::new(), || Ok(true))
    } else {
        Ok(ExitCode::SUCCESS)
    }
}

/// Runs the tests, and then worlds by the simulator that was built with them. `tidy` runs beside them as soon as all
/// tests are built, because they leave processor time unused. The commands that `failed` before are named and counted
/// at the end.
pub(crate) fn run_all(
    seeds: &str,
    compiler: Compiler,
    mut failed: Vec<String>,
    tidy: impl Fn() -> Result<bool> + Sync,
) -> Result<ExitCode> {
    let started = Instant::now();
    let (mut counts, is_tidy) = thread::scope(|scope| {
        let mut checks = None;
        let counts = tests_and_worlds(seeds, compiler, || checks = Some(scope.spawn(&tidy)))?;
        let is_tidy = match checks {
            Some(checks) => checks.join().expect("the checks do not panic")?,
            // Not every test was built.
            None => tidy()?,
        };
        anyhow::Ok((counts, is_tidy))
    })?;
    println!("test: done after {} s", started.elapsed().as_secs());
    if !is_tidy {
        failed.push("cargo xtask tidy".to_owned());
    }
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

/// Counts the tests, and all worlds as one test. Calls `on_built` before the first test runs.
fn tests_and_worlds(seeds: &str, compiler: Compiler, on_built: impl FnOnce()) -> Result<Counts> {
    println!("test: running all tests and doctests");
    let (mut counts, all_ran) = cargo_test(compiler, on_built)?;
    if !all_ran && counts.failed == 0 {
        println!("test: cargo failed before it ran every test");
        counts.failed = 1;
    }
    if seeds != "0..0" {
        println!("test: simulating seeds {seeds}");
        if worlds(seeds)? {
            counts.passed += 1;
        } else {
            counts.failed += 1;
        }
    }
    Ok(counts)
}

/// Runs worlds by the simulator that `cargo test` has just built; whether all of them passed.
fn worlds(seeds: &str) -> Result<bool> {
    let mut command = program(target().join("debug").join("simulate"));
    command.args(["--profile", "lite", "--seeds", seeds]);
    let status = telling(|| "test: still simulating".to_owned(), || command.status());
    let status = status.with_context(|| format!("cannot start {}", shown(&command)))?;
    Ok(status.success())
}

/// Runs cargo, prints what it prints, and adds up the results; whether it ended well comes along,
/// because a crate that does not build has no result to add. Cargo lets others build from the call of `on_built` on.
fn cargo_test(compiler: Compiler, on_built: impl FnOnce()) -> Result<(Counts, bool)> {
    let mut command: Command = cargo();
    like_tests(command.args(["test", "--no-fail-fast"])).stdout(Stdio::piped());
    if compiler == Compiler::Clippy {
        // Cargo keeps the artifacts of each wrapper apart, so an earlier build cannot hide a warning.
        command.env(
            "RUSTC_WORKSPACE_WRAPPER",
            root().join("xtask/clippy-for-tests"),
        );
    }
    // `cargo test` builds all binaries before it runs the first test.
    command.env("VIVARIUM_BINARY", target().join("debug").join("vivarium"));
    let mut child = command
        .spawn()
        .with_context(|| format!("cannot start {}", shown(&command)))?;
    let stdout = child.stdout.take().expect("the output is piped");
    let passed = AtomicU64::new(0);
    let state = || match passed.load(Relaxed) {
        0 => "test: building".to_owned(),
        passed => format!("test: {passed} tests passed so far"),
    };
    telling(state, || {
        let mut counts = Counts::default();
        let mut on_built = Some(on_built);
        for line in BufReader::new(stdout).lines() {
            let line = line?;
            if line.starts_with("running ")
                && let Some(on_built) = on_built.take()
            {
                on_built();
            }
            if let Some(more) = result(&line) {
                counts.passed += more.passed;
                counts.failed += more.failed;
            }
            // Passed tests are counted, not listed.
            if line.ends_with(" ... ok") {
                passed.fetch_add(1, Relaxed);
            } else if !line.is_empty() {
                println!("{line}");
            }
        }
        Ok((counts, child.wait()?.success()))
    })
}

/// The counts of a line like `test result: ok. 3 passed; 0 failed; …`.
fn result(line: &str) -> Option<Counts> {
    let (_, counts) = line.strip_prefix("test result: ")?.split_once(". ")?;
    let count = |word: &str| {
        let part = counts.split("; ").find(|part| part.ends_with(word))?;
        part.split(' ').next()?.parse().ok()
    };
    Some(Counts {
        passed: count(" passed")?,
        failed: count(" failed")?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_of_cargo_is_counted_and_other_lines_are_not() {
        let line = "test result: FAILED. 41 passed; 2 failed; 0 ignored; 0 measured; 0 filtered out; \
                    finished in 0.05s";
        assert_eq!(
            result(line),
            Some(Counts {
                passed: 41,
                failed: 2
            })
        );
        assert_eq!(result("running 3 tests"), None);
        assert_eq!(result("test result: nonsense"), None);
    }
}
