//! Searches for an order of calls that a sequential model explains.
//!
//! This is Wing and Gong's search with Lowe's cache: extend a partial order by any call that may
//! come next, and skip a partial order if an equivalent one was seen. Calls with an unknown outcome
//! are the expensive part, because each may come anywhere after its start. They are tried last.

use super::Call;
use std::collections::{BTreeMap, BTreeSet};

/// The bound of a search. Running the model costs one step, as does comparing two partial orders.
const STEPS_MAX: usize = 10_000_000;
/// The cost of keeping a partial order, so that the bound also limits memory.
const STEPS_PER_ORDER: usize = 50;
/// How many replies the search goes back before it tries one more unknown call in a row. Going
/// depth first, it would try every subset of the unknown calls at each dead end.
const UNKNOWN_PENALTY: usize = 4;

/// Gives the states that an operation can leave, if it has this reply or an unknown one.
pub(super) trait Model<O, R, S> {
    fn step(&self, state: &S, operation: &O, reply: Option<&R>) -> impl IntoIterator<Item = S>;
}

impl<O, R, S, I: IntoIterator<Item = S>, F: Fn(&S, &O, Option<&R>) -> I> Model<O, R, S> for F {
    fn step(&self, state: &S, operation: &O, reply: Option<&R>) -> impl IntoIterator<Item = S> {
        self(state, operation, reply)
    }
}

pub(super) enum Verdict<'a, O, R, S> {
    Linearizable,
    /// The first call that no order explains, and a state in which it was tried.
    Unexplained(&'a Call<O, R>, S),
    /// The first call that was still unexplained at the bound.
    GaveUp(&'a Call<O, R>),
}

pub(super) struct Search<'a, O, R, S> {
    /// The calls with a reply, in the order of their returns.
    answered: Vec<&'a Call<O, R>>,
    /// For each of those, itself and the later ones that overlap it.
    concurrent: Vec<Vec<usize>>,
    /// The other calls in the order of their starts, each with the previous one that has an equal
    /// operation.
    unknown: Vec<(&'a Call<O, R>, Option<usize>)>,
    /// The sets of unknown calls with which each position was reached.
    seen: BTreeMap<Position<S>, Vec<BTreeSet<usize>>>,
    /// The work to do, in stacks. The lowest key comes first.
    queue: BTreeMap<usize, Vec<(Order<S>, Extension)>>,
    steps: usize,
    first: First,
}

/// Which of the calls that may come next is tried first.
#[derive(Clone, Copy, PartialEq)]
enum First {
    EarliestReturn,
    /// For a state that only grows, such as the highest token. There, a call that comes too early
    /// dooms the lower ones, and the search would try all their subsets before it went back.
    LowestState,
}

/// The answered calls that a partial order contains, and the state that it leaves.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Position<S> {
    first_missing: usize,
    later: BTreeSet<usize>,
    state: S,
}

impl<S> Position<S> {
    fn with(&self, state: S) -> Position<S> {
        Position {
            first_missing: self.first_missing,
            later: self.later.clone(),
            state,
        }
    }
}

struct Order<S> {
    position: Position<S>,
    unknown: BTreeSet<usize>,
    /// How many unknown calls it ends with.
    unknown_in_a_row: usize,
}

#[derive(Clone, Copy)]
enum Extension {
    Answered,
    Unknown,
}

impl<'a, O: PartialEq, R, S: Clone + Ord> Search<'a, O, R, S> {
    pub(super) fn new(calls: impl Iterator<Item = &'a Call<O, R>>) -> Self {
        let (mut answered, unknown): (Vec<_>, Vec<_>) = calls.partition(|it| it.reply().is_some());
        answered.sort_by_key(|call| (call.next_call, call.returned_at));
        let mut concurrent = vec![Vec::new(); answered.len()];
        for (index, call) in answered.iter().enumerate() {
            let first = answered.partition_point(|it| it.precedes(call));
            for list in &mut concurrent[first..=index] {
                list.push(index);
            }
        }
        let unknown = unknown.iter().enumerate().map(|(index, &call)| {
            let mut earlier = unknown[..index].iter();
            (call, earlier.rposition(|it| it.operation == call.operation))
        });
        Search {
            answered,
            concurrent,
            unknown: unknown.collect(),
            seen: BTreeMap::new(),
            queue: BTreeMap::new(),
            steps: 0,
            first: First::EarliestReturn,
        }
    }

