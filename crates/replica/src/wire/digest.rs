//! The messages of a digest comparison, as `docs/formats/peer-wire.md` describes them.

use super::{DIGEST, encode};
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};
use zk_types::{Bytes, ServerId, Zxid};

/// The order of the variants is part of the wire format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Message {
    /// To the leader: this server has synchronised, and takes part in comparisons.
    Join,
    /// From the leader: send your digest after this record.
    Ask { zxid: Zxid },
    /// To the leader: the answer.
    Digest {
        zxid: Zxid,
        digest: u64,
        /// Whether the tree comes from another server's snapshot, and has not been verified since.
        is_copy: bool,
    },
    /// From the leader: the receiver's digest differs from the majority's.
    Diverged { zxid: Zxid },
    /// From the leader: the digests differ, and none has a majority.
    Mismatch {
        zxid: Zxid,
        digests: Vec<(ServerId, u64)>,
    },
    /// To the leader, after `Join`.
    Origin(Origin),
    /// From the leader: independent trees confirm the receiver's digest at this zxid.
    Verified { zxid: Zxid },
}

/// Where a server's tree comes from, as far as the running process knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Origin {
    /// The last record of the snapshot that it installed, if any.
    pub(crate) copied_at: Option<Zxid>,
    /// The last record after which the tree was verified.
    pub(crate) verified_at: Zxid,
}

impl Origin {
    /// Whether the tree may have inherited an error that was made after `zxid`.
    pub(crate) fn is_copied_after(self, zxid: Zxid) -> bool {
        self.copied_at.is_some_and(|copied_at| copied_at > zxid)
    }
}

impl Message {
    pub(crate) fn encode(&self) -> Bytes {
        encode(&(DIGEST, self))
    }
}
