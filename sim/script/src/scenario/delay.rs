//! Moves the rest of a scenario to a later time.

use super::Scenario;
use sim_environment::Micros;

/// An `at` line. Lines compare in the order in which they are due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TimedLine {
    pub at: Micros,
    pub number: usize,
}

impl Scenario {
    pub fn timed_lines(&self) -> impl Iterator<Item = TimedLine> {
        let ops = self.script.ops.iter().map(|it| (it.at, it.line.number));
        let faults = self.script.faults.iter().map(|it| (it.at, it.line.number));
        ops.chain(faults)
            .map(|(at, number)| TimedLine { at, number })
    }

    /// A copy in which `first` and all later times, including `faults end`, are delayed.
    pub fn delayed(&self, first: TimedLine, delay: Micros) -> Scenario {
        let mut delayed = self.clone();
        let script = &mut delayed.script;
        let ops = script.ops.iter_mut().map(|it| (&mut it.at, it.line.number));
        let faults = script.faults.iter_mut();
        let faults = faults.map(|it| (&mut it.at, it.line.number));
        let end = (&mut script.knobs.faults_end, usize::MAX);
        for (at, number) in ops.chain(faults).chain([end]) {
            if (TimedLine { at: *at, number }) >= first {
                *at = at.saturating_add(delay);
            }
        }
        delayed
    }
}
