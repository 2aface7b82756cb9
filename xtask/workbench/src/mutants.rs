//! Mutation testing. A mutant is a deliberate bug, written with `mutant!` and listed in
//! `sim/mutants.txt`. Each is enabled in turn, and is "killed" if a test fails or a simulation run
//! violates a rule (an invariant).

use crate::process::{cargo, output, program, root, shared_build};
use anyhow::{Context, Result, ensure};
use clap::Args;
use serde::Deserialize;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Mutex, mpsc};
use std::thread;
use std::time::Instant;
use xtask::mutants::{Killer, Table};
use xtask::probes;

/// Twenty mutants that are detected quickly, from many crates and by many rules.
const QUICK: [&str; 20] = [
    "ack-before-durable",
    "change-keeps-the-mzxid",
    "child-watch-not-triggered-on-delete",
    "client-forgets-what-it-saw",
    "commit-earlier-epoch-by-count",
    "commit-point-guessed",
    "copies-torn-together",
    "directory-not-synced",
    "durable-overclaimed",
    "event-per-mode",
    "forgetful-disks-counted",
    "leads-without-a-quorum",
    "lost-setwatches",
    "newer-pending-change-settled",
    "promise-from-log",
    "promise-not-durable",
    "read-overtakes-writes",
    "renewal-ignored",
    "snapshot-forgets-a-session",
    "stale-follower-elected",
];

/// Which mutants to try, and how.
#[derive(Args)]
pub(crate) struct Options {
    /// Print the mutants, with what each breaks and what detects it, and try none.
    #[arg(long, exclusive = true)]
    list: bool,
    /// The CPU time after which a mutant counts as a survivor. The default is 60, or no limit with
    /// --seeds.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    seconds: Option<u64>,
    /// Try at most this many seeds for each mutant.
    #[arg(long, value_name = "N")]
    seeds: Option<u64>,
    /// The first seed.
    #[arg(long, value_name = "N", default_value_t = 0)]
    from: u64,
    /// Run only this profile, instead of all profiles in the order of `fleet`.
    #[arg(long)]
    profile: Option<String>,
    /// Try only these mutants, separated by commas.
    #[arg(long, value_delimiter = ',', conflicts_with = "quick")]
    only: Vec<String>,
    /// Try only twenty mutants that are detected quickly, and those that a scenario detects.
    #[arg(long)]
    quick: bool,
    /// Try only the Kth of N equal shares of the mutants, counted from 1.
    #[arg(long, value_name = "K/N", value_parser = parse_share)]
    share: Option<(usize, usize)>,
    /// Continue after the first seed that detects a mutant, and count the seeds and rules.
    #[arg(long)]
    count: bool,
    /// How many mutants to try in parallel. The default is the number of cores.
    #[arg(long)]
    jobs: Option<usize>,
    /// Write the rules that killed them into sim/mutants.txt.
    #[arg(long, conflicts_with = "profile")]
    bless: bool,
    /// Print one JSON object per mutant instead of text.
    #[arg(long)]
    json: bool,
}

fn parse_share(text: &str) -> Result<(usize, usize)> {
    let (share, shares) = text.split_once('/').context("write it as in 3/10")?;
    let (share, shares) = (share.parse()?, shares.parse()?);
    ensure!((1..=shares).contains(&share), "K must be from 1 to N");
    Ok((share, shares))
}

/// The result for one mutant.
struct Outcome {
    name: String,
    package: String,
    search: Search,
    seconds: f64,
}

/// The output of `simulate fleet --mutant NAME --json`.
#[derive(Deserialize)]
struct Search {
    kills: Vec<Kill>,
    cpu_seconds: f64,
}

/// A run that detected the mutant. Scenarios and a crate's tests have neither a seed nor a profile.
#[derive(Deserialize)]
struct Kill {
    seed: Option<u64>,
    profile: Option<String>,
    rule: String,
}

