//! The statistics of one invocation of `simulate fleet`, a timed search of many seeds.

use super::probes::{Aim, Probes};
use super::rules::never_checked;
use crate::totals::{Totals, wrapped};
use serde::Serialize;
use sim::{Profile, Report, Verdict};
use std::collections::BTreeMap;
use std::time::Duration;

/// Enough runs to check even the rarest rule several times. A time would depend on the build.
const LONG_SEARCH_RUNS: u64 = 20_000;

/// The share of void runs above which a search of all profiles fails. Single profiles have more.
pub(super) const VOID_PERCENT_MAX: f64 = 2.0;
/// In fewer runs, chance alone could exceed that share.
const VOID_SAMPLE_MIN: u64 = 2_000;

#[derive(Default)]
pub(super) struct Statistics {
    pub(super) totals: Totals,
    pub(super) profiles: BTreeMap<Profile, Usage>,
    pub(super) probes: Probes,
    pub(super) counters: BTreeMap<&'static str, Counter>,
    /// The number of runs that ended in each tenth of a minute.
    pub(super) pace: Vec<u64>,
}

#[derive(Default, Serialize)]
pub(super) struct Usage {
    runs: u64,
    failed: u64,
    void: u64,
    cpu_ms: f64,
}

/// How often something occurred, and in how many runs.
#[derive(Clone, Copy, Default)]
pub(super) struct Counter {
    pub(super) times: u64,
    pub(super) runs: u64,
}

impl Statistics {
    pub(super) fn add(&mut self, report: &Report, cpu_ms: f64, elapsed: Duration) {
        self.totals.add(report);
        let usage = self.profiles.entry(report.profile).or_default();
        usage.runs += 1;
        usage.failed += u64::from(report.failed());
        usage.void += u64::from(report.verdict == Verdict::Void);
        usage.cpu_ms += cpu_ms;
        for (name, times) in &report.faults {
            let counter = self.counters.entry(name).or_default();
            counter.times += times;
            counter.runs += u64::from(*times > 0);
        }
        let tenth = usize::try_from(elapsed.as_secs() / 6).expect("no search takes that long");
        if self.pace.len() <= tenth {
            self.pace.resize(tenth + 1, 0);
        }
        self.pace[tenth] += 1;
    }

    pub(super) fn runs(&self) -> u64 {
        self.profiles.values().map(|usage| usage.runs).sum()
    }

    pub(super) fn cpu_ms(&self) -> f64 {
        self.profiles.values().map(|usage| usage.cpu_ms).sum()
    }

    /// Whether the search fails even if no run does.
    pub(super) fn is_inconclusive(&self) -> bool {
        self.misses_rules() || self.has_too_many_voids() || self.misses_probe()
    }

    pub(super) fn misses_probe(&self) -> bool {
        self.probes.aim.as_ref().is_some_and(Aim::is_missed)
    }

    /// Whether the search was long enough to check every rule, and did not.
    pub(super) fn misses_rules(&self) -> bool {
        self.runs() >= LONG_SEARCH_RUNS
            && self.probes.aim.is_none()
            && self.profiles.len() == Profile::FLEET.len()
            && !never_checked(&self.totals.rules).is_empty()
    }

    pub(super) fn has_too_many_voids(&self) -> bool {
        self.runs() >= VOID_SAMPLE_MIN
            && self.probes.aim.is_none()
            && self.profiles.len() > 1
            && self.totals.voids.percent() > VOID_PERCENT_MAX
    }

    pub(super) fn void_limit_text(&self) -> String {
        if self.has_too_many_voids() {
            format!("FAILED: more than {VOID_PERCENT_MAX} % of the runs were void.\n")
        } else {
            String::new()
        }
    }

    pub(super) fn never_checked_text(&self) -> String {
        let rules = never_checked(&self.totals.rules).join(", ");
        if rules.is_empty() {
            "Every rule was checked.\n".to_owned()
        } else if self.misses_rules() {
            wrapped("FAILED: a long search never checked ", &rules)
        } else {
            wrapped("Not checked in this search: ", &rules)
        }
    }

    pub(super) fn profile_table(&self) -> String {
        let mut lines = vec![format!(
            "{:<10} {:>9} {:>6} {:>6} {:>12}\n",
            "Profile", "runs", "failed", "void", "CPU seconds"
        )];
        for (profile, usage) in &self.profiles {
            let seconds = usage.cpu_ms / 1_000.0;
            lines.push(format!(
                "{:<10} {:>9} {:>6} {:>6} {seconds:>12.1}\n",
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
        let mut statistics = Statistics::default();
        for (profile, verdict) in [
            (Profile::Lite, Verdict::Pass),
            (Profile::Hostile, Verdict::Safety),
        ] {
            let mut report = Report::of_harness(&untraced(0, profile), "");
            report.verdict = verdict;
            statistics.add(&report, 1.0, Duration::ZERO);
        }
        assert_eq!(statistics.profiles[&Profile::Lite].failed, 0);
        assert_eq!(statistics.profiles[&Profile::Hostile].failed, 1);
    }

    #[test]
    fn only_a_long_search_of_all_profiles_fails_for_unchecked_rules() {
        let search = |profiles: &[Profile], runs| {
            let mut statistics = Statistics::default();
            for profile in profiles {
                let report = Report::of_harness(&untraced(0, *profile), "");
                statistics.add(&report, 1.0, Duration::ZERO);
                statistics.profiles.entry(*profile).or_default().runs = runs;
            }
            statistics
        };
        assert!(!search(&Profile::FLEET, 1).misses_rules());
        assert!(!search(&[Profile::Lite], LONG_SEARCH_RUNS).misses_rules());
        let text = search(&Profile::FLEET, LONG_SEARCH_RUNS).never_checked_text();
        assert!(text.starts_with("FAILED") && text.contains("S21"), "{text}");
    }

    #[test]
    fn only_a_long_search_of_mixed_profiles_fails_for_void_runs() {
        let search = |profiles: &[Profile], runs: u64, void: u64| {
            let mut statistics = Statistics::default();
            for (seed, profile) in (0..runs).zip(profiles.iter().cycle()) {
                let mut report = Report::of_harness(&untraced(seed, *profile), "");
                (report.verdict, report.void_reason) = if seed < void {
                    (Verdict::Void, Some("a disk lied"))
                } else {
                    (Verdict::Pass, None)
                };
                statistics.add(&report, 1.0, Duration::ZERO);
            }
            statistics
        };
        assert!(!search(&Profile::FLEET, VOID_SAMPLE_MIN, 1).has_too_many_voids());
        assert!(!search(&Profile::FLEET, 100, 100).has_too_many_voids());
        assert!(!search(&[Profile::Beyond], VOID_SAMPLE_MIN, 100).has_too_many_voids());
        let statistics = search(&Profile::FLEET, VOID_SAMPLE_MIN, 100);
        assert!(statistics.void_limit_text().starts_with("FAILED"));
        let text = statistics.totals.headline("seeds", 1.0);
        assert!(text.starts_with("Passed: 1900 of 2000 runs"), "{text}");
        assert!(text.contains("100 because a disk lied"), "{text}");
    }
}
