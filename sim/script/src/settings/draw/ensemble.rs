//! Chooses the random shape of a run's ensemble: observers, vote weights, quorum groups and
//! replication settings.

use super::substream::Substream;
use crate::settings::Settings;

pub(super) fn observers(seed: u64, servers: usize) -> usize {
    let rng = &mut Substream::Observers.rng(seed);
    if servers > 1 && rng.percent(20) {
        let most = (servers - 1).min(2);
        1 + rng.index(most)
    } else {
        0
    }
}

pub(super) fn observer_masters(seed: u64) -> bool {
    Substream::ObserverMasters.rng(seed).percent(20)
}

/// The voters' weights, of which at least one is above zero. Empty for plain majority quorums.
pub(super) fn weights(seed: u64, voters: usize) -> Vec<u32> {
    let rng = &mut Substream::Weights.rng(seed);
    if voters < 3 || !rng.percent(8) {
        return Vec::new();
    }
    let mut weights: Vec<u32> = (0..voters).map(|_| rng.pick(&[0, 1, 1, 2, 3])).collect();
    let heaviest = rng.index(voters);
    weights[heaviest] = 3;
    weights
}

pub(super) fn groups(seed: u64, voters: usize) -> usize {
    let rng = &mut Substream::Groups.rng(seed);
    if voters >= 3 && rng.percent(12) {
        rng.pick(&[2, 3, 3])
    } else {
        1
    }
}

/// How many servers start late, and how many have the `initialize` file that lets them bootstrap
/// without the others.
pub(super) fn late_and_initialized(seed: u64, servers: usize) -> (usize, usize) {
    let rng = &mut Substream::Bootstrap.rng(seed);
    if servers < 3 || !rng.percent(12) {
        return (0, 0);
    }
    let late_servers = rng.index((servers - 1) / 2 + 1);
    let initialized_servers = servers - rng.index(3);
    (late_servers, initialized_servers)
}

impl Settings {
    /// Enables fast failover in a minority of runs, since all runs with the default configuration
    /// already have it.
    pub(super) fn add_heartbeats(&mut self, seed: u64) {
        let rng = &mut Substream::Failover.rng(seed);
        let tick_ms = self.tick / 1_000;
        let timeout_ms = rng.range(tick_ms / 3, tick_ms * 2 - 1).max(100);
        if rng.percent(40) && timeout_ms < tick_ms * u64::from(self.sync_limit) {
            self.failover_timeout = Some(timeout_ms * 1_000);
        }
    }
}
