//! An observer master: a follower that *feeds* (replicates to) observers, to take load off the
//! leader.
//!
//! The master sends committed records with the same messages as a leader, and forwards its
//! observers' requests to the leader. Links to observers end with the link to the leader: no
//! observer follows a server without a leader.
//!
//! Source: `operations.md` §12.5.

use crate::context::Context;
use crate::follower::feeding::Feeding;
use crate::follower::{Follower, Stage};
use crate::interface::{CloseReason, LinkId};
use crate::io::Output;
use crate::learners::Learners;
use crate::learners::Waiting;
use crate::learners::learner::{Confirmation, Learner, LearnerStage};
use crate::message::Message;
use crate::plan::Position;
use crate::timers::Timer;
use crate::violation::Violation;
use alloc::vec::Vec;
use zk_types::{Bytes, Epoch, Instant, ServerId, Standing, Zxid};

#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Master {
    pub(crate) learners: Learners,
    admits: Admission,
    pub(super) feeding: Feeding,
}

/// Which observers this server feeds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Admission {
    /// None: the leader has not agreed to accept forwarded requests.
    #[default]
    None,
    /// Only its share. After an election all observers wait at every follower, and would otherwise
    /// all pick the first that is ready.
    OwnShare,
    /// Any observer: those still waiting have found no other follower.
    All,
}

/// Other followers get a tick divided by this to accept their share of the observers.
const SHARE_WAIT_DIVISOR: u32 = 8;

impl Follower {
    /// Takes over the observers that connected during the election.
    pub(crate) fn keep_observers(
        &mut self,
        cx: &mut Context,
        now: Instant,
        waiting: Vec<(ServerId, Waiting)>,
    ) {
        for (peer, waiting) in waiting {
            let link = waiting.link;
            self.on_observer_connected(cx, now, link, peer);
            self.master.learners.adopt(&waiting);
            if let Some((accepted, standing)) = waiting.info {
                let info = Message::FollowerInfo { accepted, standing };
                self.on_observer_message(cx, now, link, info);
            }
        }
    }

    /// Starts accepting observers, now that the leader accepts forwarded requests.
    pub(crate) fn feed_observers(&mut self, cx: &mut Context, now: Instant) {
        if matches!(self.stage, Stage::Broadcasting) {
            self.master.admits = Admission::OwnShare;
            cx.set_timer(Timer::Pulse, now + cx.settings.tick / SHARE_WAIT_DIVISOR);
            self.admit_observers(cx);
        }
    }

    pub(crate) fn on_observer_connected(
        &mut self,
        cx: &mut Context,
        now: Instant,
        link: LinkId,
        peer: ServerId,
    ) {
        if !cx.may_feed(peer) {
            return cx.close(link, CloseReason::RoleEnded);
        }
        if let Some(older) = self.master.learners.link_of(peer) {
            self.drop_observer(cx, older, CloseReason::Replaced);
        }
        let learner = Learner::new(peer, link, now);
        self.master.learners.by_link.insert(link, learner);
    }

    pub(super) fn forget_observer(&mut self, cx: &mut Context, link: LinkId) {
        self.master.learners.forget(cx, link);
    }

    pub(super) fn drop_observer(&mut self, cx: &mut Context, link: LinkId, why: CloseReason) {
        self.forget_observer(cx, link);
        cx.close(link, why);
    }

