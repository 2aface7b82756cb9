//! Has the log store that its last write is durable and committed: within an idle tick, and at a
//! clean stop. A busy log needs neither, because each batch states that of the earlier ones.

use super::Store;
use core::time::Duration;
use zk_types::{Instant, ServerId, Zxid};

#[derive(Clone, Default)]
pub(super) struct Idle {
    delay: Duration,
    /// The last records that were appended and applied when the wait began.
    seen: (Zxid, Zxid),
    pub(super) appended: Zxid,
    pub(super) deadline: Option<Instant>,
}

impl Idle {
    /// A new record waits for the two syncs of that write. Clients write at round periods, such as
    /// a tick or half of one. So the delay is not round, and differs between servers, which keeps
    /// a quorum free unless their disks are slow.
    pub(super) fn new(me: ServerId, tick: Duration) -> Idle {
        let turn = u32::try_from(me.0 % 7).expect("it is below 7");
        Idle {
            delay: tick / 1_000 * (521 + 13 * turn),
            ..Idle::default()
        }
    }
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
            (self.idle.seen, self.idle.deadline) = (progress, Some(now + self.idle.delay));
        }
    }

    /// Only committed records are applied, so the applied one is a commit point.
    pub(super) fn store_commit_point_if_idle(&mut self, now: Instant) {
        self.postpone_idle_write(now);
        if self.idle.deadline.take_if(|at| *at <= now).is_some()
            && !(self.wal).store_commit_point(self.applied.zxid, self.applied.chain)
        {
            self.idle.deadline = Some(now + self.idle.delay);
        }
    }
}
