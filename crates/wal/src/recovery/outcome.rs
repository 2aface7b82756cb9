//! The result of recovery, and the reasons to refuse a start. The *base* is the snapshot that the
//! log follows. The *promise* is the accepted epoch and voter state. The *manifest* lists the valid
//! files.

use crate::format::identity::DataIdentity;
use crate::format::names;
use crate::{File, SnapshotError};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use zk_types::{Promise, Record, ServerId, SnapshotId, SnapshotMeta, Zxid, mutant};

/// The result of recovery. It is durable, unless there is a [`crate::Wal::defect`].
#[derive(Clone, Debug)]
pub struct Recovered {
    /// The owner of the data.
    pub identity: DataIdentity,
    /// The promise. Its voter state is amnesiac if the files are not whole.
    pub promise: Promise,
    /// The snapshot that was handed to the sink, if the disk has a usable one.
    pub base: Option<(SnapshotId, SnapshotMeta)>,
    /// Every record after the base, contiguous and chained.
    pub records: Vec<Record>,
    /// The highest commit point that a record, the base or the manifest proves.
    pub committed: Zxid,
    /// Problems and repairs to report to the operator.
    pub findings: Vec<Finding>,
    /// Whether the directories were empty, and have just been initialized.
    pub fresh: bool,
}

impl Recovered {
    /// Whether there is no transaction. A new server that waits for its peers may still have a
    /// snapshot of the empty state, taken at an operator's request.
    pub fn is_empty(&self) -> bool {
        let base = self.base.as_ref().map_or(Zxid::ZERO, |(id, _)| id.zxid);
        base == Zxid::ZERO && self.records.is_empty()
    }
}

/// A problem or repair that recovery reports to the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// The last records are incomplete, and nothing shows that they were durable: a crash has
    /// interrupted their write. They were truncated.
    TornTail {
        /// The segment.
        file: File,
        /// Where the valid part ends, in bytes.
        offset: u64,
    },
    /// Durable records are corrupt or missing from here on. The server loses its vote.
    Damage {
        /// The file.
        file: File,
        /// Where the valid part ends, in bytes.
        offset: u64,
    },
    /// Damage in records that a snapshot already covers; nothing is lost but a second copy.
    DamageBelowBase {
        /// The file.
        file: File,
        /// Where the damage starts, in bytes.
        offset: u64,
    },
    /// Records are missing before an intact segment, and the one before them shows no damage. A
    /// deleted segment's name is unknown, because some numbers are never used.
    Gap {
        /// The first segment after the gap.
        next: File,
        /// A segment within the gap that has no valid header.
        invalid: Option<File>,
    },
    /// A required file is missing, or cannot be read.
    Missing {
        /// The file.
        file: File,
    },
    /// A snapshot is unusable. Recovery falls back to an older one, if any.
    SnapshotInvalid {
        /// The file.
        file: File,
        /// What is wrong with it.
        why: SnapshotError,
    },
    /// One of the two copies in a small file was bad and has been written again from the other.
    CopyRepaired {
        /// The file.
        file: File,
        /// Where the bad copy is, in bytes.
        offset: u64,
    },
    /// Both copies of the promise are lost, or the log has a later epoch than the promise. With
    /// [`crate::Repair::Nobody`], a promise that was never written is no loss.
    PromiseLost,
    /// Both copies of the manifest are lost, or it is older than the log.
    ManifestLost,
    /// An obsolete file was removed.
    StrayRemoved {
        /// The file.
        file: File,
    },
}

