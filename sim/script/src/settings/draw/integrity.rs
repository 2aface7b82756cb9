//! Digest comparison and scrubbing, and the runs in which a server may diverge.

use super::substream::Substream;
use crate::fault::FaultKind;
use crate::settings::{Rollout, Settings};
use sim_core::internal::Micros;

/// A pass has to begin within the time that a run has to recover.
const SCRUB_INTERVAL_MAX: Micros = 20_000_000;

/// Most runs have the default setting; some are in a rolling upgrade.
pub(super) fn digests(seed: u64) -> Rollout {
    if Substream::Digests.rng(seed).percent(15) {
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
        let rng = &mut Substream::Scrubbing.rng(seed);
        let share = if self.faults.iter().any(corrupts) {
            50
        } else {
            10
        };
        let interval = (self.faults_end / rng.range(2, 8)).min(SCRUB_INTERVAL_MAX);
        self.scrub_interval = rng.percent(share).then_some(interval);
        let may_diverge = may_diverge && self.tolerates_divergence();
        self.faults
            .retain(|(fault, _)| may_diverge || *fault != FaultKind::MisapplyInOutage);
        // Few runs tolerate a misapplied write, so most of those get one.
        let misapply = FaultKind::Misapply;
        self.faults.retain(|(fault, _)| *fault != misapply);
        let weight = self.faults.iter().map(|(_, weight)| weight).sum::<u32>() / 6;
        if may_diverge && weight > 0 && rng.percent(70) {
            self.faults.push((misapply, weight));
        }
    }
}
