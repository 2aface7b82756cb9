//! Checks the store's view of snapshots and installs against the log's.

use super::Store;
use super::snapshots::SnapshotState;
use zk_types::{Violated, invariants};

impl Store {
    /// For the simulator.
    #[doc(hidden)]
    pub fn check_invariants(&self, violated: &mut Violated) {
        let is_replaced = self.installing.is_some() || self.set_aside.is_pending();
        let newest = self.wal.newest_snapshot().map(|(id, _)| id.zxid);
        invariants! { violated;
            "no snapshot is ahead of the state" => is_replaced || newest <= Some(self.applied.zxid),
            "the applied epochs end with the applied record" =>
                self.applied.segments.lasts().last().copied().unwrap_or_default()
                    == self.applied.zxid,
            "a reload belongs to an install" =>
                self.installing.is_some() || self.unloaded.is_none() && self.reload.is_none(),
            "a serving server keeps no part of a leader's snapshot" =>
                !self.is_serving || self.staged.is_none(),
        }
        let is_writing = matches!(
            self.snapshot,
            SnapshotState::Writing { .. } | SnapshotState::Written { .. }
        );
        self.wal.check_invariants(is_writing, violated);
    }
}
