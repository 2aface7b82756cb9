//! The settings that a scenario and the shrinker start from. A test in
//! `sim-engine` compares them with the library's defaults.

use super::{Rollout, Settings, Throttles};
use sim_environment::Micros;

/// A day, with the two-second tick of the sample `zoo.cfg`.
const SCRUB_TICKS: u64 = 43_200;
/// An hour, with that tick.
const UNDO_TICKS: u64 = 1_800;
/// The protocol ignores a shorter failover timeout.
const FAILOVER_TIMEOUT_MIN: Micros = 1_000;

impl Settings {
    /// The baseline, and every mechanism that a server has by default, with times in proportion to
    /// `tick`.
    pub fn shipped(tick: Micros) -> Settings {
        Settings {
            tick,
            session_timeout: (tick.saturating_mul(2), tick.saturating_mul(20)),
            failover_timeout: Some((tick / 2).max(FAILOVER_TIMEOUT_MIN)),
            holding: Rollout::Everywhere,
            digests: Rollout::Everywhere,
            scrub_interval: Some(tick.saturating_mul(SCRUB_TICKS)),
            undo_window: Some(tick.saturating_mul(UNDO_TICKS)),
            snapshot_nodes_per_txn: 3,
            snapshot_log_bytes: 1 << 30,
            throttles: Throttles::shipped(),
            ..Settings::default()
        }
    }

    /// Whether a scrub must find a corrupt file before the run ends. A daily one comes too late.
    pub fn scrubs_in_time(&self) -> bool {
        let day = self.tick.saturating_mul(SCRUB_TICKS);
        self.scrub_interval.is_some_and(|interval| interval < day)
    }
}

impl Throttles {
    pub(super) fn shipped() -> Throttles {
        Throttles {
            per_ip_max: 60,
            ..Throttles::default()
        }
    }
}