    pub(super) fn on_observer_message(
        &mut self,
        cx: &mut Context,
        now: Instant,
        link: LinkId,
        message: Message,
    ) {
        let Some(learner) = self.master.learners.by_link.get_mut(&link) else {
            return;
        };
        learner.heard_at = now;
        let from = learner.server;
        let what = message.name();
        let result = match message {
            Message::FollowerInfo { accepted, standing } => {
                self.on_observer_info(cx, now, link, accepted, standing)
            }
            Message::AckEpoch {
                segments,
                base,
                committed,
                counted: _,
                staged,
            } => {
                learner.staged = staged.map(|(id, _)| id);
                match Position::checked(&segments, base, committed) {
                    Some(_) if !matches!(learner.stage, LearnerStage::EpochSent) => {
                        Err(Violation::WrongPhase)
                    }
                    Some(position) => {
                        learner.progress_at = now;
                        self.synchronise_observer(cx, now, link, position);
                        Ok(())
                    }
                    None => Err(Violation::ImpossiblePosition),
                }
            }
            Message::SnapWant { id, offset } => {
                self.master.learners.on_snap_want(cx, now, link, id, offset)
            }
            Message::SnapDone {
                segments,
                base,
                committed,
            } => match Position::checked(&segments, base, committed) {
                Some(position) => {
                    let learners = &mut self.master.learners;
                    let done = learners.on_snap_done(cx, now, link, &position);
                    done.map(|()| self.synchronise_observer(cx, now, link, position))
                }
                None => Err(Violation::ImpossiblePosition),
            },
            Message::Ack { zxid } => self.on_observer_ack(cx, now, link, zxid),
            Message::Pong { round } => {
                let answered = self.master.learners.on_pong(now, link, round);
                answered.map(|may_send| {
                    if may_send {
                        self.feed_observer(cx, now, link);
                    }
                })
            }
            Message::Sync { serial } => self.on_observer_sync(cx, link, serial),
            Message::App { bytes } if learner.is_serving() => {
                cx.outbox.push_back(Output::App { from, bytes });
                Ok(())
            }
            // An observer that was just promoted.
            Message::HeartbeatAck => Ok(()),
            Message::App { .. } => Err(Violation::WrongPhase),
            Message::History { .. }
            | Message::Heartbeat { .. }
            | Message::LeaderInfo { .. }
            | Message::Diff
            | Message::Trunc { .. }
            | Message::SnapAllowance { .. }
            | Message::Snap { .. }
            | Message::SnapChunk { .. }
            | Message::Proposal { .. }
            | Message::Proposals { .. }
            | Message::Commit { .. }
            | Message::NewLeader { .. }
            | Message::UpToDate { .. }
            | Message::Readmitted
            | Message::Ping { .. }
            | Message::SyncDone { .. } => Err(Violation::WrongRole),
        };
        if let Err(why) = result {
            cx.illegal(from, what, why);
            self.drop_observer(cx, link, CloseReason::Illegal);
        }
    }

    fn on_observer_info(
        &mut self,
        cx: &mut Context,
        now: Instant,
        link: LinkId,
        accepted: Epoch,
        standing: Standing,
    ) -> Result<(), Violation> {
        let epoch = self.epoch;
        let learner = self
            .master
            .learners
            .by_link
            .get_mut(&link)
            .expect("the link has a learner");
        if !matches!(learner.stage, LearnerStage::Connected) {
            return learner.on_readmitted(now, epoch, accepted, standing);
        }
        learner.on_info(cx, now, accepted, standing);
        self.admit_observers(cx);
        Ok(())
    }

    /// Sends waiting observers the epoch. One that has promised a later epoch waits for the leader,
    /// which begins a new epoch.
    pub(super) fn admit_observers(&mut self, cx: &mut Context) {
        let epoch = self.epoch;
        let leader = self.vote.leader;
        let admits = self.master.admits;
        let admits = |cx: &Context, observer| match admits {
            Admission::None => false,
            Admission::OwnShare => is_in_share(cx, leader, observer),
            Admission::All => true,
        };
        let mut admitted = Vec::new();
        for learner in self.master.learners.by_link.values_mut() {
            let is_expected = matches!(learner.stage, LearnerStage::Informed);
            if !is_expected || learner.accepted > epoch || !admits(cx, learner.server) {
                continue;
            }
            match learner.confirmation {
                Confirmation::Needed => {
                    self.sync_serial += 1;
                    let serial = self.sync_serial;
                    learner.confirmation = Confirmation::Asked(serial);
                    self.master.feeding.await_sync(learner.link, None, serial);
                    cx.send(self.link, Message::Sync { serial });
                }
                Confirmation::Asked(_) => {}
                Confirmation::Given => admitted.push(learner.link),
            }
        }
        for link in admitted {
            self.master.learners.send_epoch(cx, link, epoch);
        }
    }

