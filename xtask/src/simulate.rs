//! Builds the simulator and passes the arguments on.

use crate::progress::with_progress;
use crate::workbench;
use anyhow::{Context, Result};
use std::ffi::OsString;
use std::process::{Command, ExitCode};
use xtask::{Search, build_simulator};

/// Subcommands that `workbench` implements instead of the simulator.
const WORKBENCH_COMMANDS: [&str; 3] = ["mutants", "coverage", "real"];
/// The most seeds for which a fully optimised build does not pay off.
const SHORT_SEEDS_MAX: u64 = 1_000;
/// The exit code after a signal ended the simulator.
const HARNESS_FAILURE: u8 = 15;

/// Runs the simulator and returns its exit code.
pub(crate) fn run(args: &[OsString]) -> Result<ExitCode> {
    if is_for_workbench(args) {
        return workbench(args);
    }
    if let [command, options @ ..] = args
        && command == "explore"
    {
        return crate::explore::run(options);
    }
    let building = || "simulate: building".to_owned();
    let simulator = with_progress(building, || build_simulator(search(args), has_mutant(args)))?;
    // In the caller's directory: arguments may contain relative paths.
    let status = Command::new(simulator).args(args).status();
    let status = status.context("cannot start the simulator")?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(ExitCode::from(code.unwrap_or(HARNESS_FAILURE)))
}

fn is_for_workbench(args: &[OsString]) -> bool {
    args.first()
        .is_some_and(|arg| WORKBENCH_COMMANDS.iter().any(|name| arg == name))
}

/// Decides whether the run is long enough to justify a fully optimised build.
fn search(args: &[OsString]) -> Search {
    let args: Vec<&str> = args.iter().filter_map(|arg| arg.to_str()).collect();
    let seed_count = |arg: &&str| {
        let (start, end) = arg.trim_start_matches("--seeds=").split_once("..")?;
        end.parse::<u64>().ok()?.checked_sub(start.parse().ok()?)
    };
    let has_many_seeds = args
        .iter()
        .filter_map(seed_count)
        .any(|count| count > SHORT_SEEDS_MAX);
    let is_long = has_many_seeds
        || matches!(
            args.first(),
            Some(&"fleet" | &"sweep" | &"faults" | &"weights")
        );
    if is_long && !args.contains(&"--help") {
        Search::Long
    } else {
        Search::Short
    }
}

fn has_mutant(args: &[OsString]) -> bool {
    if args.first().is_some_and(|command| command == "weights") {
        return true;
    }
    let mut args = args.iter().map(|arg| arg.to_string_lossy());
    args.any(|arg| arg == "--mutant" || arg.starts_with("--mutant="))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(text: &str) -> Vec<OsString> {
        text.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn only_workbench_commands_go_to_the_workbench() {
        assert!(is_for_workbench(&args("mutants --quick")));
        assert!(!is_for_workbench(&args("--seed 3")));
        assert!(!is_for_workbench(&args("fleet --help")));
        assert!(!is_for_workbench(&[]));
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
            assert_eq!(search(&args(short)), Search::Short, "{short}");
        }
        for long in [
            "--seeds 0..1001",
            "twice --seeds=0..5000",
            "fleet --minutes 60",
        ] {
            assert_eq!(search(&args(long)), Search::Long, "{long}");
        }
    }

    #[test]
    fn the_mutant_option_is_detected() {
        assert!(has_mutant(&args("--seed 3 --mutant ack-early")));
        assert!(has_mutant(&args("shrink --mutant=ack-early")));
        assert!(has_mutant(&args("weights")));
        assert!(!has_mutant(&args("--seeds 0..3")));
    }
}