/// Fails if a mutant survives.
pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let table = Table::load()?;
    if options.list {
        return list(&table);
    }
    let mut mutants = mutants()?;
    // A scenario takes no time, and an unrelated change can keep it from reaching its bug.
    let is_quick = |name: &&String| {
        QUICK.contains(&name.as_str()) || matches!(table.killer(name), Some(Killer::Scenario(_)))
    };
    let quick: Vec<String> = mutants.keys().filter(is_quick).cloned().collect();
    let only = if options.quick { &quick } else { &options.only };
    for name in only {
        ensure!(
            mutants.contains_key(name),
            "there is no mutant called {name}"
        );
    }
    mutants.retain(|name, _| only.is_empty() || only.contains(name));
    if let Some((share, shares)) = options.share {
        mutants = (mutants.into_iter().skip(share - 1).step_by(shares)).collect();
        ensure!(!mutants.is_empty(), "this share has no mutant");
    }
    let simulator = if options.quick {
        xtask::build_simulator(xtask::Search::Short)?
    } else {
        xtask::build_simulator(xtask::Search::Long)?
    };
    let mut updated_table = table.clone();
    if !options.json {
        println!(
            "{:<44} {:<12} {:>6}  {:<18} rule",
            "mutant", "crate", "CPU s", "run"
        );
    }
    let mut survivors = Vec::new();
    let mut cpu_seconds = 0.0;
    let count = mutants.len();
    in_parallel(options, &simulator, mutants, &table, |outcome| {
        print(options, &outcome);
        cpu_seconds += outcome.search.cpu_seconds;
        match outcome.search.kills.first() {
            Some(kill) if kill.seed.is_some() => updated_table.set_rule(&outcome.name, &kill.rule),
            Some(_) => {}
            None => survivors.push(outcome.name),
        }
    })?;
    if options.bless {
        updated_table.save()?;
    }
    if !options.json {
        let killed = count - survivors.len();
        println!(
            "{killed} of {count} mutants killed; the runs took {cpu_seconds:.1} s of CPU time"
        );
        for name in &survivors {
            println!("{name} survived");
        }
    }
    Ok(if survivors.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

fn list(table: &Table) -> Result<ExitCode> {
    match write!(io::stdout(), "{table}") {
        // A reader such as `head` may close the pipe.
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error.into()),
        Ok(()) | Err(_) => Ok(ExitCode::SUCCESS),
    }
}

fn print(options: &Options, outcome: &Outcome) {
    let Outcome { name, package, .. } = outcome;
    let Search { kills, cpu_seconds } = &outcome.search;
    let rules: BTreeSet<&str> = kills.iter().map(|kill| kill.rule.as_str()).collect();
    let first = kills.first();
    let seed = first.and_then(|kill| kill.seed);
    let profile = first.and_then(|kill| kill.profile.as_deref());
    let profile = profile.or(options.profile.as_deref()).unwrap_or("all");
    if options.json {
        let object = json!({
            "mutant": name,
            "crate": package,
            "profile": profile,
            "killed": first.is_some(),
            "seed": seed,
            "rule": first.map(|kill| &kill.rule),
            "rules": rules,
            "seeds_that_notice": options.count.then_some(kills.len()),
            "seeds_at_most": options.seeds,
            "seconds": outcome.seconds,
            "cpu_seconds": cpu_seconds,
        });
        println!("{object}");
        return;
    }
    let run = seed.map_or_else(|| "-".to_owned(), |seed| format!("{profile} {seed}"));
    let rules = Vec::from_iter(rules).join(" / ");
    let result = match kills.len() {
        0 => "survived".to_owned(),
        count if options.count => format!("{count} seeds: {rules}"),
        _ => rules,
    };
    println!("{name:<44} {package:<12} {cpu_seconds:>6.1}  {run:<18} {result}");
}

