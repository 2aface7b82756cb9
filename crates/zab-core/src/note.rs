//! The events that the protocol reports to an operator.

use crate::history::Conflict;
use crate::interface::CloseReason;
use crate::violation::Violation;
use zk_types::{ServerId, Zxid};

/// An event for logs and metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Note {
    /// An election was decided for this server or another.
    Elected {
        /// The leader.
        leader: ServerId,
    },
    /// A learner's synchronisation has started.
    Synchronising {
        /// The learner.
        learner: ServerId,
        /// `DIFF`, `TRUNC` or `SNAP`.
        plan: &'static str,
    },
    /// A peer sent a message that the protocol does not allow.
    IllegalMessage {
        /// Who sent it.
        from: ServerId,
        /// The message's name.
        what: &'static str,
        /// What is wrong with it.
        why: Violation,
    },
    /// The histories of two servers contradict each other: one of the servers lost committed data.
    Contradiction {
        /// The other server.
        with: ServerId,
    },
    /// The leader lost its quorum and steps down.
    QuorumLost,
    /// This server's voter state changed.
    Standing(zk_types::Standing),
    /// A voter has promised a later epoch than the leader's; the leader starts a new one for it.
    LockedOut {
        /// The voter.
        learner: ServerId,
    },
    /// The counter of the epoch has run out; the leader starts a new one.
    CounterExhausted,
    /// This server's role ends while its disk is far behind the others. It neither votes nor
    /// follows until the disk has caught up. Precedes the [`crate::io::Output::Role`].
    DiskStalled,
    /// The leader has been silent for the failover timeout; this server asks the other voters about
    /// it.
    LeaderSilent {
        /// The leader.
        leader: ServerId,
    },
    /// This server leaves its silent leader: a quorum has lost it too, or this server is an
    /// observer.
    LeaderAbandoned {
        /// The leader.
        leader: ServerId,
    },
    /// The leader steps down for [`crate::io::Input::SkipEpochs`].
    #[doc(hidden)]
    EpochsSkipped {
        /// The last epoch that is skipped.
        last: zk_types::Epoch,
    },
    /// This server has met a member of an earlier ensemble. But now all voters are empty, so they
    /// begin a new history.
    StartedOver,
    /// This server has rejoined with another disk since it last used this one. It has no vote until
    /// a leader readmits it.
    DiskReplaced,
    /// A server with another history has dialled this one, and was refused.
    Conflict {
        /// The other server.
        with: ServerId,
        /// How the histories differ.
        conflict: Conflict,
    },
    /// The ensemble has gone on without records that this server has committed. It sets its log
    /// aside, and has no vote until it has synchronised.
    #[non_exhaustive]
    WritesLost {
        /// The ensemble's leader.
        leader: ServerId,
        /// The last record that both have.
        after: Zxid,
        /// This server's commit point.
        committed: Zxid,
    },
    /// The leader has dropped a follower or observer, or their link has closed.
    #[non_exhaustive]
    LearnerLost {
        /// The learner.
        learner: ServerId,
        /// [`CloseReason::Silence`] or [`CloseReason::Slow`]; `None` if the link has closed.
        why: Option<CloseReason>,
    },
}
