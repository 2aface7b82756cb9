//! The basic settings of a server, and the names that its inputs and outputs use.

use crate::limits::Limits;
use crate::rules::{ReaperRules, ReconfigRules, SessionRules};
use alloc::string::String;
use alloc::vec::Vec;
use auth::AuthRules;
use core::time::Duration;
use serde::{Deserialize, Serialize};
pub use server_metrics::Facts;
use zk_types::ServerId;

/// One client connection, in one incarnation; given out by the shell and never used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnId(pub u64);

/// The settings of a server.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Config {
    /// The number of this server; [`ServerId`] 1 for a server that stands alone.
    pub me: ServerId,
    /// Every voter with the text after `server.N=` in canonical form; empty for a server that
    /// stands alone.
    pub members: Vec<(ServerId, String)>,
    /// The unit of the two limits below, and of session expiry.
    pub tick: Duration,
    /// Ticks that discovery may take, and synchronisation again.
    pub init_limit: u32,
    /// Ticks that a peer may stay silent afterwards.
    pub sync_limit: u32,
    /// Shortest session timeout that is granted.
    pub session_timeout_min: Duration,
    /// Longest session timeout that is granted.
    pub session_timeout_max: Duration,
    /// Connections from one address (`maxClientCnxns`), 0 for no limit.
    pub connections_per_ip_max: u32,
    /// Connections in all (`maxCnxns`), 0 for no limit.
    pub connections_max: u32,
    /// Requests taken from clients and not answered, of all connections (`globalOutstandingLimit`).
    pub outstanding_max: u32,
    /// Longest frame a client may send, in bytes (`jute.maxbuffer`).
    pub frame_bytes_max: usize,
    /// Transactions between snapshots (`snapCount`).
    pub snapshot_txns: u32,
    /// Where the tree has more nodes than this times `snapshot_txns`, one transaction for so many
    /// nodes takes the place of `snapshot_txns`: large trees are written less often. 2 or more, or 0
    /// to have `snapshot_txns` hold for trees of any size.
    pub snapshot_nodes_per_txn: u32,
    /// Nodes of a tree from which on the nodes of one packet are fetched together; a smaller tree
    /// is in the caches.
    pub fetch_nodes_min: usize,
    /// Log bytes between snapshots (`snapSizeLimitInKb`).
    pub snapshot_log_bytes: u64,
    /// Snapshots that are kept (`autopurge.snapRetainCount`); the log is kept from the oldest.
    pub snapshots_kept: u32,
    /// Length of a log segment in bytes (`preAllocSize`).
    pub segment_bytes: u64,
    /// Bytes of log kept in memory for learners that lag.
    pub window_bytes_max: usize,
    /// Bytes of log that a learner is sent ahead of its acknowledgements.
    pub backlog_bytes_max: usize,
    /// Bytes of one chunk of a snapshot, written or sent, and of what a start reads at once.
    pub chunk_bytes: u32,
    /// The last counter of an epoch; shortened by tests only.
    pub counter_max: u32,
    /// Which four-letter words are answered.
    pub four_letter_words: FourLetterWords,
    /// TTL nodes may be created (`extendedTypesEnabled`).
    pub extended_types: bool,
    /// Hard quotas are enforced (`enforceQuota`).
    pub enforce_quota: bool,
    /// ACLs are not checked (`skipACL`).
    pub skip_acl: bool,
    /// Whether sessions are local, and whether readers are served without a quorum.
    pub sessions: SessionRules,
    /// How containers and TTL nodes go whose time has come.
    pub reaper: ReaperRules,
    /// How requests to change the members are answered.
    pub reconfig: ReconfigRules,
    /// How clients prove their identity, and whether clients must.
    pub auth: AuthRules,
    /// The limits on clients, beside the limits above.
    pub limits: Limits,
    /// Facts of the process that four-letter words print.
    pub facts: Facts,
    /// The source of the server's randomness: election jitter, hash keys, session ids.
    pub seed: [u8; 32],
    /// Mixed into the keys of hash tables. No output depends on the keys, which is tested with
    /// other keys and the same seed.
    pub hash_salt: u64,
}

/// Which four-letter words are answered (`4lw.commands.whitelist`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FourLetterWords {
    /// Every one.
    All,
    /// These, and `srvr` always.
    Only(Vec<String>),
}

/// Whether a connection is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reading {
    /// No: too many bytes of the client are waiting already.
    Paused,
    /// Yes.
    Resumed,
}

/// What a client did not prove.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unproven {
    /// The identity that the auth packet claims.
    Packet,
    /// The password of a SASL user.
    Sasl,
    /// That the client means this ensemble.
    Ensemble,
    /// Any of the demanded identities.
    Demanded,
}
