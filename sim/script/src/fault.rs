//! Everything that is done to a world, as data: it can be printed, left out, and done again.

pub mod change;
pub mod harm;
pub mod mishap;
mod parts;
mod words;

use self::harm::Harm;
use self::mishap::Mishap;
use crate::names::{ConnName, Machine};
use crate::settings::FaultKind;
use serde::{Deserialize, Serialize};
use sim_core::internal::{IoFault, Micros, Port, Side, Survival};

/// The end of a process: the kind of death, the fate of its disk, and the time of the restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Crash {
    /// What dies.
    pub death: CrashKind,
    /// Decides which unsynced writes survive.
    pub key: u64,
    /// When it starts again; `None` for not before everything is healed.
    pub restart_after: Option<Micros>,
}

impl Crash {
    /// The machine loses its power and everything unsynced, and stays down.
    pub fn lost() -> Self {
        Crash {
            death: CrashKind::Power(Survival::Lost),
            key: 0,
            restart_after: None,
        }
    }
}

/// Paths of the network that are lost together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Partition {
    /// Separates these machines from the remaining machines, both ways.
    Between(Vec<Machine>),
    /// Blocks the bytes from one machine to another.
    OneWay {
        /// Who is not heard.
        from: Machine,
        /// Who does not hear it.
        to: Machine,
    },
    /// Separates a server from its peers, but not from clients.
    Around(usize),
    /// Blocks one port between a server and its peers.
    AtPort {
        /// The server.
        server: usize,
        /// The port.
        port: Port,
    },
    /// A server from every client.
    Clients(usize),
    /// Separates these pairs of servers.
    Apart(Vec<(usize, usize)>),
}

/// What a server is in a list of members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Seat {
    /// No member.
    Out,
    /// An observer.
    Observes,
    /// A voter, with the weight of its vote.
    Votes(u32),
}

/// An action against a world. Servers and clients count from 0, times are microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// A process ends now.
    Die {
        /// Whose.
        server: usize,
        /// How.
        fate: Crash,
    },
    /// A process ends between two effects of one step.
    DieAfter {
        /// Whose.
        server: usize,
        /// Effects that still happen.
        effects: u64,
        /// How.
        fate: Crash,
    },
    /// As `DieAfter`, counted from the next start that has no such plan yet.
    DieAgain {
        /// Whose.
        server: usize,
        /// Effects that still happen after the start.
        effects: u64,
        /// How.
        fate: Crash,
    },
    /// A process ends when it has just written to a file of some kind.
    DieAtFile {
        /// Whose.
        server: usize,
        /// How the file's name begins; `cut` for segments that go because the log is cut.
        prefix: String,
        /// The number of the operation before which the server dies.
        times: u64,
        /// How.
        fate: Crash,
    },
    /// A stopped server dies again during its recovery.
    DieInRecovery {
        /// Which.
        server: usize,
        /// Disk operations of the recovery that still happen.
        operations: u32,
        /// How.
        fate: Crash,
    },
    /// A process stands still.
    Pause {
        /// Whose.
        server: usize,
        /// How long.
        length: Micros,
    },
    /// Paths are lost.
    Block {
        /// Which.
        rift: Partition,
        /// How long.
        length: Micros,
    },
    /// A path is slow.
    Clog {
        /// Who sends.
        from: Machine,
        /// Who receives.
        to: Machine,
        /// Where.
        port: Port,
        /// What each packet takes longer.
        by: Micros,
        /// How long this goes on.
        length: Micros,
    },
    /// A connection breaks.
    Reset {
        /// The connection, or the newest connection between the same ends if it is not open.
        conn: ConnName,
    },
    /// A connection breaks after some byte.
    Cut {
        /// The connection, or the newest connection between the same ends if it is not open.
        conn: ConnName,
        /// Whose bytes are counted.
        side: Side,
        /// How many still arrive.
        bytes: usize,
    },
    /// All connections of a server's quorum port break.
    ResetLinks {
        /// Whose.
        server: usize,
        /// When.
        after: Micros,
    },
    /// A disk is slow.
    SlowDisk {
        /// Whose.
        server: usize,
        /// How many times slower.
        times: u64,
        /// How long.
        length: Micros,
    },
    /// A disk answers nothing.
    StallDisk {
        /// Whose.
        server: usize,
        /// How long.
        length: Micros,
    },
    /// An operation of a disk fails, and the process stops.
    DiskError {
        /// Whose.
        server: usize,
        /// What is wrong with the disk.
        trouble: IoFault,
        /// The server's fate; the death is by its disk.
        fate: Crash,
    },
    /// Something else is done to a disk.
    Disk {
        /// Whose.
        server: usize,
        /// What.
        harm: Harm,
        /// The server's fate, if the action also ends the server.
        fate: Option<Crash>,
    },
    /// A disk is replaced by an empty one.
    Wipe {
        /// Whose.
        server: usize,
        /// How the server ends first, if it runs.
        fate: Crash,
    },
    /// A bit of a durable byte flips, in a place where rot can be told from a torn write.
    Rot {
        /// Whose.
        server: usize,
        /// Name of the file.
        file: String,
        /// The byte.
        offset: usize,
        /// The bit, 0 to 7.
        bit: u8,
        /// The server's fate, if the action also ends the server.
        fate: Option<Crash>,
    },
    /// Both copies of a promise rot while their server is down.
    PromiseLoss {
        /// Whose.
        server: usize,
        /// How the server ends first, if it runs.
        fate: Crash,
    },
    /// A wall clock jumps.
    WallJump {
        /// Whose.
        server: usize,
        /// By how many milliseconds.
        by_ms: i64,
    },
    /// A server that looks for a leader is told whom to follow.
    Suggest {
        /// Who is told.
        server: usize,
        /// Whom to follow.
        leader: usize,
    },
    /// An operator asks the leader for other members.
    Members {
        /// What each server is to be.
        seats: Vec<Seat>,
    },
    /// The addresses of servers change.
    Deploy(crate::fault::change::Change),
    /// A client stands still.
    PauseClient {
        /// Which.
        client: usize,
        /// How long.
        length: Micros,
    },
    /// Something else.
    Mishap(Mishap),
    /// A server applies its next transaction wrongly, in a znode that no client reads.
    Misapply {
        /// Which server.
        server: usize,
    },
    /// Somebody without manners dials.
    Rude {
        /// Decides the server, and the further steps.
        key: u64,
    },
    /// Probes connect to the client ports, and an intruder to the other ports if they require authentication.
    Probe {
        /// Decides the servers, the credentials and the requests.
        key: u64,
    },
    /// Somebody dials and sends nonsense.
    Hostile {
        /// Decides the server, and the bytes.
        key: u64,
    },
}

/// An action against a world, and its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Strike {
    /// When.
    pub at: Micros,
    /// What.
    pub action: Action,
    /// The kind of fault that begins with it, for the counters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<FaultKind>,
}

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CrashKind {
    /// The process alone: the page cache stays.
    Process,
    /// The whole machine.
    Power(Survival),
    /// An operation of its disk failed, and the process stops.
    Disk,
    /// The server refuses to start from its disk.
    Refusal,
}
