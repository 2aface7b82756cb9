//! Runs one case whose steps the caller has drawn. The simulator's profiles `nodes` and `client` do
//! that for each seed.

use super::inputs::Inputs;
use super::search::Search;
use crate::executor::collecting_killed_tasks;
use crate::strategy::Shrinking;
use sim_environment::{Environment, Micros};
use std::cell::Cell;
use std::fmt::Debug;

/// What a simulation has done.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    /// As [`crate::Cluster::trace_hash`].
    pub trace_hash: u64,
    /// Its length.
    pub time: Micros,
    /// The events that its machines have handled.
    pub events: u64,
    /// The faults that took effect.
    pub faults: u64,
    /// The requests of its clients.
    pub requests: u64,
    /// The writes that were committed.
    pub commits: u64,
}

/// A failed case.
pub struct Failure {
    /// The name of the simulator's own check, unless an assertion has failed.
    pub check: Option<String>,
    /// What a property would print.
    pub report: String,
}

thread_local! {
    static TOTALS: Cell<Totals> = Cell::default();
}

/// Call this when a simulation ends.
pub fn note_totals(environment: &Environment, requests: u64, commits: u64) {
    let (events, faults) = environment.events_and_faults();
    TOTALS.set(Totals {
        trace_hash: environment.trace_hash(),
        time: environment.now(),
        events,
        faults,
        requests,
        commits,
    });
}

/// Runs `body` with the steps. If that fails, removes steps for as long as `may_shrink` allows. The
/// totals are those of the first run.
pub fn play<T: Copy + PartialEq + Debug>(
    steps: Vec<T>,
    body: impl Fn(&[T]),
    may_shrink: &mut dyn FnMut() -> bool,
) -> (Totals, Option<Failure>) {
    let body = |(steps, ()): (Vec<T>, ())| {
        body(&steps);
        Ok(())
    };
    let inputs = Inputs(("steps", Shrinking::new(steps, None), ()), body);
    let mut search = Search::new(Box::new(inputs));
    let mut fails = |is_shrinking| collecting_killed_tasks(|| search.run(is_shrinking).0.is_err());
    let (has_failed, totals) = (fails(false), TOTALS.take());
    while has_failed && may_shrink() && fails(true) {}
    let check = search.failed_check();
    (
        totals,
        search.report("").map(|report| Failure { check, report }),
    )
}
