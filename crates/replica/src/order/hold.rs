//! Connections that wait for the next leader. Source: `zab.md` §14.1.
//!
//! A held connection is neither read nor sent anything. While the server catches up, replies and events gather in its
//! buffer as usual. Once the next leader is confirmed, the writes that are still unanswered can never take effect,
//! and are submitted again.

use super::confirmation::Unconfirmed;
use super::pipeline::{Held, OwnWrites, Pipeline, RequestState};
use super::{Effect, Order};
use crate::api::ConnId;
use crate::io::Output;
use crate::messages::{ForwardedRequest, RequestTag};
use crate::notice::{HoldFailure, Notice};
use crate::view::View;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::mem;
use core::time::Duration;
use zab_core::SyncTag;
use zk_types::{Epoch, Instant, ServerId, mutant};
use znode_tree::Refusal;

#[derive(Clone, Default)]
pub(super) struct Hold {
    by_deadline: BTreeSet<(Instant, ConnId)>,
    since: Instant,
    /// How many were closed for each reason. They are reported together, when none is held any more.
    closed: BTreeMap<HoldFailure, usize>,
    /// The server that gets this server's requests in the current or last term; `None` for itself.
    upstream: Option<ServerId>,
}

impl Hold {
    fn conns(&self) -> Vec<ConnId> {
        self.by_deadline.iter().map(|(_, conn)| *conn).collect()
    }
}

impl Order {
    #[inline]
    pub(crate) fn is_holding(&self) -> bool {
        !self.hold.by_deadline.is_empty()
    }

    pub(crate) fn hold_deadline(&self) -> Option<Instant> {
        self.hold.by_deadline.first().map(|(until, _)| *until)
    }

    /// Records where requests are forwarded from now on: the leader or an observer master, or `None` if this server leads.
    pub(crate) fn set_upstream(&mut self, upstream: Option<ServerId>) {
        self.hold.upstream = upstream;
    }

    /// Starts holding these connections, given with their session timeouts, after the leader was lost.
    pub(crate) fn hold(
        &mut self,
        now: Instant,
        epoch: Epoch,
        conns: impl Iterator<Item = (ConnId, Duration)>,
    ) {
        self.flush();
        self.outcomes.forget_abandoned();
        if !self.is_holding() {
            self.hold.since = now;
        }
        let confirmed_at = self.has_peers.then_some(self.leadership.confirmed_at);
        for (conn, timeout) in conns {
            let Some(pipeline) = self
                .pipelines
                .get_mut(conn)
                .filter(|pipeline| pipeline.held.is_none())
            else {
                continue;
            };
            let until = deadline(pipeline, timeout, now, confirmed_at.unwrap_or(now));
            pipeline.held = Some(Held {
                until,
                epoch,
                upstream: self.hold.upstream,
                is_finished: false,
            });
            self.hold.by_deadline.insert((until, conn));
            self.counts.held += 1;
        }
        if !self.leadership.may_log_moves() {
            self.close_held(HoldFailure::UnsupportedLeader);
        }
        self.close_overdue(now);
    }

    pub(crate) fn close_overdue(&mut self, now: Instant) {
        while let Some(&(until, conn)) = self.hold.by_deadline.first()
            && until <= now
        {
            self.fail_hold(conn, HoldFailure::Timeout);
        }
    }

    pub(crate) fn close_held(&mut self, why: HoldFailure) {
        for conn in self.hold.conns() {
            self.fail_hold(conn, why);
        }
    }

    /// The first unanswered write of a held connection, if the later write `tag` is about to be applied. The leader
    /// refused it, and the refusal was lost.
    pub(crate) fn skipped_before(&self, tag: RequestTag) -> Option<&ForwardedRequest> {
        let pipeline = self.pipelines.get(self.outcomes.conn_of(tag)?)?;
        let first = pipeline.writes().next();
        first.filter(|first| first.tag != tag && pipeline.held.is_some())
    }

    /// Answers a write from [`Order::skipped_before`] with its recomputed error. If the write would now succeed, closes the
    /// connection, because it is too late to apply it in order.
    pub(crate) fn on_refusal_lost(
        &mut self,
        tag: RequestTag,
        refusal: Option<Refusal>,
        view: &mut View<'_>,
    ) {
        match (refusal, self.outcomes.conn_of(tag)) {
            (Some(refusal), _) => self.answer_refused(tag, &refusal, view),
            (None, Some(conn)) => self.fail_hold(conn, HoldFailure::UnknownOutcome),
            (None, None) => unreachable!("a connection awaits the writes in its queue"),
        }
    }

    /// A new epoch's marker does not confirm an earlier leader's replies, because that leader may already have been deposed.
    pub(super) fn drop_unconfirmed(&mut self) {
        if mutant!("marker-confirms-a-refusal", self.is_holding(), false) {
            self.outcomes.deferred.clear();
            self.unconfirmed = Unconfirmed::default();
        }
    }