fn in_parallel(
    options: &Options,
    simulator: &Path,
    mutants: BTreeMap<String, String>,
    table: &Table,
    mut report: impl FnMut(Outcome),
) -> Result<()> {
    let jobs = options
        .jobs
        .unwrap_or_else(|| thread::available_parallelism().map_or(1, usize::from));
    let waiting: Mutex<VecDeque<(String, String)>> = Mutex::new(mutants.into_iter().collect());
    thread::scope(|scope| {
        let (sender, receiver) = mpsc::channel();
        for _ in 0..jobs.max(1) {
            let (sender, waiting) = (sender.clone(), &waiting);
            scope.spawn(move || {
                loop {
                    let next = waiting.lock().expect("no thread panics").pop_front();
                    let Some((name, package)) = next else {
                        return;
                    };
                    let started = Instant::now();
                    let search = match table.killer(&name).filter(|_| !options.count) {
                        Some(Killer::Tests(tested)) => search_tests(&name, tested),
                        Some(Killer::Scenario(scenario)) => {
                            search_scenario(simulator, &name, scenario)
                        }
                        Some(Killer::Rule(_)) | None => search_runs(options, simulator, &name),
                    };
                    let outcome = search.map(|search| Outcome {
                        name,
                        package,
                        search,
                        seconds: started.elapsed().as_secs_f64(),
                    });
                    if sender.send(outcome).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        for outcome in receiver {
            report(outcome?);
        }
        Ok(())
    })
}

fn search_runs(options: &Options, simulator: &Path, name: &str) -> Result<Search> {
    let default_seconds = options.seeds.map_or(60, |_| u64::MAX);
    let seconds = options.seconds.unwrap_or(default_seconds);
    let mut command = program(simulator);
    command.args(["fleet", "--json", "--mutant", name]);
    command.arg(format!("--from={}", options.from));
    command.arg(format!("--seconds={seconds}"));
    command.args(options.seeds.map(|runs| format!("--runs={runs}")));
    command.args(options.profile.iter().flat_map(|name| ["--profile", name]));
    command.args(options.count.then_some("--count"));
    let output = command.output().context("cannot start the simulator")?;
    serde_json::from_slice(&output.stdout).with_context(|| {
        format!(
            "the simulator ended with {} on {name}: {}{}",
            output.status,
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr)
        )
    })
}

fn scenario_file(name: &str) -> Result<PathBuf> {
    let folders = fs::read_dir(root().join("sim/scenarios"))?.flatten();
    folders
        .map(|folder| folder.path().join(format!("{name}.zks")))
        .find(|file| file.is_file())
        .with_context(|| format!("there is no scenario called {name}"))
}

/// Runs a scenario, which must pass without the mutant.
fn search_scenario(simulator: &Path, name: &str, scenario: &str) -> Result<Search> {
    let mut command = program(simulator);
    command.arg("--scenario").arg(scenario_file(scenario)?);
    let baseline =
        output(&mut command).with_context(|| format!("{scenario} fails without a mutant"))?;
    ensure!(
        baseline.starts_with("Passed"),
        "{scenario} is void without a mutant, so it cannot detect {name}"
    );
    let mutated = command.args(["--mutant", name]).output();
    let status = mutated.context("cannot start the simulator")?.status;
    // These exit codes stand for a violated rule.
    let is_killed = matches!(status.code(), Some(10..=13));
    ensure!(
        is_killed || status.success(),
        "the simulator ended with {status} on {name}"
    );
    let kill = is_killed.then(|| Kill {
        seed: None,
        profile: None,
        rule: format!("scenario `{scenario}`"),
    });
    Ok(Search {
        kills: Vec::from_iter(kill),
        cpu_seconds: 0.0,
    })
}

/// Runs the tests that the crate `tested` has for mutants. The tests print the name of each killed
/// mutant.
fn search_tests(name: &str, tested: &str) -> Result<Search> {
    static PRINTED: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
    let mut by_package = PRINTED.lock().expect("no thread panics");
    if !by_package.contains_key(tested) {
        by_package.insert(tested.to_owned(), run_tests(tested)?);
    }
    let is_killed = by_package[tested].contains(&format!("{name}: "));
    let kill = is_killed.then(|| Kill {
        seed: None,
        profile: None,
        rule: format!("tests of `{tested}`"),
    });
    Ok(Search {
        kills: Vec::from_iter(kill),
        cpu_seconds: 0.0,
    })
}

/// The output of a crate's tests of mutants. A surviving mutant fails the tests; the caller reports
/// the survivor.
fn run_tests(package: &str) -> Result<String> {
    let mut command = cargo();
    command.args(["test", "--quiet", "--tests"]);
    command.env("ZAB_MUTANT", "all");
    // Tests that run side by side would mix their lines.
    shared_build(&mut command, &[package]).args([
        "--",
        "mutant",
        "--nocapture",
        "--test-threads=1",
    ]);
    let output = command.output().context("cannot start cargo")?;
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    ensure!(
        printed.contains("test result:"),
        "the tests of {package} did not run: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(printed)
}

/// The mutants in the crates' sources, each with its crate.
fn mutants() -> Result<BTreeMap<String, String>> {
    let mut names = BTreeMap::new();
    for entry in fs::read_dir(root().join("crates"))? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            let package = entry.file_name().to_string_lossy().into_owned();
            let mut found = probes::in_directory(&entry.path()).map_err(anyhow::Error::msg)?;
            found.retain(|_, kind| *kind == probes::Kind::Mutant);
            names.extend(found.into_keys().map(|name| (name, package.clone())));
        }
    }
    ensure!(!names.is_empty(), "no source names a mutant");
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;
    use xtask::mutants::TABLE;

    #[test]
    fn the_table_lists_the_mutants_of_the_sources_and_so_the_quick_ones() {
        let defined = mutants().unwrap();
        for name in QUICK {
            assert!(defined.contains_key(name), "{name}");
        }
        let table = Table::load().unwrap();
        let listed: BTreeSet<&str> = table.rows().iter().map(|row| &*row.name).collect();
        let defined: BTreeSet<&str> = defined.keys().map(String::as_str).collect();
        let mismatched: Vec<_> = listed.symmetric_difference(&defined).collect();
        assert!(
            mismatched.is_empty(),
            "{mismatched:?}: in {TABLE} or in the sources alone"
        );
    }
}
