//! Some runs replace their random timeouts, limits and features with Vivarium's default
//! configuration.

use crate::fault::FaultKind;
use crate::settings::{Locality, ReadOnly, Rollout, Settings, Throttles};
use sim_environment::{Micros, SECOND};

/// The percentage of runs that use the default configuration.
pub(super) const PERCENT: u32 = 40;
/// `tickTime` in the sample `zoo.cfg`.
pub(super) const TICK: Micros = 2 * SECOND;

impl Settings {
    /// Authentication, reconfiguration, observers and linearizable reads stay as drawn, because no
    /// default run would reach them otherwise. So does the segment size: a simulated disk holds
    /// every preallocated byte in memory. These runs also enable TTL znodes and all four-letter words.
    pub(super) fn use_defaults(&mut self) {
        self.init_limit = 10;
        self.sync_limit = 5;
        self.failover_timeout = Some(SECOND);
        self.session_timeout = (2 * TICK, 20 * TICK);
        self.applies_ahead = true;
        self.snapshot_txns = 300_000;
        self.snapshot_nodes_per_txn = 3;
        self.snapshot_log_bytes = 1 << 30;
        self.snapshots_kept = 3;
        self.window_bytes_max = 16 << 20;
        self.backlog_bytes_max = 64 << 20;
        self.chunk_bytes = 128 << 10;
        self.counter_max = u32::MAX - 65_536;
        self.outstanding_max = 1_000;
        self.frame_bytes_max = 0xf_ffff;
        self.memory_limits = vec![1 << 30; self.servers];
        self.locality = Locality::Global;
        self.read_only = ReadOnly::Off;
        self.holding = Rollout::Everywhere;
        self.digests = Rollout::Everywhere;
        self.scrub_interval = None;
        self.requests_max = 0;
        self.connects_max = 0;
        self.throttles = Throttles::shipped();
        self.faults
            .retain(|(kind, _)| *kind != FaultKind::ChangedLimits);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::Profile;

    #[test]
    fn at_least_a_third_of_each_profile_has_the_defaults() {
        for profile in Profile::with_settings() {
            let runs = (0..600).map(|seed| Settings::draw(seed, profile));
            let count = runs.filter(|settings| settings.has_defaults).count();
            assert!(count >= 200, "{profile}: {count} of 600");
        }
    }
}
