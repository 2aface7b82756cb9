//! A server's side of the lease: until when it may answer a session, and when it gives up.

use super::Terms;
use super::latency::Latency;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;
use zk_types::{Instant, SessionId, mutant};

/// A confirmation must arrive within a third of the timeout. It takes twice as long once a voter
/// near the leader has failed, and a distant one takes its place in the quorum.
const CONFIRMATIONS_PER_TIMEOUT: u32 = 7;

/// One server's reports to its leader, and what their confirmations allow.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Lease {
    tick: Duration,
    sync_timeout: Duration,
    /// Those of the current leader, once it has stated them.
    terms: Terms,
    /// When the last confirmed report was sent.
    confirmed_at: Instant,
    /// When its confirmation arrived.
    heard_at: Instant,
    unconfirmed: VecDeque<Report>,
    latency: Latency,
}

/// A report of active sessions to the leader.
#[derive(Clone, Debug)]
#[non_exhaustive]
#[doc(hidden)]
pub struct Report {
    /// The caller's name for it.
    pub tag: u64,
    /// When it was sent.
    pub sent_at: Instant,
    /// The sessions that were active since the report before.
    pub sessions: Vec<SessionId>,
}

impl Lease {
    /// For a server that reports twice per `tick`, and waits `sync_timeout` for a silent leader.
    pub fn new(tick: Duration, sync_timeout: Duration) -> Lease {
        Lease {
            tick,
            sync_timeout,
            terms: Terms::default(),
            confirmed_at: Instant::ZERO,
            heard_at: Instant::ZERO,
            unconfirmed: VecDeque::new(),
            latency: Latency::default(),
        }
    }

    /// Counts the time without a confirmation from `now`, for a server that has needed none so far.
    pub fn start(&mut self, now: Instant) {
        (self.confirmed_at, self.heard_at) = (now, now);
    }

    /// Records a report that is being sent.
    pub fn report(&mut self, tag: u64, now: Instant, sessions: Vec<SessionId>) {
        self.unconfirmed.push_back(Report {
            tag,
            sent_at: now,
            sessions,
        });
    }

    /// The reports that await their confirmation, oldest first.
    pub fn unconfirmed(&self) -> impl Iterator<Item = &Report> {
        self.unconfirmed.iter()
    }

    /// Takes a confirmed report, and the sessions of earlier reports, which were lost and must be
    /// reported again. Returns `None` for an unknown tag.
    pub fn confirm(
        &mut self,
        tag: u64,
        terms: Terms,
        now: Instant,
    ) -> Option<(Report, Vec<SessionId>)> {
        let index = self.unconfirmed.iter().position(|it| it.tag == tag)?;
        let lost = self.unconfirmed.drain(..index);
        let lost = lost.flat_map(|it| it.sessions).collect();
        let report = self.unconfirmed.pop_front()?;
        // Using less than was promised is safe, and helps if every successor forgets the promise.
        let stated = terms.grace();
        mutant!("lease-ignores-the-terms", stated = self.tick);
        self.terms = Terms::new(stated.min(self.tick));
        self.confirmed_at = self.confirmed_at.max(report.sent_at);
        self.heard_at = now;
        self.latency.record(report.sent_at, now);
        Some((report, lost))
    }

    /// The leader is gone, and the next one has its own terms and distance. Returns the sessions to
    /// report to it.
    pub fn abandon(&mut self) -> Vec<SessionId> {
        (self.terms, self.latency) = Default::default();
        mutant!("lease-assumes-a-grace", self.terms = Terms::new(self.tick));
        mutant!("unconfirmed-activity-dropped", self.unconfirmed.clear());
        let reports = self.unconfirmed.drain(..);
        reports.flat_map(|it| it.sessions).collect()
    }

    /// When the last confirmed report was sent.
    pub fn confirmed_at(&self) -> Instant {
        self.confirmed_at
    }

    /// Until when a session may be sent anything, if every leader counts its timeout from
    /// `renewed_at` or later: the time of a confirmed report that names it, or of its creation.
    pub fn send_until(&self, renewed_at: Instant, timeout: Duration) -> Instant {
        let share = timeout / 3;
        mutant!("lease-omits-the-read-timeout", share = timeout);
        // The last quarter allows for clock drift and the delay to the client.
        renewed_at + share + self.terms.grace() * 3 / 4
    }

    /// When to close a connection that was opened at `opened_at`, so that its client can still
    /// reach another server. Safety does not depend on it, except for clients without a read
    /// timeout.
    pub fn close_at(&self, opened_at: Instant, timeout: Duration) -> Instant {
        let wait = timeout.saturating_mul(2) / 3;
        mutant!("held-for-too-long", wait = timeout);
        self.confirmed_at.max(opened_at) + wait.max(self.tick.saturating_add(timeout / 3))
    }

    /// When a server without a leader closes every connection at the latest.
    pub fn leaderless_close_at(&self) -> Instant {
        self.heard_at + self.sync_timeout
    }

    /// The shortest session timeout that this server can keep confirmed. It is unknown until the
    /// current leader's first confirmation.
    pub fn timeout_min(&self) -> Option<Duration> {
        Some(self.latency.usual()? * CONFIRMATIONS_PER_TIMEOUT)
    }
}
