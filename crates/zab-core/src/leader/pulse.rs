//! The leader's periodic work (its *pulse*), twice per tick: drop silent and slow learners, check the quorum, and ping. It also
//! *readmits* (restores the vote of) *amnesiac* servers, which lost their disk and with it their promise (`acceptedEpoch`).
//! Source: `zab.md` §10, §17.

use crate::context::{Context, Next};
use crate::interface::{CloseReason, LinkId};
use crate::leader::{Leader, Stage};
use crate::learners::learner::{Learner, Readmission};
use crate::message::PeerState;
use crate::timers::Timer;
use alloc::vec::Vec;
use zk_types::{Epoch, Instant, Standing, mutant};

impl Leader {
    pub(super) fn on_pulse(&mut self, cx: &mut Context, now: Instant) -> Next {
        cx.set_timer(Timer::Pulse, now + cx.settings.tick / 2);
        if self.detect_disk_stall(cx, now) {
            cx.on_disk_stalled();
            return Next::LOOK;
        }
        let timed_out: Vec<(LinkId, CloseReason)> = self
            .learners
            .by_link
            .values()
            .filter_map(|learner| Some((learner.link, self.drop_reason(cx, now, learner)?)))
            .collect();
        for (link, why) in timed_out {
            self.drop_learner(cx, link, why);
        }
        self.learners.forget_interrupted(cx, now);
        self.grace_until = self.grace_until.filter(|until| *until > now);
        let mut next = self.check_support(cx);
        if next == Next::Stay && matches!(self.stage, Stage::Choosing) {
            mutant!("leader-waits-to-be-asked", self.notify_supporters(cx), ());
            next = self.advance(cx, now);
        }
        if next == Next::Stay {
            next = self.retry_synchronise(cx, now, self.learners.queued());
        }
        if next == Next::Stay {
            if cx.settings.observer_masters {
                self.send_epoch_to_all(cx, now);
            }
            self.learners.begin_timed_round(cx, now);
            self.readmit(cx);
            self.answer_syncs(cx);
            return self.maintain_members(cx, now);
        }
        next
    }

    /// Tells the supporters that have not connected that this server leads. They may not have seen the votes that completed
    /// its quorum, and may not ask again before the term times out.
    fn notify_supporters(&self, cx: &mut Context) {
        for server in self.supporters.iter() {
            if server != cx.me && self.learners.link_of(server).is_none() {
                cx.notify(server, Some(self.vote), PeerState::Leading);
            }
        }
    }

    /// Whether a local write has exceeded `sync_limit` and the followers committed it without this server, so that every commit
    /// needs an extra follower. Stepping down would not help if all disks were that slow, or if this were the only voter.
    fn detect_disk_stall(&self, cx: &mut Context, now: Instant) -> bool {
        let waited = cx.disk_watch.sample(&cx.store, now);
        let others_are_ahead = match self.stage {
            Stage::Broadcasting(_) => cx.store.committed() >= cx.disk_watch.awaited,
            Stage::Choosing
            | Stage::Promising(_)
            | Stage::Collecting(_)
            | Stage::Synchronising(_) => true,
        };
        let has_successor = mutant!(
            "removed-leader-counts-as-the-only-voter",
            cx.voters().iter().any(|voter| voter != cx.me),
            cx.voters().len() > 1
        );
        others_are_ahead && has_successor && waited > cx.ticks(cx.settings.sync_limit)
    }

    /// The reason to drop a learner, if any. Learners cannot synchronise during discovery, so they do not time out then.
    fn drop_reason(&self, cx: &Context, now: Instant, learner: &Learner) -> Option<CloseReason> {
        let may_wait = match self.stage {
            Stage::Choosing | Stage::Promising(_) | Stage::Collecting(_) => !learner.is_synced(),
            Stage::Synchronising(_) | Stage::Broadcasting(_) => false,
        };
        learner.drop_reason(cx, now).filter(|_| !may_wait)
    }

    /// Offers readmission to amnesiac learners when all voters follow.
    ///
    /// A wiped disk may have lost a promise to a candidate, and candidates are voters. The other voters are synchronised in this
    /// epoch, and have answered a ping that was sent after the synchronisation of the amnesiac learner. So no voter had promised
    /// anything above this epoch, and none was a candidate; later candidates ask for new promises, which the learner will
    /// remember. Hence a forgotten promise is of this epoch or of an earlier epoch, and is covered by the learner's promise of
    /// this epoch.
    ///
    /// No candidate counts the promise of an observer, so an observer has forgotten nothing that matters.
    pub(super) fn readmit(&mut self, cx: &mut Context) {
        let Stage::Broadcasting(_) = self.stage else {
            return;
        };
        let offered: Vec<LinkId> = self
            .learners
            .by_link
            .values()
            .filter(|learner| learner.standing == Standing::Amnesiac && learner.is_serving())
            .filter(|learner| self.all_others_answered(cx, learner))
            .map(|learner| learner.link)
            .collect();
        for link in offered {
            let learner = self.learners.by_link.get_mut(&link);
            learner
                .expect("the link has a learner")
                .offer_readmission(cx);
        }
    }

    fn all_others_answered(&self, cx: &Context, learner: &Learner) -> bool {
        let after = match learner.stream().map(|stream| stream.readmission) {
            Some(Readmission::After(round)) => round,
            Some(Readmission::Offered) | None => return false,
        };
        let answered = |server| {
            self.learners
                .by_link
                .values()
                .any(|other| other.server == server && other.is_synced() && other.pong >= after)
        };
        let all = !cx.votes(learner.server)
            || cx
                .voters()
                .iter()
                .all(|server| server == cx.me || answered(server));
        let all = mutant!(
            "readmitted-early-after-a-reconfig",
            all,
            all || cx.store.configs().is_logged()
        );
        mutant!("readmitted-without-all", all, true)
    }

    /// Handles a learner's confirmation that its readmission is durable.
    pub(super) fn on_readmitted(
        &mut self,
        cx: &mut Context,
        now: Instant,
        link: LinkId,
        accepted: Epoch,
        standing: Standing,
    ) -> Result<Next, ()> {
        let epoch = self.epoch().ok_or(())?;
        let learner = self.learners.by_link.get_mut(&link).ok_or(())?;
        learner.on_readmitted(epoch, accepted, standing)?;
        Ok(self.advance(cx, now))
    }
}
