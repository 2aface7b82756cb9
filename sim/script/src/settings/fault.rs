//! The kinds of faults, and which of them a seed knows.

use super::FaultKind;
use crate::options::Profile;
use sim_core::internal::Rng;

/// Kinds of faults that a world knows at least, if it knows any.
const KINDS_LEAST: usize = 3;

/// Draws which faults a seed knows, with their weights.
pub(super) fn draw(rng: &mut Rng, profile: Profile, servers: usize) -> Vec<(FaultKind, u32)> {
    let fault_free = profile == Profile::Quiet || rng.percent(9);
    let share = u32::try_from(rng.range(10, 90)).expect("small");
    let mut chosen = Vec::new();
    for fault in [
        FaultKind::ProcessCrash,
        FaultKind::PowerLoss,
        FaultKind::PowerLossOfAll,
        FaultKind::CrashAtEffect,
        FaultKind::CrashAtFile,
        FaultKind::CrashInRecovery,
        FaultKind::CrashStorm,
        FaultKind::Pause,
        FaultKind::LeaderPause,
        FaultKind::Partition,
        FaultKind::OneWay,
        FaultKind::IsolateLeader,
        FaultKind::IsolatePort,
        FaultKind::IsolateClients,
        FaultKind::Clog,
        FaultKind::Reset,
        FaultKind::Cut,
        FaultKind::SlowDisk,
        FaultKind::StalledDisk,
        FaultKind::StallAndReset,
        FaultKind::DiskError,
        FaultKind::Wipe,
        FaultKind::BitFlip,
        FaultKind::PromiseLoss,
        FaultKind::WallJump,
        FaultKind::ClientPause,
        FaultKind::ClientReset,
        FaultKind::MalformedTraffic,
        FaultKind::MisbehavingClients,
    ] {
        // The draw happens for all kinds, so that a new kind shifts no other draw.
        let wanted = rng.percent(share);
        let always = profile == Profile::Hostile && fault == FaultKind::MalformedTraffic;
        if always || (wanted && !fault_free && servers >= fault.servers_min()) {
            let weight = if always { 60 } else { fault.weight() };
            chosen.push((fault, weight));
        }
    }
    // One kind alone may be impossible most of the time, or let no ensemble last.
    if !fault_free {
        for fault in [
            FaultKind::Reset,
            FaultKind::ProcessCrash,
            FaultKind::Partition,
        ] {
            let is_chosen = chosen.iter().any(|(known, _)| *known == fault);
            if chosen.len() < KINDS_LEAST && !is_chosen && servers >= fault.servers_min() {
                chosen.push((fault, fault.weight()));
            }
        }
    }
    chosen
}

impl FaultKind {
    /// Whether a run with these settings has a target for this kind.
    pub(crate) fn fits(self, settings: &super::Settings) -> bool {
        // The clients of these faults do not authenticate.
        let is_anonymous = matches!(
            self,
            FaultKind::SessionStorm | FaultKind::WatchAvalanche | FaultKind::Pipeline
        );
        settings.servers >= self.servers_min() && !(is_anonymous && settings.demands_proof)
    }
}
