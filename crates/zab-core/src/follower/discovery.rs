//! The discovery phase at a follower. It *promises* (accepts) each epoch to at most one leader, and
//! persists the promise before it sends `ACKEPOCH`. Source: `zab.md` §7.

use crate::context::Context;
use crate::follower::{Counted, Follower, Refusal, Stage};
use crate::message::Message;
use crate::standing::may_propose;
use crate::violation::Violation;
use zk_types::{Epoch, Standing, Zxid, mutant};

impl Follower {
    /// Sends `FOLLOWERINFO` once all pending writes are durable.
    pub(super) fn send_follower_info(&mut self, cx: &mut Context) {
        assert!(
            matches!(self.stage, Stage::Connected),
            "FOLLOWERINFO opens a link"
        );
        // Otherwise every new link would add to the write queue of a stalled disk.
        if cx.store.promise_is_settled() && cx.store.log_is_settled() {
            self.stage = Stage::AwaitingEpoch;
            let info = cx.follower_info();
            cx.send(self.link, info);
        }
    }

    pub(super) fn on_leader_info(&mut self, cx: &mut Context, epoch: Epoch) -> Result<(), Refusal> {
        if !matches!(self.stage, Stage::AwaitingEpoch) {
            return Err(Refusal::Illegal(Violation::WrongPhase));
        }
        if epoch == Epoch(0) || epoch > Epoch::MAX {
            return Err(Refusal::Illegal(Violation::ImpossibleEpoch));
        }
        let accepted = cx.store.promise().accepted;
        // The candidate that holds the promise relies on the log that was reported with it:
        // 1. This server promises a later epoch, and reports its log.
        // 2. If it followed this leader, it could help to commit another write.
        // 3. The candidate would count the promise, and lead without that write.
        if epoch < accepted {
            return Err(Refusal::StaleEpoch);
        }
        self.epoch = epoch;
        // An earlier promise of the same epoch may have gone to another leader. If both counted:
        // 1. A and C choose the same epoch, and each completes its quorum with this server.
        // 2. Both lead, and give the same zxid to different records.
        // Following is still safe, because only one of them can finish discovery.
        let is_new = epoch > accepted;
        mutant!("promise-given-twice", is_new = true);
        let counted = if is_new && may_propose(cx.standing()) {
            Counted::Yes
        } else {
            Counted::No
        };
        if epoch > accepted {
            cx.promise_epoch(epoch);
        }
        self.acknowledge_epoch(cx, counted);
        Ok(())
    }

    /// Whether this server is fresh, has at most an import, and a ping before any record shows that
    /// the epoch is established. A fresh server with records passes for one that took part in the
    /// bootstrap, so it must not take any:
    ///
    /// 1. D replaces A in {A, B, C} while B is down. A is wiped, and crashes while it copies the log.
    /// 2. A meets B, and becomes a member whose log ends before the reconfiguration.
    /// 3. A and B are a quorum of the old voters, and elect a second leader.
    pub(super) fn has_missed_the_bootstrap(&self, cx: &Context, committed: Zxid) -> bool {
        mutant!("fresh-disk-takes-records", return false);
        matches!(self.stage, Stage::Promising { .. } | Stage::AwaitingSync)
            && committed.epoch() == self.epoch
            && cx.standing() == Standing::Fresh
            && (cx.store.log.last() == Zxid::ZERO || cx.has_only_an_import())
    }

    pub(super) fn acknowledge_epoch(&mut self, cx: &mut Context, counted: Counted) {
        self.stage = Stage::Promising { counted };
        // If `ACKEPOCH` did not wait for the disk:
        // 1. The leader counts the promise, and this server loses it in a crash.
        // 2. It restarts, and promises the same epoch to a second candidate.
        if !cx.store.promise_is_settled() {
            return;
        }
        assert_eq!(
            cx.store.promise().accepted,
            self.epoch,
            "ACKEPOCH is sent only for the epoch that this server has promised"
        );
        self.stage = Stage::AwaitingSync;
        let position = cx.store.position();
        let message = Message::AckEpoch {
            segments: position.segments,
            base: position.base,
            committed: position.committed,
            counted: counted == Counted::Yes,
            staged: cx.store.staged.map(|staged| (staged.id, staged.bytes)),
        };
        cx.send(self.link, message);
    }
}
