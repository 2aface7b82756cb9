//! Runs a range of seeds with a mutant (a deliberate bug) switched on, to see whether they detect
//! it.

use crate::progress::Progress;
use crate::reports::{attempt, in_parallel, json_with};
use crate::run::{Mode, Options};
use crate::seeds::Seeds;
use crate::{diagrams, exit, failure, internal_error};
use serde_json::json;
use sim::{Report, Verdict};
use std::io;
use std::process::ExitCode;
use xtask::probes::{self, Kind};

pub(crate) const NO_MUTANTS: &str =
    "this build has no mutants: run the command through `cargo xtask simulate`";

/// Reads the name of a mutant. A misspelt one would switch nothing on, and seem to survive.
pub(crate) fn name(text: &str) -> Result<String, String> {
    known(Kind::Mutant, text)
}

/// Reads the name of a probe, which may be a mutant.
pub(crate) fn probe(text: &str) -> Result<String, String> {
    known(Kind::Probe, text)
}

fn known(kind: Kind, name: &str) -> Result<String, String> {
    if cfg!(not(mutants)) {
        return Err(NO_MUTANTS.to_owned());
    }
    probes::check(kind, name).map(|()| name.to_owned())
}

/// Prints `killed <seed> <rule>` for the first seed that detects the mutant, or with `--count` for
/// each. A run that also fails without the mutant detects nothing, but is a failure all the same.
pub(crate) fn run(mutant: &str, seeds: Seeds, options: &Options, mode: Mode) -> ExitCode {
    let (name, run_of) = (mutant.to_owned(), options.selection.runs());
    let try_seed = move |seed| {
        let run = run_of(seed);
        sim::activate(&name);
        let report = attempt(&run, mode);
        sim::activate("");
        let control = report.failed().then(|| attempt(&run, mode));
        (report, control, sim::take_reached().contains(name.as_str()))
    };
    let mut progress = Progress::new(&seeds);
    let first = options.first.map(|seed| seed..=seed);
    let runs = (first.into_iter().chain([seeds]))
        .flat_map(|seeds| in_parallel(seeds, options.jobs(), try_seed.clone()));
    let mut failures = Vec::new();
    let mut is_reached = false;
    for ((report, control, has_reached), cpu_ms) in runs {
        is_reached |= has_reached;
        let is_kill = control.as_ref().is_some_and(Report::passed);
        let failure = control.filter(Report::failed);
        if options.json {
            let more = json!({"mutant": mutant, "killed": is_kill});
            progress.suspend(|| println!("{}", json_with(&report, cpu_ms, more)));
        }
        if is_kill {
            let mut shown = Ok(());
            progress.suspend(|| shown = print_kill(mutant, &report, options));
            if let Err(error) = shown {
                return internal_error(error);
            }
            failures.push(report.verdict);
        } else if let Some(failure) = failure {
            if !options.json {
                progress.suspend(|| print_other_failure(&failure));
            }
            failures.push(failure.verdict);
        }
        if !failures.is_empty() && !options.count {
            break;
        }
        progress.advance(failures.len());
    }
    drop(progress);
    if failures.is_empty() && !options.json {
        println!("{mutant} survived");
        if !is_reached {
            println!("{}", unreached(mutant));
        }
        if !options.views.is_empty() {
            println!("No run failed, so no diagram or trace was written.");
        }
    }
    exit(failures.first().copied().unwrap_or(Verdict::Pass))
}

pub(crate) fn unreached(mutant: &str) -> String {
    format!("No run reached the mutant; aim at it with `fleet --near {mutant} --mutant {mutant}`.")
}

fn print_kill(mutant: &str, kill: &Report, options: &Options) -> io::Result<()> {
    let has_story = !options.json && !options.count;
    if !options.json {
        println!("killed {} {}", kill.seed, failure::rule(kill));
    }
    if has_story {
        print!("{}", failure::details(&kill.story));
    }
    if !options.views.is_empty() {
        let trace = diagrams::record(&kill.options(), mutant);
        let trace = trace.ok_or_else(|| io::Error::other(diagrams::NO_TRACE))?;
        diagrams::show(&trace, &options.views)?;
    }
    if has_story {
        println!("{} --mutant {mutant}", failure::command(kill));
    }
    Ok(())
}

fn print_other_failure(report: &Report) {
    let (seed, rule) = (report.seed, failure::rule(report));
    println!("seed {seed} also fails without the mutant: {rule}");
    print!("{}", failure::details(&report.story));
    println!("{}", failure::command(report));
}
