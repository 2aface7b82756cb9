//! `cargo xtask bench`: runs the same workloads on Vivarium and its competitors, and checks the
//! results against our performance goals. Each benchmark (`Case`) has several rounds, and each
//! round measures every product once.

mod case;
mod cases;
mod chart;
mod cluster;
mod etcd;
mod figures;
mod goals;
mod machine;
mod markdown;
mod page;
mod programs;
mod report;
mod rounds;
mod trained;
mod workloads;

use self::case::{Case, Group};
use self::cluster::{Cluster, Timing};
use self::programs::{Product, Programs};
use self::report::Report;
use self::rounds::SharedClusters;
use crate::process::build_fastest;
use anyhow::{Result, ensure};
use clap::{Args, value_parser};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

/// On a busy machine, a few rounds often miss a goal by chance.
const ROUNDS_IF_MISSED: u16 = 9;

/// Compares with Apache ZooKeeper and etcd where they are available, and with the floor: a
/// stateless server that moves the same bytes. Compares the replication libraries with raft-rs and
/// openraft.
#[derive(Args, Default)]
pub(crate) struct Options {
    /// Run only benchmarks whose name contains this text; may be repeated.
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
    /// Skip benchmarks whose name contains this text; may be repeated.
    #[arg(long, value_name = "TEXT")]
    skip: Vec<String>,
    /// Run the benchmarks that have a goal, to check for regressions.
    #[arg(long)]
    goals: bool,
    /// Run the benchmarks of the comparison in `docs/benchmarks.md`.
    #[arg(long)]
    headline: bool,
    /// Count the instructions of the hot paths, and save the counts that `--goals` compares with.
    #[arg(long)]
    save_instructions: bool,
    /// Run the benchmarks of failing servers and disks, with N failures each.
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..))]
    failures: Option<u16>,
    /// Run the size tests: 50 million znodes, and ten million watches. Needs 24 GiB of memory and
    /// 60 GB of disk.
    #[arg(long)]
    size: bool,
    /// Measure the pauses and the memory of `zab-tokio` with states of 10 to 300 MB.
    #[arg(long)]
    large_states: bool,
    /// Rounds for every benchmark, instead of its own number (see `--list`).
    #[arg(long, value_parser = value_parser!(u16).range(1..))]
    rounds: Option<u16>,
    /// Duration of each measurement, in milliseconds.
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u64).range(1..))]
    ms: u64,
    /// Skip Apache, etcd and the other libraries.
    #[arg(long)]
    alone: bool,
    /// Also measure this Vivarium binary, such as the last release, and fail where this build is
    /// over 10% worse.
    #[arg(long, value_name = "BINARY")]
    beside: Option<PathBuf>,
    /// Znodes in every large-tree benchmark, instead of its own number.
    #[arg(long, value_parser = value_parser!(u32).range(100..))]
    znodes: Option<u32>,
    /// Watches in every benchmark with many watches, instead of its own number.
    #[arg(long, value_parser = value_parser!(u32).range(100..))]
    watches: Option<u32>,
    /// Run the soak test (mixed load at half capacity) for this many minutes.
    #[arg(long, default_value_t = 0)]
    minutes: u64,
    /// Run the soak test for this many hours.
    #[arg(long, default_value_t = 0)]
    hours: u64,
    /// List the benchmarks without running them.
    #[arg(long)]
    list: bool,
    /// Print JSON instead of tables.
    #[arg(long)]
    json: bool,
}

impl Options {
    fn soak_minutes(&self) -> u64 {
        self.minutes + 60 * self.hours
    }

    /// Whether an option other than `--goals` selects benchmarks.
    fn selects_some(&self) -> bool {
        self.headline
            || self.size
            || self.large_states
            || self.save_instructions
            || self.failures.is_some()
    }

    /// The benchmarks to run. The options that select some add up; `--only` and `--skip` filter the
    /// result.
    fn cases(&self) -> Vec<Case> {
        let is_all = !self.goals && !self.selects_some();
        let is_selected = |case: &Case| {
            let is_standard = is_all
                || self.goals && !case.goals.is_empty()
                || self.headline && !case.headline.is_empty();
            match case.group {
                Group::Standard | Group::Overload | Group::Library => is_standard,
                Group::Failure => is_standard || self.failures.is_some(),
                Group::Instructions => is_standard || self.save_instructions,
                Group::Size => self.size,
                Group::LargeState => self.large_states,
                Group::Soak => self.soak_minutes() > 0,
            }
        };
        let matches =
            |case: &Case, texts: &[String]| texts.iter().any(|text| case.name.contains(text));
        let mut cases = workloads::all(self);
        cases.retain(is_selected);
        cases.retain(|case| self.only.is_empty() || matches(case, &self.only));
        cases.retain(|case| !matches(case, &self.skip));
        for case in &mut cases {
            let failures = self.failures.filter(|_| case.group == Group::Failure);
            let rounds = self.rounds.filter(|_| case.group != Group::Instructions);
            case.rounds = failures.or(rounds).unwrap_or(case.rounds);
            if matches!(case.group, Group::Standard | Group::Library) && self.rounds.is_none() {
                case.rounds_if_missed = ROUNDS_IF_MISSED;
            }
        }
        cases
    }

