//! Planned crashes and disk faults of one server.

use super::Host;
use sim_core::internal::{IoFault, Micros};
use sim_script::fault::{Crash, CrashKind};
use sim_script::settings::Settings;
use std::ops::Range;

impl Host {
    pub(crate) fn crash_at_output(&mut self, outputs: u64, crash: Crash) {
        self.dies_after = Some((outputs, crash));
    }

    /// Dies after `times` operations on files whose names begin with `kind`.
    pub(crate) fn crash_at_file(&mut self, kind: &str, times: u64, crash: Crash) {
        self.dies_at_file = Some((kind.to_owned(), times, crash));
    }

    /// Counts the outputs from the next start that has no such crash planned.
    pub(crate) fn crash_after_start(&mut self, outputs: u64, crash: Crash) {
        self.dies_again.push_back((outputs, crash));
    }

    /// Dies `operations` operations into the next recovery.
    pub(crate) fn crash_in_recovery(&mut self, operations: u32, crash: Crash) {
        self.disk.crash_after(Some(operations));
        self.dies_in_recovery = Some(crash);
    }

    /// The server stops with `crash` when a disk operation fails.
    pub(crate) fn fail_disk(&mut self, error: IoFault, crash: Crash) {
        self.disk.set_io_fault(Some(error));
        self.disk_fate = Some(crash);
    }

    /// How a server stops whose disk has failed or is unusable.
    pub(super) fn fate_of_disk(&mut self, kind: CrashKind, settings: &Settings) -> Crash {
        let planned = self.disk_fate.take().filter(|_| kind == CrashKind::Disk);
        planned.unwrap_or(Crash {
            kind,
            key: 0,
            restart_after: Some(settings.tick * 4),
        })
    }

    /// Makes the disk this many times slower.
    pub(crate) fn slow_disk(&mut self, times: u64) {
        self.disk_slow = times;
    }

    /// Lets these lanes of the disk answer nothing before `until`.
    pub(crate) fn stall_disk(&mut self, lanes: Range<usize>, until: Micros) {
        self.disk_stalled_until[lanes].fill(until);
    }

    pub(crate) fn cancel_faults(&mut self) {
        self.dies_after = None;
        self.dies_at_file = None;
        self.dies_again.clear();
        self.dies_in_recovery = None;
        self.disk_fate = None;
        self.disk_slow = 1;
        self.disk.crash_after(None);
        self.disk.stop_faults();
    }
}
