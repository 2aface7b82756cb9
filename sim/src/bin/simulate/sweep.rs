//! `simulate sweep`: repeats a fixed run, crashing the servers at a different step each time.

use crate::{diagrams, exit, failure, internal_error, now, usage_error};
use clap::Args;
use serde::Serialize;
use sim::{Boundary, CrashRun, Sweep, SweepCounts, Tracing, Unsynced, Verdict};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::mpsc;
use std::thread;

/// Further failures are only listed.
const STORIES_MAX: usize = 3;

/// Crash the servers at all steps of a fixed run.
#[derive(Args)]
pub(crate) struct Options {
    /// Print a JSON object for each crash, and one with the totals.
    #[arg(long)]
    json: bool,
    /// Crash at this step only, and write diagrams of any failure.
    #[arg(long, value_name = "N")]
    at: Option<u64>,
    /// What a crash does to disk writes that were not yet fsynced: lost, torn (partly written) or
    /// kept. By default all three are tried.
    #[arg(long)]
    outcome: Option<Unsynced>,
    /// Crash at every Kth step only.
    #[arg(long, value_name = "K", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    every: u64,
    /// How many runs to execute in parallel.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=64))]
    jobs: u64,
    /// Turn on a deliberate bug from sim/mutants.txt.
    #[arg(long, value_name = "NAME", value_parser = crate::mutant::name)]
    mutant: Option<String>,
    /// Stop at the first failure.
    #[arg(long)]
    first: bool,
}

/// One crash as a line of JSON.
#[derive(Serialize)]
struct Line<'c> {
    #[serde(flatten)]
    boundary: &'c Boundary,
    outcome: Unsynced,
    down_us: u64,
    verdict: Verdict,
    rule: Option<&'c str>,
    chain: String,
    events: u64,
    sim_ms: u64,
}

/// The totals as a line of JSON.
#[derive(Serialize)]
struct Summary<'c> {
    #[serde(flatten)]
    counts: &'c SweepCounts,
    outcomes: usize,
    failures: usize,
    complete: bool,
    seconds: f64,
}

/// Runs the sweep, and exits with the verdict of the first failure.
pub(crate) fn run(options: &Options, directory: &Path) -> ExitCode {
    let started = now();
    sim::activate(options.mutant.as_deref().unwrap_or_default());
    let mut failures: Vec<CrashRun> = Vec::new();
    let result = sweep(options, |crash| {
        if options.json {
            println!("{}", json_line(&crash));
        }
        if !crash.report.failed() {
            return true;
        }
        failures.push(crash);
        !options.first
    });
    let counts = match result {
        Ok(counts) if counts.runs == 0 => return usage_error("the sweep has no such step"),
        Ok(counts) => counts,
        Err(what) => return internal_error(what),
    };
    failures.sort_by_key(|crash| (crash.boundary.number, crash.unsynced, crash.down));
    let summary = Summary {
        counts: &counts,
        outcomes: options.outcome.map_or(Unsynced::ALL.len(), |_| 1),
        failures: failures.len(),
        complete: options.at.is_none()
            && options.outcome.is_none()
            && options.every == 1
            && (failures.is_empty() || !options.first),
        seconds: started.elapsed().as_secs_f64(),
    };
    if options.json {
        let description = serde_json::to_string(&summary).expect("plain data serialises");
        println!("{description}");
    } else {
        println!("{}", summary_text(&summary));
        print_failures(&failures, options, directory);
    }
    let first = failures.first();
    exit(first.map_or(Verdict::Pass, |crash| crash.report.verdict))
}

