//! Derives each session's deadline from the activity table.

use super::Lessor;
use crate::Expiry;
use crate::lease::activity::{Activity, leader_span, leader_time};
use alloc::vec::Vec;
use zk_types::{Instant, ServerId, SessionId, Violated, invariants, mutant};

impl<R> Lessor<R> {
    /// The deadlines, and which sessions are live.
    pub fn expiry(&self) -> &Expiry {
        &self.expiry
    }

    /// Starts the timeout of a session that is new, or was resumed at `server`. Unless the server
    /// is standalone, the timeout does not get shorter.
    pub fn start(
        &mut self,
        session: SessionId,
        timeout_ms: i32,
        server: Option<ServerId>,
        now: Instant,
    ) {
        // Another server may hold a lease for the longer timeout:
        // 1. A client gives up on A, which grants short timeouts, and stays connected to B.
        // 2. A passes the old handshake on, and B is cut off before it learns of that.
        // 3. The session expires by A's timeout, while B still answers.
        let is_leased = !self.terms.grace().is_zero();
        mutant!("resumed-session-is-shortened", is_leased = false);
        let earlier = self.table.sessions.get(&session).filter(|_| is_leased);
        let timeout_ms = earlier.map_or(timeout_ms, |it| it.timeout_ms.max(timeout_ms));
        let activity = Activity {
            at: leader_time(now),
            timeout_ms,
            server,
        };
        self.table.sessions.insert(session, activity);
        self.reschedule(session);
    }

    /// Restarts the timeout of a session, which `server` has reported. A closing session stays
    /// closing, but its activity counts for the next leader. Otherwise:
    ///
    /// 1. A session expires before its creation has committed.
    /// 2. Its server reports it, gets a confirmation, and answers the client.
    /// 3. The close is lost with this leader, so the client can take a lock.
    /// 4. The successor expires the session by its old activity, while the lease lasts.
    pub fn renew(&mut self, session: SessionId, server: ServerId, now: Instant) {
        mutant!(
            "closing-session-not-renewed",
            if self.expiry.liveness(session) == crate::Liveness::Closing {
                return;
            }
        );
        if let Some(activity) = self.table.sessions.get_mut(&session) {
            let at = leader_time(now);
            mutant!("renewal-ignored", at = activity.at);
            activity.at = at;
            mutant!(
                "renewal-keeps-the-server",
                server = activity.server.unwrap_or(server)
            );
            activity.server = Some(server);
            self.reschedule(session);
        }
    }

    /// Lengthens a session's timeout to `timeout_ms`, without renewing it.
    pub fn raise_timeout(&mut self, session: SessionId, timeout_ms: i32) {
        if let Some(activity) = self.table.sessions.get_mut(&session)
            && activity.timeout_ms < timeout_ms
        {
            activity.timeout_ms = timeout_ms;
            self.reschedule(session);
        }
    }

    /// See [`Expiry::mark_closing`].
    pub fn mark_closing(&mut self, session: SessionId) -> bool {
        self.expiry.mark_closing(session)
    }

    /// Drops a session whose close was applied.
    pub fn forget(&mut self, session: SessionId) {
        self.expiry.forget(session);
        self.table.forget(session);
        self.changed_sessions.forget(session);
    }

    /// Marks the sessions that expire now as closing, and returns them.
    ///
    /// Call it only after hearing from a quorum in this term. Until their tables have arrived, this
    /// leader may not know that its predecessor promised a longer grace.
    pub fn expire(&mut self, now: Instant) -> Vec<SessionId> {
        let mut expired = self.expiry.expire(now);
        mutant!("no-time-to-move", return expired);
        expired.retain(|session| !self.allow_time_to_move(*session));
        expired
    }

    /// If a session's server stopped reporting before the client's next ping was overdue, the
    /// client may have been alive until then. Counts the timeout from that last report, and returns
    /// whether this has moved the deadline.
    fn allow_time_to_move(&mut self, session: SessionId) -> bool {
        let grace = self.grace_micros();
        let table = &mut self.table;
        let Some(activity) = table.sessions.get_mut(&session) else {
            return false;
        };
        let overdue_at = activity.at + activity.timeout_micros() / 3 + grace / 2;
        let last_report = activity.server.and_then(|id| *table.reports.get(&id)?);
        let Some(at) = last_report.filter(|at| activity.at < *at && *at < overdue_at) else {
            return false;
        };
        activity.at = at;
        self.expiry.forget(session);
        self.reschedule(session);
        true
    }

    fn grace_micros(&self) -> i64 {
        leader_span(self.terms.grace())
    }

    /// Updates a deadline after the session's entry in the table has changed.
    fn reschedule(&mut self, session: SessionId) {
        let activity = self.table.sessions[&session];
        let grace = self.grace_micros();
        mutant!("expiry-without-grace", grace = 0);
        let deadline = activity.at + activity.timeout_micros() + grace;
        let deadline = Instant::from_micros(u64::try_from(deadline).unwrap_or(0));
        self.expiry.track(session, 0, deadline);
        self.changed_sessions.touch(session);
    }

    pub(super) fn reschedule_all(&mut self) {
        let sessions: Vec<_> = self.table.sessions.keys().copied().collect();
        for session in sessions {
            self.reschedule(session);
        }
    }

    #[doc(hidden)]
    pub fn check_invariants(&self, now: Instant, tick: i64, violated: &mut Violated) {
        for bucket in self.expiry.buckets() {
            let at = leader_time(bucket.at);
            for session in &bucket.sessions {
                let activity = self.table.sessions.get(session);
                let due = activity.map(|it| it.at + it.timeout_micros() + self.grace_micros());
                invariants! { violated;
                    "a deadline follows from the session's last activity" =>
                        due.is_some_and(|due| due < at && at <= due.max(leader_time(now)) + tick),
                    "no activity is in the future" =>
                        activity.is_none_or(|it| it.at <= leader_time(now)),
                }
            }
        }
        invariants! { violated;
            "only sessions with deadlines have activity" =>
                self.table.sessions.len() == self.expiry.len(),
        }
        self.expiry.check_invariants(violated);
    }
}