    /// Whether this is a full run, whose reports a partial run must not overwrite.
    fn is_full(&self) -> bool {
        self.only.is_empty() && (self.goals || !self.selects_some())
    }
}

/// The context shared by all benchmarks.
struct Bench {
    programs: Programs,
    ms: u64,
}

impl Bench {
    /// Starts servers with additional `zoo.cfg` lines.
    fn start(&self, product: Product, servers: usize, lines: &str) -> Result<Cluster<'_>> {
        Cluster::start(&self.programs, product, servers, lines)
    }

    fn timing(&self) -> Timing {
        Timing {
            warm_up_ms: self.ms / 5,
            measure_ms: self.ms,
        }
    }
}

/// Runs the benchmarks, prints the results, and writes reports to `target/bench`. Fails if a goal
/// is missed.
pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let cases = options.cases();
    ensure!(!cases.is_empty(), "no benchmark matches; see `--list`");
    if options.list {
        for case in &cases {
            println!("{} (rounds: {})", case.name, case.rounds);
        }
        return Ok(ExitCode::SUCCESS);
    }
    let is_needed =
        |product| !options.alone && cases.iter().any(|case| case.products.contains(&product));
    let mut programs = Programs::find(is_needed, options.beside.as_deref())?;
    if cases.iter().any(|case| case.group.needs_servers()) {
        programs.build_vivarium()?;
    }
    let bench = Bench {
        programs,
        ms: options.ms,
    };
    cluster::remove_leftovers()?;
    let mut report = Report {
        about: machine::about(&bench.programs),
        other: bench.programs.other_name(),
        rows: Vec::new(),
    };
    let mut problems = Vec::new();
    let mut shared = SharedClusters::default();
    for (index, case) in cases.iter().enumerate() {
        eprintln!("bench: {} of {}: {}", index + 1, cases.len(), case.name);
        let start = Instant::now();
        match rounds::measure(&bench, &mut shared, case) {
            Ok(row) => {
                if !options.json {
                    row.print(start.elapsed());
                }
                problems.extend(row.problems());
                report.rows.push(row);
            }
            Err(error) => {
                let problem = format!("{}: could not be measured: {error:#}", case.name);
                eprintln!("bench: {problem}");
                problems.push(problem);
                shared = SharedClusters::default();
            }
        }
        // An interrupted run keeps what it has measured.
        report.write(options.is_full())?;
    }
    if options.json {
        println!("{}", report.json()?);
    }
    eprintln!("bench: wrote {}", report.write(options.is_full())?);
    for problem in &problems {
        eprintln!("bench: {problem}");
    }
    Ok(if problems.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Builds the server with profile-guided optimisation, and prints its path.
pub(crate) fn dist() -> Result<ExitCode> {
    let load = build_fastest("load", "load")?;
    println!("{}", trained::build(&load)?.display());
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Arguments {
        #[command(flatten)]
        options: Options,
    }

    fn cases(arguments: &str) -> Vec<Case> {
        let args = ["bench"].into_iter().chain(arguments.split_whitespace());
        Arguments::parse_from(args).options.cases()
    }

    #[test]
    fn size_and_soak_tests_run_only_on_request() {
        let is_standard =
            |case: &Case| !matches!(case.group, Group::Size | Group::LargeState | Group::Soak);
        assert!(cases("").iter().all(is_standard));
        assert!(cases("--goals").iter().all(is_standard));
        assert_eq!(cases("--size").len(), 2);
        assert_eq!(cases("--goals --size").len(), cases("--goals").len() + 2);
    }

    #[test]
    fn large_states_are_measured_without_servers() {
        let cases = cases("--large-states");
        assert_eq!(cases.len(), 6);
        assert!(cases.iter().all(|case| !case.group.needs_servers()));
    }

    #[test]
    fn a_miss_gets_more_rounds_unless_their_number_is_given_or_every_round_counts() {
        let more = |arguments| cases(arguments)[0].rounds_if_missed;
        assert_eq!(more("--only restart"), ROUNDS_IF_MISSED);
        assert_eq!(more("--only restart --rounds 5"), 0);
        assert_eq!(more("--only frozen"), 0);
    }

    #[test]
    fn instructions_are_counted_once_and_without_servers() {
        let counts = cases("--save-instructions --rounds 5");
        assert_eq!(counts.len(), cases("--goals --only instructions").len());
        for case in counts {
            assert_eq!((case.rounds, case.rounds_if_missed), (1, 0));
            assert!(!case.group.needs_servers());
        }
    }

    #[test]
    fn filters_add_up_and_numbers_override_the_defaults() {
        let cases = cases("--only frozen --only restart --skip memory --znodes 5000 --rounds 7");
        let listed: Vec<_> = cases.iter().map(|it| (&*it.name, it.rounds)).collect();
        assert_eq!(listed, [("5,000 znodes: restart", 7), ("leader frozen", 7)]);
    }
}
