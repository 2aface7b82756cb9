//! Derives each session's deadline from the activity table. Source: `zab.md` §15.

use super::Term;
use crate::activity::{Activity, leader_time};
use alloc::vec::Vec;
use session::{Liveness, Sessions};
use zk_types::{Instant, ServerId, SessionId, mutant};

impl Term {
    /// Gives all sessions a full timeout. That is safe whatever earlier leaders have confirmed.
    pub(super) fn restart_timeouts(&mut self, sessions: &Sessions, now: Instant) {
        self.activity.as_of = leader_time(now);
        let skipped = mutant!("new-leader-forgets-a-session", 0, 1);
        for (session, timeout_ms) in sessions.iter().skip(skipped) {
            let timeout_ms = mutant!("new-leader-in-a-hurry", timeout_ms, timeout_ms / 4);
            self.start_timeout(session, timeout_ms, None, now);
        }
    }

    /// Starts the timeout of a new or resumed session.
    pub(super) fn start_timeout(
        &mut self,
        session: SessionId,
        timeout_ms: i32,
        server: Option<ServerId>,
        now: Instant,
    ) {
        let activity = Activity {
            at: leader_time(now),
            timeout_ms,
            server,
        };
        self.activity.sessions.insert(session, activity);
        self.reschedule(session);
    }

    pub(super) fn renew(&mut self, session: SessionId, server: ServerId, now: Instant) {
        if self.expiry.liveness(session) == Liveness::Live
            && let Some(activity) = self.activity.sessions.get_mut(&session)
        {
            activity.at = mutant!("renewal-ignored", leader_time(now), activity.at);
            activity.server = Some(server);
            self.reschedule(session);
        }
    }

    pub(super) fn raise_timeout(&mut self, session: SessionId, timeout_ms: i32) {
        if let Some(activity) = self.activity.sessions.get_mut(&session)
            && activity.timeout_ms < timeout_ms
        {
            activity.timeout_ms = timeout_ms;
            self.reschedule(session);
        }
    }

    /// Updates a deadline after the session's entry in the table has changed.
    fn reschedule(&mut self, session: SessionId) {
        let activity = self.activity.sessions[&session];
        let grace = mutant!("expiry-without-grace", self.grace_micros, 0);
        let deadline = activity.at + activity.timeout_micros() + grace;
        let deadline = Instant::from_micros(u64::try_from(deadline).unwrap_or(0));
        self.expiry.track(session, 0, deadline);
        self.leases.changed.touch(session);
    }

    pub(super) fn reschedule_all(&mut self) {
        let sessions: Vec<_> = self.activity.sessions.keys().copied().collect();
        for session in sessions {
            self.reschedule(session);
        }
    }

    /// Marks the sessions that expire now as closing, and returns them.
    pub(super) fn expire(&mut self, now: Instant) -> Vec<SessionId> {
        let mut expired = self.expiry.expire(now);
        expired
            .retain(|session| mutant!("no-time-to-move", !self.allow_time_to_move(*session), true));
        expired
    }

    /// If a session's server stopped reporting before the client's next ping was overdue, the client may have been alive until
    /// then. Counts the timeout from that last report, and returns whether this has moved the deadline.
    fn allow_time_to_move(&mut self, session: SessionId) -> bool {
        let table = &mut self.activity;
        let Some(activity) = table.sessions.get_mut(&session) else {
            return false;
        };
        let overdue_at = activity.at + activity.timeout_micros() / 3 + self.grace_micros / 2;
        let last_report = activity.server.and_then(|id| *table.reports.get(&id)?);
        let Some(at) = last_report.filter(|at| activity.at < *at && *at < overdue_at) else {
            return false;
        };
        activity.at = at;
        self.expiry.forget(session);
        self.reschedule(session);
        true
    }
}
