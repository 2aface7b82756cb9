//! Planned crashes and disk faults of one server.

use super::Host;
use sim_environment::{IoFault, Micros};
use sim_script::fault::{Crash, CrashKind};
use sim_script::settings::Settings;
use std::ops::Range;

impl Host {
    pub(crate) fn crash_at_output(&mut self, outputs: u64, crash: Crash) {
        self.crash_at_output = Some((outputs, crash));
    }

    /// Crashes after `times` operations on files whose names begin with `prefix`.
    pub(crate) fn crash_at_file(&mut self, prefix: &str, times: u64, crash: Crash) {
        self.crash_at_file = Some((prefix.to_owned(), times, crash));
    }

    /// Plans a crash once the restarted server has produced this many outputs. Each restart uses up
    /// one such plan.
    pub(crate) fn crash_after_start(&mut self, outputs: u64, crash: Crash) {
        self.crashes_after_start.push_back((outputs, crash));
    }

    /// Crashes after this many disk operations of the next recovery.
    pub(crate) fn crash_in_recovery(&mut self, operations: u32, crash: Crash) {
        self.disk.crash_after(Some(operations));
        self.crash_in_recovery = Some(crash);
    }

    /// The server stops with `crash` when a disk operation fails.
    pub(crate) fn fail_disk(&mut self, error: IoFault, crash: Crash) {
        self.disk.set_io_fault(Some(error));
        self.crash_on_disk_error = Some(crash);
    }

    /// The crash that follows a failed or unusable disk.
    pub(super) fn disk_crash(&mut self, kind: CrashKind, settings: &Settings) -> Crash {
        let planned = self.crash_on_disk_error.take();
        let planned = planned.filter(|_| kind == CrashKind::Disk);
        planned.unwrap_or(Crash {
            kind,
            key: 0,
            restart_after: Some(settings.tick * 4),
        })
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.paused_at.is_some()
    }

    /// Makes the disk this many times slower.
    pub(crate) fn slow_disk(&mut self, times: u64) {
        self.disk_slowdown = times;
    }

    pub(crate) fn slow_syncs(&mut self, time: Micros) {
        self.sync_time_min = time;
    }

    /// Stalls these lanes (queues of disk operations) until the given time.
    pub(crate) fn stall_disk(&mut self, lanes: Range<usize>, until: Micros) {
        self.disk_stalled_until[lanes].fill(until);
    }

    pub(crate) fn cancel_faults(&mut self) {
        self.crash_at_output = None;
        self.crash_at_file = None;
        self.holds.cancel();
        self.crashes_after_start.clear();
        self.crash_in_recovery = None;
        self.crash_on_disk_error = None;
        self.disk_slowdown = 1;
        self.disk.crash_after(None);
        self.disk.stop_faults();
    }
}
