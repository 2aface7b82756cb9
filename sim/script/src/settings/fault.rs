//! The kinds of faults, and which of them a seed knows.

use super::DiskFault;
use crate::fault::mishap::MishapKind;
use crate::options::Profile;
use serde::{Deserialize, Serialize};
use sim_core::internal::Rng;

/// Kinds of faults that a world knows at least, if it knows any.
const KINDS_LEAST: usize = 3;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultKind {
    /// A process dies; the page cache stays.
    ProcessCrash,
    /// A machine loses its power.
    PowerLoss,
    /// All machines lose their power at the same time.
    PowerLossOfAll,
    /// A machine dies between two effects of one step.
    CrashAtEffect,
    /// A machine dies when it has just written to a file of some kind.
    CrashAtFile,
    /// A machine dies while it recovers.
    CrashInRecovery,
    /// A machine dies three times in a row, soon after each start.
    CrashStorm,
    /// A process stands still for a while.
    Pause,
    /// The leader stands still until its peers may have elected another leader.
    LeaderPause,
    /// The network falls into two parts.
    Partition,
    /// One direction between two machines is lost.
    OneWay,
    /// The leader is cut off from the other servers.
    IsolateLeader,
    /// Connections to one kind of port are cut between some servers.
    IsolatePort,
    /// A server is cut off from every client.
    IsolateClients,
    /// A path is very slow for a while.
    Clog,
    /// A connection is reset.
    Reset,
    /// A connection is cut after some byte.
    Cut,
    /// A disk is slow for a while.
    SlowDisk,
    /// A disk answers nothing for a while.
    StalledDisk,
    /// A disk answers nothing for a while, and meanwhile its server has to connect again.
    StallAndReset,
    /// A write to disk fails, and the process stops.
    DiskError,
    /// A disk is replaced by an empty one.
    Wipe,
    /// A bit of an old part of a file flips.
    Rot,
    /// Both copies of a promise rot while their server is down.
    PromiseLoss,
    /// The wall clock jumps.
    WallJump,
    /// A client stands still, perhaps until its session is over.
    ClientPause,
    /// A client's connection breaks.
    ClientReset,
    /// Somebody sends nonsense.
    Nonsense,
    /// Somebody goes on after closing a session, or uses one session twice.
    Rudeness,
    /// Something else.
    Mishap(MishapKind),
    /// Something else is done to a disk.
    Disk(DiskFault),
}

impl FaultKind {
    /// The kinds of faults, without the faults of disks.
    pub const ALL: [FaultKind; 29] = [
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
        FaultKind::Rot,
        FaultKind::PromiseLoss,
        FaultKind::WallJump,
        FaultKind::ClientPause,
        FaultKind::ClientReset,
        FaultKind::Nonsense,
        FaultKind::Rudeness,
    ];

