//! Sizes that are the same in every real server.

use serde::{Deserialize, Serialize};

/// Only simulations lower these, so that a short run reaches them. Not a stable API.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Sizes {
    /// A batch of proposals ends with the record that reaches this size. A learner can use no part
    /// of a batch before all of it has arrived, and its memory is freed as a whole.
    pub proposal_batch_bytes: usize,
    /// The most that the log writes before it syncs.
    pub log_batch_bytes: usize,
    /// A link's output is flushed early at this size, to avoid reallocating a large buffer.
    pub link_buffer_bytes: usize,
    /// So much may be in transit on a link, however slow it is.
    pub link_window_bytes: usize,
    /// The committed records that may wait to be applied, even if the log window is smaller.
    pub apply_backlog_bytes: usize,
    /// For how many epochs a nonce is kept. They fit into one disk block.
    pub kept_epochs: usize,
    /// How many epochs a handshake lists.
    pub sent_epochs: usize,
}

impl Sizes {
    /// The sizes of a real server.
    pub const SHIPPED: Sizes = Sizes {
        proposal_batch_bytes: 64 << 10,
        log_batch_bytes: 4 << 20,
        link_buffer_bytes: 256 << 10,
        link_window_bytes: 2 << 10,
        apply_backlog_bytes: 1 << 20,
        kept_epochs: 256,
        sent_epochs: 20,
    };

    /// Whether nothing was lowered.
    pub fn are_shipped(&self) -> bool {
        *self == Sizes::SHIPPED
    }
}

impl Default for Sizes {
    fn default() -> Sizes {
        Sizes::SHIPPED
    }
}
