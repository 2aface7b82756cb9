//! Tells a simulator's report which call a history could not explain.
//!
//! The two do not know each other, but they run on the same thread.

use sim_environment::Micros;
use std::cell::Cell;
use std::ops::RangeInclusive;

/// The call that a failed check has named.
pub struct Suspect {
    /// The caller's machine, if it is a task.
    pub machine: Option<usize>,
    /// From its start to its return.
    pub time: RangeInclusive<Micros>,
}

thread_local! {
    static SUSPECT: Cell<Option<Suspect>> = const { Cell::new(None) };
    static LATEST_TIME: Cell<Micros> = const { Cell::new(0) };
}

/// Call this after simulated time has passed. It dates the calls of a test without tasks.
pub fn note_time(now: Micros) {
    LATEST_TIME.set(now);
    // The test has gone on, so it has caught that failure.
    SUSPECT.set(None);
}

pub(crate) fn latest_time() -> Micros {
    LATEST_TIME.get()
}

pub(crate) fn note_suspect(suspect: Suspect) {
    SUSPECT.set(Some(suspect));
}

pub(super) fn take_suspect() -> Option<Suspect> {
    SUSPECT.take()
}
