//! Counts the runs that reach each probe: a `probe!` or `mutant!` in the sources.

use crate::totals::wrapped;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sim::Report;
use std::collections::{BTreeMap, BTreeSet};

/// How many of the least reached probes are listed.
const LEAST_MAX: usize = 15;

/// The probes that one run reached.
pub(super) type Reached = BTreeSet<&'static str>;

/// The number of runs by probe. Probes that no run has reached are listed too, if they are known.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Probes(BTreeMap<String, u64>);

impl Probes {
    pub(super) fn add_those_in_sources(&mut self) -> Result<(), String> {
        // Other builds cannot tell what they reach.
        if cfg!(mutants) {
            for name in xtask::probes::in_sources()?.into_keys() {
                self.0.entry(name).or_default();
            }
        }
        Ok(())
    }

    pub(super) fn add(&mut self, reached: &Reached) {
        for name in reached {
            *self.0.entry((*name).to_owned()).or_default() += 1;
        }
    }

    pub(super) fn merge(&mut self, other: &Probes) {
        for (name, runs) in &other.0 {
            *self.0.entry(name.clone()).or_default() += runs;
        }
    }

    fn reached(&self) -> BTreeMap<&str, u64> {
        let reached = self.0.iter().filter(|(_, runs)| **runs > 0);
        reached.map(|(name, runs)| (&**name, *runs)).collect()
    }

    fn least(&self) -> Vec<(&str, u64)> {
        let mut least = Vec::from_iter(self.reached());
        least.sort_by_key(|(_, runs)| *runs);
        least.truncate(LEAST_MAX);
        least
    }

    fn never(&self) -> Vec<&str> {
        let never = self.0.iter().filter(|(_, runs)| **runs == 0);
        never.map(|(name, _)| &**name).collect()
    }

    pub(super) fn text(&self) -> String {
        let mut lines = vec![format!("{:<56} {:>7}\n", "Probes reached least", "runs")];
        for (name, runs) in self.least() {
            lines.push(format!("{name:<56} {runs:>7}\n"));
        }
        let never = self.never();
        if !never.is_empty() {
            lines.push(wrapped("Probes never reached: ", &never.join(", ")));
        }
        lines.concat()
    }

    pub(super) fn json(&self) -> Value {
        let least = Vec::from_iter(self.least().into_iter().map(|(name, _)| name));
        json!({"runs": self.reached(), "least_reached": least, "never_reached": self.never()})
    }
}

/// How often a search with `--near` reached its probe.
#[derive(Default, Serialize)]
pub(super) struct Aim {
    probe: String,
    #[serde(flatten)]
    all: Share,
    new_seeds: Share,
    same_settings: Share,
    same_script: Share,
}

#[derive(Default, Serialize)]
struct Share {
    runs: u64,
    reached: u64,
}

impl Aim {
    pub(super) fn new(probe: String) -> Self {
        Aim {
            probe,
            ..Aim::default()
        }
    }

    pub(super) fn add(&mut self, report: &Report, reached: &Reached) {
        let kind = match (report.variant.settings, report.variant.noise) {
            (None, None) => &mut self.new_seeds,
            (Some(_), None) => &mut self.same_settings,
            (_, Some(_)) => &mut self.same_script,
        };
        for share in [kind, &mut self.all] {
            share.runs += 1;
            share.reached += u64::from(reached.contains(self.probe.as_str()));
        }
    }

    pub(super) fn is_missed(&self) -> bool {
        self.all.reached == 0
    }

    pub(super) fn text(&self) -> String {
        let probe = &self.probe;
        if self.is_missed() {
            return format!(
                "FAILED: none of {} runs reached {probe}. Search for longer, or aim at a probe on the way to it.\n",
                self.all.runs
            );
        }
        let [all, new, settings, script] = [
            &self.all,
            &self.new_seeds,
            &self.same_settings,
            &self.same_script,
        ]
        .map(|share| format!("{} of {}", share.reached, share.runs));
        format!(
            "{all} runs reached {probe}:\n  \
             {new} new seeds, {settings} with the same settings, {script} with the same script\n"
        )
    }
}
