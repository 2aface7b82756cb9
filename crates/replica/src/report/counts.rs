//! What each machine of a server counts, since the start or the last `srst`.

use super::summary::Percentiles;
use super::times::Times;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use auth::EnsembleVerdict;
use core::time::Duration;
use zk_types::Instant;
use znode_tree::ChangeKind;

/// Counts of connections and their frames.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientCounts {
    pub(crate) received: u64,
    pub(crate) bytes_received: u64,
    pub(crate) connected: u64,
    pub(crate) rejected: u64,
    /// Connections that ended from the client's side.
    pub(crate) dropped: u64,
    /// Connections closed while this server served no clients.
    pub(crate) unserved: u64,
    /// Connections closed without a greeting.
    pub(crate) silent: u64,
    /// Sessions that clients brought from elsewhere.
    pub(crate) resumed: u64,
    pub(crate) auth_failed: u64,
    pub(crate) ensemble: EnsembleCounts,
    /// Requests that waited because too many were under way.
    pub(crate) throttled: u64,
    /// Throttled requests that were refused after too long a wait.
    pub(crate) throttled_refused: u64,
    /// Throttled requests whose connection was closed after too long a wait.
    pub(crate) throttled_dropped: u64,
    /// Sessions of this server alone that were silent for too long.
    pub(crate) sessions_expired: u64,
}

/// Of answers and events.
#[derive(Clone, Debug, Default)]
pub(crate) struct OrderCounts {
    pub(crate) sent: u64,
    pub(crate) response_bytes: u64,
    /// Requests above the limit on large ones.
    pub(crate) large_rejected: u64,
    /// Reconnects from a zxid that the watch history no longer reaches.
    pub(crate) watch_gaps: u64,
    pub(crate) responses: Sizes,
    pub(crate) latency: Latency,
    pub(crate) reads: Percentiles,
    pub(crate) updates: Percentiles,
    pub(crate) read_times: Times,
    pub(crate) update_times: Times,
}

/// Of a leader.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaderCounts {
    pub(crate) proposed: u64,
    pub(crate) proposals: Sizes,
    /// From a proposal until the leader has applied it.
    pub(crate) latency: Percentiles,
    pub(crate) proposal_times: Times,
    /// Sessions whose resumption this leader was asked to judge.
    pub(crate) sessions_judged: u64,
    pub(crate) sessions_expired: u64,
    /// Writes that a hard quota refused, by the top-level node they were below. Only nodes with
    /// quotas are listed.
    pub(crate) quota_refusals: BTreeMap<Box<str>, u64>,
}

/// Of the state and its disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct StateCounts {
    pub(crate) committed: u64,
    /// Transactions committed while this server followed.
    pub(crate) committed_as_follower: u64,
    /// Proposals that a leader sent.
    pub(crate) proposals_received: u64,
    pub(crate) fired: Fired,
    pub(crate) syncs: Percentiles,
    pub(crate) sync_times: Times,
    pub(crate) snapshots: Percentiles,
}

/// Smallest, largest and mean latency of answered requests, in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Latency {
    min_ms: Option<u64>,
    max_ms: u64,
    total_ms: u64,
    count: u64,
    last_ms: u64,
}

impl Latency {
    /// Takes one answered request into account.
    pub(crate) fn record(&mut self, ms: u64) {
        self.min_ms = Some(self.min_ms.map_or(ms, |min| min.min(ms)));
        self.max_ms = self.max_ms.max(ms);
        self.total_ms = self.total_ms.saturating_add(ms);
        self.count += 1;
        self.last_ms = ms;
    }

    pub(crate) fn min_ms(&self) -> u64 {
        self.min_ms.unwrap_or(0)
    }

    pub(crate) fn max_ms(&self) -> u64 {
        self.max_ms
    }

    pub(crate) fn last_ms(&self) -> u64 {
        self.last_ms
    }

    /// The mean, rounded down to a whole millisecond.
    pub(crate) fn mean_ms(&self) -> u64 {
        self.total_ms.checked_div(self.count).unwrap_or(0)
    }

    /// The mean in ten-thousandths of a millisecond, for text with four decimals.
    pub(crate) fn mean_tenthousandths_ms(&self) -> u64 {
        self.total_ms
            .saturating_mul(10_000)
            .checked_div(self.count)
            .unwrap_or(0)
    }
}

/// Smallest, largest and last of a size; none yet prints as −1.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sizes {
    seen: Option<(u64, u64, u64)>,
}

impl Sizes {
    /// Takes one size into account.
    pub(crate) fn record(&mut self, size: usize) {
        let size = u64::try_from(size).unwrap_or(u64::MAX);
        self.seen = Some(match self.seen {
            None => (size, size, size),
            Some((_, min, max)) => (size, min.min(size), max.max(size)),
        });
    }

    /// Last, smallest and largest size; −1 if there was no size.
    pub(crate) fn last_min_max(&self) -> [i64; 3] {
        self.seen.map_or([-1; 3], |(last, min, max)| {
            [last, min, max].map(|size| i64::try_from(size).unwrap_or(i64::MAX))
        })
    }
}

/// Clients that named an ensemble, by the result.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EnsembleCounts {
    pub(crate) right: u64,
    pub(crate) unchecked: u64,
    pub(crate) wrong: u64,
}

impl EnsembleCounts {
    /// Takes one verdict into account.
    pub(crate) fn count(&mut self, verdict: EnsembleVerdict) {
        match verdict {
            EnsembleVerdict::Right => self.right += 1,
            EnsembleVerdict::Unchecked => self.unchecked += 1,
            EnsembleVerdict::Wrong => self.wrong += 1,
        }
    }
}

/// Watches fired per change, by the kind of the change.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fired {
    pub(crate) created: Percentiles,
    pub(crate) deleted: Percentiles,
    pub(crate) changed: Percentiles,
    pub(crate) children: Percentiles,
}

impl Fired {
    /// Takes one change into account.
    pub(crate) fn record(&mut self, kind: ChangeKind, watches: usize) {
        let watches = u64::try_from(watches).unwrap_or(u64::MAX);
        match kind {
            ChangeKind::Created => self.created.record(watches),
            ChangeKind::Deleted => self.deleted.record(watches),
            ChangeKind::DataChanged => self.changed.record(watches),
            ChangeKind::ChildrenChanged => self.children.record(watches),
        }
    }
}

/// The figures of `cons` about the answers to one connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Answers {
    pub(crate) sent: u64,
    pub(crate) last_op: &'static str,
    pub(crate) last_cxid: i32,
    pub(crate) last_zxid: i64,
    pub(crate) last_at: Instant,
    pub(crate) latency: Latency,
}

impl Default for Answers {
    fn default() -> Self {
        Answers {
            sent: 0,
            last_op: "NA",
            last_cxid: -1,
            last_zxid: -1,
            last_at: Instant::ZERO,
            latency: Latency::default(),
        }
    }
}

/// A duration in whole milliseconds.
pub(crate) fn whole_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
