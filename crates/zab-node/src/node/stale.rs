//! Decides whether a node may show its state without a leader.

use super::{Node, StateMachine};
use zk_types::{Standing, Zxid};

impl<M: StateMachine> Node<M> {
    /// This node's state and its position, as [`Node::state`] and [`Node::applied`], also without
    /// a leader. It holds committed commands only, and may be arbitrarily old.
    ///
    /// Returns `None` if the node has stopped, or if its state could be empty or partial for lack
    /// of data: the node is new, has lost files or has set them aside, and has yet to catch up with
    /// a leader. While a node receives a snapshot, it keeps its previous state. It also returns
    /// `None` while the node [is contradicted](Node::is_contradicted).
    ///
    /// **A restart can take the state back.** Without a leader, a node replays its log only as far
    /// as it has stored that it is committed. A crash within a tick of the last record leaves out
    /// at least that record. If that leaves out all commands, this returns `None`.
    pub fn stale_state(&self) -> Option<(&M, Zxid)> {
        let is_complete = self
            .complete_at
            .is_some_and(|at| at <= self.store.applied());
        (is_complete && !self.is_stopped && !self.is_contradicted())
            .then(|| (self.state(), self.applied()))
    }

    /// Call this after the replay at a start.
    pub(super) fn judge_recovered_state(&mut self, logs_commands: bool) {
        // Any other node may have stopped in the middle of its first catch-up.
        let has_lost_nothing =
            self.zab.summary().standing == Standing::Member && self.store.wal().defect().is_none();
        let lacks_all_commands = logs_commands && self.state.format.is_none();
        if has_lost_nothing && !lacks_all_commands {
            self.complete_at = Some(Zxid::ZERO);
        }
    }

    /// The node begins to serve, so the backlog ends with all that it has missed.
    pub(super) fn on_caught_up(&mut self) {
        self.backlog.on_caught_up();
        if self.complete_at.is_none() {
            self.complete_at = Some(self.backlog.last_zxid().unwrap_or(Zxid::ZERO));
        }
    }
}