    /// Synchronises an observer. If another server has already fed it beyond this server's commit
    /// point, it waits until this server catches up.
    pub(super) fn synchronise_observer(
        &mut self,
        cx: &mut Context,
        now: Instant,
        link: LinkId,
        position: Position,
    ) {
        let last = position.last();
        let is_ahead = last.epoch() == self.epoch && last > cx.store.committed();
        let learners = &mut self.master.learners;
        if is_ahead {
            if let Some(learner) = learners.by_link.get_mut(&link) {
                learner.stage = LearnerStage::Positioned(position);
            }
            return;
        }
        if let Err(why) = learners.synchronise(cx, now, link, position, self.epoch) {
            self.drop_observer(cx, link, why);
        }
    }

    fn on_observer_ack(
        &mut self,
        cx: &mut Context,
        now: Instant,
        link: LinkId,
        zxid: Zxid,
    ) -> Result<(), Violation> {
        let learner = self
            .master
            .learners
            .by_link
            .get_mut(&link)
            .expect("the link has a learner");
        let was_synced = learner.is_synced();
        let was_backlogged = learner.is_backlogged(cx);
        learner.on_ack(cx, zxid)?;
        learner.progress_at = now;
        if !was_synced {
            learner.send_uptodate(cx);
            if learner.awaits_record_after().is_some() {
                // It needs no witness: the leader has confirmed that it is an observer, and every
                // candidate that could count its promise lacks a committed configuration.
                learner.offer_readmission(cx);
            }
        }
        // Otherwise the observer gets its records with the next round.
        if !was_synced || was_backlogged {
            self.feed_observer(cx, now, link);
        }
        Ok(())
    }

    /// Runs twice per tick: drops silent or slow observers and pings the rest.
    pub(super) fn on_pulse(&mut self, cx: &mut Context, now: Instant) {
        cx.set_timer(Timer::Pulse, now + cx.settings.tick / 2);
        self.master.admits = Admission::All;
        self.admit_observers(cx);
        let learners = self.master.learners.by_link.values();
        let timed_out =
            learners.filter_map(|learner| Some((learner.link, learner.drop_reason(cx, now)?)));
        for (link, why) in timed_out.collect::<Vec<_>>() {
            self.drop_observer(cx, link, why);
        }
        for (link, position) in self.master.learners.queued() {
            self.synchronise_observer(cx, now, link, position);
        }
        let learners = &mut self.master.learners;
        learners.forget_interrupted(cx, now);
        learners.begin_timed_round(cx, now);
    }

    pub(crate) fn on_snapshot_taken(&mut self, cx: &mut Context, now: Instant) {
        for (link, position) in self.master.learners.on_snapshot_taken() {
            self.synchronise_observer(cx, now, link, position);
        }
    }

    pub(crate) fn send_to_observer(&self, cx: &mut Context, to: ServerId, bytes: Bytes) {
        let mut learners = self.master.learners.by_link.values();
        if let Some(learner) = learners.find(|learner| learner.server == to)
            && learner.is_serving()
        {
            cx.send(learner.link, Message::App { bytes });
        }
    }
}

/// Whether an observer belongs to this server's share. Observers are assigned to followers
/// round-robin, in id order.
fn is_in_share(cx: &Context, leader: ServerId, observer: ServerId) -> bool {
    let members = cx.store.configs().members().iter().map(|(id, _)| id);
    let mut observers = members.filter(|id| !cx.votes(*id));
    let Some(index) = observers.position(|id| id == observer) else {
        return true;
    };
    let followers = cx.voters().iter().filter(|id| *id != leader);
    let followers: Vec<ServerId> = followers.collect();
    followers.get(index % followers.len().max(1)) == Some(&cx.me)
}
