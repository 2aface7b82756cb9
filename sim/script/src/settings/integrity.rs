//! Digest comparison and scrubbing, and the runs in which a server may diverge.

use super::{FaultKind, Rollout, Settings};
use crate::settings::apart::Apart;
use sim_core::internal::Micros;

/// A pass has to begin within the time that a run has to recover.
const SCRUB_INTERVAL_MAX: Micros = 20_000_000;

/// Most runs have the default setting; some are in a rolling upgrade.
pub(super) fn digests(seed: u64) -> Rollout {
    if Apart::Digests.rng(seed).percent(15) {
        Rollout::Mixed
    } else {
        Rollout::Everywhere
    }
}

impl Settings {
    /// Scrubbing adds many events, so it is mostly drawn where files get corrupted.
    pub(super) fn add_integrity(&mut self, seed: u64, may_diverge: bool) {
        let corrupts = |(fault, _): &(FaultKind, u32)| {
            matches!(
                fault,
                FaultKind::BitFlip | FaultKind::BadSector | FaultKind::TruncatedSnapshot
            )
        };
        let rng = &mut Apart::Scrubbing.rng(seed);
        let share = if self.faults.iter().any(corrupts) {
            50
        } else {
            10
        };
        let interval = (self.safety / rng.range(2, 8)).min(SCRUB_INTERVAL_MAX);
        self.scrub_interval = rng.percent(share).then_some(interval);
        // Few runs can have it, so most of those do.
        let misapply = FaultKind::Misapply;
        self.faults.retain(|(fault, _)| *fault != misapply);
        let weight = self.faults.iter().map(|(_, weight)| weight).sum::<u32>() / 6;
        if may_diverge && self.tolerates_divergence() && weight > 0 && rng.percent(70) {
            self.faults.push((misapply, weight));
        }
    }

    /// Whether no client reads the znode that a misapplied write changes, and the disks have room for files that are set
    /// aside.
    pub fn tolerates_divergence(&self) -> bool {
        !self.has_chroots && self.probes.is_none() && self.disk.volume.bytes.is_none()
    }
}
