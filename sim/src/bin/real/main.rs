//! Runs a scenario against real servers and checks the result. `cargo xtask simulate real` launches
//! the servers and this program, and injects the faults that it requests.
#![expect(clippy::print_stdout, reason = "the output of a program")]

mod client;
mod clock;
mod ending;
mod launcher;
mod monitor;
mod runner;

use self::launcher::Launcher;
use self::runner::Runner;
use clap::Parser;
use serde_json::json;
use sim::real::{Evidence, Finding, Plan, Target, check};
use sim::{Options, Profile, Scenario, Verdict};
use sim_script::scenario::escape_controls;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Runs a scenario against real servers, or checks saved evidence.
#[derive(Parser)]
#[command(name = "real")]
struct Arguments {
    /// A scenario, or saved evidence.
    #[arg(required_unless_present = "seed")]
    file: Option<PathBuf>,
    /// Run this seed's script instead of a scenario.
    #[arg(long, conflicts_with = "file", requires = "launcher")]
    seed: Option<u64>,
    /// The servers are Apache's.
    #[arg(long = "apache")]
    is_apache: bool,
    /// The launcher's address. Without it, the file is saved evidence.
    #[arg(long = "stage")]
    launcher: Option<String>,
    /// Stretch every time by this factor.
    #[arg(long, default_value_t = 1)]
    slower: u64,
    /// Play a scenario without checking its expected lines.
    #[arg(long = "skip-expect")]
    skips_expected_lines: bool,
    /// Print the result as JSON.
    #[arg(long = "json")]
    is_json: bool,
    /// Where to keep the evidence.
    #[arg(long, allow_hyphen_values = true)]
    evidence: Option<PathBuf>,
}

impl Arguments {
    /// Empty for a seed.
    fn file(&self) -> &Path {
        self.file.as_deref().unwrap_or(Path::new(""))
    }

    fn target(&self) -> Target {
        if self.is_apache {
            Target::Apache
        } else {
            Target::Vivarium
        }
    }
}

#[expect(clippy::print_stderr, reason = "like the errors of invalid options")]
fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let scenario = match scenario(&arguments) {
        Ok(scenario) => scenario,
        Err(error) => {
            eprintln!("error: {error}");
            return ExitCode::from(2);
        }
    };
    let name = arguments.file().display();
    if let Some(warning) = scenario.as_ref().and_then(warning) {
        eprintln!("warning: {name}: {warning}");
    }
    match run(&arguments, scenario.as_ref()) {
        Ok(verdict) => exit(verdict),
        Err(what) => {
            println!("{what}");
            exit(Verdict::Harness)
        }
    }
}

/// `None` if the arguments name a seed, or saved evidence.
fn scenario(arguments: &Arguments) -> Result<Option<Scenario>, String> {
    if arguments.launcher.is_none() || arguments.seed.is_some() {
        return Ok(None);
    }
    let scenario = sim::read_scenario(arguments.file())?;
    match scenario.expected_lines.first() {
        Some(line) if !arguments.skips_expected_lines => Err(escape_controls(&format!(
            "{}: line {}: `{line}` cannot be checked on real servers; state a reply after `->` \
             instead, or pass `--skip-expect` and read the output",
            arguments.file().display(),
            line.number
        ))),
        _ => Ok(Some(scenario)),
    }
}

/// What real servers leave out of the scenario.
fn warning(scenario: &Scenario) -> Option<&'static str> {
    (!scenario.expected_lines.is_empty()).then_some(
        "expected lines are not checked on real servers, only stated replies and the rules",
    )
}

fn run(arguments: &Arguments, scenario: Option<&Scenario>) -> Result<Verdict, String> {
    let Some(launcher) = &arguments.launcher else {
        let name = arguments.file().display();
        let file = fs::File::open(arguments.file()).map_err(|error| format!("{name}: {error}"))?;
        let evidence = serde_json::from_reader(std::io::BufReader::new(file));
        let evidence: Evidence = evidence.map_err(|error| format!("{name}: {error}"))?;
        return Ok(print_finding(arguments, &check(&evidence), &[]));
    };
    let plan = plan(arguments, scenario)?;
    let milder = plan.milder.clone();
    let is_verbose = !arguments.is_json;
    let runner = Runner::new(
        plan,
        arguments.target(),
        Launcher::connect(launcher)?,
        is_verbose,
    )?;
    let outcome = runner.run()?;
    if let Some(file) = &arguments.evidence {
        let json = serde_json::to_string(&outcome.evidence).map_err(|error| error.to_string())?;
        fs::write(file, json).map_err(|error| format!("{}: {error}", file.display()))?;
    }
    let mut finding = check(&outcome.evidence);
    if let (Verdict::Pass, Some(failure)) = (finding.verdict, outcome.failure) {
        finding.verdict = failure.verdict;
        finding.violation = Some((failure.rule.to_string(), failure.seen));
    }
    Ok(print_finding(arguments, &finding, &milder))
}

fn plan(arguments: &Arguments, scenario: Option<&Scenario>) -> Result<Plan, String> {
    let Some(scenario) = scenario else {
        let options = Options {
            profile: Profile::Lite,
            ..Options::seed(arguments.seed.expect("only a seed has no scenario"))
        };
        let (_, script) = sim::record(&options);
        return Ok(Plan::of_run(&script, arguments.slower));
    };
    let name = arguments.file().display();
    Plan::of(scenario, arguments.slower).map_err(|refused| {
        let lines = refused.iter().map(|line| format!("\n  {line}"));
        let lines = lines.collect::<String>();
        format!("{name} cannot be played on real servers:{lines}")
    })
}

fn print_finding(arguments: &Arguments, finding: &Finding, milder: &[String]) -> Verdict {
    let (rule, seen) = finding.violation.clone().unzip();
    if arguments.is_json {
        let object = json!({
            "scenario": arguments.file(),
            "seed": arguments.seed,
            "target": arguments.target(),
            "verdict": finding.verdict,
            "rule": rule,
            "seen": seen,
            "answers": finding.answers,
            "events": finding.events,
            "txns": finding.txns,
            "milder": milder,
        });
        println!("{object}");
        return finding.verdict;
    }
    for line in milder {
        println!("milder than in simulation: {line}");
    }
    println!(
        "{}: {} answers, {} watch events, {} transactions",
        arguments.target(),
        finding.answers,
        finding.events,
        finding.txns
    );
    if let (Some(rule), Some(seen)) = (rule, seen) {
        println!("rule: {rule}\nseen: {seen}");
    } else {
        println!("as expected");
    }
    finding.verdict
}

fn exit(verdict: Verdict) -> ExitCode {
    ExitCode::from(match verdict {
        Verdict::Pass | Verdict::Void => 0,
        Verdict::Safety => 10,
        Verdict::History => 11,
        Verdict::Liveness => 12,
        Verdict::Resource => 13,
        Verdict::Nondeterminism => 14,
        Verdict::Harness => 15,
    })
}
