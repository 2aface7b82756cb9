//! The state of simulated servers and clients that the oracles (the checkers of a run) may read.
//! The simulation engine implements these traits.

use crate::clients::Watches;
use crate::ledger::State;
use crate::violation::Violation;
use server_metrics::status::EnsembleView;
use session::Expiry;
use session::lease::{ActivityTable, Lease};
use sim_environment::{ConnNumber, Micros, Port, Side, SimDisk};
use wal::File;
use zab_core::io::Note;
use zab_core::{Role, Summary};
use zk_types::{Instant, Membership, ServerId, SessionId, SnapshotId, Zxid};
use znode_tree::{QuotaPassed, Tree};

/// A machine with a disk, on which a server may be running.
pub trait Server {
    fn disk(&self) -> &SimDisk;

    /// `None` while the server is down.
    fn observe(&self) -> Option<Observation<'_>>;

    /// The ensemble as the console shows it; `None` while the server is down.
    fn view(&self) -> Option<EnsembleView>;

    /// Whether the server runs and is not paused.
    fn is_active(&self) -> bool;

    /// How many microseconds the server's drifting clock advances per simulated second.
    fn clock_rate(&self) -> u64;
}

/// The state of a running server.
pub struct Observation<'s> {
    pub zab: Summary,
    pub applied: Zxid,
    /// Hashes of the tree and the sessions at `applied`.
    pub state: State,
    pub tree: &'s Tree,
    /// The last zxid at which the tree was verified by comparing digests with other servers.
    pub verified_at: Zxid,
    pub session_count: usize,
    /// The number of watches, and of connections that have any.
    pub watches: (usize, usize),
    /// Empty for a standalone server.
    pub members: &'s Membership,
    pub newest_snapshot: Option<SnapshotId>,
    /// Whether the server delays applying committed records because its log is short of disk space.
    pub delivery_waits_for_space: bool,
    pub leads_without_timer: bool,
    /// Whether `tree` and `state` have only a part of the record `applied`.
    pub is_applying: bool,
    /// Whether `tree` was dropped to make room for a snapshot. `state` still describes it.
    pub is_loading: bool,
    pub is_migrating: bool,
}

/// A server's part in the session lease. Times are on its own clock.
pub struct LeaseState<'s> {
    pub now: Instant,
    pub lease: &'s Lease,
    /// Its sessions, their timeouts in milliseconds, and until when it may answer them.
    pub ends: &'s mut dyn Iterator<Item = (SessionId, i32, Instant)>,
    pub copy: &'s ActivityTable,
    /// A leader's own table and deadlines.
    pub term: Option<(&'s ActivityTable, &'s Expiry)>,
}

/// The configured limits of one process. Times are on its own clock.
#[derive(Clone, Copy, Default)]
pub struct Limits {
    pub tick: Micros,
    /// `initLimit` and `syncLimit` as times.
    pub init_timeout: Micros,
    pub sync_timeout: Micros,
    /// `None` if only `syncLimit` applies.
    pub failover_timeout: Option<Micros>,
    /// The limit on records that a learner has not acknowledged, and on records applied before they
    /// are durable.
    pub backlog_bytes: usize,
    /// A memory limit can lower that limit to this.
    pub backlog_bytes_min: usize,
    /// With more than this in transit, a leader may wait for a pong.
    pub link_window_bytes: usize,
    /// The limit on recent log records kept in memory.
    pub window_bytes: usize,
    /// A memory limit can lower that limit to this.
    pub window_bytes_min: usize,
    /// The highest zxid counter of an epoch.
    pub counter_max: u32,
    pub has_observer_masters: bool,
    /// Whether learners must be members, because none of them authenticates.
    pub feeds_only_members: bool,
    /// How many observers may receive a snapshot at once.
    pub observer_snapshots: usize,
    pub snapshot_txns: usize,
    /// Unless this is 0, snapshots are at least `znode count / snapshot_nodes_per_txn` transactions
    /// apart.
    pub snapshot_nodes_per_txn: usize,
    pub snapshots_kept: usize,
    pub undo_window: Option<Micros>,
}

/// A server's end of a connection to an election or quorum port.
#[derive(Clone, Copy)]
pub struct PeerLink {
    pub conn: ConnNumber,
    pub side: Side,
    pub port: Port,
    /// The index of the server at the other end, or `None` if that end is not part of the ensemble.
    pub peer: Option<usize>,
}

/// The log messages of a server that matter to a rule.
#[derive(Clone, Copy)]
pub enum Notice<'s> {
    Role {
        role: Role,
    },
    Protocol(&'s Note),
    /// A link of this peer was rejected.
    PeerRejected(usize),
    /// This server's tree differs from the majority's.
    Diverged,
    /// This learner's tree differs from the majority's.
    LearnerDiverged(ServerId),
    /// Trees differ, and no majority decides between them.
    DigestMismatch,
    /// A server that has diverged or is not whole has moved its files away, to resynchronise.
    FilesSetAside,
    SnapshotTaken,
    FileCorrupt(&'s File),
    QuotaPassed(&'s QuotaPassed),
}

/// A client at the end of a run.
pub trait Client {
    /// The index of the [`Tap`](sim_model::wire::Tap) that records the client's open connection.
    fn open_tap(&self) -> Option<usize>;

    fn watches(&self) -> &Watches;

    /// If the client tracks reconfigurations, checks that it knows this version of the
    /// configuration.
    fn check_members(&self, version: u64) -> Result<(), Violation>;
}

/// Hashes session ids and timeouts, given in the order of the ids.
pub fn hash_sessions(sessions: impl Iterator<Item = (i64, i32)>) -> u64 {
    let mix = |hash: u64, word: i64| {
        (hash.rotate_left(23) ^ word.cast_unsigned()).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    };
    sessions.fold(1, |hash, (id, timeout_ms)| {
        mix(mix(hash, id), timeout_ms.into())
    })
}
