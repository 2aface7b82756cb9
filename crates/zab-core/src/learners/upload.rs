//! The sender's state of a snapshot transfer.

use crate::interface::Ticket;
use alloc::collections::VecDeque;
use zk_types::{Bytes, SnapshotId};

#[derive(Clone, Debug, Hash)]
pub(crate) struct Upload {
    pub(crate) id: SnapshotId,
    /// How many requests may be unanswered.
    pub(super) allowance: u8,
    pub(super) requests: VecDeque<ChunkRequest>,
}

/// A chunk that the learner asked for.
#[derive(Clone, Debug, Hash)]
pub(super) struct ChunkRequest {
    pub(super) ticket: Ticket,
    pub(super) offset: u64,
    /// The chunk, once it was read.
    pub(super) bytes: Option<Bytes>,
}

impl Upload {
    pub(super) fn new(id: SnapshotId, allowance: u8) -> Self {
        Upload {
            id,
            allowance,
            requests: VecDeque::new(),
        }
    }
}
