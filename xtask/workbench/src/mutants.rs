//! Enables the wrong variants of `mutant!` one at a time, until a simulated run or a test of its crate fails.
//! `sim/mutants.md` lists them.

mod table;

use self::table::{Killer, Table};
use crate::process::{build_mutants, cargo, output, program, root, with_mutants};
use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::path::Path;
use std::process::ExitCode;
use std::sync::{Mutex, mpsc};
use std::thread;
use std::time::Instant;

/// Twenty that die soon, from every crate that has one and by many rules.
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
    "snapshot-forgets-a-session",
    "stale-follower-elected",
    "touch-ignored",
];

/// Which mutants to try, and how.
#[derive(Args)]
pub(crate) struct Options {
    /// How many seeds to try for each mutant.
    #[arg(long, default_value_t = 1_000)]
    seeds: u64,
    /// The profile of the runs. Some mutants need a profile of their own, which is chosen automatically.
    #[arg(long, default_value = "swarm")]
    profile: String,
    /// Try only these mutants, separated by commas.
    #[arg(long, value_delimiter = ',', conflicts_with = "quick")]
    only: Vec<String>,
    /// Try only twenty mutants that are detected quickly.
    #[arg(long)]
    quick: bool,
    /// Continue after the first seed that detects a mutant, and count the seeds and rules.
    #[arg(long)]
    count: bool,
    /// How many mutants to try in parallel. The default is the number of cores.
    #[arg(long)]
    jobs: Option<usize>,
    /// Write the seeds and rules that killed them into sim/mutants.md.
    #[arg(long, conflicts_with = "profile")]
    bless: bool,
    /// Print one JSON object per mutant instead of text.
    #[arg(long)]
    json: bool,
}

/// What became of one mutant.
struct Hunted {
    name: String,
    /// The crate whose code it is.
    package: String,
    /// The seeds that noticed, in the order in which they were asked, and the rules they broke. A crate's tests have no
    /// seed.
    kills: Vec<(Option<u64>, String)>,
    seconds: f64,
}

/// Hunts; fails when a mutant survives.
pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let mut mutants = mutants()?;
    let quick: Vec<String> = QUICK.iter().map(|&name| name.to_owned()).collect();
    let only = if options.quick { &quick } else { &options.only };
    for name in only {
        ensure!(
            mutants.contains_key(name),
            "there is no mutant called {name}"
        );
    }
    mutants.retain(|name, _| only.is_empty() || only.contains(name));
    let simulator = build_mutants()?;
    let started = Instant::now();
    let table = Table::load()?;
    let mut blessed = table.clone();
    if !options.json {
        println!("{:<44} {:<12} {:>6}  rule", "mutant", "crate", "seed");
    }
    let mut survivors = Vec::new();
    let count = mutants.len();
    side_by_side(options, &simulator, mutants, &table, |hunted| {
        print(options, &hunted);
        match hunted.kills.first() {
            Some((Some(seed), rule)) => blessed.note(&hunted.name, *seed, rule),
            Some((None, _)) => {}
            None => survivors.push(hunted.name),
        }
    })?;
    if options.bless {
        blessed.save()?;
    }
    if !options.json {
        println!(
            "{} of {count} mutants killed, by tests or within {} runs of {} each, in {} s",
            count - survivors.len(),
            options.seeds,
            options.profile,
            started.elapsed().as_secs(),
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

fn print(options: &Options, hunted: &Hunted) {
    let rules: BTreeSet<&str> = hunted.kills.iter().map(|(_, rule)| &**rule).collect();
    let first = hunted.kills.first();
    if options.json {
        let object = json!({
            "mutant": hunted.name,
            "crate": hunted.package,
            "profile": options.profile,
            "killed": first.is_some(),
            "seed": first.and_then(|(seed, _)| *seed),
            "rule": first.map(|(_, rule)| rule),
            "rules": rules,
            "seeds_that_notice": options.count.then_some(hunted.kills.len()),
            "seeds_at_most": options.seeds,
            "seconds": hunted.seconds,
        });
        println!("{object}");
        return;
    }
    let (name, package) = (&hunted.name, &hunted.package);
    match first {
        None => println!("{name:<44} {package:<12} {:>6}  survived", "-"),
        Some((None, tests)) => println!("{name:<44} {package:<12} {:>6}  {tests}", "-"),
        Some((Some(seed), _)) if options.count => {
            let kills = hunted.kills.len();
            let rules: Vec<&str> = rules.into_iter().collect();
            let rules = rules.join(" / ");
            println!("{name:<44} {package:<12} {seed:>6}  {kills} seeds: {rules}");
        }
        Some((Some(seed), rule)) => println!("{name:<44} {package:<12} {seed:>6}  {rule}"),
    }
}

fn side_by_side(
    options: &Options,
    simulator: &Path,
    mutants: BTreeMap<String, String>,
    table: &Table,
    mut tell: impl FnMut(Hunted),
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
                    let next = waiting.lock().expect("nobody panics").pop_front();
                    let Some((name, package)) = next else {
                        return;
                    };
                    let hunted = match table.killer(&name) {
                        Some(Killer::Tests(tested)) if !options.count => {
                            hunt_by_tests(name, package, tested)
                        }
                        Some(Killer::Seed(seed)) => {
                            hunt(options, simulator, name, package, Some(seed))
                        }
                        Some(Killer::Tests(_)) | None => {
                            hunt(options, simulator, name, package, None)
                        }
                    };
                    if sender.send(hunted).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        for hunted in receiver {
            tell(hunted?);
        }
        Ok(())
    })
}

