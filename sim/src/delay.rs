//! Keeps the scenario files of earlier releases working. A time in such a file may stand for "just
//! after the election", which every added sync moves.

use crate::run_scenario;
use sim_engine::scenario::Outcome;
use sim_script::scenario::Scenario;
use std::fmt;

const DELAYS_MS: [u64; 5] = [1, 2, 4, 8, 16];

/// By how much a line and all later times were delayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Delay {
    line: usize,
    ms: u64,
}

impl fmt::Display for Delay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Delay { line, ms } = self;
        write!(
            f,
            "Line {line} could not run at its time, so it and all later times were delayed by {ms} ms."
        )
    }
}

/// Runs a scenario. If it skips a required `at` line and violates nothing, takes the first delay
/// with which it skips nothing or violates a rule. `scenario` becomes the one that was taken.
pub fn run_with_delay(scenario: &mut Scenario) -> (Outcome, Option<Delay>) {
    let outcome = run_scenario(scenario);
    let is_skipped = |number| outcome.required_skips().any(|it| it.line.number == number);
    let skipped = scenario.timed_lines().filter(|it| is_skipped(it.number));
    if let Some(first) = skipped.min().filter(|_| !outcome.report.failed()) {
        for ms in DELAYS_MS {
            let delayed = scenario.delayed(first, ms * 1_000);
            let outcome = run_scenario(&delayed);
            if outcome.report.failed() || outcome.required_skips().next().is_none() {
                *scenario = delayed;
                let line = first.number;
                return (outcome, Some(Delay { line, ms }));
            }
        }
    }
    (outcome, None)
}
