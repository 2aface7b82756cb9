//! The state as requests see it.

use crate::api::ConnId;
use crate::watch_history::WatchHistory;
use watch::WatchTable;
use zk_types::{Instant, Zxid};
use znode_tree::Tree;

/// The applied state and the watches on it.
pub(crate) struct View<'v> {
    pub(crate) now: Instant,
    pub(crate) tree: &'v Tree,
    pub(crate) watches: &'v mut WatchTable<ConnId>,
    pub(crate) history: &'v mut WatchHistory,
    /// The last record that was applied: answers carry its zxid.
    pub(crate) applied: Zxid,
    /// Whether the tree has a part of the next transaction, so that it must not be read.
    pub(crate) is_applying: bool,
    /// Whether the leader's backlog has room for more writes.
    pub(crate) accepts_writes: bool,
    /// Whether writes go to an Apache leader, which lacks ClickHouse Keeper's extensions.
    pub(crate) is_migrating: bool,
}
