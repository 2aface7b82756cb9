//! How a server divides its memory limit.
//!
//! The shares add up to more than the limit, because no server needs all of them at once: one that loads a leader's
//! snapshot beside its own tree serves no clients, and one that reads its log at startup has no peers yet.

use crate::api::Config;
use session::Sessions;
use znode_tree::Tree;

/// The memory charged for a session, including its deadline and owner at the leader.
const SESSION_BYTES: u64 = 128;

/// Buffers are sized for at least this limit, so that they hold a request or reply of the usual maximum size.
const BUFFERED_LIMIT_MIN: u64 = 64 << 20;

/// The shares of [`crate::Settings::memory_limit`], in bytes. Without a limit, each is `usize::MAX` or `None`.
#[derive(Clone, Copy)]
pub(crate) struct MemoryBudget {
    limit: Option<u64>,
    /// These two shares are precomputed, because every request is checked against them.
    requests: usize,
    output: usize,
}

impl Default for MemoryBudget {
    fn default() -> Self {
        MemoryBudget::new(None)
    }
}

impl MemoryBudget {
    pub(crate) fn new(limit: Option<u64>) -> Self {
        MemoryBudget {
            limit,
            requests: share(limit, 64),
            output: share(limit, 16),
        }
    }

    pub(crate) fn limit(self) -> Option<u64> {
        self.limit
    }

    /// Znodes, ACLs and sessions. There can be two copies: a leader's snapshot is loaded beside the old tree, and a
    /// server's own snapshot keeps the old version of each znode that changes meanwhile.
    pub(crate) fn data(self) -> Option<u64> {
        self.limit.map(|limit| limit / 20 * 7)
    }

    /// Watches. The second half is a reserve; see `order/reads/watch_limit.rs`.
    pub(crate) fn watches(self) -> usize {
        share(self.limit, 8)
    }

    /// Recent changes for persistent watches.
    pub(crate) fn watch_history(self) -> usize {
        share(self.limit, 48)
    }

    /// The total size of the requests in progress above which large requests wait. It is small because a leader keeps several
    /// copies of every server's requests.
    pub(crate) fn requests(self) -> usize {
        self.requests
    }

    /// Bytes that clients have sent and that are not decoded yet, above which connections are closed. The same share
    /// applies to requests in progress.
    pub(crate) fn input(self) -> usize {
        share(self.limit, 16)
    }

    /// Replies and events that clients have not read, above which connections are closed. They take up to twice as
    /// much, because a buffer keeps the part that has been sent.
    pub(crate) fn output(self) -> usize {
        self.output
    }

    /// The higher output limit that applies if only one client has a backlog. It lets a client list the children of a huge znode,
    /// which it must do before it can delete them.
    pub(crate) fn single_client_output(self) -> usize {
        share(self.limit, 3)
    }

    /// The log that a learner needs after the snapshot that it is receiving.
    pub(crate) fn pinned_log(self) -> usize {
        share(self.limit, 5)
    }

    /// See [`zab_node::store::SnapshotPolicy::log_lead_bytes`].
    pub(crate) fn log_lead(self) -> Option<u64> {
        self.limit.map(|limit| limit / 32)
    }

    /// Lowers the configured sizes of the log to their shares.
    pub(crate) fn fit(self, config: &mut Config) {
        config.window_bytes_max = config.window_bytes_max.min(share(self.limit, 24));
        config.backlog_bytes_max = config.backlog_bytes_max.min(share(self.limit, 24));
        // A start reads the whole log since the last snapshot into memory.
        if let Some(share) = self.limit.map(|limit| limit / 8)
            && !(1..share).contains(&config.snapshot_log_bytes)
        {
            config.snapshot_log_bytes = share;
        }
    }
}

fn share(limit: Option<u64>, divisor: u64) -> usize {
    let share = |limit: u64| usize::try_from(limit.max(BUFFERED_LIMIT_MIN) / divisor).ok();
    limit.and_then(share).unwrap_or(usize::MAX)
}

/// The bytes that count against [`MemoryBudget::data`].
pub(crate) fn data_bytes(tree: &Tree, sessions: &Sessions) -> u64 {
    tree.memory_bytes() + session_bytes(sessions.len())
}

pub(crate) fn session_bytes(sessions: usize) -> u64 {
    SESSION_BYTES * u64::try_from(sessions).expect("a count fits")
}
