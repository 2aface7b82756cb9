//! The counts of a search that last when it is resumed, and add up when its shards are merged.

use super::probes::{Probes, Reached};
use super::rules::Rules;
use crate::voids::Voids;
use serde::{Deserialize, Serialize};
use sim::{Profile, Report, Verdict};
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Counts {
    pub(super) profiles: BTreeMap<Profile, Usage>,
    pub(super) voids: Voids,
    pub(super) rules: Rules,
    pub(super) probes: Probes,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Usage {
    runs: u64,
    failed: u64,
    void: u64,
    cpu_ms: f64,
}

impl Counts {
    pub(super) fn add(&mut self, report: &Report, reached: &Reached, cpu_ms: f64) {
        let usage = self.profiles.entry(report.profile).or_default();
        usage.runs += 1;
        usage.failed += u64::from(report.failed());
        usage.void += u64::from(report.verdict == Verdict::Void);
        usage.cpu_ms += cpu_ms;
        self.voids.add(report);
        self.rules.add(&report.rules);
        self.probes.add(reached);
    }

    pub(super) fn merge(&mut self, other: &Counts) {
        for (profile, more) in &other.profiles {
            let usage = self.profiles.entry(*profile).or_default();
            usage.runs += more.runs;
            usage.failed += more.failed;
            usage.void += more.void;
            usage.cpu_ms += more.cpu_ms;
        }
        self.voids.merge(&other.voids);
        self.rules.merge(&other.rules);
        self.probes.merge(&other.probes);
    }

    pub(super) fn runs(&self) -> u64 {
        self.profiles.values().map(|usage| usage.runs).sum()
    }

    pub(super) fn failed(&self) -> u64 {
        self.profiles.values().map(|usage| usage.failed).sum()
    }

    pub(super) fn cpu_ms(&self) -> f64 {
        self.profiles.values().map(|usage| usage.cpu_ms).sum()
    }

    pub(super) fn profile_table(&self) -> String {
        let mut lines = vec![format!(
            "{:<10} {:>9} {:>6} {:>6} {:>12}\n",
            "Profile", "runs", "failed", "void", "CPU seconds"
        )];
        for profile in Profile::FLEET {
            let usage = self.profiles.get(&profile).cloned().unwrap_or_default();
            let seconds = usage.cpu_ms / 1_000.0;
            let note = if usage.runs == 0 { "  never ran" } else { "" };
            lines.push(format!(
                "{:<10} {:>9} {:>6} {:>6} {seconds:>12.1}{note}\n",
                profile.name(),
                usage.runs,
                usage.failed,
                usage.void
            ));
        }
        lines.concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seeds::untraced;

    #[test]
    fn failures_are_counted_for_each_profile() {
        let mut counts = Counts::default();
        for (profile, verdict) in [
            (Profile::Lite, Verdict::Pass),
            (Profile::Hostile, Verdict::Safety),
        ] {
            let mut report = Report::of_harness(&untraced(0, profile), "");
            report.verdict = verdict;
            counts.add(&report, &Reached::new(), 1.0);
        }
        assert_eq!(counts.profiles[&Profile::Lite].failed, 0);
        assert_eq!(counts.profiles[&Profile::Hostile].failed, 1);
    }
}