impl Finding {
    /// Replaces the name of the file by its path, for messages to operators.
    #[must_use]
    pub fn with_path(mut self, path: &dyn Fn(&File) -> String) -> Self {
        match &mut self {
            Finding::TornTail { file, .. }
            | Finding::Damage { file, .. }
            | Finding::DamageBelowBase { file, .. }
            | Finding::Missing { file }
            | Finding::SnapshotInvalid { file, .. }
            | Finding::CopyRepaired { file, .. }
            | Finding::StrayRemoved { file } => file.name = path(file),
            Finding::Gap { next, invalid } => {
                for file in invalid.iter_mut().chain([next]) {
                    file.name = path(file);
                }
            }
            Finding::PromiseLost | Finding::ManifestLost => {}
        }
        self
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Finding::TornTail { file, offset } => {
                write!(
                    f,
                    "{file} ends in an incomplete write at byte {offset}, as after a crash: it is \
                     truncated there"
                )
            }
            Finding::Damage { file, offset } => write!(
                f,
                "{file} is damaged at byte {offset}: this server may have lost acknowledged transactions \
                 after that point"
            ),
            Finding::DamageBelowBase { file, offset } => write!(
                f,
                "{file} is damaged at byte {offset}: a snapshot has these transactions, and nothing is \
                 lost; check the disk"
            ),
            Finding::Gap {
                next,
                invalid: Some(file),
            } => write!(
                f,
                "{file} is empty or has a damaged header, so the records before {next} are missing"
            ),
            Finding::Gap {
                next,
                invalid: None,
            } => write!(
                f,
                "the records before {next} are missing: the log file before it was deleted, or its end was \
                 overwritten"
            ),
            Finding::Missing { file } => write!(f, "{file} is missing or unreadable"),
            Finding::SnapshotInvalid { file, why } => {
                write!(f, "{file} cannot be used: {why}")
            }
            Finding::CopyRepaired { file, offset } => {
                write!(
                    f,
                    "{file} had a damaged copy at byte {offset}, which was restored from the other copy: \
                     check the disk"
                )
            }
            Finding::PromiseLost => write!(
                f,
                "the file `promise` is lost or outdated: if there are other voters, this server does not vote until a leader readmits it"
            ),
            Finding::ManifestLost => {
                write!(
                    f,
                    "the file `manifest` is lost or outdated, so the log can only be read for a backup"
                )
            }
            Finding::StrayRemoved { file } => {
                write!(f, "{file} had no use any more and was removed")
            }
        }
    }
}

/// Why a directory cannot be used at all.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecoveryError<E> {
    /// The disk failed.
    #[error("{error}")]
    Disk {
        /// What was being done, as a verb.
        doing: &'static str,
        /// The file; none for a listing or a directory.
        file: Option<File>,
        /// How it failed.
        error: E,
    },
    /// Acknowledged records are lost, and a lone server has no peer with a copy. Nothing was
    /// changed.
    #[error(
        "part of the data is lost or unreadable, and no other server is known to have a copy ({}); nothing was changed: check the mounts and paths first; {LIST_VOTERS}; otherwise put back a copy of both directories, or {GIVE_UP} and restore a backup",
        messages(findings)
    )]
    Damaged {
        /// What was found.
        findings: Vec<Finding>,
    },
    /// The log is in the snapshot directory, but another log directory is configured.
    #[error(
        "{found} is part of a log, but another directory is configured for the log; move {} there, \
         or configure the old one",
        log_files()
    )]
    LogElsewhere {
        /// A file of the log.
        found: File,
    },
    /// The data directory belongs to a log, the log directory is empty, and no peer is known.
    #[error(
        "{found} shows that this data has a log, and the log directory has none: mount the log's disk, \
         or correct that directory's path; {LIST_VOTERS}; if the log is lost, {GIVE_UP} and restore a backup"
    )]
    LogMissing {
        /// The `log-identity` file.
        found: File,
    },
    /// The manifest names snapshots or is lost, the data directory has none, and no peer is known.
    #[error(
        "{found} names snapshots or is corrupt, and the snapshot directory has none: mount the snapshots' \
         disk, or correct that directory's path; {LIST_VOTERS}; if the snapshots are lost, copy `identity` from the log directory \
         to `log-identity` in the snapshot directory, and the server starts if its log has everything"
    )]
    SnapshotsMissing {
        /// The manifest.
        found: File,
    },
    /// Log and snapshots do not belong together.
    #[error(
        "{found} shows that the log does not belong to the snapshots: one directory is another server's \
         or an old copy, or the server has run without this log; mount the disks that belong together; \
         {LIST_VOTERS}; if that does not help and they have the data, {GIVE_UP}"
    )]
    OtherLog {
        /// The `log-identity` file.
        found: File,
    },
    /// The directories hold data, but the file `identity` is missing and no peer is known. Or an
    /// import into them has not finished.
    #[error("{found} {}", without_identity(found))]
    IdentityMissing {
        /// A file of the data.
        found: File,
    },
    /// The identity cannot be read or derived from other files, and no peer is known.
    #[error(
        "both copies in {file} are damaged: put that file back from a copy of this server's directories; \
         {LIST_VOTERS}; otherwise {GIVE_UP} and restore a backup"
    )]
    IdentityDamaged {
        /// The file.
        file: File,
    },
    /// The data belongs to another server.
    #[error(
        "the data belongs to server {found}, and this is server {me}: mount this server's own disk, or \
         correct the server ID; if the other servers have the data and are listed, {GIVE_UP} instead; to restart the whole \
         ensemble from the directories as they are now, run `refound` on each server"
    )]
    OtherServer {
        /// The owner of the data.
        found: ServerId,
        /// This server.
        me: ServerId,
    },
    /// The data was written in a format this program does not know.
    #[error(
        "{file} has format version {version}: start the newer version of the program that wrote it"
    )]
    UnknownVersion {
        /// The file.
        file: File,
        /// Its version.
        version: u32,
    },
    /// The snapshot is intact, but the state machine rejects its contents.
    #[error(
        "{file} has a correct checksum, and its contents are invalid: {reason}; start the version of the \
         program that wrote it, or, if the other servers have the data and are listed, {GIVE_UP}"
    )]
    StateRefused {
        /// The file.
        file: File,
        /// The state machine's error message.
        reason: String,
    },
}

