//! Scenarios at the command line: playing a scenario, and shrinking a failing seed to a scenario.

use crate::diagrams::{self, Views};
use crate::reports;
use crate::run::Mode;
use crate::seeds::{Variation, cpu_ms, now, output_file, profile, seed};
use crate::{exit, failure, internal_error, usage_error};
use clap::Args;
use serde_json::json;
use sim::{Delay, Outcome, Profile, Scenario, Tracing, Verdict};
use std::collections::BTreeMap;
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
    #[command(flatten)]
    variation: Variation,
    /// Stop reducing after this many seconds.
    #[arg(long, value_name = "N", default_value_t = 60)]
    seconds: u64,
    /// Turn on a deliberate bug from sim/mutants.txt.
    #[arg(long, value_name = "NAME", value_parser = crate::mutant::name)]
    mutant: Option<String>,
    /// Write the reduced scenario to this file.
    #[arg(long, value_name = "FILE", value_parser = output_file)]
    out: Option<PathBuf>,
}

/// How to play a scenario file.
pub(crate) struct Play<'p> {
    pub(crate) file: &'p Path,
    /// Only for the command that repeats the run; the caller turns it on.
    pub(crate) mutant: Option<&'p str>,
    pub(crate) views: &'p Views,
    pub(crate) is_json: bool,
    pub(crate) mode: Mode,
}

#[expect(clippy::print_stderr, reason = "like the errors of invalid options")]
pub(crate) fn play(play: &Play<'_>) -> ExitCode {
    match sim::read_scenario(play.file) {
        Ok(mut scenario) => run_and_print(&mut scenario, play).map_or_else(internal_error, exit),
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(2)
        }
    }
}

pub(crate) fn shrink(shrinking: &ShrinkOptions) -> ExitCode {
    shrink_and_print(shrinking).unwrap_or_else(internal_error)
}

/// Runs a scenario, and prints its result and transcript.
fn run_and_print(scenario: &mut Scenario, play: &Play<'_>) -> Result<Verdict, String> {
    let name = play.file.display().to_string();
    let before = cpu_ms();
    let (mut outcome, delay) = sim::run_with_delay(scenario);
    if outcome.surprise.is_some() && !outcome.has_unexpected_violation {
        outcome.report.verdict = Verdict::Harness;
    }
    let hash = outcome.report.trace_hash;
    if play.mode == Mode::Twice && sim::run_scenario(scenario).report.trace_hash != hash {
        outcome.report.verdict = Verdict::Nondeterminism;
        outcome.surprise = Some("two runs had different trace hashes".to_owned());
    }
    let mutant = play.mutant.map(|name| format!(" --mutant {name}"));
    let command = format!(
        "cargo xtask simulate --scenario {}{}",
        shlex::try_quote(&name).expect("a path has no NUL"),
        mutant.unwrap_or_default()
    );
    outcome
        .report
        .explain_with(|trace| sim::trace_scenario(scenario, trace).report);
    if let Some(last) = outcome.report.story.last_mut() {
        last.clone_from(&command);
    }
    if play.is_json {
        let cpu_ms = cpu_ms() - before;
        println!("{}", as_json(&name, scenario, &outcome, delay, cpu_ms));
    } else {
        print_transcript(&name, scenario, &outcome, delay);
    }
    if !play.views.is_empty() {
        let traced = sim::trace_scenario(scenario, Tracing::Full);
        let mut trace = traced.report.trace.ok_or("the run cannot be recorded")?;
        trace.header.command.clone_from(&command);
        trace.header.story.clone_from(&outcome.report.story);
        diagrams::show(&trace, play.views).map_err(|error| error.to_string())?;
    }
    if outcome.surprise.is_none() {
        return Ok(Verdict::Pass);
    }
    if !play.is_json {
        print!("{}", failure::details(&outcome.report.story));
        println!("{command}");
    }
    Ok(outcome.report.verdict)
}

fn print_transcript(name: &str, scenario: &Scenario, outcome: &Outcome, delay: Option<Delay>) {
    match (&outcome.surprise, outcome.report.void_reason) {
        (None, None) => println!("Passed: {name} ran as expected"),
        (None, Some(reason)) => {
            println!("Void: {name} ran as expected, and left the fault model: {reason}");
        }
        (Some(surprises), _) => {
            for surprise in surprises.lines() {
                match surprise.starts_with(' ') {
                    true => println!("{surprise}"),
                    false => println!("FAILED: {name}: {surprise}"),
                }
            }
        }
    }
    if let Some(delay) = delay {
        println!("{delay}");
    }
    if let Some(note) = scenario.mechanisms.note() {
        println!("Note: {note}.");
    }
    if outcome.missing.is_some() {
        println!("The whole transcript:");
    }
    for (line, omitted) in fold_failed_attempts(&outcome.transcript) {
        match omitted {
            0 => println!("{line}"),
            1 => println!("{line} (and 1 more failed attempt)"),
            _ => println!("{line} (and {omitted} more failed attempts)"),
        }
    }
}

