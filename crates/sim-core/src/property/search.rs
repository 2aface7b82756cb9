//! The search for the smallest failure of one case, one run at a time.

use super::attempt::{Attempt, RandomFault};
use super::inputs::Test;
use super::tally::Findings;
use crate::strategy::Shrinking;
use proptest::strategy::ValueTree;
use proptest::test_runner::{TestCaseError, TestCaseResult};
use std::fmt::Write as _;

/// A timeline's text from here on goes at the very end of a report.
const CODE_TO_PASTE: &str = "\nTo keep this case";

const BY_CHANCE: &str = "Something other than the seed decides the run, such as a HashMap, a `select!` without \
                         `biased;`, the real time or an earlier case.";

/// How often the smallest case must fail again before it is called minimal. One that fails every
/// second time passes for minimal once in 256 searches, with the repetition of the first failure.
const CONFIRMATIONS: u32 = 7;

pub(super) struct Search<'a> {
    test: Box<dyn Test + 'a>,
    smallest: Option<Attempt>,
    /// The message of the first failure.
    first: String,
    /// Whether two runs of the same case have had different traffic.
    has_varied: bool,
    phase: Phase,
    /// The length of the arguments' text when this pass over them began.
    length: usize,
    /// How many random faults the smallest arguments draw.
    drawn: usize,
}

/// What the next run tries.
enum Phase {
    Repetition,
    Argument(usize),
    Faults(Shrinking<RandomFault>),
    /// Repeats the smallest case this many more times.
    Confirmation(u32),
    Minimal,
    Unrepeatable,
    Inconclusive,
}

impl<'a> Search<'a> {
    pub(super) fn new(test: Box<dyn Test + 'a>) -> Self {
        Search {
            test,
            smallest: None,
            first: String::new(),
            has_varied: false,
            phase: Phase::Repetition,
            length: usize::MAX,
            drawn: 0,
        }
    }

    /// Runs the case, or its next candidate. While shrinking, it fails until there is none.
    pub(super) fn run(&mut self, is_shrinking: bool) -> (TestCaseResult, Findings) {
        let nothing = (Ok(()), Findings::default());
        let schedule = match &self.phase {
            // The case has crashed an earlier process, or has timed out.
            Phase::Repetition if is_shrinking && self.smallest.is_none() => return nothing,
            Phase::Minimal | Phase::Unrepeatable | Phase::Inconclusive => return nothing,
            Phase::Repetition | Phase::Argument(_) => None,
            Phase::Faults(faults) => Some(faults.current()),
            Phase::Confirmation(_) => {
                let scheduled = self.smallest.as_ref().filter(|it| it.is_scheduled);
                scheduled.map(|it| it.random_faults.clone())
            }
        };
        let attempt = Attempt::run(&*self.test, schedule);
        // A smaller case may fail for another reason, such as that nothing was written. Taking it
        // would hide the bug that was found.
        let has_failed = match &self.smallest {
            Some(smallest) => attempt.fails_like(smallest) && !attempt.is_inconclusive,
            None => attempt.has_failed(),
        };
        if has_failed {
            match (&self.smallest, &self.phase) {
                (None, _) => self.first = attempt.headline(),
                (Some(same), Phase::Repetition | Phase::Confirmation(_)) => {
                    self.has_varied |= same.traces != attempt.traces;
                }
                (Some(_), _) => {}
            }
            if attempt.is_inconclusive {
                self.phase = Phase::Inconclusive;
            }
            self.smallest = Some(attempt);
        } else if !is_shrinking {
            return (attempt.result, attempt.findings);
        }
        if is_shrinking {
            self.advance(has_failed);
        }
        let report = self.report("").unwrap_or_default();
        (Err(TestCaseError::fail(report)), Findings::default())
    }

