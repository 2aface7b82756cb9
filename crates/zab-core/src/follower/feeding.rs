//! Schedules an observer master's sending of committed records and sync replies.
//!
//! Each batch for each observer is a system call on the thread that acknowledges the leader's proposals. So records go
//! to all observers in rounds, with a pause after each. An observer whose client waits does not wait for a round.

use crate::context::Context;
use crate::follower::Follower;
use crate::interface::{CloseReason, LinkId};
use crate::learners::learner::{Learner, LearnerStage};
use crate::message::Message;
use crate::timers::Timer;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;
use zk_types::{Instant, ServerId, Zxid, mutant};

/// The system calls for a batch and its acknowledgement take about 10 µs, so they take a few percent of a master's time, however
/// many observers it has. Copying each record for each observer comes on top.
const PAUSE_PER_OBSERVER: Duration = Duration::from_micros(400);
/// The pause stays far below the limits that are counted in ticks.
const PAUSES_PER_TICK_MIN: u32 = 8;

#[derive(Clone, Debug, Default)]
pub(super) struct Feeding {
    /// The commit point, and the number of changes of the members, at the last round.
    fed: (Zxid, u64),
    /// The end of the pause after that round.
    next_round: Instant,
    /// Observers that are fed as soon as a record is committed, by rising zxid.
    hurried: VecDeque<(Zxid, LinkId)>,
    syncs: VecDeque<ObserverSync>,
}

/// An observer's sync. It waits for the leader's confirmation, and then until the observer has been sent that commit point.
#[derive(Clone, Copy, Debug)]
struct ObserverSync {
    link: LinkId,
    /// The serial on the observer's link.
    serial: u64,
    /// The serial on the leader's link.
    asked: u64,
    confirmed: Option<Zxid>,
}

impl Follower {
    /// Sends the observers what is committed, now or when the pause after the last round is over. A change of the
    /// members starts a round at once.
    pub(super) fn feed_when_due(&mut self, cx: &mut Context, now: Instant) {
        let known = (cx.store.committed(), cx.store.configs().changes());
        let feeding = &mut self.master.feeding;
        if feeding.fed == known {
            return;
        }
        if now < feeding.next_round && feeding.fed.1 == known.1 {
            cx.set_timer(Timer::Feed, feeding.next_round);
            return self.feed_hurried(cx, now);
        }
        cx.timers.clear(Timer::Feed);
        let observers = u32::try_from(self.master.learners.by_link.len()).unwrap_or(u32::MAX);
        let pause = PAUSE_PER_OBSERVER.saturating_mul(observers);
        feeding.next_round = now + pause.min(cx.settings.tick / PAUSES_PER_TICK_MIN);
        feeding.fed = known;
        feeding.hurried.retain(|(upto, _)| *upto > known.0);
        let learners = self.master.learners.by_link.values();
        let learners = learners.map(|learner| (learner.link, learner.server));
        for (link, server) in learners.collect::<Vec<_>>() {
            if !cx.may_feed(server) {
                // The observer is becoming a voter, and must connect to the leader.
                self.drop_observer(cx, link, CloseReason::Standing);
                continue;
            }
            let learner = &self.master.learners.by_link[&link];
            if let LearnerStage::Positioned(position) = &learner.stage {
                let position = position.clone();
                self.synchronise_observer(cx, now, link, position);
            } else {
                self.feed_observer(cx, now, link);
            }
        }
    }

    /// Feeds an observer as soon as the records in the log are committed.
    pub(crate) fn hurry_observer(&mut self, cx: &mut Context, now: Instant, observer: ServerId) {
        let Some(link) = self.master.learners.link_of(observer) else {
            return;
        };
        let (hurried, mark) = (
            &mut self.master.feeding.hurried,
            (cx.store.log.last(), link),
        );
        if hurried.back() != Some(&mark) {
            hurried.push_back(mark);
        }
        self.feed_hurried(cx, now);
    }

    fn feed_hurried(&mut self, cx: &mut Context, now: Instant) {
        let committed = cx.store.committed();
        let is_due = |(upto, _): &mut (Zxid, LinkId)| *upto <= committed;
        while let Some((_, link)) = self.master.feeding.hurried.pop_front_if(is_due) {
            self.feed_observer(cx, now, link);
        }
    }

    /// Sends a final round when the role ends: the observers may find no other master until after an election.
    pub(super) fn feed_last_round(&mut self, cx: &mut Context, now: Instant) {
        self.master.feeding.next_round = now;
        self.feed_when_due(cx, now);
    }

    /// Sends an observer its next records, the commit point, and the answers to its syncs.
    pub(super) fn feed_observer(&mut self, cx: &mut Context, now: Instant, link: LinkId) {
        let learners = &mut self.master.learners;
        if let Err(why) = learners.pump(cx, now, link, self.epoch) {
            return self.drop_observer(cx, link, why);
        }
        if let Some(learner) = learners.by_link.get_mut(&link) {
            learner.send_commit(cx);
        }
        self.answer_observer_syncs(cx);
    }

    /// Passes the sync on to the leader: a follower cannot know whether its leader still has a quorum.
    pub(super) fn on_observer_sync(
        &mut self,
        cx: &mut Context,
        link: LinkId,
        serial: u64,
    ) -> Result<(), ()> {
        let learner = self.master.learners.by_link.get(&link).ok_or(())?;
        if !learner.is_serving() {
            return Err(());
        }
        if mutant!("master-answers-syncs-itself", false, true) {
            cx.send(link, Message::SyncDone { serial });
            return Ok(());
        }
        self.sync_serial += 1;
        let asked = self.sync_serial;
        self.master.feeding.syncs.push_back(ObserverSync {
            link,
            serial,
            asked,
            confirmed: None,
        });
        cx.send(self.link, Message::Sync { serial: asked });
        Ok(())
    }

    /// Handles the leader's `SYNCDONE`. Returns whether it matches the oldest unconfirmed observer sync.
    pub(super) fn on_observer_sync_done(
        &mut self,
        cx: &mut Context,
        now: Instant,
        asked: u64,
    ) -> bool {
        let mut syncs = self.master.feeding.syncs.iter_mut();
        let waiting = syncs.find(|sync| sync.confirmed.is_none());
        let Some(sync) = waiting.filter(|sync| sync.asked == asked) else {
            return false;
        };
        sync.confirmed = Some(cx.store.committed());
        let link = sync.link;
        self.feed_observer(cx, now, link);
        true
    }

    fn answer_observer_syncs(&mut self, cx: &mut Context) {
        let learners = &self.master.learners.by_link;
        self.master.feeding.syncs.retain(|sync| {
            let Some(upto) = sync.confirmed else {
                return true;
            };
            let learner = learners.get(&sync.link);
            let Some(stream) = learner.and_then(Learner::stream) else {
                return false;
            };
            let waits = upto > stream.told;
            if !waits {
                let serial = sync.serial;
                cx.send(sync.link, Message::SyncDone { serial });
            }
            waits
        });
    }
}
