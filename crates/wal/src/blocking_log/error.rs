//! The errors of a blocking log, worded for a caller that has no servers.

use crate::{Finding, RecoveryError};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

/// Why a call to a [`crate::BlockingLog`] failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LogError<E> {
    /// The disk failed or is full.
    #[error("{0}")]
    Disk(E),
    /// Durable data is corrupt or missing, as the text describes. Nothing was discarded.
    #[error("the log is corrupt or incomplete ({0}); nothing was discarded: restore a backup")]
    Corrupt(String),
    /// The files are those of a server, a `zab-node` or another user of [`crate::Wal`].
    #[error("the files belong to a server or a replicated node; give this log its own directory")]
    Foreign,
    /// A file has this format version, which is unknown.
    #[error("the log has format version {0}; open it with the newer release that wrote it")]
    UnknownVersion(u32),
    /// An entry of this many bytes was not appended.
    #[error("an entry of {0} bytes exceeds the limit of 1 GiB; split it into smaller entries")]
    TooLarge(usize),
    /// An earlier disk operation failed, so the state of the files is unknown.
    #[error("an earlier write to the log failed; drop the log and open it again")]
    Poisoned,
    /// An entry was not appended, because the remaining disk space is kept for a snapshot.
    #[error("the rest of the disk is reserved for a snapshot; take one, or free up disk space")]
    Full,
    /// No snapshot was taken, because the log has no such position.
    #[error(
        "the position is not in this log; it may be another log's, or that of an entry that a \
         crash lost; use a position from the replay, or a later one"
    )]
    UnknownPosition,
    /// No snapshot was taken, because the position is not after that of the current snapshot.
    #[error("the log's snapshot already covers the position; use a later one")]
    CoveredPosition,
    /// No snapshot was taken, because it would free too little to leave room for the next one.
    #[error(
        "a snapshot through this position would leave no room for the next one; use a later \
         position, or free up disk space"
    )]
    PrefixTooShort,
}

impl<E> LogError<E> {
    pub(super) fn of_recovery(error: RecoveryError<E>) -> Self {
        LogError::Corrupt(match error {
            RecoveryError::Disk { error, .. } => return LogError::Disk(error),
            RecoveryError::OtherServer { .. } => return LogError::Foreign,
            RecoveryError::UnknownVersion { version, .. } => {
                return LogError::UnknownVersion(version);
            }
            RecoveryError::Damaged { findings } => {
                findings.iter().map(describe).collect::<Vec<_>>().join("; ")
            }
            RecoveryError::LogElsewhere { found } => format!("{found} is in the wrong directory"),
            RecoveryError::LogMissing { found } => format!("{found} exists without its log"),
            RecoveryError::SnapshotsMissing { .. } => "the snapshot is missing".into(),
            RecoveryError::OtherLog { found } => format!("{found} belongs to another log"),
            RecoveryError::IdentityMissing { found } => {
                format!("{found} exists without a valid file `identity`")
            }
            RecoveryError::IdentityDamaged { file } => format!("{file} is corrupt"),
            RecoveryError::StateRefused { file, reason } => format!("{file}: {reason}"),
        })
    }
}

fn describe(finding: &Finding) -> String {
    match finding {
        Finding::Damage { file, offset } | Finding::DamageBelowBase { file, offset } => {
            format!("{file} is not valid from byte {offset}")
        }
        Finding::PromiseLost => "the file `promise` is lost".into(),
        Finding::TornTail { .. }
        | Finding::Gap { .. }
        | Finding::Missing { .. }
        | Finding::SnapshotInvalid { .. }
        | Finding::CopyRepaired { .. }
        | Finding::ManifestLost
        | Finding::StrayRemoved { .. } => finding.to_string(),
    }
}
