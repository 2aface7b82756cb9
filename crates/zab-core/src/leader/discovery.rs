//! Discovery at the leader: choose an epoch above a quorum's accepted epochs, and collect a quorum of promises for it. Source:
//! `zab.md` §7. A learner *promises* an epoch by persisting it as its `acceptedEpoch`. Its *standing* decides whether that
//! counts; see `standing.rs`.

use crate::context::{Context, Next};
use crate::history::Label;
use crate::interface::{CloseReason, LinkId, Role};
use crate::io::Note;
use crate::leader::{Leader, Stage};
use crate::learners::learner::{Learner, LearnerStage};
use crate::message::{Message, PeerState};
use crate::plan::Position;
use crate::quorum::Quorum;
use crate::server_set::ServerSet;
use crate::standing::{Bootstrap, counts_among};
use crate::timers::Timer;
use alloc::vec::Vec;
use zk_types::{Epoch, Instant, RecordBody, Standing, Zxid, mutant};

/// The most that one `FOLLOWERINFO` can raise the epoch. No server can lead once the epochs run out, so one false report must not
/// exhaust them. A server whose promise really is that high joins after a few more elections.
const EPOCHS_AHEAD_MAX: u32 = 1 << 20;

impl Leader {
    pub(super) fn on_follower_info(
        &mut self,
        cx: &mut Context,
        now: Instant,
        link: LinkId,
        accepted: Epoch,
        standing: Standing,
    ) -> Next {
        let learner = self
            .learners
            .by_link
            .get_mut(&link)
            .expect("the link has a learner");
        let server = learner.server;
        // No epoch can start above the highest number, so no honest server promised one.
        if accepted >= Epoch::MAX {
            cx.note(Note::IllegalMessage {
                from: server,
                what: "FOLLOWERINFO",
            });
            self.drop_learner(cx, link, CloseReason::Illegal);
            return self.check_support(cx);
        }
        let votes = cx.votes(server);
        // If meeting this voter changes the leader's own standing, the election is void.
        if votes && cx.on_contact(standing).is_some() {
            return Next::LOOK;
        }
        let learner = self
            .learners
            .by_link
            .get_mut(&link)
            .expect("the link has a learner");
        cx.stopped_asking(server);
        // A fresh voter must first learn from a notification that the ensemble already exists.
        if votes && standing == Standing::Fresh && cx.standing() != Standing::Fresh {
            cx.notify(server, Some(self.vote), PeerState::Leading);
            self.drop_learner(cx, link, CloseReason::Standing);
            return self.check_support(cx);
        }
        learner.stage = LearnerStage::Informed;
        learner.standing = standing;
        learner.accepted = accepted;
        learner.progress_at = now;
        let own = cx.store.promise().accepted;
        let capped = accepted.min(Epoch(own.0.saturating_add(EPOCHS_AHEAD_MAX)));
        cx.epoch_floor = cx.epoch_floor.max(capped);
        let counts = votes && counts_among(self.initial_standing, standing);
        if !counts {
            self.supporters.remove(server);
        }
        match self.stage {
            Stage::Choosing => {
                if counts {
                    self.accepted_epochs.insert(server, capped);
                }
                self.advance(cx, now)
            }
            Stage::Promising(_) | Stage::Collecting(_) | Stage::Synchronising(_) if !votes => {
                Next::Stay
            }
            Stage::Promising(epoch)
            | Stage::Collecting(epoch)
            | Stage::Synchronising(epoch)
            | Stage::Broadcasting(epoch) => {
                if accepted > epoch {
                    return self.on_locked_out(cx, now, link);
                }
                self.send_epoch(cx, now, link);
                Next::Stay
            }
        }
    }

    /// Handles a learner that has promised a later epoch, and so can never follow this one. Without a new epoch the ensemble
    /// would tolerate one failure fewer, or a former voter could never observe.
    fn on_locked_out(&mut self, cx: &mut Context, now: Instant, link: LinkId) -> Next {
        let learner = self
            .learners
            .by_link
            .get(&link)
            .expect("the link has a learner");
        let (learner, counts) = (
            learner.server,
            counts_among(self.initial_standing, learner.standing),
        );
        self.drop_learner(cx, link, CloseReason::StaleEpoch);
        cx.note(Note::LockedOut { learner });
        if mutant!("locked-out-for-ever", false, true) {
            return self.check_support(cx);
        }
        match self.stage {
            Stage::Choosing
            | Stage::Promising(_)
            | Stage::Collecting(_)
            | Stage::Synchronising(_)
                if counts =>
            {
                Next::LOOK
            }
            Stage::Choosing
            | Stage::Promising(_)
            | Stage::Collecting(_)
            | Stage::Synchronising(_) => self.check_support(cx),
            Stage::Broadcasting(_) => {
                self.locked_out.insert(learner);
                if !cx.timers.is_set(Timer::Renew) {
                    let settled = self.established_at + cx.ticks(cx.settings.sync_limit);
                    cx.set_timer(Timer::Renew, settled.max(now));
                }
                self.check_support(cx)
            }
        }
    }

