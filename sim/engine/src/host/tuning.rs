//! Faults of a server's CPU, wall clock, tree and configured limits.

use super::Host;
use sim_environment::Micros;
use sim_script::fault::Limits;
use zk_types::WallTime;

impl Host {
    /// Makes computing this many times slower.
    pub(crate) fn slow_cpu(&mut self, times: u64) {
        self.cpu_slowdown = times;
    }

    /// The running server sets the `mtime` of `/zookeeper` to `mark` with its next transaction.
    pub(crate) fn misapply_next_write(&mut self, mark: i64) {
        self.records.end();
        let replica = self.replica.as_mut().expect("it runs");
        replica.hooks().misapply_next_write(WallTime(mark));
    }

    pub(crate) fn freeze_wall(&mut self, now: Micros) {
        self.clock.frozen = Some(self.clock.wall(now));
    }

    /// The wall clock shows the right time again.
    pub(crate) fn thaw_wall(&mut self) {
        self.clock.frozen = None;
    }

    /// Takes effect at the next start.
    pub(crate) fn set_limits(&mut self, limits: &Limits) {
        let config = &mut self.config;
        config.init_limit = limits.init_limit;
        config.sync_limit = limits.sync_limit;
        config.snapshot_txns = limits.snapshot_txns;
        config.segment_bytes = limits.segment_bytes;
        config.window_bytes_max = limits.window_bytes_max;
        config.chunk_bytes = limits.chunk_bytes;
        config.outstanding_max = limits.outstanding_max;
    }
}
