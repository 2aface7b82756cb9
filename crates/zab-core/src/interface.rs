//! The values that inputs and outputs carry.

use alloc::vec::Vec;
use serde::{Deserialize, Serialize};
use zk_types::{Epoch, Promise, Record, ServerId, SnapshotId, SnapshotMeta, Standing, Zxid};

/// Identifies one connection between two servers, and is never reused. Dialled links are numbered
/// from 1, and 0 is reserved. The caller must number accepted links from a disjoint range, such as
/// from `1 << 63`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(pub u64);

/// Matches a disk request to its completion. Tickets increase. Report every completion, even after
/// a change of role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// The caller's identifier for a sync request. Tags need not differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SyncTag(pub u64);

/// What recovery found on the disk.
#[derive(Clone, Debug)]
pub struct Recovered {
    /// The promise and the voter state.
    pub promise: Promise,
    /// The base snapshot, or `None` for an empty base. The log begins at its zxid, with or without
    /// [`SnapshotMeta::segments`].
    pub base: Option<(SnapshotId, SnapshotMeta)>,
    /// The records after the base, in order; all durable.
    pub records: Vec<Record>,
    /// The highest commit point that any record or snapshot proves.
    pub committed: Zxid,
}

impl Default for Recovered {
    /// An empty disk.
    fn default() -> Recovered {
        Recovered {
            promise: Promise {
                accepted: Epoch(0),
                standing: Standing::Fresh,
            },
            base: None,
            records: Vec::new(),
            committed: Zxid::ZERO,
        }
    }
}

/// Whether the operator declared a disk new, with an `initialize` file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum DiskMark {
    /// Unmarked: an empty disk may be new, or wiped.
    #[default]
    None,
    /// The disk never belonged to this ensemble. A quorum of such servers can bootstrap it without
    /// the others.
    New,
}

/// The role of a server, and whether it may serve clients.
///
/// Each leader's term has a number, its *epoch*. The leader gives each record a *zxid* (epoch,
/// counter), and commits it once a *quorum* of voters, usually a majority, has it on disk. The
/// other servers are its *learners*: followers, which vote, and observers, which do not.
///
/// # Phases
///
/// A new leader must keep every record that an earlier one may have committed, so three phases come
/// before it serves.
///
/// | Phase | Roles | What happens |
/// | --- | --- | --- |
/// | Election | `Looking` | The voters vote for the most recent log. The result is only a hint. |
/// | Discovery | `LeadingPrepare`, `FollowingPrepare` | The leader picks a new epoch. A quorum, with no log ahead of the leader's, durably *promises* to reject older epochs. |
/// | Synchronisation | `LeadingPrepare`, `FollowingPrepare` | The leader logs an empty record, the *epoch marker*. Each learner gets the records that it lacks (`DIFF`), first drops some of its own (`TRUNC`), or gets a snapshot (`SNAP`). A quorum's acknowledgement commits the leader's log. |
/// | Broadcast | `Leading`, `Following` | The leader proposes, voters acknowledge, and all servers deliver. **Serve clients only in this phase.** |
///
/// A server returns to `Looking` from any phase when it loses its leader or its quorum.
///
/// # Who may vote
///
/// Each disk also stores a voter state, its [`Standing`]. A server is `Fresh` until the ensemble
/// has formed, and then a `Member`. It is `Damaged` after losing records, and `Amnesiac` after
/// losing its promise. In those two states, it cannot vote until a leader has restored it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// Looking for a leader.
    Looking,
    /// Leads `epoch`, and collects support or synchronises followers.
    LeadingPrepare {
        /// The epoch, once it is chosen.
        epoch: Option<Epoch>,
    },
    /// Leads `epoch` and serves: may propose.
    Leading {
        /// The epoch.
        epoch: Epoch,
    },
    /// Follows `leader` and is being synchronised.
    FollowingPrepare {
        /// The leader.
        leader: ServerId,
    },
    /// Follows `leader` in `epoch` and serves.
    Following {
        /// The leader.
        leader: ServerId,
        /// The epoch.
        epoch: Epoch,
    },
}

/// Why a link was closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CloseReason {
    /// The role that used the link has ended.
    RoleEnded,
    /// The peer was silent for too long.
    Silence,
    /// The peer took too long to acknowledge or to read.
    Slow,
    /// The peer is of an older epoch.
    StaleEpoch,
    /// A message that is illegal in the role and phase of the receiver.
    Illegal,
    /// A newer link of the same peer replaced it.
    Replaced,
    /// The histories contradict each other: committed data would be lost.
    Contradiction,
    /// The peer's voter state or membership does not allow this link.
    Standing,
}