    /// Advances through the stages as far as received messages and durable writes allow.
    pub(crate) fn advance(&mut self, cx: &mut Context, now: Instant) -> Next {
        match self.stage {
            Stage::Choosing => self.choose_epoch(cx, now),
            Stage::Promising(epoch) => self.announce_epoch(cx, now, epoch),
            Stage::Collecting(epoch) => self.finish_discovery(cx, now, epoch),
            Stage::Synchronising(epoch) => self.establish(cx, now, epoch),
            Stage::Broadcasting(epoch) => self.advance_commit(cx, now, epoch),
        }
    }

    fn choose_epoch(&mut self, cx: &mut Context, now: Instant) -> Next {
        let informed: ServerSet = self.accepted_epochs.keys().copied().collect();
        let began = self.established_at;
        let waits = match self.bootstrap_quorum(cx, informed) {
            Some(Bootstrap::Marked) => now.since(began) < cx.ticks(cx.settings.init_limit) / 2,
            Some(Bootstrap::All | Bootstrap::TooFew) | None => false,
        };
        if mutant!("bootstrap-without-waiting", waits, false) || !self.can_begin_epoch(cx, informed)
        {
            return Next::Stay;
        }
        let highest = self
            .accepted_epochs
            .values()
            .copied()
            .fold(cx.epoch_floor, Epoch::max);
        let highest = highest.max(cx.store.promise().accepted);
        let next = highest.successor();
        let Some(epoch) = mutant!(
            "epoch-reused",
            next,
            next.filter(|_| highest.0 == 0).or(Some(highest))
        ) else {
            return Next::Stay;
        };
        cx.promise_epoch(epoch);
        self.stage = Stage::Promising(epoch);
        cx.set_timer(Timer::Prepare, now + cx.ticks(cx.settings.init_limit));
        self.announce_epoch(cx, now, epoch)
    }

    /// Whether these servers may begin an epoch: a quorum, or enough to bootstrap an ensemble.
    fn can_begin_epoch(&self, cx: &Context, servers: ServerSet) -> bool {
        match self.bootstrap_quorum(cx, servers) {
            Some(bootstrap) => bootstrap != Bootstrap::TooFew,
            None => mutant!(
                "discovery-asks-only-the-committed-members",
                cx.quorum().is_quorum(servers),
                cx.store.configs().is_quorum_in_force(servers)
            ),
        }
    }

    /// Whether `servers` can bootstrap an ensemble. `None` if one already exists.
    fn bootstrap_quorum(&self, cx: &Context, servers: ServerSet) -> Option<Bootstrap> {
        let is_new = self.initial_standing == Standing::Fresh;
        is_new.then(|| cx.marks.bootstrap_quorum(cx.quorum(), servers, cx.me))
    }

    /// Announces the epoch and counts this server's own promise, but only once that is durable. Otherwise it could choose the
    /// same epoch again after a crash.
    fn announce_epoch(&mut self, cx: &mut Context, now: Instant, epoch: Epoch) -> Next {
        if !cx.store.promise_is_settled() {
            return Next::Stay;
        }
        self.stage = Stage::Collecting(epoch);
        self.promised.insert(cx.me);
        cx.report_role(Role::LeadingPrepare { epoch: Some(epoch) });
        self.send_epoch_to_all(cx, now);
        self.finish_discovery(cx, now, epoch)
    }

    pub(super) fn send_epoch_to_all(&mut self, cx: &mut Context, now: Instant) {
        let links: Vec<LinkId> = self.learners.by_link.keys().copied().collect();
        for link in links {
            self.send_epoch(cx, now, link);
        }
    }

    /// Sends `LEADERINFO` if the learner may have it. Observers wait until the epoch is established, because they only receive
    /// committed records. Non-members wait until the log names the members, or they would use their own config file.
    fn send_epoch(&mut self, cx: &mut Context, now: Instant, link: LinkId) {
        let epoch = match self.stage {
            Stage::Choosing | Stage::Promising(_) => return,
            Stage::Collecting(epoch) | Stage::Synchronising(epoch) | Stage::Broadcasting(epoch) => {
                epoch
            }
        };
        let is_established = matches!(self.stage, Stage::Broadcasting(_));
        let learner = &self.learners.by_link[&link];
        let may_observe = is_established
            && !self.lacks_members_for(cx, learner.server)
            && !self.is_left_to_masters(cx, now, learner);
        let learner = self
            .learners
            .by_link
            .get_mut(&link)
            .expect("the link has a learner");
        let may_send = may_observe || cx.votes(learner.server);
        if may_send && matches!(learner.stage, LearnerStage::Informed) {
            learner.stage = LearnerStage::EpochSent;
            cx.send(link, Message::LeaderInfo { epoch });
            self.begin_heartbeats(cx, now, link);
        }
    }