/// Runs the sweep on `--jobs` threads until `each` returns false.
fn sweep(
    options: &Options,
    mut on_crash: impl FnMut(CrashRun) -> bool,
) -> Result<SweepCounts, String> {
    let jobs = options.jobs;
    let (sender, receiver) = mpsc::sync_channel(64);
    let workers: Vec<_> = (0..jobs)
        .map(|job| {
            let (at, every, sender) = (options.at, options.every, sender.clone());
            let mut sweep = Sweep::default();
            sweep.outcomes = options.outcome.map_or(sweep.outcomes, |one| vec![one]);
            let mutant = options.mutant.clone().unwrap_or_default();
            thread::spawn(move || {
                sim::activate(&mutant);
                let mut is_wanted = true;
                let chosen = |number: u64| match at {
                    Some(at) => job == 0 && at == number,
                    None => number.is_multiple_of(every) && number / every % jobs == job,
                };
                sweep.run(&chosen, &mut |crash| {
                    is_wanted = is_wanted && sender.send(crash).is_ok();
                    is_wanted
                })
            })
        })
        .collect();
    drop(sender);
    for crash in receiver {
        if !on_crash(crash) {
            break;
        }
    }
    let mut counts: Option<SweepCounts> = None;
    for worker in workers {
        let one = worker
            .join()
            .map_err(|_| "a thread panicked".to_owned())??;
        match &mut counts {
            Some(counts) => counts.runs += one.runs,
            None => counts = Some(one),
        }
    }
    counts.ok_or_else(|| "no thread ran the sweep".to_owned())
}

fn json_line(crash: &CrashRun) -> String {
    let report = &crash.report;
    let line = Line {
        boundary: &crash.boundary,
        outcome: crash.unsynced,
        down_us: crash.down,
        verdict: report.verdict,
        rule: report.rule.as_deref(),
        chain: format!("{:032x}", report.trace_hash),
        events: report.events,
        sim_ms: report.sim_ms,
    };
    serde_json::to_string(&line).expect("plain data serialises")
}

fn print_failures(failures: &[CrashRun], options: &Options, directory: &Path) {
    for crash in failures.iter().skip(STORIES_MAX) {
        let rule = crash.report.rule.as_deref().unwrap_or("unknown rule");
        println!("{}: {rule}", description(crash));
    }
    for crash in failures.iter().take(STORIES_MAX) {
        println!("\n{}", description(crash));
        println!("{}", failure::rule(&crash.report));
        print!("{}", failure::details(&crash.report.story));
        if options.at.is_some() {
            match save_diagrams(crash, directory) {
                Ok(files) => files
                    .iter()
                    .for_each(|file| println!("  see {}", file.display())),
                Err(error) => println!("  cannot write the diagrams: {error}"),
            }
        }
        println!("{}", command(crash, options));
    }
}

fn description(crash: &CrashRun) -> String {
    let (unsynced, ms) = (crash.unsynced, crash.down / 1_000);
    format!(
        "{}, unsynced {unsynced}, back after {ms} ms",
        crash.boundary
    )
}

fn command(crash: &CrashRun, options: &Options) -> String {
    let mut command = crash.command();
    if let Some(mutant) = &options.mutant {
        command.push_str(" --mutant ");
        command.push_str(mutant);
    }
    command
}

fn save_diagrams(crash: &CrashRun, directory: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut sweep = Sweep::default();
    sweep.trace = Tracing::Full;
    sweep.outcomes = vec![crash.unsynced];
    let mut trace = None;
    let number = crash.boundary.number;
    let result = sweep.run(&|one| one == number, &mut |again| {
        let is_same_crash = again.down == crash.down;
        if is_same_crash {
            trace = again.report.trace;
        }
        !is_same_crash
    });
    result.map_err(std::io::Error::other)?;
    let mut trace = trace.ok_or_else(|| std::io::Error::other("it does not fail again"))?;
    trace.header.command = crash.command();
    let ms = crash.down / 1_000;
    let name = format!("sweep-{number}-{}-{ms}ms", crash.unsynced);
    diagrams::save_in(&trace, &directory.join(name))
}

fn summary_text(summary: &Summary<'_>) -> String {
    let counts = summary.counts;
    let sections: Vec<String> = counts
        .sections
        .iter()
        .map(|(name, count)| format!("{name} {count}"))
        .collect();
    let verdict = if summary.failures == 0 {
        "Passed"
    } else {
        "FAILED"
    };
    let extent = if summary.complete {
        "complete"
    } else {
        "partial"
    };
    format!(
        "{verdict}: {} of {} runs failed in a {extent} crash sweep ({:.1} s)
\
         The fixed run has {} steps: {} effects and {} disk operations.
\
         Each crash is tried with {} outcomes for unsynced writes, and with an early and a late restart.
\
         Steps by phase: {}",
        summary.failures,
        counts.runs,
        summary.seconds,
        counts.boundaries,
        counts.effects,
        counts.disk,
        summary.outcomes,
        sections.join(", ")
    )
}
