//! Differential testing: runs random scripts (sequences of client requests) against Vivarium and
//! Apache ZooKeeper, and compares every reply after normalising zxids, times and session ids. A
//! profile is a server configuration.

mod admin;
mod compare;
mod generate;
mod histories;
mod link;
mod opcodes;
mod pair;
mod play;
mod profiles;
mod render;
mod rules;
mod script;
mod shrink;
mod tally;
mod transcript;
mod wire;

use crate::process::root;
use anyhow::{Context, Result, bail};
use clap::Args;
use pair::{Comparer, Pair};
use profiles::{PROFILES, Profile};
use script::Script;
use std::fmt::Write as _;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::Instant;
use tally::{Found, Tally};

/// The number of concurrent scripts. It is higher in profiles where they mostly wait for sessions
/// to expire.
const WORKERS: usize = 32;
const WORKERS_WAITING: usize = 128;
/// A campaign stops after this many differences, because they tend to share a few causes.
const DIFFERENCES_MAX: usize = 8;
/// A script counts only if it sent this many requests. It may send fewer if a connection is closed
/// early.
const REQUESTS_MIN: usize = 30;

/// Selects the campaigns to run. A campaign tests one profile at one ensemble size.
#[derive(Args, Clone)]
pub(crate) struct Campaigns {
    /// Number of differential scripts, spread over all profiles and ensemble sizes.
    #[arg(long, default_value_t = 2000)]
    scripts: u64,
    /// Seed of the first script.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Only servers with this profile.
    #[arg(long)]
    profile: Option<String>,
    /// Only standalone servers (1) or ensembles of three (3).
    #[arg(long)]
    servers: Option<usize>,
    /// Also import Apache's data continuously, and compare digests.
    #[arg(long)]
    histories: bool,
    /// Run this script and print both servers' replies.
    #[arg(long)]
    script: Option<PathBuf>,
    /// Save Apache's replies next to the script, so that tests can run without Java.
    #[arg(long, requires = "script")]
    record: bool,
}

/// Runs the campaigns, and returns whether all differences were intended ones.
pub(crate) fn run(options: &Campaigns, json: bool) -> Result<bool> {
    if let Some(path) = &options.script {
        return play_one(path, options.record);
    }
    let profiles: Vec<Profile> = match &options.profile {
        Some(name) => vec![Profile::named(name).context("there is no such profile")?],
        None => PROFILES.to_vec(),
    };
    let sizes: Vec<usize> = match options.servers {
        Some(size) => vec![size],
        None => vec![1, 3],
    };
    let campaigns: Vec<(usize, Profile)> = sizes
        .iter()
        .flat_map(|size| profiles.iter().map(|profile| (*size, *profile)))
        .filter(|(size, profile)| profile.supports_size(*size))
        .collect();
    let each = options.scripts.div_ceil(campaigns.len().max(1) as u64);
    let started = Instant::now();
    let mut total = Tally::new(options.seed..options.seed);
    for (size, profile) in &campaigns {
        let seed = total.seeds.end;
        total.add(campaign(profile, *size, seed, each, options.histories)?);
    }
    let seconds = started.elapsed().as_secs_f64();
    println!(
        "differential: seeds {:?} in {seconds:.1} s: {total}",
        total.seeds
    );
    if options.histories {
        println!(
            "differential: {} histories of Apache's server were imported, each with its digest",
            total.histories
        );
    }
    for (rule, count) in &total.intended {
        println!("differential: {count} times {rule}, which is declared");
    }
    if json {
        println!("{}", total.to_json(seconds));
    }
    Ok(total.found.is_empty())
}

