//! Keeps the log for a stated time, so that an operator can rebuild an earlier state from it, and
//! releases it when that time is over.

use super::Store;
use core::time::Duration;
use wal::Disk;
use zk_types::{Instant, Record, Zxid};

/// When a snapshot appeared, and when it is old enough to be the base of the undo window.
#[derive(Clone, Copy)]
pub(super) struct SnapshotTime {
    zxid: Zxid,
    /// When this process first had it.
    seen: Instant,
    /// When it leaves the window; `None` once it has. No snapshot leaves before an older one.
    expires: Option<Instant>,
}

impl Store {
    /// Lets the time before this start count towards the undo window. Otherwise, whatever a start
    /// finds counts as new, and a server that restarts often never releases it.
    ///
    /// Call this right after [`Store::open_listed`], with the `records` that it found. `age_of`
    /// says how long ago a record was written, if the record has a time.
    pub fn date_snapshots<D: Disk>(
        &mut self,
        now: Instant,
        disk: &mut D,
        records: &[Record],
        age_of: &dyn Fn(&Record) -> Option<Duration>,
    ) {
        let Some(window) = self.policy.undo_window else {
            return;
        };
        // A state is at least as old as any later record, so no file goes early.
        let age_min = records.iter().find_map(age_of).unwrap_or_default();
        let mut expires = now;
        for (zxid, age) in self.wal.times_after_snapshots(disk, age_of) {
            let age = age.unwrap_or_default().max(age_min);
            expires = expires.max(now + window.saturating_sub(age));
            self.snapshot_times.push(SnapshotTime {
                zxid,
                seen: now,
                expires: Some(expires),
            });
        }
    }

    /// Notes when the newest snapshot appeared, and tells the log which one is old enough to be
    /// its base.
    pub(super) fn track_undo(&mut self, now: Instant) {
        let (times, window) = (&mut self.snapshot_times, self.policy.undo_window);
        let newest = self.wal.newest_snapshot();
        let newest = newest.map_or(Zxid::ZERO, |(id, _)| id.zxid);
        if times.last().is_none_or(|time| time.zxid != newest) {
            let oldest = self.wal.oldest_state();
            times.retain(|time| (oldest..newest).contains(&time.zxid));
            times.push(SnapshotTime {
                zxid: newest,
                seen: now,
                expires: window.map(|window| now + window),
            });
        }
        if window.is_some() {
            let old = times.partition_point(|time| time.expires.is_none_or(|at| at <= now));
            let newly_old = times[..old].iter_mut().rev();
            for time in newly_old.take_while(|time| time.expires.is_some()) {
                time.expires = None;
            }
            let base = times[..old].last();
            self.wal
                .set_undo_point(base.map_or(Zxid::ZERO, |time| time.zxid));
        }
    }

    /// When the next snapshot leaves the window.
    pub(super) fn undo_deadline(&self) -> Option<Instant> {
        let times = &self.snapshot_times;
        let old = times.partition_point(|time| time.expires.is_none());
        times.get(old)?.expires
    }

    /// The log reaches back to this time, at least.
    pub fn undo_since(&self) -> Option<Instant> {
        let oldest = self.wal.oldest_intact_state();
        let base = self.snapshot_times.iter().find(|time| time.zxid >= oldest);
        base.map(|time| time.seen)
    }

    /// See [`wal::Wal::purge`].
    pub fn purge(&mut self, snapshots_kept: u32) {
        self.wal.purge(snapshots_kept);
    }
}
