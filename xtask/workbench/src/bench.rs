//! Ours beside its peers: the same loads through the client protocol, in turns, on this machine.

mod cases;
mod figures;
mod goals;
mod machine;
mod page;
mod report;
mod subject;
mod trained;
mod workloads;

use self::figures::Figures;
use self::report::Row;
use self::subject::{Kind, Length, Programs, Subject};
use self::workloads::{Case, Load, Measure, What};
use crate::process::build_fastest;
use anyhow::{Result, ensure};
use clap::Args;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

/// Java's compiler goes on for a while: a server of Java's counts as warm when so many loads in a row
/// make nothing of it better by more than this share.
const STILL_WARMING: f64 = 0.03;
const WARM_AFTER: u32 = 3;
/// Loads after which it is taken for warm in any case.
const WARM_UPS_MAX: u32 = 20;
/// Failures per benchmark, without `--failures`.
const FAILURES: u32 = 3;

/// Compares with Apache ZooKeeper where Java and Maven are there, and with the floor: a server
/// without state that moves the same bytes.
#[derive(Args, Debug)]
pub(crate) struct Options {
    /// Run only benchmarks whose name contains this text.
    #[arg(long, default_value = "")]
    only: String,
    /// Run only benchmarks that have a goal.
    #[arg(long)]
    goals: bool,
    /// Run only the benchmarks of failing servers and disks, with N failures each instead of 3.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    failures: Option<u32>,
    /// Maximum number of rounds.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Duration of each measurement, in milliseconds.
    #[arg(long, default_value_t = 2_000)]
    ms: u64,
    /// Skip Apache; measure only Vivarium and the stateless floor.
    #[arg(long)]
    alone: bool,
    /// Also measure this Vivarium binary, such as the last release; it is reported as `other`.
    #[arg(long, value_name = "BINARY")]
    beside: Option<PathBuf>,
    /// Number of znodes in the large-tree benchmarks; 5000000 takes 15 minutes with Apache.
    #[arg(long, default_value_t = 1_000_000)]
    znodes: u64,
    /// Run the soak test (mixed load at half capacity) for this many minutes.
    #[arg(long, default_value_t = 0)]
    minutes: u64,
    /// Run the soak test for this many hours.
    #[arg(long, default_value_t = 0)]
    hours: u64,
    /// List the benchmarks without running them.
    #[arg(long)]
    list: bool,
    /// Print JSON instead of the table.
    #[arg(long)]
    json: bool,
}

/// What a run is made with.
struct Bench {
    programs: Programs,
    rounds: usize,
    failures: u32,
    ms: u64,
    znodes: u64,
    minutes: u64,
}

/// Measures the rows, prints the table, and leaves a page and the raw figures in `target/bench`;
/// fails when a goal is missed.
pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let minutes = options.minutes + 60 * options.hours;
    let is_failure = |case: &Case| cases::failures::ROWS.iter().any(|row| row.0 == case.name);
    let chosen: Vec<Case> = workloads::all()
        .into_iter()
        .filter(|case| case.name.contains(&options.only))
        .filter(|case| !(options.goals && goals::of(&case.name).is_empty()))
        .filter(|case| options.failures.is_none() || is_failure(case))
        .filter(|case| minutes > 0 || case.name != cases::drift::NAME)
        .collect();
    ensure!(!chosen.is_empty(), "no row is called {:?}", options.only);
    if options.list {
        chosen.iter().for_each(|case| println!("{}", case.name));
        return Ok(ExitCode::SUCCESS);
    }
    let bench = Bench {
        programs: Programs::find(!options.alone, options.beside.as_deref())?,
        rounds: options.rounds.max(1),
        failures: options.failures.unwrap_or(FAILURES),
        ms: options.ms,
        znodes: options.znodes,
        minutes,
    };
    let about = machine::about(options);
    let is_whole = options.only.is_empty() && options.failures.is_none();
    let (rows, failed) = bench.play(&chosen, |rows| report::write(&about, rows, is_whole))?;
    if options.json {
        println!("{}", report::json(&about, &rows)?);
    } else {
        report::print(&rows);
        println!(
            "bench: {}",
            report::write(&about, &rows, is_whole)?.display()
        );
    }
    let missed = rows
        .iter()
        .flat_map(Row::verdicts)
        .any(|verdict| verdict.is_met == Some(false));
    Ok(if missed || failed {
        ExitCode::FAILURE
    } else {
        ExitCode::SUCCESS
    })
}

/// Builds the program as people should run it, and says where it is.
pub(crate) fn dist() -> Result<ExitCode> {
    let load = build_fastest("load", "load")?;
    println!("{}", trained::build(&load)?.display());
    Ok(ExitCode::SUCCESS)
}

