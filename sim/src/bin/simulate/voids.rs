//! Counts the runs that are *void* because they left the fault model.

use serde::{Deserialize, Serialize};
use sim::{Report, Verdict};
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Voids {
    /// All runs, whatever their verdict.
    runs: u64,
    pub(crate) by_reason: BTreeMap<String, u64>,
}

impl Voids {
    pub(crate) fn add(&mut self, report: &Report) {
        self.runs += 1;
        if let (Verdict::Void, Some(reason)) = (report.verdict, report.void_reason) {
            *self.by_reason.entry(reason.to_owned()).or_default() += 1;
        }
    }

    pub(crate) fn merge(&mut self, other: &Voids) {
        self.runs += other.runs;
        for (reason, runs) in &other.by_reason {
            *self.by_reason.entry(reason.clone()).or_default() += runs;
        }
    }

    /// The first line of a summary, up to its details.
    pub(crate) fn verdict(&self, failed: u64) -> String {
        let runs = self.runs;
        match (failed, self.count()) {
            (0, 0) => format!("Passed: all {runs} runs"),
            (0, void) => format!("Passed: {} of {runs} runs", runs - void),
            (failed, _) => format!("FAILED: {failed} of {runs} runs"),
        }
    }

    pub(crate) fn count(&self) -> u64 {
        self.by_reason.values().sum()
    }

    pub(crate) fn percent(&self) -> f64 {
        100.0 * self.count() as f64 / self.runs.max(1) as f64
    }

    /// The share and its reasons; empty if no run is void.
    pub(crate) fn text(&self) -> String {
        if self.by_reason.is_empty() {
            return String::new();
        }
        let mut lines = vec![format!(
            "Void: {} of {} runs ({:.1} %) left the fault model:\n",
            self.count(),
            self.runs,
            self.percent()
        )];
        for (reason, runs) in &self.by_reason {
            lines.push(format!("  {runs} because {reason}\n"));
        }
        lines.concat()
    }
}
