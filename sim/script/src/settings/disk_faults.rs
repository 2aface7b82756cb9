//! Which harm to disks a seed knows, beyond crashes, single bits and wiping.

use super::FaultKind;
use crate::settings::apart::Apart;

/// Adds kinds to a world that knows faults.
pub(super) fn add(seed: u64, servers: usize, faults: &mut Vec<(FaultKind, u32)>) {
    if faults.is_empty() {
        return;
    }
    let rng = &mut Apart::DiskFaults.rng(seed);
    let share = u32::try_from(rng.range(5, 60)).expect("small");
    for fault in KINDS {
        if rng.percent(share) && servers >= fault.servers_min() {
            faults.push((fault, 5));
        }
    }
}

/// Adds the faults that damage disks, for worlds without a budget: most kinds, and often. Lying disks are in only half
/// of the worlds, because servers are not to blame for the results of lies.
pub(super) fn add_beyond(seed: u64, faults: &mut Vec<(FaultKind, u32)>) {
    let rng = &mut Apart::Beyond.rng(seed);
    let lies = rng.percent(50);
    let is_lie = |fault: &FaultKind| matches!(fault, FaultKind::LyingDisk | FaultKind::OldBackup);
    let of_disks = KINDS.into_iter();
    let others = [
        FaultKind::Wipe,
        FaultKind::BitFlip,
        FaultKind::PromiseLoss,
        FaultKind::PowerLoss,
        FaultKind::PowerLossOfAll,
    ];
    for fault in others.into_iter().chain(of_disks) {
        faults.retain(|(known, _)| *known != fault);
        // The draw happens for all kinds, so that a new kind shifts no other draw.
        let wanted = rng.percent(70);
        let weight = u32::try_from(rng.range(2, 12)).expect("small");
        if wanted && (lies || !is_lie(&fault)) {
            faults.push((fault, weight));
        }
    }
}

const KINDS: [FaultKind; 12] = [
    FaultKind::IoErrors,
    FaultKind::StalledLane,
    FaultKind::BadSector,
    FaultKind::TruncatedSnapshot,
    FaultKind::LostSegment,
    FaultKind::CorruptCopy,
    FaultKind::LostCopies,
    FaultKind::StrayFiles,
    FaultKind::LyingDisk,
    FaultKind::OldBackup,
    FaultKind::SwappedDisks,
    FaultKind::FilledVolume,
];
