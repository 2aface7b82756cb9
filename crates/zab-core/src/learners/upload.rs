//! The sender's state of a snapshot transfer.

use crate::interface::Ticket;
use alloc::collections::VecDeque;
use zk_types::{Bytes, SnapshotId};

#[derive(Clone, Debug, Hash)]
pub(crate) struct Upload {
    pub(crate) id: SnapshotId,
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
    pub(super) fn new(id: SnapshotId) -> Self {
        Upload {
            id,
            requests: VecDeque::new(),
        }
    }
}
