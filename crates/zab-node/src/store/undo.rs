//! Keeps the log for a stated time, so that an operator can rebuild an earlier state from it.

use super::Store;
use zk_types::{Instant, Zxid};

impl Store {
    /// Notes when the newest snapshot appeared, and tells the log which one is old enough to be its base. The files have no
    /// times, so whatever a start finds counts as new.
    pub(super) fn track_undo(&mut self, now: Instant) {
        let newest = self
            .wal
            .newest_snapshot()
            .map_or(Zxid::ZERO, |(id, _)| id.zxid);
        if self
            .snapshot_times
            .last()
            .is_none_or(|(_, zxid)| *zxid != newest)
        {
            let oldest = self.wal.oldest_state();
            self.snapshot_times
                .retain(|(_, zxid)| (oldest..newest).contains(zxid));
            self.snapshot_times.push((now, newest));
        }
        if let Some(window) = self.policy.undo_window {
            let old = self
                .snapshot_times
                .partition_point(|(at, _)| now.since(*at) >= window);
            let base = self.snapshot_times[..old].last();
            self.wal
                .set_undo_point(base.map_or(Zxid::ZERO, |(_, zxid)| *zxid));
        }
    }

    /// The log reaches back to this time, at least.
    pub fn undo_since(&self) -> Option<Instant> {
        let oldest = self.wal.oldest_intact_state();
        let base = self.snapshot_times.iter().find(|(_, zxid)| *zxid >= oldest);
        base.map(|(at, _)| *at)
    }
}
