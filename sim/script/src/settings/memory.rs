//! Memory limits that the workload reaches.

use super::Settings;
use crate::settings::apart::Apart;

impl Settings {
    /// In some runs all servers have a limit, and in some of those the limits differ.
    pub(super) fn add_memory_limits(&mut self, seed: u64) {
        let rng = &mut Apart::Memory.rng(seed);
        if !rng.percent(12) {
            return;
        }
        let usual = rng.log_uniform(8_000, 64_000);
        let spread = if rng.percent(30) { usual } else { 0 };
        let limit = |_| usual + rng.range(0, spread);
        self.memory_limits = (0..self.servers).map(limit).collect();
    }

    /// The share of watches, and that of incomplete requests. Servers size both for a limit of at least 64 MiB.
    pub fn memory_share(&self) -> Option<usize> {
        usize::try_from(*self.memory_limits.iter().max()?.max(&(64 << 20)) / 16).ok()
    }

    pub fn reaper_interval(&self) -> u64 {
        if self.has_defaults {
            60_000_000
        } else {
            self.tick * 2
        }
    }

    pub fn watch_history_bytes(&self) -> usize {
        if self.has_defaults {
            4 << 20
        } else {
            64 * self.snapshot_txns as usize
        }
    }

    /// The size to which a server lets the data grow.
    pub fn data_limit(&self, server: usize) -> Option<usize> {
        usize::try_from(self.memory_limits.get(server)? / 20 * 7).ok()
    }
}
