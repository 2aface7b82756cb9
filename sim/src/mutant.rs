//! Searches for runs that detect ("kill") a mutant: a deliberate bug from `sim/mutants.txt` that
//! can be switched on.

use crate::run::{record, run, run_script};
use crate::shrink::{Shrunk, shrink};
use sim_engine::report::Report;
use sim_script::options::{Options, Tracing};
use std::collections::BTreeSet;

/// The reports of those `runs` that fail with the mutant and pass without it; a void run does
/// neither.
///
/// # Panics
/// In a build without `--cfg mutants`.
pub fn kills(mutant: &str, runs: impl Iterator<Item = Options>) -> impl Iterator<Item = Report> {
    runs.filter_map(move |options| {
        activate(mutant);
        let report = run(&options);
        activate("");
        (report.failed() && run(&options).passed()).then_some(report)
    })
}

/// Minimizes a run that fails with the mutant, ensuring that it still passes without it. Returns
/// `None` if the run does not detect the mutant.
///
/// # Panics
/// As [`kills`].
pub fn shrink_with_mutant(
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

/// Switches one mutant on for this thread, and the others off; `""` switches all off.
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

/// The probes that this thread has reached since the last call; none without `--cfg mutants`.
pub fn take_reached() -> BTreeSet<&'static str> {
    #[cfg(mutants)]
    return zk_types::probes::take_reached();
    #[cfg(not(mutants))]
    BTreeSet::new()
}
