//! Calls that break the contract of [`crate::Wal`].

use crate::TaskId;
use zk_types::Zxid;

/// Why [`crate::Wal`] rejected a call. The call changed nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Misuse {
    /// The record's zxid does not follow the end of the log.
    #[error("record {zxid} cannot follow {last}, the end of the log; append records in order")]
    Gap {
        /// The record.
        zxid: Zxid,
        /// The end of the log, queued requests included.
        last: Zxid,
    },
    /// The record's or snapshot's chain (the hash of all history up to it) does not match this log.
    #[error("the chain at {0} belongs to another history; take it from this log's records")]
    OtherHistory(Zxid),
    /// The log has no such record, or not yet.
    #[error(
        "the log does not hold record {0}; use a written record at or after the newest snapshot"
    )]
    NotInLog(Zxid),
    /// A truncation would remove records that a snapshot covers.
    #[error("a snapshot covers the records up to {0}, so they cannot be truncated")]
    CoveredBySnapshot(Zxid),
    /// A snapshot cannot begin while a leader's snapshot replaces the log.
    #[error("a snapshot is being installed; wait for Settled::Installed before beginning another")]
    Installing,
    /// Only one snapshot is written at a time.
    #[error("a snapshot is open already; finish or abandon it first")]
    SnapshotOpen,
    /// No snapshot was begun, or an install has abandoned it.
    #[error("no snapshot is open; begin one first")]
    NoSnapshotOpen,
    /// Only an empty log can be given a base, which is an imported snapshot to start from.
    #[error("the log is not empty, so it cannot be given a base")]
    LogNotEmpty,
    /// The task is not under way.
    #[error("disk task {} is not under way; report each task once", .0.0)]
    UnknownTask(TaskId),
    /// An earlier task of the same lane is still under way.
    #[error("disk task {} overtook an earlier one; run each lane's tasks in order", .0.0)]
    TaskOutOfOrder(TaskId),
    /// The record's body is longer than a frame can state.
    #[error("record {0} has 4 GiB or more; split it into smaller records")]
    TooLarge(Zxid),
    /// The open snapshot was begun as a base, and the log does not hold its last record.
    #[error("the open snapshot is a base, which is not in the log; end it with try_finish_base")]
    BaseOpen,
    /// The snapshot names more than [`zk_types::EpochSegments::LENGTH_MAX`] epochs, so recovery
    /// could not read it.
    #[error("the snapshot names {0} epochs, which is too many; leave out the oldest ones")]
    TooManyEpochs(usize),
}
