//! The session lease: a client loses its connection, or reaches its read timeout, before its session can expire. Source: `zab.md` §15.1.
//!
//! A paused server cannot close anything, so safety rests on what a server *sends*. A client waits two thirds of its timeout after
//! the last frame, and a session lasts for its timeout and a tick after a confirmed report. Output that would break that order is
//! *withheld* until the next confirmation. Closing only gives the client time to reach another server.

use super::pipeline::Pipeline;
use super::{Effect, Order};
use crate::api::ConnId;
use crate::io::Output;
use crate::messages::RequestTag;
use crate::notice::{HoldFailure, Notice};
use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::mem;
use core::time::Duration;
use zk_types::{Instant, SessionId, mutant};

#[derive(Clone, Default)]
pub(super) struct Lease {
    /// False on a standalone server, which expires its sessions itself, and while the server follows Apache's leader.
    is_required: bool,
    /// When the last confirmed report was sent.
    confirmed_at: Instant,
    pub(super) unconfirmed: VecDeque<Report>,
    /// Whether the last report said that this server has clients.
    had_clients: bool,
    pub(super) withheld: BTreeSet<ConnId>,
    /// No connection needs to be closed before this time.
    check_at: Option<Instant>,
}

/// A report of active sessions to the leader.
#[derive(Clone)]
pub(crate) struct Report {
    tag: RequestTag,
    pub(crate) sent_at: Instant,
    pub(crate) sessions: Vec<SessionId>,
}

/// The part of the leader's extra tick that a server uses. The rest allows for clock drift and the delay to the client.
fn usable_grace(tick: Duration) -> Duration {
    tick * 3 / 4
}

/// For how long a connection stays open without a confirmation.
fn unconfirmed_max(timeout: Duration, tick: Duration) -> Duration {
    mutant!("held-for-too-long", timeout / 3, timeout) + tick
}

impl Pipeline {
    fn has_unsent_reply(&self) -> bool {
        !self.has_connect_reply || self.answered_at() > self.lease.flushed_at
    }
}

impl Lease {
    fn is_enforced(&self) -> bool {
        mutant!("answers-without-a-lease", self.is_required, false)
    }

    /// Whether a connection's output may be sent now.
    #[inline]
    pub(super) fn covers(&self, pipeline: &Pipeline, now: Instant, tick: Duration) -> bool {
        pipeline.lease.send_until.is_none_or(|until| now < until)
            // A client that does not ping is outside the guarantee, but still gets its watch events.
            || !pipeline.has_unsent_reply() && now < self.confirmed_at + usable_grace(tick)
    }

    fn check_by(&mut self, at: Instant) {
        self.check_at = Some(self.check_at.map_or(at, |earlier| earlier.min(at)));
    }
}

impl Order {
    pub(crate) fn requires_lease(&self) -> bool {
        self.lease.is_required
    }

    /// This server has a leader that grants leases, or is one.
    pub(crate) fn require_lease(&mut self, now: Instant) {
        self.start_lease_clock(now);
        self.lease.is_required = self.has_peers;
    }

    /// A server that has needed no confirmations so far counts the time without one from `now`.
    pub(super) fn start_lease_clock(&mut self, now: Instant) {
        if !self.lease.is_required {
            self.lease.confirmed_at = now;
            self.lease.check_by(now + self.config.tick);
        }
    }

    pub(crate) fn confirmed_at(&self) -> Instant {
        self.lease.confirmed_at
    }

    pub(crate) fn lease_deadline(&self) -> Option<Instant> {
        let applies = self.lease.is_enforced() || self.is_holding();
        self.lease.check_at.filter(|_| applies)
    }

    pub(crate) fn on_handshake(&mut self, now: Instant, conn: ConnId) {
        if let Some(pipeline) = self.pipelines.get_mut(conn) {
            pipeline.lease.handshake_at = now;
            self.lease.check_by(now + self.config.tick);
        }
    }

    /// Withholds a resumed session's output until it is confirmed, because a deposed leader would accept the handshake too.
    pub(super) fn await_lease(&mut self, conn: ConnId) {
        self.send_until(conn, Instant::ZERO);
    }

    /// Records that every leader counts the timeout of a connection's session from `renewed_at` or later.
    pub(crate) fn extend_lease(&mut self, conn: ConnId, renewed_at: Instant, timeout_ms: i32) {
        let timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
        let share = mutant!("lease-omits-the-read-timeout", timeout / 3, timeout);
        self.send_until(conn, renewed_at + share + usable_grace(self.config.tick));
    }

