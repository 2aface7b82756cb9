//! Has the log store that its last write is durable and committed: after an idle tick, and at a
//! clean stop. A busy log needs neither, because each batch states that of the earlier ones.

use super::Store;
use zk_types::{Instant, Zxid};

#[derive(Clone, Default)]
pub(super) struct Idle {
    /// The last records that were appended and applied when the wait began.
    seen: (Zxid, Zxid),
    pub(super) appended: Zxid,
    pub(super) deadline: Option<Instant>,
}

impl Store {
    /// Before a clean stop, stores that the last write is durable and committed. Drain
    /// [`Store::poll_task`] once more. Nothing waits for these tasks.
    pub fn shut_down(&mut self) {
        self.wal
            .store_commit_point_at_stop(self.applied.zxid, self.applied.chain);
    }

    #[inline]
    pub(super) fn postpone_idle_write(&mut self, now: Instant) {
        let progress = (self.idle.appended, self.applied.zxid);
        if progress != self.idle.seen {
            (self.idle.seen, self.idle.deadline) = (progress, Some(now + self.policy.tick));
        }
    }

    /// Only committed records are applied, so the applied one is a commit point.
    pub(super) fn store_commit_point_if_idle(&mut self, now: Instant) {
        self.postpone_idle_write(now);
        if self.idle.deadline.take_if(|at| *at <= now).is_some()
            && !(self.wal).store_commit_point(self.applied.zxid, self.applied.chain)
        {
            self.idle.deadline = Some(now + self.policy.tick);
        }
    }
}