    pub(super) fn run(mut self, state: S, model: &impl Model<O, R, S>) -> Verdict<'a, O, R, S> {
        let verdict = self.attempt(state.clone(), model);
        if !matches!(verdict, Verdict::GaveUp(_)) {
            return verdict;
        }
        (self.seen, self.queue, self.steps) = Default::default();
        self.first = First::LowestState;
        self.attempt(state, model)
    }

    fn attempt(&mut self, state: S, model: &impl Model<O, R, S>) -> Verdict<'a, O, R, S> {
        let mut furthest = Position {
            first_missing: 0,
            later: BTreeSet::new(),
            state,
        };
        self.visit(Order {
            position: furthest.clone(),
            unknown: BTreeSet::new(),
            unknown_in_a_row: 0,
        });
        while let Some((order, extension)) = self.pop() {
            if order.position.first_missing == self.answered.len() {
                return Verdict::Linearizable;
            }
            if order.position.first_missing > furthest.first_missing {
                furthest = order.position.clone();
            }
            if self.steps > STEPS_MAX {
                return Verdict::GaveUp(self.answered[furthest.first_missing]);
            }
            match extension {
                Extension::Answered => {
                    self.append_answered(&order, model);
                    self.push(order, Extension::Unknown);
                }
                Extension::Unknown => self.append_unknown(&order, model),
            }
        }
        Verdict::Unexplained(self.answered[furthest.first_missing], furthest.state)
    }

    fn append_answered(&mut self, order: &Order<S>, model: &impl Model<O, R, S>) {
        let mut candidates = self.concurrent[order.position.first_missing].clone();
        candidates.retain(|it| !order.position.later.contains(it));
        let mut positions = Vec::new();
        for index in candidates.into_iter().rev() {
            self.steps += 1;
            let call = self.answered[index];
            for state in model.step(&order.position.state, &call.operation, call.reply()) {
                let mut position = order.position.with(state);
                position.later.insert(index);
                while position.later.remove(&position.first_missing) {
                    position.first_missing += 1;
                }
                positions.push(position);
            }
        }
        if self.first == First::LowestState {
            positions.sort_by(|one, other| other.state.cmp(&one.state));
        }
        for position in positions {
            self.visit(Order {
                position,
                unknown: order.unknown.clone(),
                unknown_in_a_row: 0,
            });
        }
    }

    fn append_unknown(&mut self, order: &Order<S>, model: &impl Model<O, R, S>) {
        let due = self.answered[order.position.first_missing];
        for index in 0..self.unknown.partition_point(|(it, _)| !due.precedes(it)) {
            let (call, previous) = self.unknown[index];
            // Equal operations are interchangeable once they have started, so use the oldest.
            let is_used = |index| order.unknown.contains(&index);
            if is_used(index) || !previous.is_none_or(is_used) {
                continue;
            }
            self.steps += 1;
            let states = model.step(&order.position.state, &call.operation, None);
            for state in states.into_iter().filter(|it| *it != order.position.state) {
                let mut unknown = order.unknown.clone();
                unknown.insert(index);
                self.visit(Order {
                    position: order.position.with(state),
                    unknown,
                    unknown_in_a_row: order.unknown_in_a_row + 1,
                });
            }
        }
    }

    fn visit(&mut self, order: Order<S>) {
        let seen = self.seen.entry(order.position.clone()).or_default();
        self.steps += seen.len();
        // An unknown call need never take effect, so having used fewer of them rules nothing out.
        if !seen.iter().any(|it| it.is_subset(&order.unknown)) {
            seen.push(order.unknown.clone());
            self.steps += STEPS_PER_ORDER;
            self.push(order, Extension::Answered);
        }
    }

    fn push(&mut self, order: Order<S>, extension: Extension) {
        let mut missing = self.answered.len() - order.position.first_missing;
        if self.first == First::LowestState {
            missing -= order.position.later.len();
        }
        let unknown = order.unknown_in_a_row + usize::from(matches!(extension, Extension::Unknown));
        let stack = self.queue.entry(missing + UNKNOWN_PENALTY * unknown);
        stack.or_default().push((order, extension));
    }

    fn pop(&mut self) -> Option<(Order<S>, Extension)> {
        let mut stack = self.queue.first_entry()?;
        let work = stack.get_mut().pop();
        if stack.get().is_empty() {
            stack.remove();
        }
        work
    }
}
