//! The kinds of faults, and which of them a seed knows.

use super::DiskFault;
use crate::faults::nemesis::MishapKind;
use crate::world::options::Profile;
use serde::{Deserialize, Serialize};
use sim_core::internal::Rng;

/// Kinds of faults that a world knows at least, if it knows any.
const KINDS_LEAST: usize = 3;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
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

impl Fault {
    /// The kinds of faults, without the faults of disks.
    pub(crate) const ALL: [Fault; 29] = [
        Fault::ProcessCrash,
        Fault::PowerLoss,
        Fault::PowerLossOfAll,
        Fault::CrashAtEffect,
        Fault::CrashAtFile,
        Fault::CrashInRecovery,
        Fault::CrashStorm,
        Fault::Pause,
        Fault::LeaderPause,
        Fault::Partition,
        Fault::OneWay,
        Fault::IsolateLeader,
        Fault::IsolatePort,
        Fault::IsolateClients,
        Fault::Clog,
        Fault::Reset,
        Fault::Cut,
        Fault::SlowDisk,
        Fault::StalledDisk,
        Fault::StallAndReset,
        Fault::DiskError,
        Fault::Wipe,
        Fault::Rot,
        Fault::PromiseLoss,
        Fault::WallJump,
        Fault::ClientPause,
        Fault::ClientReset,
        Fault::Nonsense,
        Fault::Rudeness,
    ];

    /// Its name in reports.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Fault::ProcessCrash => "process crash",
            Fault::PowerLoss => "power loss",
            Fault::PowerLossOfAll => "power loss of all",
            Fault::CrashAtEffect => "crash at effect",
            Fault::CrashAtFile => "crash at a file",
            Fault::CrashInRecovery => "crash in recovery",
            Fault::CrashStorm => "crash after crash",
            Fault::Pause => "pause",
            Fault::LeaderPause => "leader paused",
            Fault::Partition => "partition",
            Fault::OneWay => "one-way partition",
            Fault::IsolateLeader => "leader isolated",
            Fault::IsolatePort => "port isolated",
            Fault::IsolateClients => "clients isolated",
            Fault::Clog => "clog",
            Fault::Reset => "reset",
            Fault::Cut => "cut",
            Fault::SlowDisk => "slow disk",
            Fault::StalledDisk => "stalled disk",
            Fault::StallAndReset => "stalled disk and reset",
            Fault::DiskError => "disk error",
            Fault::Wipe => "wiped disk",
            Fault::Rot => "bit rot",
            Fault::PromiseLoss => "lost promise",
            Fault::WallJump => "wall clock jump",
            Fault::ClientPause => "client pause",
            Fault::ClientReset => "client reset",
            Fault::Nonsense => "nonsense",
            Fault::Rudeness => "rude clients",
            Fault::Mishap(kind) => kind.name(),
            Fault::Disk(fault) => fault.name(),
        }
    }

    /// The names of all kinds.
    pub fn names() -> impl Iterator<Item = &'static str> {
        let disks = DiskFault::ALL.into_iter().map(DiskFault::name);
        let mishaps = MishapKind::ALL.into_iter().map(MishapKind::name);
        let others = Fault::ALL.into_iter().map(Fault::name);
        others.chain(disks).chain(mishaps)
    }

    /// The weight of the fault among a seed's faults.
    pub(super) fn weight(self) -> u32 {
        match self {
            Fault::ProcessCrash
            | Fault::PowerLoss
            | Fault::CrashAtEffect
            | Fault::CrashAtFile
            | Fault::IsolateLeader => 10,
            Fault::Partition | Fault::Cut | Fault::Reset => 8,
            Fault::CrashStorm
            | Fault::Pause
            | Fault::LeaderPause
            | Fault::StallAndReset
            | Fault::OneWay
            | Fault::IsolatePort
            | Fault::ClientPause
            | Fault::ClientReset => 6,
            Fault::Rudeness => 15,
            Fault::Mishap(_) => 4,
            Fault::PowerLossOfAll
            | Fault::CrashInRecovery
            | Fault::IsolateClients
            | Fault::Clog
            | Fault::SlowDisk
            | Fault::StalledDisk
            | Fault::Wipe
            | Fault::Rot
            | Fault::PromiseLoss
            | Fault::WallJump
            | Fault::DiskError
            | Fault::Disk(_)
            | Fault::Nonsense => 3,
        }
    }
}

/// Draws which faults a seed knows, with their weights.
pub(super) fn draw(dice: &mut Rng, profile: Profile, servers: usize) -> Vec<(Fault, u32)> {
    let fault_free = profile == Profile::Quiet || dice.percent(9);
    let share = u32::try_from(dice.range(10, 90)).expect("small");
    let mut chosen = Vec::new();
    for fault in Fault::ALL {
        // The draw happens for all kinds, so that a new kind shifts no other draw.
        let wanted = dice.percent(share);
        let always = profile == Profile::Hostile && fault == Fault::Nonsense;
        if always || (wanted && !fault_free && makes_sense(fault, servers)) {
            let weight = if always { 60 } else { fault.weight() };
            chosen.push((fault, weight));
        }
    }
    // One kind alone may be impossible most of the time, or let no ensemble last.
    if !fault_free {
        for fault in [Fault::Reset, Fault::ProcessCrash, Fault::Partition] {
            let is_chosen = chosen.iter().any(|(known, _)| *known == fault);
            if chosen.len() < KINDS_LEAST && !is_chosen && makes_sense(fault, servers) {
                chosen.push((fault, fault.weight()));
            }
        }
    }
    chosen
}

fn makes_sense(fault: Fault, servers: usize) -> bool {
    match fault {
        Fault::Partition
        | Fault::OneWay
        | Fault::IsolateLeader
        | Fault::IsolatePort
        | Fault::StallAndReset => servers > 1,
        Fault::Mishap(kind) => kind.makes_sense(servers, false),
        Fault::Wipe | Fault::Rot | Fault::PromiseLoss => servers > 2,
        Fault::ProcessCrash
        | Fault::PowerLoss
        | Fault::PowerLossOfAll
        | Fault::CrashAtEffect
        | Fault::CrashAtFile
        | Fault::CrashInRecovery
        | Fault::CrashStorm
        | Fault::Pause
        | Fault::LeaderPause
        | Fault::IsolateClients
        | Fault::Clog
        | Fault::Reset
        | Fault::Cut
        | Fault::SlowDisk
        | Fault::StalledDisk
        | Fault::DiskError
        | Fault::WallJump
        | Fault::ClientPause
        | Fault::ClientReset
        | Fault::Nonsense
        | Fault::Disk(_)
        | Fault::Rudeness => true,
    }
}
