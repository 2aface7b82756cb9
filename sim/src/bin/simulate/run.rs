//! Runs one seed or a range of seeds, and reports failures.

use crate::diagrams::{self, Views};
use crate::progress::Progress;
use crate::reports::{attempt, in_parallel, json};
use crate::seeds::{Seeds, Selection, draw, now, output_directory};
use crate::totals::{Totals, wrapped};
use crate::{exit, failure, internal_error, mutant, scenarios};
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
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seed", "seeds", "profile", "settings", "noise"])]
    scenario: Option<PathBuf>,
    /// Print one JSON object per run instead of text.
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) views: Views,
    /// How many runs to execute in parallel. The default is the number of cores.
    #[arg(long, value_name = "N")]
    jobs: Option<usize>,
    /// The directory for diagrams of failures.
    #[arg(long, value_name = "FOLDER", hide = true)]
    pictures: Option<PathBuf>,
    /// Turn on a deliberate bug from sim/mutants.txt, and stop at the first seed that detects it.
    #[arg(long, value_name = "NAME", value_parser = mutant::name)]
    pub(crate) mutant: Option<String>,
    /// Try this seed first.
    #[arg(long, value_name = "N", requires = "mutant", hide = true)]
    pub(crate) first: Option<u64>,
    /// Continue after the first seed that detects the mutant.
    #[arg(long, requires = "mutant", hide = true)]
    pub(crate) count: bool,
}

impl Options {
    pub(crate) fn jobs(&self) -> usize {
        self.jobs.unwrap_or_else(cores).max(1)
    }
}

/// How each seed is run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Once,
    Twice,
}

pub(crate) fn run(options: &Options, mode: Mode) -> ExitCode {
    if let Some(file) = &options.scenario {
        sim::activate(options.mutant.as_deref().unwrap_or_default());
        return scenarios::play(&scenarios::Play {
            file,
            mutant: options.mutant.as_deref(),
            views: &options.views,
            is_json: options.json,
            mode,
        });
    }
    let seeds = options.selection.seeds().unwrap_or_else(|| {
        let seed = draw();
        // Before the run, which may hang. A JSON object names its seed.
        if !options.json {
            println!("Drew seed {seed}; `--seed {seed}` repeats this run.");
        }
        seed..=seed
    });
    match &options.mutant {
        Some(name) => mutant::run(name, seeds, options, mode),
        None => run_seeds(seeds, options, mode).map_or_else(internal_error, exit),
    }
}

/// Runs the seeds, and prints each failure as it occurs. Returns the verdict of the first one.
fn run_seeds(seeds: Seeds, options: &Options, mode: Mode) -> io::Result<Verdict> {
    let started = now();
    let (first, profile) = (*seeds.start(), options.selection.profile);
    let is_one = first == *seeds.end();
    let mut progress = Progress::new(&seeds);
    let mut totals = Totals::default();
    let mut failures: Vec<Report> = Vec::new();
    let run_of = options.selection.runs();
    let run = move |seed| attempt(&run_of(seed), mode);
    for (report, cpu_ms) in in_parallel(seeds, options.jobs(), run) {
        totals.add(&report);
        progress.suspend(|| match (options.json, is_one, report.failed()) {
            (true, ..) => println!("{}", json(&report, cpu_ms)),
            (false, true, _) => print_one(&report),
            (false, false, true) => print_failure(&report, failures.len(), options),
            (false, false, false) => {}
        });
        if report.failed() {
            failures.push(report);
        }
        progress.advance(failures.len());
    }
    drop(progress);
    if !options.json && !is_one {
        let how = match mode {
            Mode::Once => format!("profile {profile}"),
            Mode::Twice => format!("profile {profile}, each run twice"),
        };
        let gap = if failures.is_empty() { "" } else { "\n" };
        let headline = totals.headline(&how, started.elapsed().as_secs_f64());
        print!("{gap}{headline}");
    }
    if !options.json && failures.is_empty() {
        print!("{}", totals.details());
    }
    if !options.views.is_empty() {
        let seed = failures.first().map_or(first, |report| report.seed);
        let trace = diagrams::record(&run_of(seed), "");
        let trace = trace.ok_or_else(|| io::Error::other(diagrams::NO_TRACE))?;
        diagrams::show(&trace, &options.views)?;
    }
    let Some(failure) = failures.first() else {
        return Ok(Verdict::Pass);
    };
    // The output ends with a command.
    match (options.json, is_one) {
        (true, _) => {}
        (false, true) => print_failure(failure, 0, options),
        (false, false) => {
            let seeds: Vec<String> = failures.iter().map(|it| it.seed.to_string()).collect();
            println!("Failed seeds: {}", seeds.join(" "));
            println!("{}", failure::command(failure));
        }
    }
    Ok(failure.verdict)
}

/// How many runs can execute at once.
pub(crate) fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// The verdict of a single run, and what the run was.
fn print_one(report: &Report) {
    let (seed, profile) = (report.seed, report.profile);
    let run = format!("seed {seed}{}, profile {profile}", report.variant);
    match report.void_reason {
        _ if report.failed() => println!("FAILED: {run}"),
        Some(reason) => println!("Void: {run} left the fault model: {reason}"),
        None => println!("Passed: {run}"),
    }
    if !report.failed() {
        let settings = match profile.uses_a_kit() {
            true => report.drawn.clone(),
            false => sim::drawn(&report.options()),
        };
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

/// Prints a failure, in full and with diagrams unless several came `before` it.
fn print_failure(report: &Report, before: usize, options: &Options) {
    println!("\nseed {} failed: {}", report.seed, failure::rule(report));
    if before < STORIES_MAX {
        print!("{}", failure::details(&report.story));
        match save_diagrams(report, options) {
            Ok(files) => {
                for file in files {
                    println!("  see {}", file.display());
                }
            }
            Err(error) => println!("  cannot write the diagrams: {error}"),
        }
    }
    println!("{}", failure::command(report));
}

fn save_diagrams(report: &Report, options: &Options) -> io::Result<Vec<PathBuf>> {
    let directory = options.pictures.clone().unwrap_or_else(output_directory);
    match diagrams::record(&report.options(), "") {
        Some(trace) => diagrams::save(&trace, &directory),
        None => Ok(Vec::new()),
    }
}
