//! Whether this server's disk keeps up with the ensemble. Source: `zab.md` §10.2.

use crate::store::Store;
use core::time::Duration;
use zk_types::{Instant, Zxid};

/// A disk lags if a write takes longer than this while the others commit without it.
const LAG_MIN: Duration = Duration::from_secs(1);

/// Times the disk by samples, so that a write costs nothing for it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DiskWatch {
    /// The last record at the time of the last sample that found the previous one durable.
    pub(crate) awaited: Zxid,
    since: Instant,
}

impl DiskWatch {
    /// Takes a sample. Returns how long the awaited record has been waiting for the disk.
    pub(crate) fn sample(&mut self, store: &Store, now: Instant) -> Duration {
        if store.promise_is_settled() && store.durable() >= self.awaited {
            (self.awaited, self.since) = (store.log.last(), now);
        }
        now.since(self.since)
    }

    /// Takes a sample. Returns whether the disk is slow and lacks records that are committed.
    pub(crate) fn lags(&mut self, store: &Store, now: Instant) -> bool {
        self.sample(store, now) > LAG_MIN && store.is_behind_commit()
    }

    /// Takes a sample. Returns whether the disk lags so far that delivery waits for it.
    pub(crate) fn holds_up_delivery(&mut self, store: &Store, now: Instant) -> bool {
        self.lags(store, now) && !store.may_deliver_ahead()
    }

    /// Forgets the samples of an earlier role, whose records may be truncated.
    pub(crate) fn restart(&mut self, now: Instant) {
        (self.awaited, self.since) = (Zxid::ZERO, now);
    }
}
