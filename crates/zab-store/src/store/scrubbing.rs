//! Schedules the scrub, which rereads the snapshots and the log, and requests a snapshot if it
//! finds corruption.

use super::{Effect, Store};
use core::time::Duration;
use wal::Scrubbed;
use zk_types::{Instant, Zxid, mutant};

/// The pause after each read. With reads of 128 KiB, a scrub reads at most 12.5 MiB per second.
const PAUSE: Duration = Duration::from_millis(10);

#[derive(Clone, Default)]
pub(super) struct Scrubbing {
    /// When the pass after this one is due; `None` until the store knows the time.
    next_pass: Option<Instant>,
    /// When the next read is due; `None` while one is under way.
    next_read: Option<Instant>,
    /// Recovery may need a corrupt file until there is a new snapshot with this record.
    repair_upto: Option<Zxid>,
}

impl Scrubbing {
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.next_read
    }

    fn plan_pass(&mut self, at: Instant, interval: Duration) {
        (self.next_read, self.next_pass) = (Some(at), Some(at + interval));
    }

    pub(super) fn needs_snapshot(&self) -> bool {
        mutant!("scrub-repairs-nothing", return false);
        self.repair_upto.is_some()
    }

    pub(super) fn on_snapshot_taken(&mut self, zxid: Zxid) {
        self.repair_upto.take_if(|upto| *upto <= zxid);
    }

    pub(super) fn on_files_replaced(&mut self) {
        self.repair_upto = None;
    }
}

impl Store {
    pub(super) fn scrub_if_due(&mut self, now: Instant) {
        if self.scrubbing.next_read.take_if(|at| *at <= now).is_some() {
            self.wal.scrub(self.applied.zxid);
        }
    }

    pub(super) fn is_scrub_unplanned(&self) -> bool {
        self.scrubbing.next_pass.is_none() && self.policy.scrub_interval.is_some()
    }

    pub(super) fn poll_scrub(&mut self, now: Instant) {
        let Some(interval) = self.policy.scrub_interval else {
            return;
        };
        let scrubbing = &mut self.scrubbing;
        let Some(next_pass) = scrubbing.next_pass else {
            // Recovery has just verified the files, so the first pass can wait.
            return scrubbing.plan_pass(now + interval, interval);
        };
        match self.wal.poll_scrubbed() {
            None => {}
            Some(Scrubbed::Finished) => scrubbing.plan_pass(next_pass.max(now + PAUSE), interval),
            Some(result) => {
                scrubbing.next_read = Some(now + PAUSE);
                if let Scrubbed::Corrupt(file) = result {
                    scrubbing.repair_upto = Some(self.applied.zxid);
                    self.effects.push_back(Effect::Corrupt(file));
                }
            }
        }
    }
}
