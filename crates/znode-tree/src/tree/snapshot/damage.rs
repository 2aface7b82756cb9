//! Errors from loading a tree snapshot.

/// Why a tree snapshot is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{damage} (detected at byte {at})")]
pub struct LoadError {
    /// The offset of the invalid record, or the end of the snapshot if a final check failed.
    pub at: u64,
    /// What is wrong.
    pub damage: Damage,
}

/// A kind of corruption in a tree snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// A record's length is zero or too large.
    #[error("a record's length is not valid")]
    Length,
    /// A record cannot be decoded, or has trailing bytes.
    #[error("a record cannot be decoded")]
    Undecodable,
    /// A format of another version.
    #[error("the format is unknown")]
    Format,
    /// A record is out of order.
    #[error("a record is out of order")]
    Order,
    /// The bytes end too early.
    #[error("the snapshot is truncated")]
    Incomplete,
    /// The number of nodes differs from the header.
    #[error("the number of nodes is wrong")]
    NodeCount,
    /// A node's name is invalid.
    #[error("a node's name is not valid")]
    Name,
    /// A kind of node that does not exist.
    #[error("a node's kind is not valid")]
    Kind,
    /// An ACL id is undefined, or defined twice.
    #[error("an ACL is missing or duplicated")]
    AclId,
    /// A reference to a missing parent.
    #[error("a node's parent is missing")]
    Parent,
    /// A child count is wrong, or an ephemeral node has children.
    #[error("a node's child count is wrong")]
    Children,
    /// A node that is not below the root.
    #[error("a node is its own ancestor")]
    Cycle,
    /// Two nodes with one path.
    #[error("two nodes have the same path")]
    Duplicate,
    /// A built-in node is missing.
    #[error("a built-in node is missing")]
    BuiltIn,
    /// A quota without its limits.
    #[error("a quota is not valid")]
    Quota,
    /// The nodes do not have the stated digest.
    #[error("the digest is wrong")]
    Digest,
}
