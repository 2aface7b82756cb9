//! The steps that a server takes in the lease, for a simulator to check. Not a stable API.

use super::{ActivityTable, Terms};
use alloc::vec::Vec;
use zk_types::{Epoch, ServerId, SessionId};

/// Timeouts are in milliseconds, and a `u64` is a report's tag.
#[derive(Clone, Debug)]
pub enum Step {
    /// This server has asked for a new global session.
    Created(SessionId),
    Reported(u64, Vec<SessionId>),
    Confirmed(u64, Terms),
    Abandoned,
    /// What the last confirmation or abandonment left to report again.
    Lost(Vec<SessionId>),
    TableReceived(ActivityTable),
    ChangesReceived(ActivityTable),
    TableDropped,
    Closed(SessionId),
    TermBegan(Epoch, Vec<(SessionId, i32)>),
    Leader(LeaderStep),
    TermEnded,
}

#[derive(Clone, Debug)]
pub enum LeaderStep {
    Started(SessionId, i32, ServerId),
    Renewed(SessionId, ServerId),
    Raised(SessionId, i32),
    Closing(SessionId),
    /// With whether the server has clients.
    Report(ServerId, u64, bool),
    /// With whether the leader took this table to complete a quorum.
    Table(ServerId, ActivityTable, bool),
    RoundBegan(ActivityTable),
    RoundEnded(Vec<(ServerId, u64)>, Option<Terms>),
    Expired(Vec<SessionId>),
}

/// Records nothing while it is `None`.
#[derive(Clone, Debug, Default)]
pub struct Journal(pub Option<Vec<Step>>);

impl Journal {
    #[inline]
    pub fn add(&mut self, step: impl FnOnce() -> Step) {
        if let Some(steps) = &mut self.0 {
            steps.push(step());
        }
    }

    #[inline]
    pub fn lead(&mut self, step: impl FnOnce() -> LeaderStep) {
        self.add(|| Step::Leader(step()));
    }
}
