//! Runs all profiles on all cores for a while, groups the failures by signature, and writes a
//! report. The next invocation resumes at the following seed.

mod findings;
mod mutant;
mod page;
mod parents;
mod plan;
mod probes;
mod rules;
mod statistics;

use self::findings::{Failure, Findings};
use self::plan::{Plan, number};
use self::probes::{Probes, Reached};
use self::statistics::{Statistics, VOID_PERCENT_MAX};
use crate::reports::attempt;
use crate::run::{Mode, cores};
use crate::schedule::{Schedule, Weight};
use crate::seeds::{cpu_ms, now, output_directory, profile};
use crate::{exit, internal_error};
use clap::Args;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde_json::json;
use sim::{Profile, Report, Verdict};
use std::collections::BTreeSet;
use std::io::{self, IsTerminal as _};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};
use std::{fs, thread};

/// One seed in this many runs twice, to detect nondeterminism.
const TWICE_EVERY: u64 = 101;
const SAVE_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Args)]
pub(crate) struct Options {
    /// Stop starting new runs after this many minutes.
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    minutes: u64,
    /// Stop starting new runs after this many seconds.
    #[arg(long, value_name = "N", conflicts_with = "minutes", value_parser = clap::value_parser!(u64).range(1..))]
    seconds: Option<u64>,
    /// Stop after this many runs, even if there is time left.
    #[arg(long, value_name = "N")]
    runs: Option<NonZeroUsize>,
    /// Discard earlier results and start at this seed, instead of resuming where this command last
    /// stopped.
    #[arg(long, value_name = "N")]
    from: Option<u64>,
    /// Run only this profile. By default each profile gets the share of the time that
    /// sim/weights.txt gives it.
    #[arg(long, value_parser = profile())]
    profile: Option<Profile>,
    /// Turn on a deliberate bug from sim/mutants.md, and stop at the first run that fails only with
    /// it. This search uses one core, limits CPU time instead of elapsed time, and neither reads
    /// nor saves results.
    #[arg(long, value_name = "NAME", value_parser = crate::mutant::name)]
    mutant: Option<String>,
    /// Find runs that reach this `probe!` or `mutant!`, and spend most of the time on their
    /// variants: other seeds with the same settings, and the same script with other noise.
    #[arg(long, value_name = "NAME", value_parser = crate::mutant::probe)]
    near: Option<String>,
    /// Continue after the first run that detects the mutant.
    #[arg(long, requires = "mutant", hide = true)]
    count: bool,
    /// How many runs to execute in parallel. The default is the number of cores.
    #[arg(long, value_name = "N")]
    jobs: Option<usize>,
    /// Print a JSON object for each failure as it occurs, and one with the totals at the end.
    #[arg(long)]
    json: bool,
    /// The directory for the report and the results.
    #[arg(long, value_name = "FOLDER")]
    out: Option<PathBuf>,
}

impl Options {
    fn duration(&self) -> Duration {
        Duration::from_secs(self.seconds.unwrap_or(self.minutes.saturating_mul(60)))
    }

    fn plan(&self, first_seed: u64) -> Plan {
        let schedule = match self.profile {
            Some(profile) => {
                let (share, run_ms) = (1, 1);
                Schedule::new(
                    &[Weight {
                        profile,
                        share,
                        run_ms,
                    }],
                    first_seed,
                )
            }
            None => Schedule::new(&Profile::FLEET.map(Weight::of), first_seed),
        };
        let runs = schedule.take(self.runs.map_or(usize::MAX, usize::from));
        Plan::new(runs, self.near.clone())
    }

    /// An aimed search keeps its results apart from those of other searches.
    fn directory(&self) -> PathBuf {
        let name = self.near.as_ref().map_or("fleet".to_owned(), |probe| {
            format!(
                "fleet-near-{}",
                probe.replace(|it: char| !it.is_alphanumeric(), "-")
            )
        });
        self.out
            .clone()
            .unwrap_or_else(|| output_directory().join(name))
    }
}

/// Exits with the verdict of the shortest failure.
pub(crate) fn run(options: &Options) -> ExitCode {
    match &options.mutant {
        Some(name) => mutant::run(name, options),
        None => search_and_report(options).map_or_else(internal_error, exit),
    }
}

fn search_and_report(options: &Options) -> Result<Verdict, String> {
    let directory = options.directory();
    let mut findings = match options.from {
        Some(seed) => Findings::starting_with(seed),
        None => Findings::load(&directory)?,
    };
    let dropped = findings.rerun();
    let statistics = search(options, &directory, &mut findings)?;
    let page = directory.join("report.html");
    if options.json {
        print_json(&findings, &dropped, &statistics, &page);
    } else {
        print_text(&findings, &dropped, &statistics, &page);
    }
    Ok(match findings.failures.first() {
        Some(failure) => failure.verdict,
        None if statistics.is_inconclusive() => Verdict::Harness,
        None => Verdict::Pass,
    })
}

