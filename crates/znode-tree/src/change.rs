//! The results of applying a transaction: watch events, and the data for the reply.

use crate::AccessList;
use alloc::vec::Vec;
use zk_types::{ErrorCode, Stat};

/// What happened to a node, in the terms of watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// The node appeared.
    Created,
    /// The node disappeared.
    Deleted,
    /// The node's data was set.
    DataChanged,
    /// A child of the node appeared or disappeared.
    ChildrenChanged,
}

/// A change that may trigger watches.
///
/// A creation is followed by the `ChildrenChanged` of its parent, and so is a deletion. Source:
/// `client-protocol.md` §7.2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change<'a> {
    /// What happened.
    pub kind: ChangeKind,
    /// The node's path.
    pub path: &'a str,
    /// The node's ACL: watchers without READ are not notified.
    pub acl: &'a AccessList,
}

/// The result of applying a transaction: what a reply needs, as of that (sub-)transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applied<'t> {
    /// A deletion, a check, or the creation or close of a session.
    Done,
    /// A creation.
    Created {
        /// Full path, the suffix of a sequential node included.
        path: &'t str,
        /// Metadata of the new node.
        stat: Stat,
        /// Whether the reply carries the Stat (result type 15 in a multi).
        with_stat: bool,
    },
    /// New data.
    DataSet(Stat),
    /// A new ACL.
    AclSet(Stat),
    /// The results of a multi, in order.
    Multi(Vec<Applied<'t>>),
    /// An error transaction.
    Error(ErrorCode),
}
