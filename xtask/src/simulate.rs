//! Builds the simulator and passes the arguments on.

use crate::progress::telling;
use crate::workbench;
use anyhow::{Context, Result};
use std::ffi::OsString;
use std::process::{Command, ExitCode};
use xtask::{Search, build_simulator};

/// Commands of the package `workbench`, not of the simulator.
const OUTSIDE: [&str; 3] = ["mutants", "coverage", "real"];
/// The most seeds for which a fully optimised build does not pay off.
const SHORT_SEEDS_MAX: u64 = 1_000;
/// The exit code after a signal ended the simulator.
const HARNESS: u8 = 15;

/// Runs the simulator and returns its exit code.
pub(crate) fn run(words: &[OsString]) -> Result<ExitCode> {
    if is_outside(words) {
        return workbench(words);
    }
    let building = || "simulate: building".to_owned();
    let simulator = telling(building, || {
        build_simulator(search(words), has_mutant(words))
    })?;
    // In the caller's directory: arguments may contain relative paths.
    let status = Command::new(simulator).args(words).status();
    let status = status.context("cannot start the simulator")?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(ExitCode::from(code.unwrap_or(HARNESS)))
}

fn is_outside(words: &[OsString]) -> bool {
    words
        .first()
        .is_some_and(|word| OUTSIDE.iter().any(|outside| word == outside))
}

fn search(words: &[OsString]) -> Search {
    let words: Vec<&str> = words.iter().filter_map(|word| word.to_str()).collect();
    let seed_count = |word: &&str| {
        let (start, end) = word.trim_start_matches("--seeds=").split_once("..")?;
        end.parse::<u64>().ok()?.checked_sub(start.parse().ok()?)
    };
    let has_many_seeds = words
        .iter()
        .filter_map(seed_count)
        .any(|count| count > SHORT_SEEDS_MAX);
    let is_long = has_many_seeds || matches!(words.first(), Some(&"fleet" | &"sweep" | &"faults"));
    if is_long && !words.contains(&"--help") {
        Search::Long
    } else {
        Search::Short
    }
}

fn has_mutant(words: &[OsString]) -> bool {
    let mut words = words.iter().map(|word| word.to_string_lossy());
    words.any(|word| word == "--mutant" || word.starts_with("--mutant="))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<OsString> {
        text.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn only_what_is_done_around_the_simulator_is_not_for_it() {
        assert!(is_outside(&words("mutants --quick")));
        assert!(!is_outside(&words("--seed 3")));
        assert!(!is_outside(&words("fleet --help")));
        assert!(!is_outside(&[]));
    }

    #[test]
    fn only_a_long_search_gets_a_fully_optimised_build() {
        for short in [
            "--seed 7",
            "--seeds 5000..6000",
            "golden",
            "fleet --help",
            "--scenario ../a",
        ] {
            assert_eq!(search(&words(short)), Search::Short, "{short}");
        }
        for long in [
            "--seeds 0..1001",
            "twice --seeds=0..5000",
            "fleet --minutes 60",
        ] {
            assert_eq!(search(&words(long)), Search::Long, "{long}");
        }
    }

    #[test]
    fn a_mutant_takes_a_simulator_that_has_them() {
        assert!(has_mutant(&words("--seed 3 --mutant ack-early")));
        assert!(has_mutant(&words("shrink --mutant=ack-early")));
        assert!(!has_mutant(&words("--seeds 0..3")));
    }
}
