//! Chooses a run's integrity checks: comparing tree digests between servers, and scrubbing
//! (rereading files to find corruption). Also decides whether a server may diverge, through a fault
//! that makes it misapply a write.

use super::substream::Substream;
use crate::fault::FaultKind;
use crate::settings::{Rollout, Settings};
use sim_environment::Micros;

/// A scrub must begin before the run's deadline for recovery.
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
        use FaultKind::{BadSector, BitFlip, TruncatedSnapshot};
        let corruptions = [BitFlip, BadSector, TruncatedSnapshot];
        let corrupts_files = corruptions.into_iter().any(|kind| self.has_fault(kind));
        let rng = &mut Substream::Scrubbing.rng(seed);
        let share = if corrupts_files { 50 } else { 10 };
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
