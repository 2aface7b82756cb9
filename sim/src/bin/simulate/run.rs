//! Runs one seed or a range of seeds, and reports failures.

use crate::diagrams::{self, Views};
use crate::reports::{json, reports};
use crate::seeds::{Selection, now, output_directory, untraced};
use crate::totals::{Totals, wrapped};
use crate::{NO_MUTANTS, exit, failure, internal_error, scenarios};
use clap::Args;
use sim::{Report, Verdict};
use std::path::PathBuf;
use std::process::ExitCode;
use std::{io, thread};

/// Further failures are only listed.
const STORIES_MAX: usize = 3;

/// The seeds to run, and the views to write.
#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) selection: Selection,
    /// Run a scenario file; see docs/scenarios.md.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seed", "seeds", "profile"])]
    scenario: Option<PathBuf>,
    /// Print one JSON object per run instead of text.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    pub(crate) views: Views,
    /// How many runs to execute in parallel. The default is the number of cores.
    #[arg(long, value_name = "N")]
    jobs: Option<usize>,
    /// The directory for diagrams of failures.
    #[arg(long, value_name = "FOLDER", hide = true)]
    pictures: Option<PathBuf>,
    /// Turn on a deliberate bug from sim/mutants.md, and stop at the first seed that detects it.
    #[arg(long, value_name = "NAME")]
    pub(crate) mutant: Option<String>,
    /// Try this seed first.
    #[arg(long, value_name = "N", requires = "mutant", hide = true)]
    pub(crate) first: Option<u64>,
    /// Continue after the first seed that detects the mutant.
    #[arg(long, requires = "mutant", hide = true)]
    pub(crate) count: bool,
}

/// How each seed is run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Once,
    Twice,
}

pub(crate) fn run(options: &Options, mode: Mode) -> ExitCode {
    if options.mutant.is_some() && cfg!(not(mutants)) {
        return internal_error(NO_MUTANTS);
    }
    if let Some(file) = &options.scenario {
        sim::activate(options.mutant.as_deref().unwrap_or_default());
        return scenarios::play(file, options.mutant.as_deref(), &options.views);
    }
    if let Some(mutant) = &options.mutant {
        return crate::mutant::run(mutant, options);
    }
    seeds(options, mode)
}

/// Runs the seeds; exits with the verdict of the lowest failing seed.
fn seeds(options: &Options, mode: Mode) -> ExitCode {
    let started = now();
    let (seeds, profile) = (options.selection.seeds(), options.selection.profile);
    let is_one = seeds.end - seeds.start == 1;
    let jobs = options.jobs.unwrap_or_else(cores).max(1);
    let mut totals = Totals::default();
    let mut failures: Vec<Report> = Vec::new();
    for (report, cpu_ms) in reports(&seeds, profile, mode, jobs) {
        totals.add(&report);
        if options.json {
            println!("{}", json(&report, cpu_ms));
        } else if is_one {
            print_one(&report, options);
        }
        if report.failed() {
            failures.push(report);
        }
    }
    if !options.json {
        let how = match mode {
            Mode::Once => format!("profile {profile}"),
            Mode::Twice => format!("profile {profile}, each run twice"),
        };
        let seconds = started.elapsed().as_secs_f64();
        if !is_one {
            print!("{}", totals.headline(&how, seconds));
        }
        if failures.is_empty() {
            print!("{}", totals.details());
        }
    }
    if !options.views.is_empty()
        && let Err(error) = show_first(&failures, options)
    {
        return internal_error(error);
    }
    if !options.json {
        print_failures(&failures, options);
    }
    exit(
        failures
            .first()
            .map_or(Verdict::Pass, |report| report.verdict),
    )
}

/// How many runs can execute at once.
pub(crate) fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// The verdict of a single run, and what the run was.
fn print_one(report: &Report, options: &Options) {
    let (seed, profile) = (report.seed, report.profile);
    let run = format!("seed {seed}, profile {profile}");
    match report.void_reason {
        _ if report.failed() => println!("FAILED: {run}"),
        Some(reason) => println!("Void: {run} left the fault model: {reason}"),
        None => println!("Passed: {run}"),
    }
    if !report.failed() {
        let settings = sim::drawn(&options.selection.first());
        print!("{}", wrapped("Setup: ", &settings));
    }
    println!(
        "Ran {} operations and {} transactions in {:.1} s of simulated time ({} events).",
        report.client_ops,
        report.txns,
        report.sim_ms as f64 / 1_000.0,
        report.events
    );
    println!("Trace hash: {:032x}", report.trace_hash);
}

/// Prints the first failures in full, and saves their diagrams. The output ends with a command.
fn print_failures(failures: &[Report], options: &Options) {
    if failures.len() > STORIES_MAX {
        let seeds: Vec<String> = failures
            .iter()
            .map(|report| report.seed.to_string())
            .collect();
        println!("\nFailed seeds: {}", seeds.join(" "));
    }
    for report in failures.iter().take(STORIES_MAX) {
        println!("\nseed {} failed: {}", report.seed, failure::rule(report));
        print!("{}", failure::details(&report.story));
        match save_diagrams(report, options) {
            Ok(files) => {
                for file in files {
                    println!("  see {}", file.display());
                }
            }
            Err(error) => println!("  cannot write the diagrams: {error}"),
        }
        println!("{}", failure::command(report));
    }
}

fn save_diagrams(report: &Report, options: &Options) -> io::Result<Vec<PathBuf>> {
    let directory = options.pictures.clone().unwrap_or_else(output_directory);
    match diagrams::record(&untraced(report.seed, report.profile), "") {
        Some(trace) => diagrams::save(&trace, &directory),
        None => Ok(Vec::new()),
    }
}

/// Writes the requested views of the first failure, or else of the first seed.
fn show_first(failures: &[Report], options: &Options) -> io::Result<()> {
    let first = options.selection.first();
    let seed = failures.first().map_or(first.seed, |first| first.seed);
    let trace = diagrams::record(&untraced(seed, first.profile), "");
    let trace = trace.ok_or_else(|| io::Error::other("the run cannot be recorded"))?;
    diagrams::show(&trace, &options.views)
}
