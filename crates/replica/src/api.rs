//! A server's basic settings, and types that it shares with its shell, the layer that does its I/O.

use crate::limits::Limits;
use crate::rules::{ReaperRules, ReconfigRules, SessionRules};
use alloc::string::String;
use alloc::vec::Vec;
use auth::AuthRules;
use core::time::Duration;
use serde::{Deserialize, Serialize};
pub use server_metrics::Facts;
use zk_types::ServerId;

/// Identifies a client connection. The shell assigns ids, and never reuses one while the server
/// runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnId(pub u64);

/// The settings of a server.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Config {
    /// This server's id; 1 for a standalone server.
    pub me: ServerId,
    /// Every voter, with the text after `server.N=` in canonical form; empty for a standalone
    /// server. For observers, groups or weights, set [`crate::Settings::members`] instead.
    pub members: Vec<(ServerId, String)>,
    /// The unit of the two limits below, and of session expiry.
    pub tick: Duration,
    /// The timeout for discovery, and again for synchronisation, in ticks (`initLimit`).
    pub init_limit: u32,
    /// How long a synchronised peer may be silent, in ticks (`syncLimit`).
    pub sync_limit: u32,
    /// Shortest session timeout that is granted.
    pub session_timeout_min: Duration,
    /// Longest session timeout that is granted.
    pub session_timeout_max: Duration,
    /// Connections from one address (`maxClientCnxns`), 0 for no limit.
    pub connections_per_ip_max: u32,
    /// Total connections (`maxCnxns`), 0 for no limit.
    pub connections_max: u32,
    /// Unanswered requests across all connections (`globalOutstandingLimit`).
    pub outstanding_max: u32,
    /// Longest frame a client may send, in bytes (`jute.maxbuffer`).
    pub frame_bytes_max: usize,
    /// Transactions between snapshots (`snapCount`).
    pub snapshot_txns: u32,
    /// Makes snapshots of large trees less frequent: the interval is the larger of `snapshot_txns`
    /// and the znode count divided by this value. Must be at least 2, or 0 to always use
    /// `snapshot_txns`.
    pub snapshot_nodes_per_txn: u32,
    /// The tree size from which the znodes of pipelined requests are prefetched. A smaller tree
    /// fits in the CPU caches.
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
    /// The chunk size in bytes for writing and sending snapshots, and for reads during recovery.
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
    /// How empty containers and expired TTL nodes are deleted.
    pub reaper: ReaperRules,
    /// Whether reconfiguration is enabled.
    pub reconfig: ReconfigRules,
    /// How clients authenticate, and whether they must.
    pub auth: AuthRules,
    /// Throttling and further limits on clients.
    pub limits: Limits,
    /// Information about the process, for four-letter words.
    pub facts: Facts,
    /// The source of the server's randomness: the history id, nonces, hash keys and session ids. It
    /// must be random, and new at each start. The shipped shells see to that. A seed of zeros is
    /// refused.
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
    /// No: too much of the client's input is already queued.
    Paused,
    /// Yes.
    Resumed,
}

/// Why a client failed to authenticate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unproven {
    /// Its auth packet was rejected.
    Packet,
    /// Its SASL exchange failed.
    Sasl,
    /// It named a different ensemble.
    Ensemble,
    /// It sent a request before authenticating with an enforced scheme.
    Demanded,
}