    /// Whether an observer is given time to find an observer master. After a tick without a master, the leader feeds the observer.
    fn is_left_to_masters(&self, cx: &Context, now: Instant, learner: &Learner) -> bool {
        let since = learner.progress_at.max(self.established_at);
        cx.has_masters_for(learner.server)
            && cx.voters().len() > 1
            && now.since(since) < cx.settings.tick
    }

    pub(super) fn on_ack_epoch(
        &mut self,
        cx: &mut Context,
        now: Instant,
        link: LinkId,
        position: Position,
        counted: bool,
    ) -> Result<Next, ()> {
        let learner = self.learners.by_link.get_mut(&link).ok_or(())?;
        if !matches!(learner.stage, LearnerStage::EpochSent) {
            return Err(());
        }
        learner.progress_at = now;
        match self.stage {
            Stage::Choosing | Stage::Promising(_) => Err(()),
            Stage::Collecting(epoch) => {
                let (last, committed) = (position.last(), position.committed);
                let has_data = !position
                    .segments
                    .lasts()
                    .iter()
                    .all(|last| last.is_marker());
                learner.stage = LearnerStage::Positioned(position);
                self.reported_label = Label::prevailing(self.reported_label, learner.history.label);
                // The learner may know that a pending reconfiguration is committed. Then only the new members form quorums.
                if committed > cx.store.committed() && cx.store.log.holds(committed) {
                    cx.store.commit(committed);
                }
                let votes = cx.votes(learner.server);
                if !counted || !votes || !counts_among(self.initial_standing, learner.standing) {
                    return Ok(self.finish_discovery(cx, now, epoch));
                }
                // During bootstrap, ignore a longer log if it has only markers of failed attempts and its server, having no
                // weight, can never be elected.
                let is_negligible = self.initial_standing == Standing::Fresh
                    && !has_data
                    && !cx.quorum().electors().contains(learner.server);
                let is_ahead = last > cx.store.log.last() && !is_negligible;
                if mutant!("stale-follower-elected", is_ahead, false) {
                    if self.initial_standing == Standing::Fresh {
                        return Ok(Next::LOOK);
                    }
                    // The learner is ahead: it ranked itself last, or voted late. Continue without it, since a record that a
                    // quorum of other voters lacks cannot be committed.
                    self.supporters.remove(learner.server);
                    cx.set_timer(Timer::Prepare, now + cx.discovery_timeout());
                    return Ok(self.check_support(cx));
                }
                self.promised.insert(learner.server);
                Ok(self.finish_discovery(cx, now, epoch))
            }
            Stage::Synchronising(_) if !cx.votes(learner.server) => {
                self.drop_learner(cx, link, CloseReason::Standing);
                Ok(Next::Stay)
            }
            Stage::Synchronising(_) | Stage::Broadcasting(_) => {
                Ok(self.synchronise(cx, now, link, position))
            }
        }
    }

    /// Once a quorum has promised the epoch, appends the epoch marker and starts synchronising the learners to this log.
    fn finish_discovery(&mut self, cx: &mut Context, now: Instant, epoch: Epoch) -> Next {
        if !self.can_begin_epoch(cx, self.promised) {
            return Next::Stay;
        }
        self.begin_history(cx, epoch);
        let marker = cx.store.record(Zxid::marker(epoch), RecordBody::Marker);
        self.logged_commit = marker.committed_upto;
        cx.store.append(&mut cx.outbox, marker);
        self.stage = Stage::Synchronising(epoch);
        cx.set_timer(Timer::Prepare, now + cx.ticks(cx.settings.init_limit));
        let positioned: Vec<(LinkId, Position)> = self
            .learners
            .by_link
            .values()
            .filter_map(|learner| match &learner.stage {
                LearnerStage::Positioned(position) => Some((learner.link, position.clone())),
                LearnerStage::Connected
                | LearnerStage::Informed
                | LearnerStage::EpochSent
                | LearnerStage::Waiting(_)
                | LearnerStage::Transfer(_)
                | LearnerStage::Streaming(_) => None,
            })
            .collect();
        let mut next = Next::Stay;
        for (link, position) in positioned {
            if !cx.votes(self.learners.by_link[&link].server) {
                // The learner has become an observer, and must wait until the epoch is established.
                self.drop_learner(cx, link, CloseReason::Standing);
            } else if next == Next::Stay {
                next = self.synchronise(cx, now, link, position);
            }
        }
        next
    }
}
