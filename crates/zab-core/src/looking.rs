//! The looking role: drives an [`Election`] with timers and notifications.

use crate::context::Context;
use crate::election::{Election, Recipients, Verdict};
use crate::interface::{CloseReason, LinkId, Role};
use crate::learners::Waiting;
use crate::message::{Message, Notification, PeerState, Vote};
use crate::quorum::Quorum;
use crate::seeking::Seeking;
use crate::server_set::ServerSet;
use crate::setbacks::Event;
use crate::standing::{counts_among, may_propose};
use crate::timers::Timer;
use crate::transition::{LOOK, Next, Transition};
use crate::violation::Violation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;
use zk_types::{Instant, ServerId, Standing, Zxid, mutant};

#[derive(Clone, Debug, Hash)]
pub(crate) struct Looking {
    election: Election,
    unreachable: ServerSet,
    /// Servers whose votes have arrived, excluding leaders that could not be dialled.
    within_reach: ServerSet,
    /// The vote for which the finalize timer is running.
    finalizing: Option<Vote>,
    resend_after: Duration,
    began_at: Instant,
    /// When this server last began a round itself.
    round_began_at: Instant,
    /// Learners whose election ended earlier, with their messages.
    waiting: BTreeMap<ServerId, Waiting>,
    /// Probes the voters' quorum ports for a leader. A server that is new or gets no quorum of
    /// votes may not be a member, or the others may be unable to dial it.
    seeking: Seeking,
}

/// Consecutive failed terms after which a server probes for a leader immediately.
const FAILURES_MAX: u32 = 3;

impl Looking {
    pub(crate) fn start(cx: &mut Context, now: Instant, unreachable: ServerSet) -> (Self, Next) {
        cx.begin_role();
        cx.report_role(Role::Looking);
        cx.round = cx.round.saturating_add(1);
        cx.lost = ServerSet::EMPTY;
        let mut looking = Looking {
            election: election(cx),
            unreachable,
            within_reach: ServerSet::from_iter([cx.me]),
            finalizing: None,
            resend_after: cx.settings.notification_interval.0,
            began_at: now,
            round_began_at: now,
            waiting: BTreeMap::new(),
            seeking: Seeking::new(),
        };
        // The server cannot vote while its log is being replaced.
        if cx.store.is_installing() {
            return (looking, Next::Continue(()));
        }
        let next = looking.begin(cx, now);
        (looking, next)
    }

    fn begin(&mut self, cx: &mut Context, now: Instant) -> Next {
        // With short ticks, every election can end before the resend timer gets to do this.
        cx.setbacks.on(Event::Time(now));
        self.election = election(cx);
        self.round_began_at = now;
        self.finalizing = None;
        cx.notify_all(self.election.vote(), PeerState::Looking);
        self.arm_resend(cx, now);
        // Servers with outdated members can elect each other for ever, while the current members
        // have a leader or need one of them.
        if cx.members_may_be_stale() && cx.setbacks.terms_failed() > FAILURES_MAX {
            self.seeking.ask(cx, now);
        }
        self.evaluate(cx, now)
    }

    pub(crate) fn vote(&self) -> Option<Vote> {
        self.election.vote()
    }

    /// The learners waiting for this server to lead.
    pub(crate) fn take_waiting(&mut self) -> Vec<(ServerId, Waiting)> {
        core::mem::take(&mut self.waiting).into_iter().collect()
    }

    /// Closes the links on which this server asked for a leader.
    pub(crate) fn end_seeking(&mut self, cx: &mut Context) {
        self.seeking.end(cx);
    }

    /// Asks for a leader now.
    pub(crate) fn ask(&mut self, cx: &mut Context, now: Instant) {
        self.seeking.ask(cx, now);
    }

    /// See [`Seeking::take_link_to`].
    pub(crate) fn take_link_to(
        &mut self,
        cx: &Context,
        now: Instant,
        leader: ServerId,
    ) -> Option<LinkId> {
        self.seeking.take_link_to(cx, now, leader)
    }

    /// Whether this server asked for a leader over the link.
    pub(crate) fn dialled(&self, link: LinkId) -> bool {
        self.seeking.dialled(link)
    }

    pub(crate) fn end(&mut self, cx: &mut Context) {
        self.end_seeking(cx);
        for (_, waiting) in self.take_waiting() {
            cx.close(waiting.link, CloseReason::RoleEnded);
        }
    }

