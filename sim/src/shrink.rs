//! Shrinks a failing run to the parts that make it fail.
//!
//! A smaller run must violate the same rule. Each round removes faults and requests by delta
//! debugging (Zeller and Hildebrandt, 2002), then servers and noise, and resets settings. The
//! rounds end when nothing can be removed.

mod ddmin;
mod knobs;
mod noise;
mod parts;

use crate::run::{run_script, run_script_with_tape};
use sim_engine::report::Report;
use sim_environment::NoiseRules;
use sim_script::options::{Options, Tracing};
use sim_script::scenario::{Scenario, Verdict};
use sim_script::script::Script;

/// The greatest number of rounds, even if the last round still removed parts.
const ROUNDS_MAX: u32 = 4;
/// The events that may be spent on looking for the same failure in other seeds.
const NEIGHBOUR_EVENTS: u64 = 200_000;

/// A failing run that was cut down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shrunk {
    /// The remaining script.
    pub script: Script,
    /// The report of the remaining script.
    pub report: Report,
    /// The size of the original run.
    pub before: Size,
    /// The size of the run now.
    pub after: Size,
    /// How many runs it took.
    pub tries: u64,
}

impl Shrunk {
    /// The remaining script as a regression test, which fails with the bug and passes without it.
    /// `seed` is the seed that failed.
    pub fn scenario(&self, seed: u64) -> Scenario {
        let rule = self.report.rule.clone().unwrap_or_default();
        let (before, after) = (self.before, self.after);
        // The fix changes the course of the run, so an action may no longer be possible.
        let mut script = self.script.clone();
        let ops = script.ops.iter_mut().map(|op| &mut op.line);
        for line in ops.chain(script.faults.iter_mut().map(|it| &mut it.line)) {
            line.is_optional = true;
        }
        Scenario {
            title: vec![
                format!(
                    "Found by {} {seed}, shrunk from {} to {} events.",
                    self.script.profile, before.events, after.events
                ),
                format!("Rule: {rule}."),
            ],
            ..Scenario::of(script)
        }
    }
}

/// The size of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Size {
    /// Operations of clients.
    pub ops: usize,
    /// Faults, and random draws that did not have their default outcome.
    pub deviations: usize,
    /// Events until the rule was broken.
    pub events: u64,
}

/// Shrinks a failing script while `has_time` returns true. `is_fair` must accept every smaller
/// script, for example by checking that it passes without a mutant.
///
/// `None` when the script does not fail.
pub fn shrink(
    script: Script,
    has_time: &mut dyn FnMut() -> bool,
    is_fair: &mut dyn FnMut(&Script) -> bool,
) -> Option<Shrunk> {
    let (report, tape, done) = run_script_with_tape(&script);
    if !report.failed() {
        return None;
    }
    let before = Size {
        ops: done.ops.len(),
        deviations: done.faults.len() + tape.len(),
        events: report.events,
    };
    let mut shrinker = Shrinker {
        signature: signature(&report),
        best: Script {
            ops: done.ops,
            faults: done.faults,
            ..script
        },
        report,
        tries: 1,
        has_time,
        is_fair,
    };
    shrinker.run();
    let (report, tape, done) = run_script_with_tape(&shrinker.best);
    Some(Shrunk {
        before,
        after: Size {
            ops: done.ops.len(),
            deviations: done.faults.len() + tape.len(),
            events: report.events,
        },
        script: shrinker.best,
        report,
        tries: shrinker.tries,
    })
}

/// Two failures count as the same if they have the same verdict and violate the same rule.
fn signature(report: &Report) -> (Verdict, Option<String>) {
    (report.verdict, report.rule.clone())
}

struct Shrinker<'m> {
    signature: (Verdict, Option<String>),
    /// The smallest run so far with the same failure.
    best: Script,
    report: Report,
    tries: u64,
    has_time: &'m mut dyn FnMut() -> bool,
    is_fair: &'m mut dyn FnMut(&Script) -> bool,
}

impl Shrinker<'_> {
    fn run(&mut self) {
        self.drop_tail();
        self.try_without_noise();
        self.run_rounds();
        let (own, report) = (self.best.clone(), self.report.clone());
        if own.noise != NoiseRules::silent() && self.find_silent_neighbour() {
            self.run_rounds();
            // The time may run out before the other seed is as small.
            if self.best.ops.len() + self.best.faults.len() > own.ops.len() + own.faults.len() {
                (self.best, self.report) = (own, report);
            }
        }
    }

    fn run_rounds(&mut self) {
        for _ in 0..ROUNDS_MAX {
            let before = self.best.clone();
            self.shrink_faults();
            self.shrink_ops();
            self.shrink_ensemble();
            self.shrink_noise();
            self.reset_knobs();
            self.simplify();
            self.close_gaps();
            self.drop_tail();
            if self.best == before || !(self.has_time)() {
                break;
            }
        }
    }

    /// Runs the candidate and keeps it as the best script if it violates the same rule. Returns
    /// whether it was kept.
    fn try_script(&mut self, candidate: Script) -> bool {
        candidate == self.best || (self.has_time)() && self.try_anyway(candidate)
    }

    fn try_anyway(&mut self, candidate: Script) -> bool {
        self.tries += 1;
        let report = run_script(&candidate, Tracing::Off);
        let is_same = signature(&report) == self.signature && (self.is_fair)(&candidate);
        if is_same {
            self.best = candidate;
            self.report = report;
        }
        is_same
    }

    fn try_change(&mut self, change: impl FnOnce(&mut Script)) -> bool {
        let mut candidate = self.best.clone();
        change(&mut candidate);
        self.try_script(candidate)
    }

    /// Removes everything after the violation, and ends the faults soon after the last one.
    fn drop_tail(&mut self) {
        let end = self
            .report
            .violated_at
            .unwrap_or(self.report.sim_ms * 1_000)
            + 1_000;
        let mut head = self.best.clone();
        head.ops.retain(|op| op.at <= end);
        head.faults.retain(|injection| injection.at <= end);
        // This one run is worth it even when the time is up.
        if head != self.best {
            self.try_anyway(head);
        }
        let last_op = self.best.ops.last().map_or(0, |op| op.at);
        let last_fault = self.best.faults.last().map_or(0, |injection| injection.at);
        let last = last_op.max(last_fault) + 1_000;
        let tick = self.best.knobs.tick;
        for after in [1_000, tick, tick * 4, tick * 20] {
            if last + after < self.best.knobs.faults_end
                && self.try_change(|script| script.knobs.faults_end = last + after)
            {
                break;
            }
        }
    }

    fn try_without_noise(&mut self) -> bool {
        self.try_change(|script| script.noise = NoiseRules::silent())
    }

    /// Looks for another seed that violates the same rule without noise, which gives a much shorter
    /// scenario.
    fn find_silent_neighbour(&mut self) -> bool {
        let mut events = 0;
        for seed in (self.best.seed..u64::MAX).skip(1) {
            if events > NEIGHBOUR_EVENTS || !(self.has_time)() {
                break;
            }
            let options = Options {
                profile: self.best.profile,
                ..Options::seed(seed)
            };
            let (report, mut script) = crate::run::record(&options);
            self.tries += 1;
            events += report.events.max(100);
            if signature(&report) != self.signature {
                continue;
            }
            script.noise = NoiseRules::silent();
            if self.try_script(script) {
                self.drop_tail();
                return true;
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_that_passes_is_not_shrunk() {
        let (_, script) = crate::run::record(&Options {
            profile: crate::Profile::Lite,
            ..Options::seed(1)
        });
        assert_eq!(shrink(script, &mut || true, &mut |_| true), None);
    }
}
