//! Chooses which kinds of fault a run injects, and their weights (relative frequencies).

use super::substream::Substream;
use crate::fault::{Family, FaultKind, InProgress};
use crate::options::Profile;
use crate::settings::Settings;
use sim_environment::Rng;

/// These are added until a run has three kinds of fault, because a single kind may seldom be
/// applicable.
const FALLBACKS: [FaultKind; 3] = [
    FaultKind::Reset,
    FaultKind::ProcessCrash,
    FaultKind::Partition,
];

impl FaultKind {
    /// Whether this kind of fault can be injected in a run with these settings.
    pub(crate) fn fits(self, settings: &Settings) -> bool {
        // The clients of these faults do not authenticate.
        let is_anonymous = matches!(
            self,
            FaultKind::SessionStorm | FaultKind::WatchAvalanche | FaultKind::Pipeline
        );
        settings.servers >= self.servers_min() && !(is_anonymous && settings.requires_auth)
    }

    pub(crate) fn changes_roles(self) -> bool {
        matches!(
            self,
            FaultKind::Reconfig
                | FaultKind::UnreadyReconfig
                | FaultKind::InterruptedReconfig
                | FaultKind::Handover
                | FaultKind::Shrink
        )
    }
}

impl Settings {
    /// Each run has a random subset of all kinds, so that no kind always hides the effect of
    /// another (swarm testing).
    pub(super) fn add_faults(&mut self, seed: u64, profile: Profile) {
        let rng = &mut Substream::Faults.rng(seed);
        if profile != Profile::Quiet && !rng.percent(6) {
            let share = rng.range(5, 70);
            for &kind in FaultKind::ALL {
                if rng.below(100) < share {
                    self.set_weight(kind, kind.weight());
                }
            }
            for kind in FALLBACKS {
                if self.faults.len() < FALLBACKS.len() {
                    self.set_weight(kind, kind.weight());
                }
            }
        }
        if profile == Profile::Hostile {
            self.set_weight(FaultKind::MalformedTraffic, 60);
        }
        if self.beyond {
            self.add_disk_damage(rng);
        }
    }

    pub(super) fn add_targets(&mut self, seed: u64, profile: Profile) {
        let rng = &mut Substream::Targets.rng(seed);
        let percent = rng.pick(&[0, 30, 70]);
        if !self.faults.is_empty() {
            self.targets = InProgress::ALL.to_vec();
            // Only the operator restores, so its runs must not miss the chance.
            let is_rare = |it| it == InProgress::Restore && profile == Profile::Operator;
            self.targets
                .retain(|it| rng.percent(if is_rare(*it) { 70 } else { percent }));
        }
    }

    /// Only half of the runs lose synced data silently, because few invariants can be checked after
    /// undetectable damage.
    fn add_disk_damage(&mut self, rng: &mut Rng) {
        let may_lie = rng.percent(50);
        for &kind in FaultKind::ALL {
            let is_power_loss = matches!(kind, FaultKind::PowerLoss | FaultKind::PowerLossOfAll);
            let harms_files = matches!(kind.family(), Family::Disks | Family::Mistakes);
            if (is_power_loss || harms_files) && rng.percent(70) {
                self.set_weight(kind, rng.pick(&[4, 8, 16]));
            }
        }
        self.faults.retain(|(kind, _)| {
            may_lie || !matches!(kind, FaultKind::LyingDisk | FaultKind::OldBackup)
        });
    }

    fn set_weight(&mut self, kind: FaultKind, weight: u32) {
        self.faults.retain(|(other, _)| *other != kind);
        if kind.fits(self) {
            self.faults.push((kind, weight));
        }
    }
}