    pub(crate) fn on_notification(
        &mut self,
        cx: &mut Context,
        now: Instant,
        from: ServerId,
        received: &Notification,
    ) -> Next {
        if cx.store.is_installing() {
            return Next::Continue(());
        }
        let out_of_reach = cx.setbacks.avoided();
        if received.vote.is_some() && !out_of_reach.contains(from) {
            self.within_reach.insert(from);
        }
        self.end_remoteness(cx);
        if received
            .vote
            .is_some_and(|vote| out_of_reach.contains(vote.leader))
        {
            self.election.forget(from);
            return self.evaluate(cx, now);
        }
        self.unreachable.remove(from);
        let recipients = self.election.on_notification(from, received);
        cx.round = self.election.round();
        // A follower that suspects its leader learns that this server has none either.
        let is_question = (received.state, received.vote, received.standing)
            == (PeerState::Looking, None, Standing::Member)
            && cx.settings.failover_timeout_in_effect().is_some();
        mutant!("question-not-answered", is_question = false);
        match recipients {
            Recipients::None if is_question && self.election.vote().is_some() => {
                cx.notify(from, self.election.vote(), PeerState::Looking);
            }
            Recipients::None => {}
            Recipients::One(server) => cx.notify(server, self.election.vote(), PeerState::Looking),
            Recipients::All => cx.notify_all(self.election.vote(), PeerState::Looking),
        }
        self.evaluate(cx, now)
    }

    fn end_remoteness(&mut self, cx: &mut Context) {
        if cx.setbacks.is_remote() && cx.electorate().is_quorum(self.within_reach) {
            cx.setbacks.on(Event::VotesArrived);
            self.restore_rank(cx);
        }
    }

    /// Stands for election with the true log, after a time of ranking last.
    fn restore_rank(&mut self, cx: &mut Context) {
        if let Some(own) = cx.own_vote()
            && self.election.propose(own) == Recipients::All
        {
            cx.notify_all(self.election.vote(), PeerState::Looking);
        }
    }

    /// Counts connected learners as supporters. A voter that does not yet know of its promotion, or
    /// that this server's votes do not reach, never votes for this server but would follow it.
    fn count_waiting(&mut self, cx: &mut Context) {
        for server in self.waiting_voters(cx) {
            self.within_reach.insert(server);
            self.end_remoteness(cx);
            self.election.join(server);
        }
    }

    /// The connected learners that would count towards this server's quorum.
    fn waiting_voters(&self, cx: &Context) -> Vec<ServerId> {
        if cx.standing() == Standing::Fresh && !cx.store.configs().is_logged() {
            return Vec::new();
        }
        let would_follow = |(server, waiting): (&ServerId, &Waiting)| {
            let (_, standing) = waiting.info?;
            // A former voter dials every server. If it elected this one, it would promise an epoch
            // that deposes the real leader.
            let is_demoted = cx.is_demoted(*server);
            mutant!("former-voters-elect-a-stale-server", is_demoted = false);
            let votes = cx.votes(*server) && !is_demoted;
            (votes && counts_among(cx.standing(), standing)).then_some(*server)
        };
        self.waiting.iter().filter_map(would_follow).collect()
    }

    /// Restarts the election if a finished write or install now lets this server take part.
    pub(crate) fn on_settled(&mut self, cx: &mut Context, now: Instant) -> Next {
        self.seeking.inform(cx);
        let silent = !cx.timers.is_set(Timer::Resend);
        let has_not_voted = cx.may_vote() && self.election.vote().is_none();
        if !cx.store.is_installing() && (silent || has_not_voted) {
            self.begin(cx, now)
        } else {
            Next::Continue(())
        }
    }

    pub(crate) fn on_timer(&mut self, cx: &mut Context, now: Instant, timer: Timer) -> Next {
        match timer {
            Timer::Resend => {
                let was_passed_over = cx.setbacks.is_passed_over();
                cx.setbacks.on(Event::Time(now));
                if !cx.electorate().is_quorum(self.within_reach) {
                    cx.setbacks.on(Event::NoQuorumWithoutAvoided);
                }
                // The others have had their chance, and this server may be the only one that can
                // gather a quorum.
                if was_passed_over && !cx.setbacks.is_passed_over() {
                    self.restore_rank(cx);
                }
                if now.since(self.began_at) >= cx.dial_timeout() {
                    if let Some(vote) = self.election.best_claimed_leader(cx.setbacks.avoided()) {
                        return Next::Break(Transition::Follow { vote });
                    }
                    if !cx.setbacks.is_remote() && !cx.electorate().is_quorum(self.within_reach) {
                        cx.setbacks.on(Event::NoVotes);
                        return LOOK;
                    }
                }
                let is_alone = !cx.electorate().is_quorum(self.within_reach);
                let asks_after = match (is_new(cx), is_alone) {
                    // Probe at once: an operator is waiting for this server to join.
                    (true, true) => Duration::ZERO,
                    (true, false) | (false, true) => cx.dial_timeout(),
                    (false, false) => cx.dial_timeout() * 3,
                };
                // Even if other voters reach this server, their leader may have a wrong address for
                // it.
                let may_be_unreachable = cx.standing() != Standing::Fresh;
                mutant!(
                    "unreachable-voter-waits-for-votes",
                    may_be_unreachable = false
                );
                if (may_be_unreachable || cx.members_may_be_stale())
                    && now.since(self.began_at) >= asks_after
                {
                    self.seeking.ask(cx, now);
                }
                // The candidate may be gone, and learners count only while this server votes for
                // itself.
                if self.vote().is_some_and(|vote| vote.leader != cx.me)
                    && self.finalizing.is_none()
                    && now.since(self.round_began_at) >= cx.dial_timeout() * 3
                    && !self.waiting_voters(cx).is_empty()
                {
                    cx.round = cx.round.saturating_add(1);
                    return self.begin(cx, now);
                }
                let longest = cx.settings.notification_interval.1;
                self.resend_after = (self.resend_after * 2).min(longest);
                cx.notify_all(self.election.vote(), PeerState::Looking);
                self.arm_resend(cx, now);
                Next::Continue(())
            }
            Timer::Finalize => match self.finalizing.take() {
                Some(vote) => self.decide(cx, self.election.finalize(vote)),
                None => Next::Continue(()),
            },
            Timer::Dial
            | Timer::Connect
            | Timer::Silence
            | Timer::Prepare
            | Timer::Pulse
            | Timer::Renew
            | Timer::Feed
            | Timer::Heartbeat => unreachable!("the previous role's timers were cleared"),
        }
    }