fn search(
    options: &Options,
    directory: &Path,
    findings: &mut Findings,
) -> Result<Statistics, String> {
    let started = now();
    let reports = start_workers(options, findings.next, started);
    let bar = progress_bar(options);
    let mut statistics = Statistics {
        probes: Probes::new(options.near.clone())?,
        ..Statistics::default()
    };
    let mut finished = BTreeSet::new();
    let mut saved = started;
    loop {
        match reports.recv_timeout(Duration::from_secs(1)) {
            Ok((report, reached, cpu_ms)) => {
                statistics.probes.add(&report, &reached);
                statistics.add(&report, cpu_ms, started.elapsed());
                let kinds = findings.failures.len();
                if findings.add(&report) && options.json {
                    let mut line = json!(Failure::of(&report));
                    line["seed"] = json!(report.seed);
                    line["profile"] = json!(report.profile);
                    line["command"] = json!(Failure::of(&report).command());
                    println!("{line}");
                } else if findings.failures.len() > kinds {
                    let failure = Failure::of(&report);
                    bar.suspend(|| println!("FAILED: {}\n{}\n", failure.rule, failure.command()));
                }
                finished.insert(number(&report.options()));
                while finished.remove(&findings.next) {
                    findings.next += 1;
                }
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
        bar.set_position(started.elapsed().as_secs());
        bar.set_message(format!(
            "{} runs, {} failures of {} kinds",
            statistics.runs(),
            findings.times(),
            findings.failures.len()
        ));
        if saved.elapsed() > SAVE_INTERVAL {
            saved = now();
            save(directory, findings, &statistics, started)?;
        }
    }
    bar.finish_and_clear();
    save(directory, findings, &statistics, started)?;
    Ok(statistics)
}

/// Returns a channel with each run's report, probes and CPU milliseconds, which closes when the
/// search is over.
fn start_workers(
    options: &Options,
    first_seed: u64,
    started: Instant,
) -> mpsc::Receiver<(Report, Reached, f64)> {
    let jobs = options.jobs.unwrap_or_else(cores).max(1);
    let duration = options.duration();
    let (sender, receiver) = mpsc::sync_channel(jobs * 64);
    let shared = Arc::new((Mutex::new(options.plan(first_seed)), Condvar::new()));
    for _ in 0..jobs {
        let (sender, shared) = (sender.clone(), shared.clone());
        thread::spawn(move || {
            let (plan, has_result) = &*shared;
            let lock = || plan.lock().expect("the plan does not panic");
            let next = || {
                let ready = has_result.wait_while(lock(), |plan| plan.awaits_result());
                ready.expect("the plan does not panic").next_run()
            };
            while started.elapsed() < duration
                && let Some(run) = next()
            {
                let mode = if number(&run).is_multiple_of(TWICE_EVERY) {
                    Mode::Twice
                } else {
                    Mode::Once
                };
                let before = cpu_ms();
                let report = attempt(&run, mode);
                let reached = sim::take_reached();
                lock().note(&report, &reached);
                has_result.notify_all();
                if sender.send((report, reached, cpu_ms() - before)).is_err() {
                    return;
                }
            }
        });
    }
    receiver
}

fn progress_bar(options: &Options) -> ProgressBar {
    let bar = ProgressBar::new(options.duration().as_secs());
    if options.json || !io::stderr().is_terminal() {
        bar.set_draw_target(ProgressDrawTarget::hidden());
    }
    let style = ProgressStyle::with_template("{wide_bar} {elapsed} of {len} s  {msg}");
    bar.set_style(style.expect("the template is valid"));
    bar
}

fn save(
    directory: &Path,
    findings: &Findings,
    statistics: &Statistics,
    started: Instant,
) -> Result<(), String> {
    let page = page::page(findings, statistics, started.elapsed());
    fs::create_dir_all(directory)
        .map_err(|error| format!("cannot create {}: {error}", directory.display()))?;
    write_atomically(&directory.join("report.html"), &page)?;
    findings.save(directory)
}

fn write_atomically(file: &Path, text: &str) -> Result<(), String> {
    let temporary = file.with_extension("tmp");
    fs::write(&temporary, text)
        .and_then(|()| fs::rename(&temporary, file))
        .map_err(|error| format!("cannot write {}: {error}", file.display()))
}

fn print_json(findings: &Findings, dropped: &[Failure], statistics: &Statistics, page: &Path) {
    let tally = &statistics.totals.rules;
    let voids = &statistics.totals.voids;
    let summary = json!({
        "rounds": [findings.first, findings.next],
        "worlds": statistics.runs(),
        "cpu_ms": statistics.cpu_ms(),
        "profiles": statistics.profiles,
        "probes": statistics.probes.json(),
        "near": statistics.probes.aim,
        "rules": rules::rows(tally),
        "never_checked": rules::never_checked(tally),
        "void": {
            "runs": voids.count(),
            "percent": voids.percent(),
            "percent_max": VOID_PERCENT_MAX,
            "exceeds_limit": statistics.has_too_many_voids(),
            "reasons": voids.by_reason,
        },
        "failures": findings.failures,
        "dropped": dropped,
        "page": page,
    });
    println!("{summary}");
}

/// The long tables come first, so that the verdict and the failures stay on the screen.
fn print_text(findings: &Findings, dropped: &[Failure], statistics: &Statistics, page: &Path) {
    let totals = &statistics.totals;
    println!(
        "{}\n{}\n{}",
        rules::table(&totals.rules),
        statistics.probes.text(),
        statistics.profile_table()
    );
    println!("{}{}", totals.faults_text(), totals.recovery_text());
    let seeds = format!("seeds {}..{}", findings.first, findings.next);
    print!("{}", totals.headline(&seeds, statistics.cpu_ms() / 1_000.0));
    print!("{}", statistics.void_limit_text());
    print!("{}", statistics.never_checked_text());
    print!("{}", statistics.probes.aim_text());
    for failure in dropped {
        let (seeds, rule) = (failure.seeds(), &failure.rule);
        println!("Dropped a saved failure, because its runs now pass ({seeds}): {rule}");
    }
    println!("see {}", page.display());
    for failure in &findings.failures {
        println!("\n{failure}");
    }
}
