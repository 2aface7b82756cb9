//! The steps that a server takes in the lease, for a simulator to check. Not a stable API.

use super::{ActivityTable, Terms};
use alloc::vec::Vec;
use zk_types::{Epoch, ServerId, SessionId};

/// A `tag` identifies one of a server's reports.
#[derive(Clone, Debug)]
pub enum Step {
    /// This server has asked for a new global session.
    Created(SessionId),
    Reported {
        tag: u64,
        sessions: Vec<SessionId>,
    },
    Confirmed {
        tag: u64,
        terms: Terms,
    },
    Abandoned,
    /// What the last confirmation or abandonment left to report again.
    Lost(Vec<SessionId>),
    TableReceived(ActivityTable),
    ChangesReceived(ActivityTable),
    TableDropped,
    Closed(SessionId),
    /// The copy has dropped a session that this server takes for closed.
    Forgotten(SessionId),
    TermBegan {
        epoch: Epoch,
        timeouts_ms: Vec<(SessionId, i32)>,
    },
    Leader(LeaderStep),
    TermEnded,
}

#[derive(Clone, Debug)]
pub enum LeaderStep {
    Started {
        session: SessionId,
        timeout_ms: i32,
        server: ServerId,
    },
    Renewed {
        session: SessionId,
        server: ServerId,
    },
    Raised {
        session: SessionId,
        timeout_ms: i32,
    },
    Closing(SessionId),
    Report {
        server: ServerId,
        tag: u64,
        has_clients: bool,
    },
    Table {
        server: ServerId,
        table: ActivityTable,
        completes_quorum: bool,
    },
    RoundBegan(ActivityTable),
    RoundEnded {
        /// Each report's server and tag.
        reports: Vec<(ServerId, u64)>,
        terms: Terms,
    },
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