fn campaign(
    profile: &Profile,
    servers: usize,
    seed: u64,
    scripts: u64,
    with_histories: bool,
) -> Result<Tally> {
    let mut pair = Pair::start(profile, servers)?;
    let started = Instant::now();
    let should_stop = &AtomicBool::new(false);
    let (tally, histories) = thread::scope(|scope| {
        let data = pair.apache_data();
        let imports =
            with_histories.then(|| scope.spawn(move || histories::import(&data, should_stop)));
        let tally = play_all(&pair, profile, servers, seed, scripts);
        should_stop.store(true, Relaxed);
        let imported = imports.map(|it| it.join().expect("importing does not panic"));
        (tally, imported.unwrap_or(Ok(0)))
    });
    let health = pair.check_running();
    if let Ok(tally) = &tally {
        let seconds = started.elapsed().as_secs_f64();
        println!(
            "differential: {} on {servers}: seeds {:?} in {seconds:.1} s: {tally}",
            profile.name, tally.seeds
        );
        for found in &tally.found {
            println!("--- {found}");
        }
    }
    let is_same = tally.as_ref().is_ok_and(|it| it.found.is_empty());
    if !is_same || health.is_err() || histories.is_err() {
        println!(
            "differential: the logs of Apache's side are in {}",
            pair.keep_logs()?.display()
        );
    }
    health?;
    let mut tally = tally?;
    tally.histories = histories?;
    pair.end();
    Ok(tally)
}

/// Runs the saved scripts, then generated ones until `scripts` of them have counted.
fn play_all(
    pair: &Pair,
    profile: &Profile,
    servers: usize,
    seed: u64,
    scripts: u64,
) -> Result<Tally> {
    let tally = Mutex::new(Tally::new(seed..seed));
    let mut comparer = pair.comparer();
    for script in saved_scripts_for(profile, servers)? {
        run_and_shrink(&mut comparer, None, &script, &tally)?;
    }
    loop {
        let seeds = {
            let mut tally = tally.lock().expect("no worker panics");
            let missing = scripts.saturating_sub(tally.scripts);
            if missing == 0 || !tally.found.is_empty() {
                break;
            }
            let played = tally.seeds.end;
            tally.seeds.end += missing;
            played..played + missing
        };
        play_many(pair, profile, servers, seeds, &tally)?;
    }
    Ok(tally.into_inner().expect("no worker panics"))
}

/// Runs the scripts for `seeds` concurrently, and then those that must run alone.
fn play_many(
    pair: &Pair,
    profile: &Profile,
    servers: usize,
    seeds: Range<u64>,
    tally: &Mutex<Tally>,
) -> Result<()> {
    let failure = Mutex::new(None);
    let next = AtomicU64::new(seeds.start);
    let exclusive = Mutex::new(Vec::new());
    let workers = if profile.expires {
        WORKERS_WAITING
    } else {
        WORKERS
    };
    thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(|| {
                let mut comparer = pair.comparer();
                loop {
                    let seed = next.fetch_add(1, Relaxed);
                    let differences = tally.lock().expect("no worker panics").found.len();
                    if seed >= seeds.end || differences >= DIFFERENCES_MAX {
                        return;
                    }
                    let script = generate::script(seed, profile, servers);
                    if script.exclusive {
                        exclusive
                            .lock()
                            .expect("no worker panics")
                            .push((seed, script));
                    } else if let Err(error) =
                        run_and_shrink(&mut comparer, Some(seed), &script, tally)
                    {
                        *failure.lock().expect("no worker panics") =
                            Some(error.context(format!("seed {seed}")));
                        return;
                    }
                }
            });
        }
    });
    if let Some(error) = failure.into_inner().expect("no worker panics") {
        return Err(error);
    }
    let mut comparer = pair.comparer();
    let mut exclusive = exclusive.into_inner().expect("no worker panics");
    exclusive.sort_by_key(|(seed, _)| *seed);
    for (seed, script) in exclusive {
        run_and_shrink(&mut comparer, Some(seed), &script, tally)
            .with_context(|| format!("seed {seed}"))?;
        if !tally.lock().expect("no worker panics").found.is_empty() {
            break;
        }
    }
    Ok(())
}