/// Runs seeds with one mutant switched on; in this mode the simulator prints
/// `killed <seed> <rule>` for every one that fails and passes without the mutant.
fn hunt(
    options: &Options,
    simulator: &Path,
    name: String,
    package: String,
    first: Option<u64>,
) -> Result<Hunted> {
    let started = Instant::now();
    // Only clients that follow recipes run this crate, and ask whether their session is certain.
    let operations = ["members-", "restore-", "reconfig-", "refound-"];
    let profile = if package == "recipes" || name.starts_with("certain-") {
        "recipes"
    } else if operations.iter().any(|start| name.starts_with(start)) {
        "operator"
    } else if package == "apache-peer" || name.contains("cutover") {
        "migration"
    } else {
        &options.profile
    };
    let mut command = program(simulator);
    command.args(["--mutant", &name, "--profile", profile]);
    command.args(["--seeds", &format!("0..{}", options.seeds)]);
    if let Some(seed) = first.filter(|seed| *seed < options.seeds && !options.count) {
        command.args(["--first", &seed.to_string()]);
    }
    if options.count {
        command.arg("--count");
    }
    let output = command.output().context("cannot start the simulator")?;
    let printed = String::from_utf8_lossy(&output.stdout);
    let mut kills = Vec::new();
    for line in printed.lines() {
        let kill = line.strip_prefix("killed ").and_then(|rest| {
            let (seed, rule) = rest.split_once(' ')?;
            Some((Some(seed.parse().ok()?), rule.to_owned()))
        });
        match kill {
            Some(kill) => kills.push(kill),
            None => bail!("the simulator failed on {name}: {line}"),
        }
    }
    ensure!(
        !kills.is_empty() || output.status.success(),
        "the simulator ended with {} on {name}: {}",
        output.status,
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(Hunted {
        name,
        package,
        kills,
        seconds: started.elapsed().as_secs_f64(),
    })
}

/// Runs the tests that the crate `tested` has for mutants. The tests print the name of each killed mutant.
fn hunt_by_tests(name: String, package: String, tested: &str) -> Result<Hunted> {
    static PRINTED: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
    let started = Instant::now();
    let mut by_package = PRINTED.lock().expect("nobody panics");
    if !by_package.contains_key(tested) {
        by_package.insert(tested.to_owned(), run_tests(tested)?);
    }
    let is_noticed = by_package[tested].contains(&format!("{name}: "));
    Ok(Hunted {
        name,
        kills: Vec::from_iter(is_noticed.then(|| (None, format!("tests of `{tested}`")))),
        package,
        seconds: started.elapsed().as_secs_f64(),
    })
}

/// The output of a crate's tests of mutants. A surviving mutant fails the tests; the caller reports the survivor.
fn run_tests(package: &str) -> Result<String> {
    let mut command = cargo();
    command.args(["test", "--quiet", "--package", package, "--tests"]);
    // The active mutant is global.
    with_mutants(&mut command).args(["--", "mutant", "--nocapture", "--test-threads=1"]);
    let output = command.output().context("cannot start cargo")?;
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    ensure!(
        printed.contains("test result:"),
        "the tests of {package} did not run: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(printed)
}

/// The names that stand in the sources of the crates, each with its crate.
fn mutants() -> Result<BTreeMap<String, String>> {
    let listed = output(program("git").args(["ls-files", "--", "crates/*.rs"]))?;
    let mut names = BTreeMap::new();
    for file in listed.lines() {
        let text = fs::read_to_string(root().join(file)).with_context(|| file.to_owned())?;
        let package = file.split('/').nth(1).unwrap_or_default();
        names.extend(mutants_in(&text).map(|name| (name, package.to_owned())));
    }
    ensure!(!names.is_empty(), "no source names a mutant");
    Ok(names)
}

fn mutants_in(text: &str) -> impl Iterator<Item = String> {
    text.split("mutant!(").skip(1).filter_map(|rest| {
        let name = rest.trim_start().strip_prefix('"')?.split('"').next()?;
        Some(name.to_owned())
    })
}

#[cfg(test)]
mod tests {
    use super::table::TABLE;
    use super::*;

    #[test]
    fn mutants_are_found_by_their_names_also_across_lines() {
        let text = "let a = mutant!(\"ack-early\", 1, 2);\nzk_types::mutant!(\n    \"late\", 1, 2)\n\
                    macro_rules! mutant { () => {} }";
        assert_eq!(mutants_in(text).collect::<Vec<_>>(), ["ack-early", "late"]);
    }

    #[test]
    fn the_table_lists_the_mutants_of_the_sources_and_so_the_quick_ones() {
        let there = mutants().unwrap();
        for name in QUICK {
            assert!(there.contains_key(name), "{name}");
        }
        let table = Table::load().unwrap();
        let listed: BTreeSet<&str> = table.names().collect();
        let there: BTreeSet<&str> = there.keys().map(String::as_str).collect();
        let odd: Vec<_> = listed.symmetric_difference(&there).collect();
        assert!(
            odd.is_empty(),
            "{odd:?}: in {TABLE} or in the sources alone"
        );
    }
}