/// Keeps the first of a client's consecutive `cannot connect` lines, with the number of the others.
fn fold_failed_attempts(transcript: &[String]) -> Vec<(&str, usize)> {
    let mut lines: Vec<(&str, usize)> = Vec::new();
    // By client: the index in `lines` of its last line, if that is a failed attempt.
    let mut attempts = BTreeMap::<&str, usize>::new();
    for line in transcript {
        let mut words = line.split_whitespace().skip(1);
        let who = words.next().unwrap_or_default();
        if !who.starts_with('c') || words.take(2).ne(["cannot", "connect"]) {
            attempts.remove(who);
        } else if let Some(first) = attempts.get(who) {
            lines[*first].1 += 1;
            continue;
        } else {
            attempts.insert(who, lines.len());
        }
        lines.push((line, 0));
    }
    lines
}

/// The object of a seed's run, with the scenario's own results.
fn as_json(
    name: &str,
    scenario: &Scenario,
    outcome: &Outcome,
    delay: Option<Delay>,
    cpu_ms: f64,
) -> String {
    let skipped = outcome.skipped.iter().map(|it| {
        let line = &it.line;
        json!({"line": line.number, "text": line.text, "why": it.why, "is_optional": line.is_optional})
    });
    let more = json!({
        "scenario": name,
        "failure": outcome.surprise,
        "note": scenario.mechanisms.note(),
        "delay": delay,
        "skipped": Vec::from_iter(skipped),
        "transcript": outcome.transcript,
    });
    reports::json_with(&outcome.report, cpu_ms, more)
}

/// Shrinks a failing seed, and prints the remaining scenario.
fn shrink_and_print(shrinking: &ShrinkOptions) -> Result<ExitCode, String> {
    let started = now();
    let until = started + Duration::from_secs(shrinking.seconds);
    let options = shrinking.variation.runs(shrinking.profile)(shrinking.seed);
    let mut has_run_out = false;
    let has_time_left = &mut || {
        has_run_out = now() >= until;
        !has_run_out
    };
    if options.profile.uses_a_kit() {
        sim::activate(shrinking.mutant.as_deref().unwrap_or_default());
        return Ok(print_steps(
            &sim::run_kit(&options, has_time_left),
            shrinking,
        ));
    }
    let shrunk = match &shrinking.mutant {
        Some(mutant) => sim::shrink_with_mutant(mutant, &options, has_time_left),
        None => sim::shrink(sim::record(&options).1, has_time_left, &mut |_| true),
    };
    if shrunk.is_none() && sim::run(&options).failed() {
        return Err("the seed fails, but its requests and faults pass as a scenario; examine it with `simulate replay`".to_owned());
    }
    let Some(mut shrunk) = shrunk else {
        return Ok(nothing_to_reduce(options.seed));
    };
    sim::activate(shrinking.mutant.as_deref().unwrap_or_default());
    shrunk
        .report
        .explain_with(|trace| sim::run_script(&shrunk.script, trace));
    println!("{}", failure::rule(&shrunk.report));
    println!("{}", failure::details(&shrunk.report.story));
    let mut scenario = shrunk.scenario(options.seed);
    if let Some(mutant) = &shrinking.mutant {
        scenario.add_mutant(mutant);
    }
    let text = scenario.print()?;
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
    if has_run_out {
        println!(
            "The time of {} s ran out, so this may not be minimal; allow more with `--seconds N`",
            shrinking.seconds
        );
    }
    Ok(exit(shrunk.report.verdict))
}

/// Prints the shrunk failure of a kit's run.
fn print_steps(report: &sim::Report, shrinking: &ShrinkOptions) -> ExitCode {
    if !report.failed() {
        return nothing_to_reduce(report.seed);
    }
    println!("{}", failure::rule(report));
    print!("{}", failure::details(&report.story));
    if shrinking.out.is_some() {
        println!(
            "No file was written: a run of {} has no scenario.",
            report.profile
        );
    }
    exit(report.verdict)
}

fn nothing_to_reduce(seed: u64) -> ExitCode {
    usage_error(format!(
        "seed {seed} does not fail, so there is nothing to reduce"
    ))
}
