//! Faults for property tests.

use crate::emptiness::HAS_OTHER_RUNNER;
use proptest::arbitrary::any;
use proptest::collection::{SizeRange, vec};
use proptest::strategy::{NewTree, Strategy, ValueTree};
use proptest::test_runner::TestRunner;
use sim_environment::Fault;
use std::fmt::Debug;

/// The kinds of fault with their weights. Healing is frequent, so that the cluster
/// often has a majority.
const KINDS: [(usize, Kind); 13] = [
    (7, |_, _, _| Fault::Heal),
    (3, |machine, _, _| Fault::Restart(machine)),
    (3, |machine, _, _| Fault::Crash(machine)),
    (3, |machine, _, _| Fault::Isolate(machine)),
    (3, |machine, _, _| Fault::PowerLoss(machine)),
    (1, |machine, _, _| Fault::Pause(machine)),
    (1, |one, other, _| Fault::Partition(one, other)),
    (1, |machine, _, _| Fault::ResetConnections(machine)),
    (1, |machine, _, _| Fault::DiskError(machine)),
    (1, |machine, _, _| Fault::StallDisk(machine)),
    (1, |machine, _, _| Fault::WipeDisk(machine)),
    (1, |machine, _, _| Fault::CorruptDisk(machine)),
    (2, |machine, _, millis| Fault::StepClock(machine, millis)),
];

/// Makes a fault from two machines and the milliseconds of a clock step.
type Kind = fn(usize, usize, i64) -> Fault;

/// A proptest strategy for `count` faults of every kind on `machines` machines. It shrinks to a
/// list from which no fault can be removed, even below `count`. A fault that is needed only as a
/// step of the test becomes [`Fault::Heal`].
///
/// # Panics
/// When `machines` is 0.
pub fn faults(machines: usize, count: impl Into<SizeRange>) -> impl Strategy<Value = Vec<Fault>> {
    assert!(machines > 0, "faults need at least one machine");
    let weighted = KINDS.map(|(weight, kind)| std::iter::repeat_n(kind, weight));
    let kinds: Vec<Kind> = weighted.into_iter().flatten().collect();
    // From a quarter of a second to a year, in either direction.
    let steps = (8..36_u32, any::<bool>())
        .prop_map(|(bits, is_back)| if is_back { -1_i64 << bits } else { 1 << bits });
    let choices = (0..kinds.len(), 0..machines, 0..machines, steps);
    let fault = choices.prop_map(move |(kind, one, other, step)| kinds[kind](one, other, step));
    minimal_lists(vec(fault, count), Some(Fault::Heal))
}

/// The lists of another strategy, which shrink until no element can be removed or replaced with
/// `harmless`.
pub fn minimal_lists<T: Copy + PartialEq + Debug>(
    lists: impl Strategy<Value = Vec<T>>,
    harmless: Option<T>,
) -> impl Strategy<Value = Vec<T>> {
    MinimalLists(lists, harmless)
}

#[derive(Debug)]
struct MinimalLists<S, T>(S, Option<T>);

impl<S: Strategy<Value = Vec<T>>, T: Copy + PartialEq + Debug> Strategy for MinimalLists<S, T> {
    type Tree = Shrinking<T>;
    type Value = Vec<T>;

    fn new_tree(&self, runner: &mut TestRunner) -> NewTree<Self> {
        HAS_OTHER_RUNNER.set(true);
        Ok(Shrinking::new(self.0.new_tree(runner)?.current(), self.1))
    }
}

/// Shrinks a list until no edit keeps the test failing. Proptest's own lists try to remove each
/// element only once, but removing one fault often makes an earlier one unnecessary.
pub(crate) struct Shrinking<T> {
    failing: Vec<T>,
    candidate: Option<Vec<T>>,
    /// What an element that cannot be removed may be replaced with.
    harmless: Option<T>,
    /// The next edit. It goes round, rather than back to the first after each success.
    next: usize,
    /// How many edits of `failing` have been tried.
    tried: usize,
}

impl<T: Copy + PartialEq> Shrinking<T> {
    pub(crate) fn new(failing: Vec<T>, harmless: Option<T>) -> Self {
        Shrinking {
            failing,
            candidate: None,
            harmless,
            next: 0,
            tried: 0,
        }
    }

    /// Moves to the next candidate, if there is one.
    fn advance(&mut self) -> bool {
        let length = self.failing.len();
        let mut edits = Vec::new();
        let mut size = length;
        while size > 0 {
            let starts = (0..length).step_by(size);
            edits.extend(starts.map(|start| (start..length.min(start + size), None)));
            size /= 2;
        }
        let replaceable = |at: &usize| self.harmless.is_some_and(|it| it != self.failing[*at]);
        let replaceable = (0..length).filter(replaceable);
        edits.extend(replaceable.map(|at| (at..at + 1, self.harmless)));
        self.candidate = (self.tried < edits.len()).then(|| {
            let (range, replacement) = edits.swap_remove(self.next % edits.len());
            let mut candidate = self.failing.clone();
            candidate.splice(range, replacement);
            candidate
        });
        self.candidate.is_some()
    }
}

impl<T: Copy + PartialEq + Debug> ValueTree for Shrinking<T> {
    type Value = Vec<T>;

    fn current(&self) -> Vec<T> {
        self.candidate.as_ref().unwrap_or(&self.failing).clone()
    }

    fn simplify(&mut self) -> bool {
        if let Some(candidate) = self.candidate.take() {
            (self.failing, self.tried) = (candidate, 0);
        }
        let has_candidate = self.advance();
        if !has_candidate {
            // If it is asked again, the test's other arguments may have changed.
            self.tried = 0;
        }
        has_candidate
    }

    fn complicate(&mut self) -> bool {
        let had_candidate = self.candidate.is_some();
        if had_candidate {
            self.next += 1;
            self.tried += 1;
            self.advance();
        }
        had_candidate
    }
}
