//! One recorded call, as plain data.

use sim_environment::Micros;
use std::fmt::Debug;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

/// A call that [`History::record`](super::History::record) has recorded.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Call<O, R> {
    /// The operation that was passed to `record`.
    pub operation: O,
    /// The caller's machine, as reports number it; `None` outside a simulated task.
    pub client: Option<usize>,
    /// What became of the call.
    pub outcome: Outcome<R>,
    /// The simulated time of its start; `None` outside a simulated task.
    pub started_at: Option<Duration>,
    /// The simulated time of its return; `None` also if it has not returned.
    pub returned_at: Option<Duration>,
    /// The name of `client` in reports.
    pub(super) caller: Option<Arc<str>>,
    /// The simulated times of its start and its return, also outside a task.
    pub(super) time: RangeInclusive<Micros>,
    /// How many calls started earlier.
    pub(super) number: usize,
    /// The calls from this number on started after it returned.
    pub(super) next_call: Option<usize>,
}

/// What became of a [`Call`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome<R> {
    /// It took effect once, between its start and its return, and gave this reply.
    Ok(R),
    /// It returned an error, and had no effect.
    Failed,
    /// It may take effect once, at any time after its start and even after its return, or never.
    Unknown,
}

impl<O, R> Call<O, R> {
    /// Whether this call returned, with any outcome, before another call of the same history began.
    /// The times cannot always tell, because computing takes no simulated time.
    pub fn returned_before(&self, other: &Self) -> bool {
        self.next_call.is_some_and(|next| next <= other.number)
    }

    pub(super) fn reply(&self) -> Option<&R> {
        match &self.outcome {
            Outcome::Ok(reply) => Some(reply),
            Outcome::Failed | Outcome::Unknown => None,
        }
    }

    /// Whether it certainly took effect before the other call.
    pub(super) fn precedes(&self, other: &Self) -> bool {
        self.reply().is_some() && self.returned_before(other)
    }

    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.number != other.number && !self.precedes(other) && !other.precedes(self)
    }

    /// Looks like a row of the simulation's report, so that the call's requests are easy to find
    /// there.
    pub(super) fn row(&self) -> String
    where
        O: Debug,
        R: Debug,
    {
        let origin = match self.caller.as_ref().zip(self.started_at) {
            Some((caller, time)) => format!("{:>8.3} s  {caller}", time.as_secs_f64()),
            None => format!("call {}", self.number),
        };
        let reply = match (self.reply(), self.returned_at) {
            (None, _) => "outcome unknown".to_owned(),
            (Some(reply), None) => format!("{reply:?}"),
            (Some(reply), Some(time)) => format!("{reply:?} (at {:.3} s)", time.as_secs_f64()),
        };
        format!("{origin}: {:?} -> {reply}", self.operation)
    }
}
