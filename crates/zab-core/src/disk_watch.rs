//! Whether this server's disk keeps up with the ensemble. Source: `zab/timers.md` §10.2.

use crate::interface::Ticket;
use crate::store::Store;
use core::time::Duration;
use zk_types::{Instant, Zxid};

/// A disk lags if it still lacks a record this long after the others have committed it.
const LAG_MIN: Duration = Duration::from_secs(1);

/// Measures disk latency by sampling, which adds no cost to each write.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub(crate) struct DiskWatch {
    /// The record being timed. Once it is durable, the next sample moves on to the log's last
    /// record.
    pub(crate) awaited: Zxid,
    /// The write of the promise that is timed with it.
    promise: Option<Ticket>,
    since: Instant,
    /// The commit point being timed, and when it was sampled.
    commit_point: Zxid,
    commit_sampled_at: Instant,
}

impl DiskWatch {
    /// Takes a sample. Returns how long the awaited record has been waiting for the disk.
    pub(crate) fn sample(&mut self, store: &Store, now: Instant) -> Duration {
        let awaits_promise = self.promise.is_some() && self.promise == store.pending_promise();
        if !awaits_promise && store.durable() >= self.awaited {
            self.promise = store.pending_promise();
            (self.awaited, self.since) = (store.log.last(), now);
        }
        now.since(self.since)
    }

    /// Takes a sample. Returns whether the disk is much slower than those of a quorum. The time
    /// counts from the commit, because where all disks are slow, a write has long been waiting when
    /// it is committed.
    pub(crate) fn lags(&mut self, store: &Store, now: Instant) -> bool {
        // Start timing the current commit point once the previous sample is durable.
        if store.durable() >= self.commit_point {
            (self.commit_point, self.commit_sampled_at) = (store.committed(), now);
        }
        now.since(self.commit_sampled_at) > LAG_MIN && store.is_behind_commit()
    }

    /// Takes a sample. Returns whether the disk lags so far that delivery waits for it.
    pub(crate) fn holds_up_delivery(&mut self, store: &Store, now: Instant) -> bool {
        zk_types::mutant!("busy-disk-counts-as-slow", {
            if store.log_is_settled() {
                self.commit_sampled_at = now;
            }
            return now.since(self.commit_sampled_at) > LAG_MIN;
        });
        self.lags(store, now) && !store.may_deliver_ahead()
    }

    /// Forgets the samples of an earlier role, whose records may be truncated.
    pub(crate) fn restart(&mut self, now: Instant) {
        (self.awaited, self.since) = (Zxid::ZERO, now);
        (self.commit_point, self.commit_sampled_at) = (Zxid::ZERO, now);
    }
}
