//! Searches one scope. The search is breadth first, so the first violation needs the fewest
//! choices. It remembers a 64-bit hash of each state in which there is a choice, so the chance
//! that a whole search skips one is below one in a million.
//!
//! It does not use `stateright`, which expects properties as predicates, while this cluster reports
//! a violation by panicking.

use super::super::RareRule;
use super::moves::{Move, State};
use super::scopes::{Extent, Scope};
use std::collections::{BTreeSet, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::string::String;
use std::vec::Vec;

#[derive(Default)]
pub(super) struct Report {
    /// States in which only one event can follow are not counted.
    pub(super) states: usize,
    pub(super) executed: BTreeSet<RareRule>,
    pub(super) has_reached_goal: bool,
    pub(super) stop: Option<Stop>,
}

/// Why a search did not finish.
pub(super) enum Stop {
    /// It reached the bound among the runs with this many stalls.
    CutShort {
        stalls: u8,
    },
    Violation {
        script: Vec<Move>,
        what: String,
    },
}

pub(super) fn search(scope: &Scope) -> Report {
    let mut report = Report::default();
    let Extent::Bounded { states_max } = scope.extent else {
        report.stop = visit(scope, usize::MAX, &mut report).err();
        return report;
    };
    // Runs with a stall are many times as numerous, and would use up a common bound.
    for (stalls, states_max) in (0..).zip(states_max) {
        let mut scope = scope.clone();
        scope.budget.delays = Some(stalls);
        match visit(&scope, states_max, &mut report) {
            Ok(()) => {}
            Err(stop @ Stop::CutShort { .. }) => report.stop = report.stop.or(Some(stop)),
            Err(stop @ Stop::Violation { .. }) => {
                report.stop = Some(stop);
                break;
            }
        }
    }
    report
}

fn visit(scope: &Scope, states_max: usize, report: &mut Report) -> Result<(), Stop> {
    let start = catching(|| State::new(scope)).map_err(|what| Stop::Violation {
        script: Vec::new(),
        what,
    })?;
    let mut seen = BTreeSet::from([start.fingerprint()]);
    // How each state was first reached: the entry of the state before it, and the move.
    let mut trail: Vec<(Option<usize>, Move)> = Vec::new();
    let mut queue = VecDeque::from([(start, None::<usize>)]);
    report.states += 1;
    while let Some((state, entry)) = queue.pop_front() {
        for step in state.moves() {
            let next = catching(|| state.after(step, &mut Vec::new())).map_err(|what| {
                let earlier = core::iter::successors(entry, |at| trail[*at].0);
                let mut choices: Vec<Move> = earlier.map(|at| trail[at].1).collect();
                choices.reverse();
                choices.push(step);
                let script = with_forced_moves(scope, &choices);
                Stop::Violation { script, what }
            })?;
            report.executed.extend(&next.world.executed);
            if !seen.insert(next.fingerprint()) {
                continue;
            }
            if seen.len() > states_max {
                let stalls = scope.budget.delays.unwrap_or_default();
                return Err(Stop::CutShort { stalls });
            }
            report.states += 1;
            if let Extent::Whole { goal } = scope.extent {
                report.has_reached_goal |= goal(&next.world);
            }
            // Keeping to the fixed order is no choice, so it does not make a run any deeper.
            if matches!(step, Move::Run(_)) && scope.budget.delays.is_some() {
                queue.push_front((next, Some(trail.len())));
            } else {
                queue.push_back((next, Some(trail.len())));
            }
            trail.push((entry, step));
        }
    }
    Ok(())
}

/// All moves of a run that ends in a violation.
fn with_forced_moves(scope: &Scope, choices: &[Move]) -> Vec<Move> {
    let mut script = Vec::new();
    let after = |state: State, step: &Move| state.after(*step, &mut script);
    let outcome = catching(|| choices.iter().fold(State::new(scope), after));
    assert!(outcome.is_err(), "a violation repeats itself");
    script
}

/// The cluster and the protocol report a violation by panicking.
fn catching(step: impl FnOnce() -> State) -> Result<State, String> {
    catch_unwind(AssertUnwindSafe(step)).map_err(|panic| {
        let what = panic.downcast_ref::<String>().map(String::as_str);
        let what = what.or_else(|| panic.downcast_ref::<&str>().copied());
        what.unwrap_or("a panic").into()
    })
}