    /// Its name in reports.
    pub fn name(self) -> &'static str {
        match self {
            FaultKind::ProcessCrash => "process crash",
            FaultKind::PowerLoss => "power loss",
            FaultKind::PowerLossOfAll => "power loss of all",
            FaultKind::CrashAtEffect => "crash at effect",
            FaultKind::CrashAtFile => "crash at a file",
            FaultKind::CrashInRecovery => "crash in recovery",
            FaultKind::CrashStorm => "crash after crash",
            FaultKind::Pause => "pause",
            FaultKind::LeaderPause => "leader paused",
            FaultKind::Partition => "partition",
            FaultKind::OneWay => "one-way partition",
            FaultKind::IsolateLeader => "leader isolated",
            FaultKind::IsolatePort => "port isolated",
            FaultKind::IsolateClients => "clients isolated",
            FaultKind::Clog => "clog",
            FaultKind::Reset => "reset",
            FaultKind::Cut => "cut",
            FaultKind::SlowDisk => "slow disk",
            FaultKind::StalledDisk => "stalled disk",
            FaultKind::StallAndReset => "stalled disk and reset",
            FaultKind::DiskError => "disk error",
            FaultKind::Wipe => "wiped disk",
            FaultKind::Rot => "bit rot",
            FaultKind::PromiseLoss => "lost promise",
            FaultKind::WallJump => "wall clock jump",
            FaultKind::ClientPause => "client pause",
            FaultKind::ClientReset => "client reset",
            FaultKind::Nonsense => "nonsense",
            FaultKind::Rudeness => "rude clients",
            FaultKind::Mishap(kind) => kind.name(),
            FaultKind::Disk(fault) => fault.name(),
        }
    }

    /// The names of all kinds.
    pub fn names() -> impl Iterator<Item = &'static str> {
        let disks = DiskFault::ALL.into_iter().map(DiskFault::name);
        let mishaps = MishapKind::ALL.into_iter().map(MishapKind::name);
        let others = FaultKind::ALL.into_iter().map(FaultKind::name);
        others.chain(disks).chain(mishaps)
    }

    /// The weight of the fault among a seed's faults.
    pub(super) fn weight(self) -> u32 {
        match self {
            FaultKind::ProcessCrash
            | FaultKind::PowerLoss
            | FaultKind::CrashAtEffect
            | FaultKind::CrashAtFile
            | FaultKind::IsolateLeader => 10,
            FaultKind::Partition | FaultKind::Cut | FaultKind::Reset => 8,
            FaultKind::CrashStorm
            | FaultKind::Pause
            | FaultKind::LeaderPause
            | FaultKind::StallAndReset
            | FaultKind::OneWay
            | FaultKind::IsolatePort
            | FaultKind::ClientPause
            | FaultKind::ClientReset => 6,
            FaultKind::Rudeness => 15,
            FaultKind::Mishap(_) => 4,
            FaultKind::PowerLossOfAll
            | FaultKind::CrashInRecovery
            | FaultKind::IsolateClients
            | FaultKind::Clog
            | FaultKind::SlowDisk
            | FaultKind::StalledDisk
            | FaultKind::Wipe
            | FaultKind::Rot
            | FaultKind::PromiseLoss
            | FaultKind::WallJump
            | FaultKind::DiskError
            | FaultKind::Disk(_)
            | FaultKind::Nonsense => 3,
        }
    }
}

/// Draws which faults a seed knows, with their weights.
pub(super) fn draw(rng: &mut Rng, profile: Profile, servers: usize) -> Vec<(FaultKind, u32)> {
    let fault_free = profile == Profile::Quiet || rng.percent(9);
    let share = u32::try_from(rng.range(10, 90)).expect("small");
    let mut chosen = Vec::new();
    for fault in FaultKind::ALL {
        // The draw happens for all kinds, so that a new kind shifts no other draw.
        let wanted = rng.percent(share);
        let always = profile == Profile::Hostile && fault == FaultKind::Nonsense;
        if always || (wanted && !fault_free && makes_sense(fault, servers)) {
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
            if chosen.len() < KINDS_LEAST && !is_chosen && makes_sense(fault, servers) {
                chosen.push((fault, fault.weight()));
            }
        }
    }
    chosen
}

fn makes_sense(fault: FaultKind, servers: usize) -> bool {
    match fault {
        FaultKind::Partition
        | FaultKind::OneWay
        | FaultKind::IsolateLeader
        | FaultKind::IsolatePort
        | FaultKind::StallAndReset => servers > 1,
        FaultKind::Mishap(kind) => kind.makes_sense(servers, false),
        FaultKind::Wipe | FaultKind::Rot | FaultKind::PromiseLoss => servers > 2,
        FaultKind::ProcessCrash
        | FaultKind::PowerLoss
        | FaultKind::PowerLossOfAll
        | FaultKind::CrashAtEffect
        | FaultKind::CrashAtFile
        | FaultKind::CrashInRecovery
        | FaultKind::CrashStorm
        | FaultKind::Pause
        | FaultKind::LeaderPause
        | FaultKind::IsolateClients
        | FaultKind::Clog
        | FaultKind::Reset
        | FaultKind::Cut
        | FaultKind::SlowDisk
        | FaultKind::StalledDisk
        | FaultKind::DiskError
        | FaultKind::WallJump
        | FaultKind::ClientPause
        | FaultKind::ClientReset
        | FaultKind::Nonsense
        | FaultKind::Disk(_)
        | FaultKind::Rudeness => true,
    }
}