    fn advance(&mut self, mut has_failed: bool) {
        loop {
            self.phase = match &mut self.phase {
                Phase::Repetition if has_failed => Phase::Argument(0),
                Phase::Confirmation(1) if has_failed => Phase::Minimal,
                Phase::Confirmation(left) if has_failed => return *left -= 1,
                Phase::Repetition | Phase::Confirmation(_) => Phase::Unrepeatable,
                Phase::Argument(index) => match self.test.step(*index, has_failed) {
                    Some(true) => return,
                    Some(false) => Phase::Argument(*index + 1),
                    None => self.after_a_pass(),
                },
                Phase::Faults(faults) => {
                    let has_candidate = if has_failed {
                        faults.simplify()
                    } else {
                        faults.complicate()
                    };
                    if has_candidate {
                        return;
                    }
                    return self.phase = self.confirmation();
                }
                Phase::Minimal | Phase::Unrepeatable | Phase::Inconclusive => return,
            };
            has_failed = true;
        }
    }

    /// Once one argument is smaller, a fault that was needed may no longer be. Only lengths are
    /// compared, because a hash set's text differs every time.
    fn after_a_pass(&mut self) -> Phase {
        let smallest = self.smallest.as_ref().expect("the case has failed");
        if smallest.inputs.len() < self.length {
            self.length = smallest.inputs.len();
            return Phase::Argument(0);
        }
        self.drawn = smallest.random_faults.len();
        Phase::Faults(Shrinking::new(smallest.random_faults.clone(), None))
    }

    /// A strategy of the user's own need not end at its last failing value.
    fn confirmation(&self) -> Phase {
        let smallest = self.smallest.as_ref().expect("the case has failed");
        if self.test.describe().len() == smallest.inputs.len() {
            Phase::Confirmation(CONFIRMATIONS)
        } else {
            Phase::Minimal
        }
    }

    pub(super) fn will_shrink(&self) -> bool {
        !matches!(self.phase, Phase::Inconclusive)
    }

    pub(super) fn failed_check(&self) -> Option<String> {
        self.smallest.as_ref()?.failed_check.clone()
    }

    pub(super) fn inputs(&self) -> String {
        let smallest = self.smallest.as_ref().map(|it| it.inputs.clone());
        smallest.unwrap_or_else(|| self.test.describe())
    }

    /// `None` if no run has failed in this process.
    pub(super) fn report(&self, replay: &str) -> Option<String> {
        let smallest = self.smallest.as_ref()?;
        let (inputs, needed) = (&smallest.inputs, smallest.random_faults.len());
        let mut text = smallest.to_string();
        let code = text.split_off(text.rfind(CODE_TO_PASTE).unwrap_or(text.len()));
        if self.first != smallest.headline() {
            let _ = write!(
                text,
                "\nBefore shrinking, the message was: {}\n",
                self.first
            );
        }
        let _ = match (&self.phase, self.drawn) {
            (Phase::Minimal, _) if self.has_varied => write!(
                text,
                "\nInput: {inputs}\nIt failed again, but with other traffic, so it may not be minimal. {BY_CHANCE}"
            ),
            (Phase::Minimal, 0) => write!(text, "\nMinimal failing input: {inputs}"),
            (Phase::Minimal, drawn) => write!(
                text,
                "\nMinimal failing input: {inputs}\nOf the {drawn} faults that run_with_faults drew from the seed, \
                 this run has the {needed} that it needs to fail."
            ),
            (Phase::Unrepeatable, _) => write!(
                text,
                "\nInput: {inputs}\nIt passed when it was run again, or failed elsewhere, so it is not minimal. {BY_CHANCE}"
            ),
            (Phase::Repetition | Phase::Inconclusive, _) => {
                write!(text, "\nInput, not shrunk: {inputs}")
            }
            _ => write!(
                text,
                "\nInput: {inputs}\nShrinking stopped at `max_shrink_iters` or `max_shrink_time`."
            ),
        };
        Some(format!("{text}\n{replay}{code}"))
    }
}
