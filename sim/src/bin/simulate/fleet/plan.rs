//! Decides which run a search starts next: a new seed or, with `--near`, a variant of a run that
//! reached the probe. The order depends on neither a clock nor the number of threads.

use super::parents::{Outcome, Parents};
use super::probes::Reached;
use sim::{Options, Report};
use std::collections::{BTreeMap, VecDeque};

/// A result counts only this many runs later, so that it does not matter which thread finishes
/// first. An aimed search therefore keeps at most this many threads busy.
const DELAY: usize = 32;
/// The least share of new seeds, which find other ways to the probe.
const NEW_PERCENT_MIN: u64 = 20;
/// Their share if they nearly all reach it, when variants would mostly cost variety.
const NEW_PERCENT_MAX: u64 = 75;

pub(super) struct Plan {
    schedule: Box<dyn Iterator<Item = Options> + Send>,
    probe: Option<String>,
    parents: Parents,
    /// The runs whose results do not count yet, oldest first.
    started: VecDeque<Options>,
    /// Those of their results that are known, by [`number`].
    results: BTreeMap<u64, Outcome>,
    new_seeds: u64,
    new_seeds_that_reached: u64,
    /// A new seed is due for every 100.
    credit: u64,
}

/// A run's place in its search: the one seed that no earlier run has used.
pub(super) fn number(run: &Options) -> u64 {
    run.variant.noise.unwrap_or(run.seed)
}

impl Plan {
    pub(super) fn new(
        schedule: impl Iterator<Item = Options> + Send + 'static,
        probe: Option<String>,
    ) -> Self {
        Plan {
            schedule: Box::new(schedule),
            probe,
            parents: Parents::default(),
            started: VecDeque::new(),
            results: BTreeMap::new(),
            new_seeds: 0,
            new_seeds_that_reached: 0,
            credit: 0,
        }
    }

    /// Whether the next run depends on one that has not finished.
    pub(super) fn awaits_result(&self) -> bool {
        self.started.len() == DELAY && !self.results.contains_key(&number(&self.started[0]))
    }

    /// # Panics
    /// While the plan [awaits a result](Plan::awaits_result).
    pub(super) fn next_run(&mut self) -> Option<Options> {
        let new = self.schedule.next()?;
        if self.probe.is_none() {
            return Some(new);
        }
        if self.started.len() == DELAY {
            self.learn_from_oldest();
        }
        let percent = self.new_seeds_that_reached * 100 / self.new_seeds.max(1);
        self.credit += percent.clamp(NEW_PERCENT_MIN, NEW_PERCENT_MAX);
        let run = if self.credit >= 100 {
            self.credit -= 100;
            new
        } else {
            self.parents.variant(new.seed).unwrap_or(new)
        };
        self.started.push_back(run.clone());
        Some(run)
    }

    pub(super) fn note(&mut self, report: &Report, reached: &Reached) {
        if let Some(probe) = &self.probe {
            let result = Outcome {
                // The variants of a failed or void run would mostly end as it did.
                is_hit: reached.contains(probe.as_str()) && report.passed(),
                events: report.events,
            };
            self.results.insert(number(&report.options()), result);
        }
    }

    fn learn_from_oldest(&mut self) {
        let run = self.started.pop_front().expect("runs have started");
        let result = self.results.remove(&number(&run));
        let result = result.expect("the caller waits for this result");
        if run.variant.is_plain() {
            self.new_seeds += 1;
            self.new_seeds_that_reached += u64::from(result.is_hit);
        }
        self.parents.learn(&run, result);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schedule::{Schedule, Weight};
    use sim::{Profile, Verdict};

    /// The runs of a search whose results arrive in batches, the last one first.
    fn search(batch: usize, reaches: fn(&Options) -> bool) -> Vec<Options> {
        let schedule = Schedule::new(&Profile::FLEET.map(Weight::of), 0).take(1_200);
        let mut plan = Plan::new(schedule, Some("rare".to_owned()));
        let mut runs = Vec::new();
        while let Some(run) = plan.next_run() {
            runs.push(run);
            assert!(runs.len() <= 12_000, "the plan outlasts its schedule");
            if runs.len() % batch == 0 {
                for run in runs.iter().rev().take(batch) {
                    let mut report = Report::of_harness(run, "");
                    report.verdict = Verdict::Pass;
                    plan.note(
                        &report,
                        &reaches(run).then_some("rare").into_iter().collect(),
                    );
                }
            }
        }
        runs
    }

    fn is_rare(run: &Options) -> bool {
        run.settings_seed() % 100 == 7
    }

    #[test]
    fn the_order_of_results_does_not_change_the_runs() {
        let runs = search(1, is_rare);
        assert_eq!(runs, search(DELAY, is_rare));
        assert!(runs.iter().map(number).eq(0..1_200));
    }

    #[test]
    fn most_runs_are_variants_unless_new_seeds_reach_the_probe_anyway() {
        let variants = |reaches| {
            let runs = search(1, reaches);
            runs.iter().filter(|run| !run.variant.is_plain()).count()
        };
        assert!(variants(is_rare) > 800);
        assert!((200..400).contains(&variants(|_| true)));
        assert_eq!(variants(|_| false), 0);
    }
}
