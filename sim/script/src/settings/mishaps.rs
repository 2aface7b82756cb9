//! Settings with a separate stream of draws, so that they shift no other draw: further kinds of faults, and limits at
//! their smallest or largest values.

use super::Settings;
use crate::options::Profile;
use crate::settings::apart::Apart;

/// How many unacknowledged bytes a leader sends to a learner. In some worlds the limit is so low that a learner waits
/// in the middle of its synchronisation, while clients go on.
pub(super) fn backlog(seed: u64) -> usize {
    let rng = &mut Apart::Backlog.rng(seed);
    if rng.percent(50) {
        usize::try_from(rng.log_uniform(128, 16_384)).expect("small")
    } else {
        16 << 20
    }
}

/// In a few runs servers wait for their own disks, as those of earlier releases do.
pub(super) fn applies_ahead(seed: u64) -> bool {
    Apart::AppliesAhead.rng(seed).percent(90)
}

/// For how many nodes a snapshot waits for a transaction: the number is low, so that small trees are affected too.
pub(super) fn snapshot_nodes_per_txn(seed: u64) -> u32 {
    let rng = &mut Apart::LargeTrees.rng(seed);
    [0, 2, 3, 8][rng.index(4)]
}

impl Settings {
    /// The runs with the defaults all have fast failover, so many of the others do not.
    pub(super) fn add_heartbeats(&mut self, seed: u64) {
        let rng = &mut Apart::Failover.rng(seed);
        let tick_ms = self.tick / 1_000;
        let timeout_ms = rng.range(tick_ms / 3, tick_ms * 2 - 1).max(100);
        if rng.percent(40) && timeout_ms < tick_ms * u64::from(self.sync_limit) {
            self.failover_timeout = Some(timeout_ms * 1_000);
        }
    }

    /// Makes some limits extreme.
    pub(super) fn go_to_extremes(&mut self, seed: u64, profile: Profile) {
        let rng = &mut Apart::Extremes.rng(seed);
        if profile == Profile::Quiet || rng.percent(70) {
            return;
        }
        if rng.percent(30) {
            self.snapshot_txns = 3;
        }
        if rng.percent(30) {
            self.segment_bytes = 4_096;
        }
        if rng.percent(30) {
            self.batch_max = 1;
        }
        if rng.percent(30) {
            self.outstanding_max = 2;
            self.window_bytes_max = 256;
        }
        if rng.percent(30) {
            self.net.socket_bytes = 256;
        }
    }
}