impl<E> RecoveryError<E> {
    /// Replaces the names of files by their paths, for messages to operators.
    #[must_use]
    pub fn with_paths(mut self, path: &dyn Fn(&File) -> String) -> Self {
        match &mut self {
            RecoveryError::Disk { file, .. } => {
                if let Some(file) = file {
                    file.name = path(file);
                }
            }
            RecoveryError::Damaged { findings } => {
                let all = core::mem::take(findings).into_iter();
                *findings = all.map(|finding| finding.with_path(path)).collect();
            }
            RecoveryError::LogElsewhere { found: file }
            | RecoveryError::LogMissing { found: file }
            | RecoveryError::SnapshotsMissing { found: file }
            | RecoveryError::OtherLog { found: file }
            | RecoveryError::IdentityMissing { found: file }
            | RecoveryError::IdentityDamaged { file }
            | RecoveryError::UnknownVersion { file, .. }
            | RecoveryError::StateRefused { file, .. } => file.name = path(file),
            RecoveryError::OtherServer { .. } => {}
        }
        self
    }
}

/// The advice to start without data. The files may hold the last copy of a write, so no message
/// says to delete them.
const GIVE_UP: &str = "move all files out of the log and snapshot directories to a safe place";

/// Everything that belongs in the log directory. Without `history`, the other servers would take
/// the log for that of another ensemble.
fn log_files() -> &'static str {
    mutant!(
        "advice-omits-history",
        return "`identity`, `promise`, `manifest`, `log.*` and `spare.*`"
    );
    "`identity`, `promise`, `history`, `manifest`, `log.*` and `spare.*`"
}

/// The rest of the message of [`RecoveryError::IdentityMissing`].
/// This comes before [`GIVE_UP`]: an empty server that lists no other voter begins a second ensemble.
const LIST_VOTERS: &str = "if there are other voters, list them as members";

fn without_identity(found: &File) -> String {
    if found.name.ends_with(names::IMPORT_IN_PROGRESS) {
        return "shows that an import has not finished, so the data is incomplete: run the import again".into();
    }
    format!(
        "exists, but the file `identity` is missing: put that file back from a copy of this server's \
         directories; {LIST_VOTERS}; otherwise {GIVE_UP} and restore a backup"
    )
}

pub(super) fn messages(findings: &[Finding]) -> String {
    let messages: Vec<String> = findings.iter().map(ToString::to_string).collect();
    messages.join("; ")
}