    pub(crate) fn on_connected(&mut self, cx: &mut Context, link: LinkId, peer: ServerId) {
        if self.dialled(link) {
            return self.seeking.on_connected(cx, link);
        }
        if let Some(older) = self.waiting.insert(peer, Waiting::new(link)) {
            cx.close(older.link, CloseReason::Replaced);
        }
    }

    pub(crate) fn waiting_mut(&mut self, link: LinkId) -> Option<&mut Waiting> {
        self.waiting.values_mut().find(|it| it.link == link)
    }

    pub(crate) fn on_disconnected(&mut self, link: LinkId) {
        self.seeking.on_disconnected(link);
        self.waiting.retain(|_, waiting| waiting.link != link);
    }

    pub(crate) fn on_message(
        &mut self,
        cx: &mut Context,
        now: Instant,
        link: LinkId,
        message: &Message,
    ) -> Next {
        if self.dialled(link) {
            return self.seeking.on_message(cx, link, message);
        }
        let Some((peer, waiting)) = self
            .waiting
            .iter_mut()
            .find(|(_, waiting)| waiting.link == link)
        else {
            return Next::Continue(());
        };
        let peer = *peer;
        if let Message::FollowerInfo { accepted, standing } = message
            && waiting.info.is_none()
        {
            waiting.info = Some((*accepted, *standing));
            return if cx.votes(peer) && cx.on_contact(peer, *standing, PeerState::Looking).is_some()
            {
                LOOK
            } else if cx.store.is_installing() {
                Next::Continue(())
            } else {
                self.evaluate(cx, now)
            };
        }
        self.waiting.remove(&peer);
        cx.illegal(peer, message.name(), Violation::WrongPhase);
        cx.close(link, CloseReason::Illegal);
        Next::Continue(())
    }

    fn arm_resend(&mut self, cx: &mut Context, now: Instant) {
        let mut at = now + cx.jittered(self.resend_after);
        if let Some(until) = cx.setbacks.avoided_until().filter(|until| *until > now) {
            at = at.min(until);
        }
        cx.set_timer(Timer::Resend, at);
    }

    fn evaluate(&mut self, cx: &mut Context, now: Instant) -> Next {
        self.count_waiting(cx);
        // A server without a vote has nothing to decide, and the leader may need it in discovery.
        // Only a new ensemble needs a member of weight 0. Later, that member waits for a quorum's
        // answers, since the first claim may be that of a deposed leader.
        let is_needed_without_weight =
            cx.standing() == Standing::Fresh && !cx.quorum().electors().contains(cx.me);
        mutant!(
            "weightless-voter-waits-to-follow",
            is_needed_without_weight = false
        );
        if (is_needed_without_weight || !may_propose(cx.standing()))
            && let Some(vote) = self.election.best_claimed_leader(cx.setbacks.avoided())
        {
            return Next::Break(Transition::Follow { vote });
        }
        match self.election.verdict(&cx.electorate(), self.unreachable) {
            Verdict::Open => {
                self.finalizing = None;
                cx.timers.clear(Timer::Finalize);
                Next::Continue(())
            }
            Verdict::Leaning(vote) => {
                if self.finalizing != Some(vote) {
                    self.finalizing = Some(vote);
                    let wait = cx.settings.finalize_wait;
                    mutant!("finalize-wait-doubled", wait = wait * 2);
                    cx.set_timer(Timer::Finalize, now + wait);
                }
                Next::Continue(())
            }
            decided @ Verdict::Decided { .. } => self.decide(cx, decided),
        }
    }

    fn decide(&mut self, cx: &mut Context, verdict: Verdict) -> Next {
        let Verdict::Decided {
            vote,
            round,
            support,
        } = verdict
        else {
            return Next::Continue(());
        };
        cx.round = round;
        if vote.leader == cx.me {
            Next::Break(Transition::Lead { vote, support })
        } else {
            Next::Break(Transition::Follow { vote })
        }
    }
}

fn is_new(cx: &Context) -> bool {
    cx.standing() == Standing::Fresh && cx.store.log.last() == Zxid::ZERO
}

fn election(cx: &Context) -> Election {
    let electors = cx.quorum().electors();
    Election::new(cx.me, electors, cx.standing(), cx.round, cx.own_vote())
}
