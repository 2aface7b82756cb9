//! Each recipe ends, whenever its user leaves it, and leaves no ephemeral znode and no watch.

use super::run::{Fault, LOST_REPLY, Plan, Run};
use super::server::{OWN, RIVAL, event};
use super::*;
use alloc::format;
use client_core::{EventKind, KeeperState};
use core::fmt::Debug;

pub(super) trait Subject: Recipe + Clone + Debug {
    fn leave(&mut self);

    /// Whether leaving includes a wait for other clients.
    fn leaves_with_others(&self) -> bool {
        false
    }
}

macro_rules! subjects {
    ($($recipe:ty: $leave:ident),*) => {
        $(impl Subject for $recipe {
            fn leave(&mut self) {
                <$recipe>::$leave(self);
            }
        })*
    };
}

subjects!(
    Addition: give_up, Cache: close, Consumer: give_back, Contender: release, Gate: give_up,
    Lease: give_back, Presence: leave, Producer: give_up, Transaction: give_up
);

impl Subject for Participant {
    fn leave(&mut self) {
        Participant::leave(self);
    }

    fn leaves_with_others(&self) -> bool {
        matches!(self.attendance(), Attendance::Inside | Attendance::Leaving)
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Way {
    /// The user waits for the end.
    Update,
    /// The user abandons the open requests, which still reach the server.
    Stop,
    WithdrawAndStop,
}

#[derive(Clone, Copy, Debug)]
enum Trouble {
    None,
    Disconnect,
    Expiry,
    /// The fault meets the request after this many others.
    Request(usize, Fault),
}

const REFUSAL: ClientError = ClientError::Server(ErrorCode::QuotaExceeded);
const UNKNOWN: ClientError = ClientError::UnknownCode(-999);

/// Ends copies of the run in its present state, in every way.
pub(super) fn check<R: Subject>(run: &Run<R>) {
    let is_undisturbed = run.plan.faults.is_empty();
    for way in [Way::Update, Way::Stop, Way::WithdrawAndStop] {
        leave(run, way, Trouble::None);
        if is_undisturbed {
            leave(run, way, Trouble::Disconnect);
            leave(run, way, Trouble::Expiry);
            leave(run, way, Trouble::Request(0, LOST_REPLY));
            leave(run, way, Trouble::Request(1, LOST_REPLY));
        }
    }
    for error in [REFUSAL, UNKNOWN] {
        leave(run, Way::Update, Trouble::Request(0, Fault::Forever(error)));
    }
    if is_undisturbed {
        for fault in [Fault::Before(REFUSAL), Fault::After(UNKNOWN)] {
            leave(run, Way::Update, Trouble::Request(0, fault));
            leave(run, Way::Update, Trouble::Request(1, fault));
        }
        ignores_other_requests(run.driver.recipe());
    }
    if run.server.messages.is_empty() {
        ends_by_itself_after_a_refusal(run);
    }
}

fn copy<R: Subject>(run: &Run<R>, trouble: Trouble) -> Run<R> {
    let mut run = run.clone();
    run.plan = Plan::default();
    match trouble {
        Trouble::None => {}
        Trouble::Disconnect => run.disconnect(),
        Trouble::Expiry => run.expire(),
        Trouble::Request(after, fault) => run.plan.faults.push((run.served.len() + after, fault)),
    }
    run
}

fn leave<R: Subject>(before: &Run<R>, way: Way, trouble: Trouble) {
    let mut run = copy(before, trouble);
    if way == Way::WithdrawAndStop {
        run.withdraw();
    }
    match way {
        Way::Update => run.driver.update(R::leave),
        Way::Stop | Way::WithdrawAndStop => run.driver.stop(R::leave),
    }
    run.settle();
    let recipe = before.driver.recipe();
    if recipe.leaves_with_others() {
        run.server.end_session(RIVAL);
        run.settle();
    }
    // No recipe can delete a znode if the server refuses that.
    let may_leave_nodes = match trouble {
        Trouble::Request(_, Fault::Forever(_)) => true,
        Trouble::Request(_, Fault::Before(REFUSAL)) => run.has_failed_clean_up,
        Trouble::None | Trouble::Disconnect | Trouble::Expiry | Trouble::Request(..) => false,
    };
    let (nodes, watches) = (run.server.ephemerals(OWN), run.server.watched());
    assert!(
        run.driver.is_over() && watches.is_empty() && (nodes.is_empty() || may_leave_nodes),
        "{way:?} with {trouble:?} goes on, or leaves {nodes:?} and {watches:?}: {recipe:?}"
    );
}

fn ends_by_itself_after_a_refusal<R: Subject>(before: &Run<R>) {
    // A lease outlives the release of its lock, and a kept node outlives a refused write.
    let Some((_, request)) = before.sent.front() else {
        return;
    };
    let has_faults = !before.plan.faults.is_empty();
    let may_release = crate::retries::cleans_up(request)
        || has_faults && matches!(request, ClientRequest::GetChildren { watch: None, .. });
    if may_release || matches!(request, ClientRequest::SetData { .. }) {
        return;
    }
    let mut run = copy(before, Trouble::Request(0, Fault::Before(REFUSAL)));
    run.settle();
    let recipe = before.driver.recipe();
    assert!(run.driver.is_over(), "it ignores a refusal: {recipe:?}");
    // A refusal can hide what a write with a lost reply has created.
    if !has_faults {
        run.end();
    }
}

fn ignores_other_requests<R: Subject>(recipe: &R) {
    let mut copy = recipe.clone();
    let event = &event(EventKind::NodeDeleted, KeeperState::SyncConnected, "/tree");
    for ask in [Ask(1000), Ask(u64::MAX)] {
        let result = Err(REFUSAL);
        copy.handle(Input::Answer { ask, result });
        copy.handle(Input::Event { ask, event });
        copy.handle(Input::WatchEnded { ask });
    }
    assert_eq!(format!("{copy:?}"), format!("{recipe:?}"));
}
