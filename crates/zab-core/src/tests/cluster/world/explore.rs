//! Model checking: runs the cluster through every order of events within a scope, and checks the
//! same invariants as the random walk. `cargo xtask simulate explore` runs it.
//!
//! The search is breadth first, so the first violation has a shortest script. It remembers a 64-bit
//! hash of each state. `docs/testing.md` says what the scopes cover.

mod moves;
#[cfg(mutants)]
mod mutants;
mod scopes;
mod story;

use self::moves::{Move, State};
use self::scopes::Scope;
use std::collections::{BTreeSet, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::string::String;
use std::vec::Vec;
use std::{env, eprintln, format};

const PROGRESS_STATES: usize = 250_000;

enum Outcome {
    Finished { has_reached_goal: bool },
    Violation { script: Vec<Move>, what: String },
}

/// Returns the number of states visited, and the outcome.
fn search(scope: &Scope) -> (usize, Outcome) {
    let start = match catching(|| State::new(scope)) {
        Ok(start) => start,
        Err(what) => {
            return (
                0,
                Outcome::Violation {
                    script: Vec::new(),
                    what,
                },
            );
        }
    };
    let mut seen = BTreeSet::from([start.fingerprint()]);
    // How each state was first reached: the entry of the state before it, and the move.
    let mut trail: Vec<(Option<usize>, Move)> = Vec::new();
    let mut queue = VecDeque::from([(start, None)]);
    let mut has_reached_goal = false;
    while let Some((state, entry)) = queue.pop_front() {
        has_reached_goal |= (scope.goal)(&state.world);
        for step in state.moves(scope) {
            match catching(|| state.after(step, scope)) {
                Ok(next) if seen.insert(next.fingerprint()) => {
                    queue.push_back((next, Some(trail.len())));
                    trail.push((entry, step));
                    if seen.len().is_multiple_of(PROGRESS_STATES) {
                        eprintln!("  {} states, {} to expand", seen.len(), queue.len());
                    }
                }
                Ok(_) => {}
                Err(what) => {
                    let earlier = core::iter::successors(entry, |at| trail[*at].0);
                    let mut script: Vec<Move> = earlier.map(|at| trail[at].1).collect();
                    script.reverse();
                    script.push(step);
                    return (seen.len(), Outcome::Violation { script, what });
                }
            }
        }
    }
    (seen.len(), Outcome::Finished { has_reached_goal })
}

/// The cluster and the protocol report a violation by panicking.
fn catching(step: impl FnOnce() -> State) -> Result<State, String> {
    catch_unwind(AssertUnwindSafe(step)).map_err(|panic| {
        let what = panic.downcast_ref::<String>().map(String::as_str);
        let what = what.or_else(|| panic.downcast_ref::<&str>().copied());
        what.unwrap_or("a panic").into()
    })
}

/// Searches a scope, and reports on it. Returns whether it has no violation.
fn check(scope: &Scope) -> bool {
    eprintln!("{}: {}\n  {}", scope.name, scope.start, scope.budget);
    let (states, outcome) = search(scope);
    match outcome {
        Outcome::Finished { has_reached_goal } => {
            eprintln!("  finished: {states} states, no violation");
            assert!(has_reached_goal, "{} proves nothing", scope.name);
            true
        }
        Outcome::Violation { script, what } => {
            eprintln!("  not finished: a violation after {states} states");
            eprintln!("{}  violation: {what}", story::tell(scope, &script));
            false
        }
    }
}

/// `cargo xtask simulate explore` sets `ZAB_SCOPE` to a name or to `all`, and `ZAB_MUTANT`.
#[test]
fn no_order_of_events_violates_an_invariant() {
    let Ok(wanted) = env::var("ZAB_SCOPE") else {
        return assert!(scopes::all().iter().filter(|it| it.is_quick).all(check));
    };
    #[cfg(mutants)]
    zk_types::activate_mutant(&env::var("ZAB_MUTANT").unwrap_or_default());
    // A violation is a panic, and its script says more than its location.
    std::panic::set_hook(std::boxed::Box::new(|panic| {
        if panic.location().is_some_and(|at| at.file() == file!()) {
            eprintln!("{}", panic.payload_as_str().unwrap_or_default());
        }
    }));
    let mut scopes = scopes::all();
    let names: Vec<&str> = scopes.iter().map(|scope| scope.name).collect();
    scopes.retain(|it| ["all", it.name].contains(&&*wanted) || wanted == "quick" && it.is_quick);
    let hint = format!("the scopes are: all, quick, {}", names.join(", "));
    assert!(!scopes.is_empty(), "there is no scope `{wanted}`; {hint}");
    assert!(scopes.iter().all(check), "the protocol is not safe");
}
