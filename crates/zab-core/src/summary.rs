//! A read-only view of a server's state, for oracles, metrics and diagrams.

use crate::interface::{LinkId, Role};
use crate::message::Vote;
use alloc::vec::Vec;
use zk_types::{Chain, Epoch, ServerId, Standing, Zxid};

/// The ZAB phase. Source: `zab.md` §4.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// No leader is known.
    Election,
    /// An epoch is being chosen and promised.
    Discovery,
    /// Histories are made equal.
    Synchronisation,
    /// The epoch is established.
    Broadcast,
}

/// A server's state at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// This server.
    pub me: ServerId,
    /// The server's role.
    pub role: Role,
    /// Its phase.
    pub phase: Phase,
    /// Its voter state, which may not be durable yet.
    pub standing: Standing,
    /// Its promise (`acceptedEpoch`), which may not be durable yet.
    pub accepted: Epoch,
    /// Epoch of its last record (`currentEpoch`).
    pub current: Epoch,
    /// Its last record.
    pub last: Zxid,
    /// Hash of the history up to the last record.
    pub last_chain: Chain,
    /// Its last durable record.
    pub durable: Zxid,
    /// Whether all of its disk writes have completed.
    pub settled: bool,
    /// The highest commit point it knows of.
    pub committed: Zxid,
    /// The last record it delivered, or the snapshot its state came from.
    pub delivered: Zxid,
    /// The record before the first one in memory.
    pub window_start: Zxid,
    /// Bytes of the records in memory.
    pub window_bytes: usize,
    /// Its election round.
    pub round: u64,
    /// The vote of a looking server, or the elected vote.
    pub vote: Option<Vote>,
    /// Syncs that a leader has not answered yet.
    pub syncs: usize,
    /// The learners of a leader or of an observer master, by server.
    pub learners: Vec<LearnerSummary>,
}

/// The leader's view of one learner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LearnerSummary {
    /// The learner.
    pub server: ServerId,
    /// Its link.
    pub link: LinkId,
    /// Its progress.
    pub state: LearnerState,
    /// The last record it was sent.
    pub sent: Zxid,
    /// The last record it acknowledged.
    pub acked: Zxid,
    /// Whether its acknowledgements count.
    pub counted: bool,
}

/// A learner's progress through discovery and synchronisation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LearnerState {
    /// Connected.
    Connected,
    /// Sent `FOLLOWERINFO`.
    Informed,
    /// Sent `ACKEPOCH`.
    Positioned,
    /// Waits for a snapshot, or downloads one.
    Transfer,
    /// Is sent records and has not acknowledged `NEWLEADER`.
    Synchronising,
    /// Acknowledged `NEWLEADER`.
    Synced,
}
