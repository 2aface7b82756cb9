//! The log's configuration, and the results of its asynchronous requests. A request *settles* when
//! it completes. A *staged* snapshot is one that was received from the leader and is not yet
//! installed.

use alloc::vec::Vec;
use zk_types::{ServerId, SnapshotId, SnapshotMeta};

/// Identifies a request. The caller chooses it, and gets it back in a [`Settled`].
///
/// Tickets may repeat. But one [`Settled::Written`] can stand for several appends, so only distinct
/// tickets tell how far the log is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// The configuration of a log.
///
/// Only [`me`](Self::me) and [`repair`](Self::repair) are required. [`WalConfig::with_repair`]
/// takes them, and has defaults for the rest.
#[derive(Clone, Debug)]
pub struct WalConfig {
    /// This server; the data of another server is refused.
    pub me: ServerId,
    /// Length of a log segment in bytes, at least [`WalConfig::SEGMENT_BYTES_MIN`] (clamped).
    /// Segments of another length on the disk stay readable.
    pub segment_bytes: u64,
    /// Snapshots that are kept, 1 to [`WalConfig::SNAPSHOTS_KEPT_MAX`] (clamped); the log is kept
    /// from the oldest of them.
    pub snapshots_kept: u32,
    /// The maximum size of one write. A longer record is written alone.
    pub batch_bytes_max: usize,
    /// Bytes that recovery reads at once, at least [`WalConfig::READ_BYTES_MIN`] (clamped).
    pub read_bytes: u32,
    /// Where damaged records can be restored from.
    pub repair: Repair,
}

/// Where damaged records can be restored from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repair {
    /// A leader. If the files are not whole, recovery changes nothing, and returns an empty log
    /// with an amnesiac promise and a [`crate::Wal::defect`]. The first write renames the old files
    /// aside, so write only for a leader that has all committed records.
    Peers,
    /// There is no other copy: recovery fails and changes nothing, so that an operator can still
    /// restore a file.
    Nobody,
}

impl WalConfig {
    /// The shortest segment.
    pub const SEGMENT_BYTES_MIN: u64 = 4096;

    /// The smallest read size.
    pub const READ_BYTES_MIN: u32 = 512;

    /// The most snapshots that are kept.
    pub const SNAPSHOTS_KEPT_MAX: u32 = 64;

    /// The usual sizes: segments of 64 MiB, three snapshots, batches of 1 MiB, reads of 128 KiB.
    /// Pass [`Repair::Peers`] only if other servers hold copies of the log.
    pub fn with_repair(me: ServerId, repair: Repair) -> Self {
        WalConfig {
            me,
            segment_bytes: 64 << 20,
            snapshots_kept: 3,
            batch_bytes_max: 1 << 20,
            read_bytes: 128 << 10,
            repair,
        }
    }

    /// [`WalConfig::snapshots_kept`] within its range.
    pub(crate) fn snapshots_to_keep(&self) -> usize {
        let kept = self.snapshots_kept.clamp(1, WalConfig::SNAPSHOTS_KEPT_MAX);
        usize::try_from(kept).expect("a small number")
    }
}

/// The completion of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Settled {
    /// An append, a truncation, a promise or a history is durable, and with it all that was queued
    /// earlier. Of the appends in one write, only the last is reported.
    Written(Ticket),
    /// A snapshot of this server's own state is complete, durable, and the newest one.
    SnapshotTaken {
        /// The file.
        id: SnapshotId,
        /// The history that it covers.
        meta: SnapshotMeta,
    },
    /// Part of a snapshot file was read.
    Read {
        /// The read.
        ticket: Ticket,
        /// The bytes; empty when the file is gone or the offset is at its end.
        bytes: Vec<u8>,
    },
    /// The bytes of one [`crate::Wal::stage_into`] call were written or dropped. The install
    /// reports any error.
    Staged,
    /// A staged snapshot is verified, durable, and the base of the log.
    Installed(Ticket),
    /// A staged snapshot did not match its ID or metadata, or the state refused its contents. The
    /// log is unchanged.
    InstallFailed(Ticket),
}
