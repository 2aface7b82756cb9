//! Scenarios at the command line: playing a scenario, and shrinking a failing seed to a scenario.

use crate::diagrams::{self, Views};
use crate::seeds::{now, profile, seed, untraced};
use crate::{exit, failure, internal_error};
use clap::Args;
use sim::{Profile, Scenario, Tracing, Verdict};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

#[derive(Args)]
pub(crate) struct ShrinkOptions {
    /// The seed of the failing run.
    #[arg(long, value_name = "N", value_parser = seed, default_value = "0")]
    seed: u64,
    /// The kind of run: its size, workload and faults.
    #[arg(long, default_value = "swarm", value_parser = profile())]
    profile: Profile,
    /// Stop reducing after this many seconds.
    #[arg(long, value_name = "N", default_value_t = 60)]
    seconds: u64,
    /// Turn on a deliberate bug from sim/mutants.md.
    #[arg(long, value_name = "NAME")]
    mutant: Option<String>,
    /// Write the reduced scenario to this file.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

pub(crate) fn play(file: &Path, mutant: Option<&str>, views: &Views) -> ExitCode {
    run_file(file, mutant, views).map_or_else(internal_error, exit)
}

pub(crate) fn shrink(shrinking: &ShrinkOptions) -> ExitCode {
    shrink_and_print(shrinking).map_or_else(internal_error, exit)
}

/// Runs a scenario, and prints its result and transcript.
fn run_file(file: &Path, mutant: Option<&str>, views: &Views) -> Result<Verdict, String> {
    let name = file.display();
    let text = fs::read_to_string(file).map_err(|error| format!("{name}: {error}"))?;
    let scenario = Scenario::read(&text).map_err(|error| format!("{name}: {error}"))?;
    let outcome = sim::run_scenario(&scenario);
    match (&outcome.surprise, outcome.report.void_reason) {
        (None, None) => println!("Passed: {name} ran as expected"),
        (None, Some(reason)) => {
            println!("Void: {name} ran as expected, and left the fault model: {reason}");
        }
        (Some(surprise), _) => println!("FAILED: {name}: {surprise}"),
    }
    for line in &outcome.transcript {
        println!("{line}");
    }
    let mutant = mutant.map(|name| format!(" --mutant {name}"));
    let command = format!(
        "cargo xtask simulate --scenario {name}{}",
        mutant.unwrap_or_default()
    );
    if !views.is_empty() {
        let traced = sim::trace_scenario(&scenario, Tracing::Full);
        let mut trace = traced.report.trace.ok_or("the run cannot be recorded")?;
        trace.header.command.clone_from(&command);
        diagrams::show(&trace, views).map_err(|error| error.to_string())?;
    }
    if outcome.surprise.is_none() {
        return Ok(Verdict::Pass);
    }
    // The story's notes are already in the transcript.
    let mut story = outcome.report.story;
    story.retain(|line| line.starts_with(char::is_alphabetic));
    print!("{}", failure::details(&story));
    println!("{command}");
    let verdict = outcome.report.verdict;
    Ok(if verdict.is_failure() {
        verdict
    } else {
        Verdict::Harness
    })
}

/// Shrinks a failing seed, and prints the remaining scenario.
fn shrink_and_print(shrinking: &ShrinkOptions) -> Result<Verdict, String> {
    let started = now();
    let until = started + Duration::from_secs(shrinking.seconds);
    let options = untraced(shrinking.seed, shrinking.profile);
    let has_time_left = &mut || now() < until;
    let shrunk = match &shrinking.mutant {
        Some(mutant) => sim::shrink_with_mutant(mutant, &options, has_time_left),
        None => sim::shrink(sim::record(&options).1, has_time_left, &mut |_| true),
    };
    if shrunk.is_none() && sim::run(&options).failed() {
        return Err("the seed fails, but its requests and faults pass as a scenario; examine it with `simulate replay`".to_owned());
    }
    let shrunk = shrunk.ok_or_else(|| {
        format!(
            "seed {} does not fail, so there is nothing to reduce",
            options.seed
        )
    })?;
    println!("{}", failure::rule(&shrunk.report));
    println!("{}", failure::details(&shrunk.report.story));
    let text = shrunk.scenario(options.seed).print()?;
    println!("{text}");
    if let Some(file) = &shrinking.out {
        fs::write(file, &text).map_err(|error| format!("{}: {error}", file.display()))?;
    }
    let (before, after) = (shrunk.before, shrunk.after);
    println!(
        "Reduced to {} of {} operations, {} of {} deviations and {} of {} events, by {} runs in {} ms",
        after.ops,
        before.ops,
        after.deviations,
        before.deviations,
        after.events,
        before.events,
        shrunk.tries,
        started.elapsed().as_millis()
    );
    Ok(shrunk.report.verdict)
}