    /// Serves the held connections again. Everything that they sent earlier is applied by now, or lost for good.
    pub(super) fn release_held(&mut self, view: &mut View<'_>) {
        self.close_overdue(view.now);
        for conn in self.hold.conns() {
            if let Some(why) = self.release_failure(conn, view.applied.epoch()) {
                self.fail_hold(conn, why);
            }
        }
        let conns = self.hold.conns();
        if conns.is_empty() {
            return;
        }
        self.hold.by_deadline.clear();
        let resubmitted = conns.iter().map(|conn| self.release(*conn, view)).sum();
        self.notify(Notice::ConnectionsKept {
            connections: conns.len(),
            resubmitted,
            waited: view.now.since(self.hold.since),
        });
        self.end_hold();
    }

    /// A connection is closed, for whatever reason.
    pub(super) fn forget_held(&mut self, pipeline: &Pipeline) {
        if let Some(held) = pipeline.held {
            self.hold.by_deadline.remove(&(held.until, pipeline.conn));
            if !self.is_holding() {
                self.end_hold();
            }
        }
    }

    pub(super) fn held_bytes(&self) -> usize {
        let held = self.hold.by_deadline.iter();
        let pipelines = held.filter_map(|(_, conn)| self.pipelines.get(*conn));
        pipelines.map(|pipeline| pipeline.out.len()).sum()
    }

    fn release_failure(&self, conn: ConnId, epoch: Epoch) -> Option<HoldFailure> {
        let pipeline = self.pipelines.get(conn)?;
        let held = pipeline.held?;
        // An observer's earlier master may still be relaying these requests to the same leader.
        let may_still_arrive = held.epoch == epoch
            && held.upstream != self.hold.upstream
            && (pipeline.opening.is_some() || pipeline.writes().next().is_some());
        if held.epoch < self.leadership.logged_since {
            Some(HoldFailure::UnsupportedLeader)
        } else if may_still_arrive || pipeline.own_writes == OwnWrites::Pending {
            // In the second case, the record that moved the session here was lost.
            Some(HoldFailure::UnknownOutcome)
        } else {
            None
        }
    }

    /// Serves one connection again, and returns the number of writes that it resubmits.
    fn release(&mut self, conn: ConnId, view: &mut View<'_>) -> usize {
        let Some(pipeline) = self.pipelines.get_mut(conn) else {
            return 0;
        };
        if pipeline.held.take().is_some_and(|held| held.is_finished) {
            self.close(conn);
            return 0;
        }
        if let Some(tag) = pipeline.opening {
            self.outcomes.complete(tag);
            self.effects.push_back(Effect::Reopen(conn));
            return 0;
        }
        let writes: Vec<_> = pipeline.writes().cloned().collect();
        let count = writes.len();
        let writes = mutant!("resubmitted-twice", writes, [&writes[..]; 2].concat());
        let writes: Vec<_> = mutant!(
            "resubmitted-out-of-order",
            writes,
            writes.into_iter().rev().collect()
        );
        let resubmit = |request| Effect::Resubmit(conn, request);
        self.effects.extend(writes.into_iter().map(resubmit));
        if let Some(RequestState::Sync { tag, .. }) = pipeline.queue.back().map(|last| &last.state)
        {
            zk_types::mutant!(
                "held-sync-not-repeated",
                self.effects.push_back(Effect::Sync(SyncTag(tag.0))),
                ()
            );
        }
        self.pipelines.schedule_flush(conn);
        self.send_ready_replies(conn, view);
        count
    }

    fn fail_hold(&mut self, conn: ConnId, why: HoldFailure) {
        *self.hold.closed.entry(why).or_default() += 1;
        self.counts.held_closed += 1;
        self.close(conn);
    }

    fn end_hold(&mut self) {
        for (why, connections) in mem::take(&mut self.hold.closed) {
            self.notify(Notice::ConnectionsClosed { connections, why });
        }
        self.effects.push_back(Effect::HoldEnded);
    }

    fn notify(&mut self, notice: Notice) {
        self.effects
            .push_back(Effect::Output(Output::Notice(notice)));
    }
}

/// Until when a connection may be held. Its client takes the open connection as a sign that the session is alive.
fn deadline(
    pipeline: &Pipeline,
    timeout: Duration,
    now: Instant,
    confirmed_at: Instant,
) -> Instant {
    // A client pings three times per timeout, so its session was renewed at most a third of a timeout before `confirmed_at`.
    let cannot_expire_before = confirmed_at + timeout * 2 / 3;
    // The next leader renews the session, which must not keep a silent client alive for ever.
    let active_at = match pipeline.opening {
        Some(_) => now,
        None => pipeline.answered_at(),
    };
    let until = (now + timeout / 3)
        .min(cannot_expire_before)
        .min(active_at + timeout);
    mutant!("held-for-too-long", until, now + timeout)
}
