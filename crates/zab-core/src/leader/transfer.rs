//! Resumes a learner's synchronisation after the leader has taken a snapshot, or the learner has
//! installed one.

use crate::context::Context;
use crate::interface::LinkId;
use crate::leader::Leader;
use crate::plan::Position;
use crate::transition::Next;
use crate::violation::Violation;
use alloc::vec::Vec;
use zk_types::Instant;

impl Leader {
    pub(crate) fn on_snapshot_taken(&mut self, cx: &mut Context, now: Instant) -> Next {
        let waiting = self.learners.on_snapshot_taken();
        let next = self.retry_synchronise(cx, now, waiting);
        self.learners.pin(cx);
        next
    }

    /// Retries the synchronisation of learners that were waiting for a snapshot.
    pub(super) fn retry_synchronise(
        &mut self,
        cx: &mut Context,
        now: Instant,
        waiting: Vec<(LinkId, Position)>,
    ) -> Next {
        for (link, position) in waiting {
            self.synchronise(cx, now, link, position)?;
        }
        Next::Continue(())
    }

    pub(super) fn on_snap_done(
        &mut self,
        cx: &mut Context,
        now: Instant,
        link: LinkId,
        position: Position,
    ) -> Result<Next, Violation> {
        self.learners.on_snap_done(cx, now, link, &position)?;
        Ok(self.synchronise(cx, now, link, position))
    }
}
