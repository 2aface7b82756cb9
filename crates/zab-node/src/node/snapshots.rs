//! Takes snapshots in steps, each of which a leader announces to its followers.
//!
//! A step can take longer than `failover_timeout`. Without the announcement:
//!
//! 1. A node that lags needs a snapshot, so the leader takes one, pauses, and is replaced.
//! 2. The node asks the new leader, which has no recent snapshot either, and does the same.
//!
//! With it, the followers wait for `peer_timeout` until the snapshot is durable. Outputs leave only
//! after a batch, so one batch announces a step and the next one takes it.

use super::{Activity, Node, StateMachine};
use zab_core::io::Input as ZabInput;
use zk_types::mutant;

#[derive(Default)]
pub(super) struct Steps {
    /// Whether the store has a step to take.
    pub(super) is_due: bool,
    /// Whether the last batch has announced it.
    is_announced: bool,
    /// The last [`ZabInput::PauseExpected`].
    is_pause_expected: bool,
}

impl<M: StateMachine> Node<M> {
    /// Takes the step that the last batch has announced. Returns whether there was one.
    pub(super) fn take_announced_snapshot_step(&mut self) -> bool {
        let is_ready = core::mem::take(&mut self.snapshot_steps.is_announced)
            && self.store.has_snapshot_step(self.now, &self.state);
        if is_ready {
            self.pauses.activity = Some(Activity::Snapshot);
            self.store.take_snapshot_step(self.now, &mut self.state);
        }
        is_ready
    }

    /// Announces the next step, or the end of the snapshot. `has_stepped` leaves the next batch to
    /// the commands.
    pub(super) fn announce_snapshot_step(&mut self, has_stepped: bool) {
        let mut is_due = !self.is_stopped && self.store.has_snapshot_step(self.now, &self.state);
        if is_due && (self.is_clock_still() || self.is_sole_voter()) {
            self.store.pump_snapshot(self.now, &mut self.state);
            is_due = false;
        }
        self.snapshot_steps.is_announced = is_due && !has_stepped;
        let is_expected = is_due || self.store.is_taking_snapshot();
        mutant!("snapshot-pause-not-announced", return);
        let last = core::mem::replace(&mut self.snapshot_steps.is_pause_expected, is_expected);
        if self.snapshot_steps.is_announced || last != is_expected {
            self.step_zab(ZabInput::PauseExpected { is_expected });
            self.links.flush();
        }
    }
}
