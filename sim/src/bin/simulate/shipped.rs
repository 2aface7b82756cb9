//! `simulate shipped`: runs scenarios with the shipped mechanisms, also those that are written or
//! recorded without them.

use crate::reports::in_parallel;
use crate::run::cores;
use crate::{exit, failure, usage_error};
use clap::Args;
use sim::{Expect, Scenario, Verdict};
use sim_script::scenario::escape_controls;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

#[derive(Args)]
pub(crate) struct Options {
    /// Scenario files, or folders of them. The default is sim/scenarios.
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Turn on a deliberate bug from sim/mutants.txt.
    #[arg(long, value_name = "NAME", value_parser = crate::mutant::name)]
    mutant: Option<String>,
}

/// Only a violated rule fails. Other mechanisms change the timing, so an action may be skipped,
/// and an expected line or a stated reply may not hold.
pub(crate) fn run(options: &Options) -> ExitCode {
    let scenarios = match read(&options.paths) {
        Ok(scenarios) => Arc::new(scenarios),
        Err(error) => return usage_error(error),
    };
    let Some(last) = scenarios.len().checked_sub(1) else {
        return usage_error("there is nothing to run, because no scenario there expects a pass");
    };
    let (shared, mutant) = (scenarios.clone(), options.mutant.clone());
    let play = move |index| {
        sim::activate(mutant.as_deref().unwrap_or_default());
        sim::run_scenario(&shared[usize::try_from(index).expect("it is an index")].1)
    };
    let outcomes = in_parallel(0..=last as u64, cores(), play);
    let (mut failures, mut voids, mut skipping, mut missing) = (Vec::new(), 0, 0, 0);
    for ((file, _), (outcome, _)) in scenarios.iter().zip(outcomes) {
        let (name, mut report) = (file.display(), outcome.report.clone());
        if report.failed() {
            println!("FAILED: {name}: {}", failure::rule(&report));
            report
                .story
                .retain(|line| line.starts_with(char::is_alphabetic));
            print!("{}", failure::details(&report.story));
            failures.push(report.verdict);
            continue;
        }
        if let Some(reason) = report.void_reason {
            println!("Void: {name} left the fault model: {reason}");
            voids += 1;
        }
        if let Some(skipped) = outcome.required_skips().next() {
            let (line, why) = (skipped.line.number, &skipped.why);
            println!("Skipped: line {line} of {name}, because {why}");
            skipping += 1;
        }
        if let Some(line) = &outcome.missing {
            let text = escape_controls(&line.to_string());
            println!("Missing: line {} of {name}, `{text}`", line.number);
        }
        for contradiction in &outcome.contradictions {
            println!("Differs: {name}: {contradiction}");
        }
        missing += usize::from(outcome.missing.is_some() || !outcome.contradictions.is_empty());
    }
    println!(
        "Scenarios with the shipped mechanisms: {} ran, {} failed, {voids} void, \
         {skipping} with a skipped action, {missing} with an unmet expectation.",
        scenarios.len(),
        failures.len()
    );
    if !failures.is_empty() {
        println!(
            "To examine a failure, add `shipped mechanisms` to the file, delete any `bare mechanisms`, \
             and run it with `--scenario`."
        );
    }
    exit(failures.first().copied().unwrap_or(Verdict::Pass))
}

/// The scenarios that expect a pass, with their files.
fn read(paths: &[PathBuf]) -> Result<Vec<(PathBuf, Scenario)>, String> {
    let all = [Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios")];
    let mut files = Vec::new();
    for path in if paths.is_empty() { &all[..] } else { paths } {
        if path.is_dir() {
            files.extend(sim::scenario_files(path)?);
        } else {
            files.push(path.clone());
        }
    }
    let mut scenarios = Vec::new();
    for file in files {
        let scenario = sim::read_scenario_as_shipped(&file)?;
        if scenario.expect == Expect::Pass {
            scenarios.push((file, scenario));
        }
    }
    Ok(scenarios)
}
