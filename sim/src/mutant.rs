//! Looking for a run that notices a mutant.

use crate::shrink::{Shrunk, shrink};
use sim_engine::run::{record, run, run_script};
use sim_script::options::{Options, Profile, Tracing};
use sim_script::scenario::Verdict;

/// How a mutant died.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kill {
    /// The name of the mutant.
    pub mutant: String,
    /// The seed that noticed.
    pub seed: u64,
    /// The profile of the run.
    pub profile: Profile,
    /// The verdict of the run with the mutant.
    pub verdict: Verdict,
    /// The rule that was violated.
    pub rule: String,
    /// The failure as [`crate::Report::story`] tells it.
    pub story: Vec<String>,
}

/// Runs seeds against the named mutant, and returns the seeds that notice the mutant, lazily. A seed that also fails
/// without the mutant is skipped.
///
/// # Panics
/// In a build without `--cfg mutants`, which has no mutants to switch on.
pub fn hunt(
    mutant: &str,
    profile: Profile,
    seeds: impl IntoIterator<Item = u64>,
) -> impl Iterator<Item = Kill> {
    seeds.into_iter().filter_map(move |seed| {
        let options = Options {
            seed,
            profile,
            trace: Tracing::Off,
        };
        activate(mutant);
        let report = run(&options);
        activate("");
        if report.passed() || !run(&options).passed() {
            return None;
        }
        Some(Kill {
            mutant: mutant.to_owned(),
            seed,
            profile,
            verdict: report.verdict,
            rule: report.rule.unwrap_or_default(),
            story: report.story,
        })
    })
}

/// Shrinks a run that notices a mutant, so that the same run without the mutant breaks no rule. `None` if the run does
/// not notice the mutant.
///
/// # Panics
/// As [`hunt`].
pub fn shrink_hunt(
    mutant: &str,
    options: &Options,
    has_time_left: &mut dyn FnMut() -> bool,
) -> Option<Shrunk> {
    activate(mutant);
    let (_, script) = record(options);
    let shrunk = shrink(script, has_time_left, &mut |script| {
        activate("");
        let report = run_script(script, Tracing::Off);
        activate(mutant);
        report.passed()
    });
    activate("");
    shrunk
}

/// Switches one mutant on, and the remaining mutants off; `""` switches all mutants off.
#[cfg(mutants)]
pub fn activate(mutant: &str) {
    zk_types::activate_mutant(mutant);
}

/// Switches a mutant on, where there are any.
///
/// # Panics
/// In a build without `--cfg mutants`, when `mutant` names one.
#[cfg(not(mutants))]
pub fn activate(mutant: &str) {
    assert!(
        mutant.is_empty(),
        "mutant {mutant:?} needs a build with --cfg mutants"
    );
}
