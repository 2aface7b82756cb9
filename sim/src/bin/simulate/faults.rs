//! `simulate faults`: counts how often each fault in the catalogue, `sim/faults.txt`, occurs in a
//! range of seeds.

use crate::exit;
use crate::reports::{attempt, in_parallel};
use crate::run::{Mode, cores};
use crate::seeds::{Seeds, range, seed, untraced};
use clap::Args;
use serde::Serialize;
use sim::{Profile, Verdict};
use std::collections::BTreeMap;
use std::process::ExitCode;

#[derive(Args)]
pub(crate) struct Options {
    /// Print the kinds of fault, with their counters, tests and required reactions, and run nothing.
    #[arg(long, exclusive = true)]
    list: bool,
    /// Seeds to run with each of the profiles swarm, lite and neighbours, from A up to but not
    /// including B.
    #[arg(long, value_name = "A..B", value_parser = range, default_value = "0..2000")]
    seeds: Seeds,
    /// Run one seed with each of these profiles.
    #[arg(long, value_name = "N", value_parser = seed, conflicts_with = "seeds")]
    seed: Option<u64>,
    /// Print JSON instead of text.
    #[arg(long)]
    json: bool,
    /// How many runs to execute in parallel. The default is the number of cores.
    #[arg(long, value_name = "N")]
    jobs: Option<usize>,
}

#[derive(Serialize)]
struct Row {
    number: u32,
    kind: &'static str,
    counter: &'static str,
    times: u64,
}

/// Prints the counts for the profiles `swarm`, `lite` and `neighbours`. Fails if a fault never
/// occurred or a run failed.
pub(crate) fn run(options: &Options) -> ExitCode {
    if options.list {
        print!("{}", sim::CATALOGUE);
        return ExitCode::SUCCESS;
    }
    let single_seed = options.seed.map(|seed| seed..=seed);
    let seeds = single_seed.unwrap_or_else(|| options.seeds.clone());
    let jobs = options.jobs.unwrap_or_else(cores).max(1);
    let mut times: BTreeMap<&str, u64> = BTreeMap::new();
    let mut failed: Vec<String> = Vec::new();
    for profile in [Profile::Swarm, Profile::Lite, Profile::Neighbours] {
        let run = move |seed| attempt(&untraced(seed, profile), Mode::Once);
        for (report, _) in in_parallel(seeds.clone(), jobs, run) {
            for (counter, count) in &report.faults {
                *times.entry(counter).or_default() += count;
            }
            if report.failed() {
                let rule = report.rule.unwrap_or_default();
                failed.push(format!("seed {} of {profile} failed: {rule}", report.seed));
            }
        }
    }
    let mut rows: Vec<Row> = Vec::new();
    for kind in sim::catalogue() {
        rows.extend(kind.counters.iter().map(|counter| Row {
            number: kind.number,
            kind: kind.name,
            counter,
            times: times.get(counter).copied().unwrap_or_default(),
        }));
    }
    let never = rows.iter().filter(|row| row.times == 0).count();
    if options.json {
        let text = serde_json::to_string_pretty(&rows).expect("plain data serialises");
        println!("{text}");
    } else {
        let (seeds, failures) = (seeds.end() - seeds.start() + 1, failed.len());
        let verdict = if never + failures == 0 {
            "Passed"
        } else {
            "FAILED"
        };
        println!(
            "{verdict}: {never} faults never occurred and {failures} runs failed, in {seeds} runs each of swarm, lite and neighbours"
        );
        for row in &rows {
            let Row {
                number,
                kind,
                counter,
                times,
            } = row;
            println!("{number:>3}  {kind:<48}  {counter:<46} {times:>10}");
        }
    }
    for words in &failed {
        println!("{words}");
    }
    exit(if never == 0 && failed.is_empty() {
        Verdict::Pass
    } else {
        Verdict::Harness
    })
}
