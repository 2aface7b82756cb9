//! Estimates CPU time, because a state machine has no clock of its own. One *unit* is the time to
//! list one znode, about 40 ns.
//!
//! A *turn* lasts from one [`crate::io::Input::Timeout`] to the next. Each kind of work has a
//! budget per turn, and what does not fit waits until the shell has polled its sockets.
//!
//! - A sliced transaction stays atomic and is one log record. Reads and writes wait for its last
//!   slice; pings do not.
//! - A connection's pipelined writes are limited to one turn's work, about 1,600 operations,
//!   because all later writes wait for them.
//! - A restored persistent watch finds its missed changes through an index, which the first replay
//!   builds.
//! - A server applies its whole backlog at once before a change of role or members, or a snapshot
//!   for a learner. It also ignores the budget while the backlog exceeds the log window.
//! - A leader drops the waiting requests of a learner that disconnects, as if they had been lost in
//!   transit.

/// Decoding and answering a small request, or restoring one watch.
pub(crate) const REQUEST: usize = 8;

/// Checking one znode for a transaction.
pub(crate) const PREPARED_NODE: usize = 16;

/// Applying one change. A creation or deletion makes two.
pub(crate) const CHANGE: usize = 12;

/// Preparing and applying one creation or deletion.
pub(crate) const WRITE: usize = PREPARED_NODE + 2 * CHANGE;

/// Sending an event to one watcher.
pub(crate) const EVENT: usize = 2;

/// One line of the answer to a four-letter word.
pub(crate) const LINE: usize = 8;

/// Copying and sending bytes.
pub(crate) fn of_bytes(bytes: usize) -> usize {
    bytes / 128
}

/// Counts one kind of work against its budget.
#[derive(Clone)]
pub(crate) struct Meter {
    budget: usize,
    spent: usize,
    in_earlier_turns: u64,
}

impl Meter {
    pub(crate) fn new(budget: usize) -> Self {
        Meter {
            budget: budget.max(1),
            spent: 0,
            in_earlier_turns: 0,
        }
    }

    pub(crate) fn budget(&self) -> usize {
        self.budget
    }

    pub(crate) fn spent(&self) -> usize {
        self.spent
    }

    pub(crate) fn total(&self) -> u64 {
        self.in_earlier_turns + self.spent as u64
    }

    pub(crate) fn charge(&mut self, units: usize) {
        self.spent += units;
    }

    pub(crate) fn is_spent(&self) -> bool {
        zk_types::mutant!("turn-budget-ignored", return false);
        self.spent >= self.budget
    }

    /// Whether the next turn should begin now, so that a steady load of small batches never has to
    /// wait.
    pub(crate) fn is_low(&self) -> bool {
        self.spent > self.budget / 2
    }

    pub(crate) fn begin_turn(&mut self) {
        self.in_earlier_turns = self.total();
        self.spent = 0;
    }
}
