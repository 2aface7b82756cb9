//! The short-lived states of servers and sessions that faults are aimed at, because chance rarely hits them.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum InProgress {
    Bootstrap,
    /// The server writes a snapshot of its own tree.
    Snapshot,
    /// It stores one from its leader.
    SnapshotTransfer,
    Restore,
    /// A proposed member list gives a server a vote.
    Promotion,
    SlicedTransaction,
}

impl InProgress {
    pub const ALL: [InProgress; 6] = [
        InProgress::Bootstrap,
        InProgress::Snapshot,
        InProgress::SnapshotTransfer,
        InProgress::Restore,
        InProgress::Promotion,
        InProgress::SlicedTransaction,
    ];
}

/// A state of a client's session that lasts about one round trip.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SessionStep {
    Creation,
    Resumption,
    /// A local session becomes a global one.
    Upgrade,
    /// By its client, or because it has expired.
    Close,
    /// The client sets its watches on a new connection.
    WatchRestoration,
}