    fn send_until(&mut self, conn: ConnId, until: Instant) {
        if self.lease.is_enforced()
            && let Some(pipeline) = self.pipelines.get_mut(conn)
        {
            pipeline.lease.send_until = pipeline.lease.send_until.max(Some(until));
        }
    }

    /// Finds the output that the lease does not cover. Returns whether it waits for a report that has not been sent yet.
    pub(crate) fn withhold_uncovered(&mut self, now: Instant) -> bool {
        for pipeline in self.pipelines.scheduled() {
            if !self.lease.covers(pipeline, now, self.config.tick) && pipeline.held.is_none() {
                self.lease.withheld.insert(pipeline.conn);
            }
        }
        !self.lease.withheld.is_empty() && self.lease.unconfirmed.is_empty()
    }

    /// The connections whose replies wait for a renewal of their sessions.
    pub(crate) fn awaiting_renewal(&self) -> impl Iterator<Item = ConnId> {
        let withheld = self.lease.withheld.iter().copied();
        withheld.filter(|conn| {
            let pipeline = self.pipelines.get(*conn);
            pipeline.is_some_and(Pipeline::has_unsent_reply)
        })
    }

    pub(crate) fn has_reported_clients(&self) -> bool {
        self.lease.had_clients
    }

    /// Records a report that is being sent, and returns its tag.
    pub(crate) fn begin_report(
        &mut self,
        now: Instant,
        sessions: Vec<SessionId>,
        has_clients: bool,
    ) -> RequestTag {
        let tag = self.outcomes.next_tag();
        self.lease.had_clients = has_clients;
        self.lease.unconfirmed.push_back(Report {
            tag,
            sent_at: now,
            sessions,
        });
        tag
    }

    pub(crate) fn is_report(&self, tag: RequestTag) -> bool {
        self.lease.unconfirmed.iter().any(|it| it.tag == tag)
    }

    /// Takes a confirmed report. The next flush checks the withheld output again.
    pub(crate) fn confirm_report(&mut self, tag: RequestTag) -> Option<Report> {
        let index = self.lease.unconfirmed.iter().position(|it| it.tag == tag)?;
        let report = self.lease.unconfirmed.remove(index)?;
        self.lease.confirmed_at = self.lease.confirmed_at.max(report.sent_at);
        for conn in mem::take(&mut self.lease.withheld) {
            self.pipelines.schedule_flush(conn);
        }
        Some(report)
    }

    /// Gives up the unconfirmed reports that were sent before `time`, or all of them, and returns their sessions.
    pub(crate) fn abandon_reports(&mut self, time: Option<Instant>) -> Vec<SessionId> {
        let reports = &mut self.lease.unconfirmed;
        let count = reports.partition_point(|it| time.is_none_or(|time| it.sent_at < time));
        reports.drain(..count).flat_map(|it| it.sessions).collect()
    }

    /// Closes those of the connections, given with their session timeouts, that have been without a confirmation for too long.
    pub(crate) fn close_unconfirmed(
        &mut self,
        now: Instant,
        conns: impl Iterator<Item = (ConnId, Duration)>,
    ) {
        self.lease.check_at = None;
        let mut overdue = Vec::new();
        for (conn, timeout) in conns {
            if let Some(pipeline) = self.pipelines.get(conn) {
                let since = self.lease.confirmed_at.max(pipeline.lease.handshake_at);
                match since + unconfirmed_max(timeout, self.config.tick) {
                    deadline if deadline <= now => overdue.push(conn),
                    deadline => self.lease.check_by(deadline),
                }
            }
        }
        overdue.sort_unstable();
        let (mut connections, why) = (0, HoldFailure::Timeout);
        for conn in overdue {
            let pipeline = self.pipelines.expect_mut(conn);
            if pipeline.held.is_some() {
                self.fail_hold(conn, why);
            } else {
                let bytes = pipeline.drop_out();
                self.pipelines.remove_buffered(bytes);
                self.close(conn);
                connections += 1;
            }
        }
        if connections > 0 {
            let notice = Output::Notice(Notice::ConnectionsClosed { connections, why });
            self.effects.push_back(Effect::Output(notice));
        }
    }
}
