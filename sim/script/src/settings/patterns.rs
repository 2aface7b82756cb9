//! Request patterns: short sequences of related requests with which simulated clients imitate
//! applications.

use serde::{Deserialize, Serialize};

/// A request pattern. To add one, add it here and to `ALL`, and implement it in the engine's
/// `workload/patterns.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Pattern {
    /// Read a znode, and write it with the version that was read.
    Register,
    /// Create a sequential ephemeral, list its siblings, and delete it.
    Lock,
    /// Append an item, or remove the first.
    Queue,
    /// Become the leader, or watch the present leader.
    Election,
    /// Update two znodes in one multi.
    Counter,
    /// Create long chains of descendants.
    Deep,
    /// Have many children, and list them in pages.
    Wide,
    /// Set ACLs, and send requests that they deny.
    Access,
    /// Set and remove quotas.
    Quota,
    /// Create containers and TTL znodes.
    #[serde(alias = "mortal")]
    Expiring,
    /// Add, check and remove watches.
    Watching,
    /// Read identities, ephemerals, ACLs and several znodes at once.
    Inspection,
    /// Keep persistent watches on a znode, and change its children several times in one
    /// transaction.
    Subscription,
    /// Use every kind of request and znode on the hot paths. It is not in `ALL`, because its ACLs
    /// and ephemeral parents make most other requests fail.
    Contention,
}

impl Pattern {
    pub const ALL: [Pattern; 13] = [
        Pattern::Register,
        Pattern::Lock,
        Pattern::Queue,
        Pattern::Election,
        Pattern::Counter,
        Pattern::Deep,
        Pattern::Wide,
        Pattern::Access,
        Pattern::Quota,
        Pattern::Expiring,
        Pattern::Watching,
        Pattern::Inspection,
        Pattern::Subscription,
    ];
}

/// The patterns of a run.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Patterns {
    /// The share of operations that follow a pattern.
    pub percent: u32,
    pub known: Vec<Pattern>,
}