/// Runs one script, and shrinks it if it reveals a new kind of difference.
fn run_and_shrink(
    comparer: &mut Comparer<'_>,
    seed: Option<u64>,
    script: &Script,
    tally: &Mutex<Tally>,
) -> Result<()> {
    let name = format!("t{}", seed.unwrap_or(0));
    let outcome = comparer.run(script, &name)?;
    {
        let mut tally = tally.lock().expect("no worker panics");
        if seed.is_some() && outcome.sent >= REQUESTS_MIN {
            tally.scripts += 1;
            tally.requests += outcome.sent as u64;
            let least = tally.requests_min.unwrap_or(usize::MAX);
            tally.requests_min = Some(least.min(outcome.sent));
        } else {
            tally.others += 1;
        }
        for (rule, count) in outcome.verdict.intended {
            *tally.intended.entry(rule).or_default() += count;
        }
    }
    let Some(difference) = outcome.verdict.difference else {
        return Ok(());
    };
    let signature = difference.signature();
    let is_known = |tally: &Tally| {
        let mut known = tally.found.iter().map(|found| found.difference.signature());
        known.any(|known| known == signature)
    };
    if is_known(&tally.lock().expect("no worker panics")) {
        return Ok(());
    }
    let mut latest = difference;
    let mut shrunk = script.clone();
    // Scripts that change shared state cannot be repeated on the same servers, so the script is not
    // shortened.
    if !script.exclusive {
        shrunk = shrink::shrink(script, |candidate| {
            let Ok(outcome) = comparer.run(candidate, &name) else {
                return false;
            };
            match outcome.verdict.difference {
                Some(difference) if difference.signature() == signature => {
                    latest = difference;
                    true
                }
                _ => false,
            }
        });
    }
    let mut tally = tally.lock().expect("no worker panics");
    if !is_known(&tally) {
        tally.found.push(Found {
            seed,
            script: shrunk,
            difference: latest,
        });
    }
    Ok(())
}

/// The saved regression scripts, with their paths.
fn saved_scripts() -> Result<Vec<(PathBuf, Script)>> {
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(root().join("xtask/differential"))? {
        paths.push(entry?.path());
    }
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "txt"));
    paths.sort();
    let read = |path: PathBuf| {
        let script = Script::parse(&std::fs::read_to_string(&path)?)
            .with_context(|| path.display().to_string())?;
        Ok((path, script))
    };
    paths.into_iter().map(read).collect()
}

fn saved_scripts_for(profile: &Profile, servers: usize) -> Result<Vec<Script>> {
    let all = saved_scripts()?.into_iter().map(|(_, script)| script);
    Ok(all
        .filter(|script| script.profile == profile.name && script.servers == servers)
        .collect())
}

/// The file with Apache's recorded replies to a saved script.
fn replies_path(script: &Path) -> PathBuf {
    script.with_extension("apache")
}

fn play_one(path: &Path, record: bool) -> Result<bool> {
    let script = Script::parse(&std::fs::read_to_string(path)?)?;
    let profile = Profile::named(&script.profile).context("there is no such profile")?;
    let mut pair = Pair::start(&profile, script.servers)?;
    let outcome = pair.comparer().run(&script, "one");
    pair.check_running()?;
    let outcome = outcome?;
    pair.end();
    let mut text = String::new();
    for line in &outcome.apache {
        writeln!(text, "{line}").expect("infallible");
    }
    print!("{text}");
    if record {
        std::fs::write(replies_path(path), text)?;
    }
    match outcome.verdict.difference {
        None => Ok(true),
        Some(difference) => bail!("they differ\n{difference}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use compare::compare;
    use transcript::Line;

    /// The server that was built with the tests.
    fn server() -> PathBuf {
        let this_test = std::env::current_exe().unwrap();
        let mut paths = this_test.ancestors().map(|it| it.join("vivarium"));
        (paths.find(|path| path.is_file()))
            .expect("run `cargo xtask test`, which builds the server")
    }

    #[test]
    fn kept_scripts_are_answered_as_apache_answered_them() {
        let binary = server();
        for (path, script) in saved_scripts().expect("the scripts can be read") {
            let apache = std::fs::read_to_string(replies_path(&path)).expect("it was recorded");
            let apache: Vec<Line> = apache.lines().filter_map(Line::parse).collect();
            let ours = pair::play_on_ours(binary.clone(), &script).expect("it can be played");
            assert!(apache.len() > script.steps.len(), "{}", path.display());
            let verdict = compare(&script, &ours, &apache);
            if let Some(difference) = verdict.difference {
                panic!("{}: {difference}", path.display());
            }
        }
    }
}
