//! Tracks whether connections may be *held*, that is, kept open through an election (`hold.rs`). This requires that a quorum has
//! recently *confirmed* the leader, and that all leaders have logged every *move* of a session to another server. A server's first
//! request to a new leader, the *rejoin*, renews its sessions and establishes both facts.

use super::outcomes::Deferred;
use super::{Effect, Order};
use crate::messages::{ForwardedRequest, REJOIN, RequestTag, ToLeader};
use crate::notice::HoldFailure;
use crate::view::View;
use core::time::Duration;
use zab_core::SyncTag;
use zk_types::{Epoch, Instant, SessionId, Zxid};

/// How often the leader is confirmed within the shortest session timeout.
const CONFIRMATIONS: u32 = 6;

#[derive(Clone)]
pub(super) struct Leadership {
    /// The leaders from this epoch up to, but not including, the applied one logged every move.
    pub(super) logged_since: Epoch,
    /// Whether the leader of the applied epoch has said that it logs moves.
    logs_moves: bool,
    /// The request that will confirm the leader: the rejoin at the start of a term, and syncs after that.
    pending: Option<RequestTag>,
    asked_at: Instant,
    interval: Duration,
    /// Session activity before this time has reached a leader with a quorum.
    pub(super) confirmed_at: Instant,
}

impl Leadership {
    pub(super) const UNKNOWN: Leadership = Leadership {
        logged_since: Epoch(u32::MAX),
        logs_moves: false,
        pending: None,
        asked_at: Instant::ZERO,
        interval: Duration::ZERO,
        confirmed_at: Instant::ZERO,
    };

    /// Whether the leader logs moves, or its reply is still pending.
    pub(super) fn may_log_moves(&self) -> bool {
        self.logs_moves || self.pending.is_some()
    }

    /// Whether the answer to this request confirms the leader.
    pub(super) fn awaits(&self, tag: RequestTag) -> bool {
        self.pending == Some(tag)
    }

    fn is_due(&self, now: Instant) -> bool {
        self.logs_moves && self.pending.is_none() && now.since(self.asked_at) >= self.interval
    }
}

impl Order {
    pub(crate) fn moves_logged_since(&self) -> Epoch {
        self.leadership.logged_since
    }

    pub(crate) fn confirmed_at(&self) -> Instant {
        self.leadership.confirmed_at
    }

    /// The server's role changed: the syncs and the rejoin that it sent will not be answered.
    pub(crate) fn on_role_changed(&mut self) {
        self.leadership.pending = None;
        self.unconfirmed.forget_sync();
    }

    /// Called before a new epoch's first record is applied.
    pub(crate) fn on_marker(&mut self, epoch: Epoch) {
        if !core::mem::take(&mut self.leadership.logs_moves) {
            self.leadership.logged_since = epoch;
        }
        self.drop_unconfirmed();
    }

    /// A snapshot replaced the state. It shows neither the outcomes of requests, nor events, nor moves.
    pub(crate) fn on_state_replaced(&mut self) {
        self.leadership = Leadership::UNKNOWN;
        self.close_held(HoldFailure::Snapshot);
    }

    /// Asks a new leader to renew the held sessions, which are given with their timeouts in milliseconds.
    pub(crate) fn rejoin(&mut self, now: Instant, sessions: &[(SessionId, i32)]) {
        let tag = self.ask_for_confirmation(now, self.config.session_timeout_min);
        let request = ForwardedRequest::of_server(tag, REJOIN, &sessions);
        self.send_to_leader(ToLeader::Request(request));
    }

    /// The leader has renewed the sessions. Whatever else this server sent it is in the log through `after`, or lost.
    pub(crate) fn on_rejoined(
        &mut self,
        tag: RequestTag,
        logged_since: Epoch,
        after: Zxid,
        view: &mut View<'_>,
    ) {
        let leadership = &mut self.leadership;
        if leadership.awaits(tag) {
            leadership.logs_moves = true;
            leadership.logged_since = leadership.logged_since.min(logged_since);
            self.outcomes
                .deferred
                .push_back((after, Deferred::Rejoined(tag)));
            self.deliver_deferred(view);
        }
    }

    /// The leader does not know what a rejoin is, so it does not log moves either.
    pub(super) fn on_rejoin_refused(&mut self) {
        self.leadership.pending = None;
        self.close_held(HoldFailure::UnsupportedLeader);
    }

    /// Confirms the leader more often, because a new session may have the minimum timeout. Returns whether that is due now.
    pub(crate) fn shorten_confirmations(&mut self, now: Instant) -> bool {
        self.leadership.interval = self.config.session_timeout_min / CONFIRMATIONS;
        self.has_peers && self.leadership.is_due(now)
    }

    /// The active sessions were just reported: confirms the leader if that is due, and if there are sessions.
    pub(crate) fn confirm_leader(
        &mut self,
        now: Instant,
        shortest_timeout: impl FnOnce() -> Option<Duration>,
    ) {
        if self.has_peers
            && self.leadership.is_due(now)
            && let Some(timeout) = shortest_timeout()
        {
            let tag = self.ask_for_confirmation(now, timeout);
            self.effects.push_back(Effect::Sync(SyncTag(tag.0)));
        }
    }

    /// A quorum has confirmed the leader since a request was sent.
    pub(super) fn on_confirmed(&mut self, tag: RequestTag, view: &mut View<'_>) {
        if self.leadership.awaits(tag) {
            self.leadership.pending = None;
            self.leadership.confirmed_at = self.leadership.asked_at;
            self.release_held(view);
        }
    }

    fn ask_for_confirmation(&mut self, now: Instant, shortest_timeout: Duration) -> RequestTag {
        let tag = self.outcomes.next_tag();
        self.leadership.pending = Some(tag);
        self.leadership.asked_at = now;
        self.leadership.interval = shortest_timeout / CONFIRMATIONS;
        tag
    }
}
