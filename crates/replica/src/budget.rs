//! How a server divides its memory limit: the data may take half, and its clients share half of
//! what the data leaves. The rest is for the log, snapshots and the allocator. Source: ADR 0022.

use crate::api::Config;
use session::Sessions;
use znode_tree::Tree;

/// The memory charged for a session, including its deadline and owner at the leader.
const SESSION_BYTES: u64 = 128;

/// Buffers are sized for a limit of at least this many frames, counting at most the default
/// `jute.maxbuffer` for each.
const FRAMES_MIN: u64 = 64;

/// The limit on the unread bytes of all clients together, however much memory there is.
pub(crate) const TOTAL_OUTPUT_BYTES_MAX: usize = 1 << 30;

/// The sizes that follow from [`crate::Settings::memory_limit`], in bytes.
#[derive(Clone, Copy)]
pub(crate) struct MemoryBudget {
    limit: Option<u64>,
    /// The limit by which buffers are sized; `usize::MAX` without one.
    bytes: usize,
}

impl MemoryBudget {
    pub(crate) fn new(limit: Option<u64>, frame_bytes_max: usize) -> Self {
        let frame = (frame_bytes_max as u64).saturating_add(1).min(1 << 20);
        let bytes = limit.and_then(|limit| usize::try_from(limit.max(FRAMES_MIN * frame)).ok());
        MemoryBudget {
            limit,
            bytes: bytes.unwrap_or(usize::MAX),
        }
    }

    pub(crate) fn limit(self) -> Option<u64> {
        self.limit
    }

    /// Znodes, ACLs and sessions.
    pub(crate) fn data(self) -> Option<u64> {
        self.limit.map(|limit| limit / 2)
    }

    /// The memory for watches, identities, input, output and cached replies. A server whose data is
    /// far above its limit still has some, so that clients can delete znodes.
    pub(crate) fn pool(self, data: u64, connections: usize) -> usize {
        let data = usize::try_from(data).unwrap_or(usize::MAX);
        let taken = data.saturating_add(connections * self.connection());
        (self.bytes.saturating_sub(taken) / 2).max(self.bytes / 8)
    }

    /// The fixed cost of a connection. Like the two thresholds below, it shrinks with the tiny
    /// limits of simulations.
    fn connection(self) -> usize {
        (self.bytes >> 12).clamp(1, 2 << 10)
    }

    /// A reply up to this size never waits for memory, and this much of a socket's queue is not
    /// counted: a shell need not report smaller amounts as sent.
    pub(crate) fn small_output(self) -> usize {
        (self.bytes / 256).min(32 << 10)
    }

    /// A paused connection is read until this much waits, so that its pings are noticed. It is at
    /// least two frames, or 32 KiB.
    pub(crate) fn paused_input(self) -> usize {
        (self.bytes / 32).min(32 << 10)
    }

    /// Requests of at least this size wait for memory.
    pub(crate) fn large_request(self) -> usize {
        self.small_output() / 8
    }

    pub(crate) fn connections_max(self) -> usize {
        self.bytes / 8 / self.connection()
    }

    /// The longest reply to a `multiRead`, which can repeat one znode any number of times.
    pub(crate) fn multi_read(self) -> usize {
        self.bytes / 16
    }

    /// Recent changes for persistent watches.
    pub(crate) fn watch_history(self) -> usize {
        self.log_share(48)
    }

    /// The total size of the requests in progress above which large requests wait. It is small
    /// because a leader keeps several copies of every server's requests.
    pub(crate) fn requests(self) -> usize {
        self.bytes / 64
    }

    /// The log that a learner needs after the snapshot that it is receiving.
    pub(crate) fn pinned_log(self) -> usize {
        self.log_share(6)
    }

    /// See [`zab_store::SnapshotPolicy::log_lead_bytes`].
    pub(crate) fn log_lead(self) -> Option<u64> {
        self.limit.map(|limit| limit / 32)
    }

    /// The largest tree beside which a leader's snapshot is loaded.
    pub(crate) fn kept_tree(self) -> Option<u64> {
        self.limit.map(|limit| limit / 5)
    }

    /// Lowers the configured sizes of the log to their shares.
    pub(crate) fn fit(self, config: &mut Config) {
        config.window_bytes_max = config.window_bytes_max.min(self.log_share(24));
        config.backlog_bytes_max = config.backlog_bytes_max.min(self.log_share(24));
        // A start reads the whole log since the last snapshot into memory.
        if let Some(share) = self.limit.map(|limit| limit / 8)
            && !(1..share).contains(&config.snapshot_log_bytes)
        {
            config.snapshot_log_bytes = share;
        }
    }

    /// The log's buffers hold batches and snapshot chunks, which do not shrink with
    /// `jute.maxbuffer`.
    fn log_share(self, divisor: usize) -> usize {
        let share = |_| self.bytes.max(64 << 20) / divisor;
        self.limit.map_or(usize::MAX, share)
    }
}

/// The bytes that count against [`MemoryBudget::data`].
pub(crate) fn data_bytes(tree: &Tree, sessions: &Sessions) -> u64 {
    tree.memory_bytes() + session_bytes(sessions.len())
}

pub(crate) fn session_bytes(sessions: usize) -> u64 {
    SESSION_BYTES * u64::try_from(sessions).expect("a count fits")
}
