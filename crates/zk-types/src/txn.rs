//! Transactions. Each records a request's result, so that replay is idempotent.

use crate::{Acl, Bytes, ErrorCode, KeeperTxn, SessionId, WallTime, Zxid};
use alloc::boxed::Box;
use alloc::vec::Vec;

/// The longest time to live of a TTL node, in milliseconds: 40 bits.
pub const TTL_MS_MAX: i64 = (1 << 40) - 1;

/// A transaction's origin, zxid and time.
///
/// Source: `operations.md` §5.2, `TxnHeader`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TxnHeader {
    /// The session that asked.
    pub session: SessionId,
    /// Its request number.
    pub cxid: i32,
    /// The transaction's place in the order.
    pub zxid: Zxid,
    /// The leader's wall clock when it prepared the transaction.
    pub time: WallTime,
}

/// How long a node lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeKind {
    /// Until it is deleted.
    Persistent,
    /// As long as the session lives.
    Ephemeral(SessionId),
    /// Until its last child is gone.
    Container,
    /// Until it has been childless and unmodified for this many milliseconds, 1 to [`TTL_MS_MAX`].
    Ttl(i64),
}

/// The creation of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateTxn {
    /// Full path, the suffix of a sequential node included.
    pub path: Box<str>,
    /// Data; null and empty are distinct.
    pub data: Option<Bytes>,
    /// ACL, normalised.
    pub acl: Vec<Acl>,
    /// How long the node lives.
    pub kind: NodeKind,
    /// The parent's creation counter after this creation.
    pub parent_cversion: i32,
    /// Whether the requester used an opcode whose reply carries the Stat (type 15 in a log).
    pub with_stat: bool,
}

/// A transaction. Paths were validated when it was prepared.
///
/// Source: `operations.md` §5.2, the table of records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Txn {
    /// A session begins; its id is the header's.
    CreateSession {
        /// Timeout in milliseconds.
        timeout_ms: i32,
    },
    /// A session ends, and these ephemeral nodes with it.
    CloseSession {
        /// Paths to delete, in the order they are deleted.
        paths: Vec<Box<str>>,
    },
    /// Creates a node.
    Create(CreateTxn),
    /// Deletes a node.
    Delete {
        /// Its path.
        path: Box<str>,
    },
    /// Deletes an empty container or an expired TTL node.
    DeleteContainer {
        /// Its path.
        path: Box<str>,
    },
    /// A node has new data.
    SetData {
        /// Its path.
        path: Box<str>,
        /// The data.
        data: Option<Bytes>,
        /// The version after this change.
        version: i32,
    },
    /// A node has a new ACL.
    SetAcl {
        /// Its path.
        path: Box<str>,
        /// The list, normalised.
        acl: Vec<Acl>,
        /// The ACL version after this change.
        version: i32,
    },
    /// A version was checked, inside a multi.
    Check {
        /// The node's path.
        path: Box<str>,
        /// The version that was checked.
        version: i32,
    },
    /// Several operations with one zxid. Never nested.
    Multi(Vec<Txn>),
    /// A failed request that must be ordered with the other transactions.
    Error(ErrorCode),
    /// The result of a ClickHouse Keeper write.
    Keeper(KeeperTxn),
}
