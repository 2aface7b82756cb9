//! Which harm to disks a seed knows, beyond crashes, single bits and wiping.

use super::FaultKind;
use crate::settings::apart::Apart;
use serde::{Deserialize, Serialize};

/// A kind of harm to a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskFault {
    /// Operations fail: once, or for a while.
    Trouble,
    /// Either the log's lane or the background lanes answer nothing, while the remaining lanes go on.
    StalledLane,
    /// A sector was written elsewhere, is read elsewhere, or cannot be read.
    BadSector,
    /// The newest snapshot is cut off, or empty.
    CutSnapshot,
    /// A segment of the log is gone.
    LostSegment,
    /// One copy of the promise, the manifest or the identity rots.
    RottenCopy,
    /// Both copies of a small file rot: of the manifest or of the identity.
    LostCopies,
    /// Files lie about that mean nothing.
    StrayFiles,
    /// A disk reports lost data as durable.
    LyingDisk,
    /// A backup is restored.
    OldBackup,
    /// Two servers run with each other's disk for a while.
    SwappedDisks,
    /// Other programs fill the volume for a while.
    FilledVolume,
}

impl DiskFault {
    /// Every kind.
    pub const ALL: [DiskFault; 12] = [
        DiskFault::Trouble,
        DiskFault::StalledLane,
        DiskFault::BadSector,
        DiskFault::CutSnapshot,
        DiskFault::LostSegment,
        DiskFault::RottenCopy,
        DiskFault::LostCopies,
        DiskFault::StrayFiles,
        DiskFault::LyingDisk,
        DiskFault::OldBackup,
        DiskFault::SwappedDisks,
        DiskFault::FilledVolume,
    ];

    /// The fault's name in reports.
    pub fn name(self) -> &'static str {
        match self {
            DiskFault::Trouble => "disk trouble",
            DiskFault::StalledLane => "stalled lane",
            DiskFault::BadSector => "bad sector",
            DiskFault::CutSnapshot => "truncated snapshot",
            DiskFault::LostSegment => "missing segment",
            DiskFault::RottenCopy => "rot in one copy",
            DiskFault::LostCopies => "rot in both copies",
            DiskFault::StrayFiles => "stray files",
            DiskFault::LyingDisk => "lying disk",
            DiskFault::OldBackup => "backup",
            DiskFault::SwappedDisks => "swapped disks",
            DiskFault::FilledVolume => "filled volume",
        }
    }

    fn makes_sense(self, servers: usize) -> bool {
        match self {
            DiskFault::Trouble
            | DiskFault::StalledLane
            | DiskFault::RottenCopy
            | DiskFault::FilledVolume
            | DiskFault::StrayFiles => true,
            DiskFault::SwappedDisks => servers > 1,
            DiskFault::BadSector
            | DiskFault::CutSnapshot
            | DiskFault::LostSegment
            | DiskFault::LostCopies
            | DiskFault::LyingDisk
            | DiskFault::OldBackup => servers > 2,
        }
    }
}

/// Adds kinds to a world that knows faults.
pub(super) fn add(seed: u64, servers: usize, faults: &mut Vec<(FaultKind, u32)>) {
    if faults.is_empty() {
        return;
    }
    let rng = &mut Apart::DiskFaults.rng(seed);
    let share = u32::try_from(rng.range(5, 60)).expect("small");
    for fault in DiskFault::ALL {
        if rng.percent(share) && fault.makes_sense(servers) {
            faults.push((FaultKind::Disk(fault), 5));
        }
    }
}

/// Adds the faults that damage disks, for worlds without a budget: most kinds, and often. Lying disks are in only half
/// of the worlds, because servers are not to blame for the results of lies.
pub(super) fn add_beyond(seed: u64, faults: &mut Vec<(FaultKind, u32)>) {
    let rng = &mut Apart::Beyond.rng(seed);
    let lies = rng.percent(50);
    let is_lie = |fault: &FaultKind| {
        matches!(
            fault,
            FaultKind::Disk(DiskFault::LyingDisk | DiskFault::OldBackup)
        )
    };
    let of_disks = DiskFault::ALL.into_iter().map(FaultKind::Disk);
    let others = [
        FaultKind::Wipe,
        FaultKind::Rot,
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
