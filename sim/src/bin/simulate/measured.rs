//! Computing time and fault counters of the runs of one profile.

use sim::Report;
use std::collections::BTreeMap;

/// The runs of one profile.
#[derive(Default)]
pub(crate) struct Measured {
    pub(crate) worlds: u64,
    pub(crate) cpu_ms: f64,
    pub(crate) counters: BTreeMap<&'static str, Counter>,
}

/// Occurrences of a fault, and the number of runs with at least one.
#[derive(Clone, Copy, Default)]
pub(crate) struct Counter {
    pub(crate) times: u64,
    pub(crate) worlds: u64,
}

impl Measured {
    pub(crate) fn add(&mut self, report: &Report, cpu_ms: f64) {
        self.worlds += 1;
        self.cpu_ms += cpu_ms;
        for (name, times) in &report.faults {
            let counter = self.counters.entry(name).or_default();
            counter.times += times;
            counter.worlds += u64::from(*times > 0);
        }
    }

    /// Worlds for each second of computing.
    pub(crate) fn per_second(&self) -> f64 {
        self.worlds as f64 * 1_000.0 / self.cpu_ms.max(0.001)
    }
}
