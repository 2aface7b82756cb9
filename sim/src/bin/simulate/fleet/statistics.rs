//! The statistics of one invocation of `simulate fleet`. They are neither saved nor merged.

use super::probes::{Aim, Reached};
use crate::totals::Totals;
use sim::Report;
use std::collections::BTreeMap;
use std::time::Duration;

/// The length of an interval of [`Statistics::pace`].
pub(super) const PACE_SECONDS: u64 = 6;

#[derive(Default)]
pub(super) struct Statistics {
    pub(super) totals: Totals,
    pub(super) aim: Option<Aim>,
    pub(super) counters: BTreeMap<&'static str, Counter>,
    /// The number of runs that ended in each tenth of a minute.
    pub(super) pace: Vec<u64>,
    pub(super) elapsed: Duration,
}

/// How often something occurred, and in how many runs.
#[derive(Clone, Copy, Default)]
pub(super) struct Counter {
    pub(super) times: u64,
    pub(super) runs: u64,
}

impl Statistics {
    pub(super) fn add(&mut self, report: &Report, reached: &Reached) {
        self.totals.add(report);
        if let Some(aim) = &mut self.aim {
            aim.add(report, reached);
        }
        for (name, times) in &report.faults {
            let counter = self.counters.entry(name).or_default();
            counter.times += times;
            counter.runs += u64::from(*times > 0);
        }
        let tenth = usize::try_from(self.elapsed.as_secs() / PACE_SECONDS)
            .expect("no search takes that long");
        if self.pace.len() <= tenth {
            self.pace.resize(tenth + 1, 0);
        }
        self.pace[tenth] += 1;
    }
}