impl Bench {
    /// Measures the cases, and returns the rows and whether a case failed. A failure spares the remaining cases. The
    /// rows so far are saved after every case.
    fn play(
        &self,
        chosen: &[Case],
        keep: impl Fn(&[Row]) -> Result<PathBuf>,
    ) -> Result<(Vec<Row>, bool)> {
        let mut rows = Vec::new();
        let mut failed = false;
        let mut stage = None;
        for (index, case) in chosen.iter().enumerate() {
            eprintln!("bench: {} of {}: {}", index + 1, chosen.len(), case.name);
            let measured = match &case.what {
                What::Load(servers, load) => self
                    .stage(&mut stage, *servers)
                    .and_then(|subjects| self.load(subjects, load)),
                What::Measure(measure) => {
                    clear(&mut stage);
                    self.measure(measure)
                }
            };
            match measured {
                Ok(measured) => rows.push(Row {
                    name: case.name.clone(),
                    measured,
                }),
                Err(error) => {
                    eprintln!("bench: {} cannot be measured: {error:#}", case.name);
                    failed = true;
                    stage = None;
                }
            }
            keep(&rows)?;
        }
        clear(&mut stage);
        Ok((rows, failed))
    }

    /// Servers of the kinds that are loaded in turn. Running servers are used again if their number is right.
    fn stage<'s>(
        &self,
        stage: &'s mut Option<(usize, Vec<Subject>)>,
        servers: usize,
    ) -> Result<&'s [Subject]> {
        if stage
            .as_ref()
            .is_none_or(|(standing, _)| *standing != servers)
        {
            clear(stage);
            let floor = (servers == 1).then_some(Kind::Floor);
            let subjects = [Kind::Vivarium, Kind::Other, Kind::Apache]
                .into_iter()
                .chain(floor)
                .filter(|kind| self.programs.has(*kind))
                .filter_map(|kind| {
                    spare(kind, Subject::start(&self.programs, kind, servers)).transpose()
                });
            *stage = Some((servers, subjects.collect::<Result<_>>()?));
        }
        Ok(stage.as_ref().map_or(&[], |(_, subjects)| subjects))
    }

    fn load(&self, subjects: &[Subject], load: &Load) -> Result<BTreeMap<Kind, Vec<Figures>>> {
        let mut warm = Vec::new();
        for subject in subjects {
            let kind = subject.kind();
            if spare(kind, self.warm(subject, load))?.is_some() {
                warm.push((kind, subject));
            }
        }
        take_turns(self.rounds, warm, |_, subject| {
            let measured = subject.measure(&self.programs, load, self.length())?;
            Ok(measured.figures())
        })
    }

    /// Loads a server until it does not become better.
    fn warm(&self, subject: &Subject, load: &Load) -> Result<()> {
        let length = Length {
            warm_up: 100,
            counted: self.ms.min(1_000),
        };
        warm(subject.kind(), || {
            let measured = subject.measure(&self.programs, load, length)?;
            Ok([1.0 / measured.per_second, measured.server_us])
        })
    }

    fn measure(&self, measure: &Measure) -> Result<BTreeMap<Kind, Vec<Figures>>> {
        let kinds = measure.kinds.iter().copied().chain([Kind::Other]);
        let there = kinds.filter(|kind| self.programs.has(*kind));
        let takers = there.map(|kind| (kind, ())).collect();
        let rounds = self.rounds.min(measure.rounds_max);
        take_turns(rounds, takers, |kind, ()| (measure.turn)(self, kind))
    }

    /// Duration of each measurement, in milliseconds.
    fn length(&self) -> Length {
        Length {
            warm_up: 500,
            counted: self.ms,
        }
    }
}

/// The turns of all kinds of servers, round by round. A kind that fails is left out of later rounds.
fn take_turns<T: Copy>(
    rounds: usize,
    mut takers: Vec<(Kind, T)>,
    turn: impl Fn(Kind, T) -> Result<Figures>,
) -> Result<BTreeMap<Kind, Vec<Figures>>> {
    let mut measured: BTreeMap<Kind, Vec<Figures>> = BTreeMap::new();
    for _ in 0..rounds {
        let mut left = Vec::new();
        for (kind, taker) in takers {
            if let Some(figures) = spare(kind, turn(kind, taker))? {
                measured.entry(kind).or_default().push(figures);
                left.push((kind, taker));
            }
        }
        // A server can be slowed by the disk work of the turn before, so the order of turns changes.
        left.reverse();
        takers = left;
    }
    Ok(measured)
}

/// A peer that fails does not cost the other servers their row: the failure is printed, and the peer left out.
fn spare<T>(kind: Kind, outcome: Result<T>) -> Result<Option<T>> {
    match outcome {
        Err(error) if kind != Kind::Vivarium => {
            eprintln!("bench: {kind} has no turn: {error:#}");
            Ok(None)
        }
        outcome => outcome.map(Some),
    }
}

/// Repeats a load until neither of its two costs falls any more. Only Java needs more than one run.
fn warm(kind: Kind, mut load: impl FnMut() -> Result<[f64; 2]>) -> Result<()> {
    let mut best = load()?;
    let mut same = 0;
    for _ in 0..WARM_UPS_MAX {
        if !kind.is_java() || same == WARM_AFTER {
            break;
        }
        same += 1;
        for (best, now) in best.iter_mut().zip(load()?) {
            if now < *best * (1.0 - STILL_WARMING) {
                same = 0;
            }
            *best = best.min(now);
        }
    }
    Ok(())
}

/// Ends servers that worked well, and removes their folders.
fn clear(stage: &mut Option<(usize, Vec<Subject>)>) {
    for subject in stage.take().into_iter().flat_map(|(_, subjects)| subjects) {
        subject.discard();
    }
}
