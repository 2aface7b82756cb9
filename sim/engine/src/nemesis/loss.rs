//! Says which faults lose synced data, and so count against the fault budget.

use sim_script::fault::Fault;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    Nothing,
    /// Some of one server's data. `disks.rs` applies the budget.
    Files,
    /// The same, and the evidence that the ensemble exists.
    Disk,
    /// It depends on the run, so the fault's own `check`, or the next start, applies the budget.
    Conditional,
}

pub(super) fn loses_data(fault: &Fault) -> bool {
    matches!(loss_of(fault), Loss::Files | Loss::Disk)
}

/// There is no wildcard arm: a destructive fault that was left out would escape the budget.
#[deny(clippy::wildcard_enum_match_arm)]
#[rustfmt::skip]
pub(super) fn loss_of(fault: &Fault) -> Loss {
    use Fault::*;
    match fault {
        Wipe { .. } => Loss::Disk,
        FlipBit { .. } | MisdirectWrite { .. } | MisdirectRead { .. } | BreakSector { .. }
        | TruncateSnapshot { .. } | LoseSegment { .. } | LosePromise { .. }
        | CorruptCopies { .. } => Loss::Files,
        Misapply { .. } | IoErrors { .. } | LyingDisk { .. } | RestoreBackup { .. } | Unmount { .. }
        | MountLate { .. } | HideFiles { .. } | CutFiles { .. } | FailReads { .. }
        | OutdateFiles { .. } => Loss::Conditional,
        // `sim/neighbours` applies these, under its own limits.
        VolumeWithoutId { .. } | Misaddress { .. } | Unreachable { .. } | UnreachablePort { .. }
        | CloneServer { .. } | CloneEnsemble { .. } | Standalone { .. } | StandaloneEnsemble { .. }
        | ShrinkTo { .. } | UpgradeAndShrinkTo { .. } | Grow { .. } | RestoreVolumes { .. }
        | StaleFiles { .. } | EditList { .. } | Refound { .. } => Loss::Conditional,
        Crash { .. } | CrashAtOutput { .. } | CrashAfterStart { .. } | CrashAtFile { .. }
        | CrashInRecovery { .. } | Pause { .. } | SlowCpu { .. } | JumpClock { .. }
        | FreezeClock { .. } | SetLimits { .. } | Partition { .. } | Clog { .. } | Delay { .. }
        | Throttle { .. } | DelayLinks { .. } | ThrottleLinks { .. } | Reset { .. }
        | ResetAfter { .. } | ResetLinks { .. } | Close { .. } | Blackhole { .. }
        | BlackholeAfter { .. } | StallReader { .. } | FailDials { .. } | Misresolve { .. }
        | SlowDisk { .. } | SlowSyncs { .. } | StallDisk { .. } | StallQueue { .. }
        | DiskError { .. } | FillDisk { .. } | StallFiles { .. } | CorruptCopy { .. }
        | AddStrayFiles { .. } | SwapDisks { .. } | CopyFiles { .. } | Suggest { .. }
        | Reconfig { .. } | RestateMembers | ChangePorts { .. } | MoveAll | Move { .. }
        | CorrectAddresses | LoseName { .. } | PauseClient { .. } | Point { .. } | Load { .. }
        | Disconnect { .. } | Storm { .. } | MisbehavingClient { .. } | Probes { .. }
        | MalformedTraffic { .. } | Hold { .. } | RequestSnapshot { .. } => Loss::Nothing,
    }
}
