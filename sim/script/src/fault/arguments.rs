//! The compound arguments of faults. Old scenario files hold them as JSON, so their serde names
//! must not change.

use crate::names::Machine;
use serde::{Deserialize, Serialize};
use sim_environment::{Micros, Port, Survival};

/// How a server stops, and when it restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct Crash {
    #[serde(rename = "death")]
    pub kind: CrashKind,
    /// Decides which unsynced writes survive.
    pub key: u64,
    /// With `None` the server stays down until the faults end.
    pub restart_after: Option<Micros>,
}

impl Crash {
    /// A power loss that drops all unsynced writes.
    pub fn lost() -> Self {
        Crash {
            kind: CrashKind::Power(Survival::Lost),
            key: 0,
            restart_after: None,
        }
    }

    /// A crash of the process alone.
    pub fn process() -> Self {
        Crash {
            kind: CrashKind::Process,
            ..Crash::lost()
        }
    }

    pub fn back_after(self, downtime: Micros) -> Self {
        Crash {
            restart_after: Some(downtime),
            ..self
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CrashKind {
    /// The process is killed, and the page cache survives.
    Process,
    Power(Survival),
    /// The process exits because a disk operation failed.
    Disk,
    /// The server refuses to start from its disk.
    Refusal,
}

/// Network paths that are blocked together.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Partition {
    /// Separates these machines from all others.
    Between(Vec<Machine>),
    OneWay {
        from: Machine,
        to: Machine,
    },
    /// Separates a server from its peers, but not from clients.
    #[serde(rename = "around")]
    Isolate(usize),
    /// Blocks one port between a server and its peers.
    AtPort {
        server: usize,
        port: Port,
    },
    /// Separates a server from all clients.
    Clients(usize),
    /// Separates the two servers of each pair.
    #[serde(rename = "apart")]
    Pairs(Vec<(usize, usize)>),
}

impl Partition {
    pub fn blocks(&self, from: Machine, to: Machine, port: Port) -> bool {
        let is_server = |machine| matches!(machine, Machine::Server(_) | Machine::Apache(_));
        let is_client = |machine| matches!(machine, Machine::Client(_));
        let is_affected = |machine| is_server(machine) || is_client(machine);
        let among_servers = from != to && is_server(from) && is_server(to);
        let touches = |server: &usize| [from, to].contains(&Machine::Server(*server));
        match self {
            Partition::Between(side) => {
                is_affected(from) && is_affected(to) && side.contains(&from) != side.contains(&to)
            }
            Partition::OneWay {
                from: sender,
                to: receiver,
            } => from == *sender && to == *receiver,
            Partition::Pairs(pairs) => pairs
                .iter()
                .any(|(one, other)| one != other && touches(one) && touches(other)),
            Partition::Isolate(server) => among_servers && touches(server),
            Partition::AtPort {
                server,
                port: blocked,
            } => among_servers && touches(server) && port == *blocked,
            Partition::Clients(server) => {
                touches(server) && (is_client(from) || is_client(to)) && port == Port::Client
            }
        }
    }
}

/// A server's role in a member list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub enum MemberRole {
    #[serde(rename = "out")]
    Absent,
    #[serde(rename = "observes")]
    Observer,
    /// A voter with this weight.
    #[serde(rename = "votes")]
    Voter(u32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StormKind {
    /// Many clients open a session, and send nothing more.
    Silence,
    /// Many clients watch a missing znode, which is then created.
    Watches,
    /// One client sends many requests without waiting.
    Pipeline,
    /// Many clients ask for large replies, and read them up to two ticks later.
    Readers,
}

/// Work that takes a server several disk operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Task {
    /// Writing its own snapshot, syncing and renaming it, and listing it in the manifest.
    Snapshot,
    /// Reading each chunk of a snapshot for a learner.
    Send,
    /// Storing the chunks of its leader's snapshot.
    Receive,
    /// Syncing and renaming that snapshot, and listing it in the manifest, in place of its log.
    Install,
    /// Reading it back, because the memory cannot hold two trees.
    Reload,
    /// Removing or recycling old snapshots and segments.
    Removal,
}

/// The operation that a `load` repeats; see `docs/scenario-reference.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LoadKind {
    Children,
    Ephemerals,
    Listings,
    Counts,
    Subscriptions,
    Updates,
    Uploads,
    Downloads,
    Znodes,
    Watches,
}

impl LoadKind {
    /// The size of an upload or a download.
    pub const VALUE_BYTES: usize = 15 << 10;
    pub const DIRECTORY: &str = "/directory";
    pub const VALUE: &str = "/value";
    pub const LEAK: &str = "/leak";

    /// Whether it sets watches.
    pub fn watches(self) -> bool {
        matches!(
            self,
            LoadKind::Listings | LoadKind::Subscriptions | LoadKind::Downloads | LoadKind::Watches
        )
    }

    /// Whether a load may write this znode.
    pub fn writes(path: &str) -> bool {
        let roots = [LoadKind::DIRECTORY, LoadKind::VALUE, LoadKind::LEAK];
        let mut rests = roots.into_iter().filter_map(|it| path.strip_prefix(it));
        rests.any(|rest| rest.is_empty() || rest.starts_with('/'))
    }
}

/// The fields of `replica::Config` that may differ after a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct Limits {
    pub init_limit: u32,
    pub sync_limit: u32,
    pub snapshot_txns: u32,
    pub segment_bytes: u64,
    pub window_bytes_max: usize,
    pub chunk_bytes: u32,
    pub outstanding_max: u32,
}

/// The directories that are on one volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mount {
    Data,
    Log,
    Both,
    /// A log disk that was just added. The log is still in the snapshot directory.
    NewLog,
}

/// The files that a mistake strikes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileSet {
    Snapshots,
    NewestSnapshot,
    Segments,
    /// The last segment that has a record.
    NewestSegment,
    /// The segment before that, if recovery reads it.
    MiddleSegment,
    Manifest,
    Promise,
    History,
    Identity,
    LogIdentity,
}
