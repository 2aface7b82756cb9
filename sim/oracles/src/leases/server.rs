//! The model of a server's reports, and of what their confirmations allow.

use super::{Context, RoundTrips, Span, Time, list, ms, ms_or_none, session_names};
use crate::observation::{LeaseState, Limits};
use crate::rule::Rule;
use crate::violation::Violation;
use session::lease::{Lease, Terms};
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use zk_types::{Instant, SessionId};

#[derive(Clone, Default)]
pub(super) struct Reports {
    pub(super) tick: Span,
    sync_timeout: Span,
    /// Zero until the current leader has stated one.
    grace: Span,
    unconfirmed: Vec<Report>,
    lost: BTreeSet<SessionId>,
    confirmed: Option<LastConfirmed>,
    round_trips: RoundTrips,
    /// When each session's lease ends, without the third of its timeout.
    granted: BTreeMap<SessionId, Time>,
}

#[derive(Clone)]
struct Report {
    tag: u64,
    sent_at: Time,
    sessions: Vec<SessionId>,
}

#[derive(Clone, Copy)]
struct LastConfirmed {
    sent_at: Time,
    /// When the confirmation arrived.
    heard_at: Time,
}

impl Reports {
    pub(super) fn new(limits: Limits) -> Self {
        Reports {
            tick: Span(limits.tick.cast_signed()),
            sync_timeout: Span(limits.sync_timeout.cast_signed()),
            ..Reports::default()
        }
    }

    pub(super) fn grant(&mut self, session: SessionId, since: Time) {
        let end = self.granted.entry(session).or_default();
        *end = (since + self.grace * 3 / 4).max(*end);
    }

    pub(super) fn on_sent(&mut self, tag: u64, sessions: Vec<SessionId>, sent_at: Time) {
        self.unconfirmed.push(Report {
            tag,
            sent_at,
            sessions,
        });
    }

    pub(super) fn on_confirmed(&mut self, tag: u64, terms: Terms, now: Time) {
        let Some(index) = self.unconfirmed.iter().position(|it| it.tag == tag) else {
            return;
        };
        let report = self.unconfirmed.remove(index);
        self.lose(index);
        self.grace = Span::of(terms.grace()).min(self.tick);
        self.confirmed = Some(LastConfirmed {
            sent_at: report.sent_at,
            heard_at: now,
        });
        self.round_trips.add(report.sent_at, now);
        for session in report.sessions {
            self.grant(session, report.sent_at);
        }
    }

    pub(super) fn on_abandoned(&mut self) {
        self.lose(self.unconfirmed.len());
        (self.grace, self.round_trips) = Default::default();
    }

    fn lose(&mut self, reports: usize) {
        let lost = self.unconfirmed.drain(..reports);
        self.lost.extend(lost.flat_map(|it| it.sessions));
    }

    pub(super) fn check_lost(
        &mut self,
        seen: &[SessionId],
        cx: &Context<'_>,
    ) -> Result<(), Violation> {
        Rule::ReportRepeated.checked();
        let lost = (&seen.iter().copied().collect(), &mem::take(&mut self.lost));
        let what = "gives up on unconfirmed reports, and of their sessions will report again";
        cx.compare(Rule::ReportRepeated, what, lost, session_names)
    }

    pub(super) fn check_state(
        &self,
        state: &mut LeaseState<'_>,
        cx: &Context<'_>,
    ) -> Result<(), Violation> {
        let seen = state.lease.unconfirmed().map(|it| Time::of(it.sent_at));
        let expected = self.unconfirmed.iter().map(|it| it.sent_at);
        let what = "awaits confirmations for the reports of these times:";
        let text = |times: Vec<Time>| list(times.into_iter().map(ms));
        cx.compare(
            Rule::ReportRepeated,
            what,
            (seen.collect(), expected.collect()),
            text,
        )?;
        for (session, timeout_ms, until) in &mut state.ends {
            let third = Span::from_ms(timeout_ms) / 3;
            // The server rounds the two parts separately.
            let end = self.granted.get(&session);
            let allowed = end.map_or(Time(0), |end| *end + third + Span::MICROSECOND);
            if Time::of(until) > allowed {
                let what = format!(
                    "may answer session {:#x} until {} on its clock; expected at most {}: a third of \
                     {timeout_ms} ms and 3/4 of the grace after it sent the last confirmed report of it",
                    session.0,
                    Time::of(until),
                    allowed
                );
                return Err(Rule::LeaseFromReport.violated_by(cx.server, &what));
            }
        }
        self.check_times(state.lease, cx)
    }

    /// Asks about a short and a long timeout, so that a fault shows without a client that it harms.
    fn check_times(&self, lease: &Lease, cx: &Context<'_>) -> Result<(), Violation> {
        let rule = Rule::LeaseFromReport;
        rule.checked();
        let check =
            |what: &str, seen, expected| cx.compare(rule, what, (Time::of(seen), expected), ms);
        let timeout = |third: Span| (third * 3).duration();
        let what = "would answer a session with a timeout of three ticks, from its report on, for";
        let seen = lease.send_until(Instant::ZERO, timeout(self.tick));
        check(what, seen, Time(0) + self.tick + self.grace * 3 / 4)?;
        let what = "takes the shortest timeout that it can keep confirmed to be";
        let expected = self.round_trips.usual().map(|took| took * 7);
        cx.compare(
            rule,
            what,
            (lease.timeout_min().map(Span::of), expected),
            ms_or_none,
        )?;
        let Some(LastConfirmed { sent_at, heard_at }) = self.confirmed else {
            return Ok(());
        };
        check(
            "dates its last confirmed report at",
            lease.confirmed_at(),
            sent_at,
        )?;
        let what = "would close its connections, without a leader, at";
        check(
            what,
            lease.leaderless_close_at(),
            heard_at + self.sync_timeout,
        )?;
        let what = "would close an old connection with a timeout of six ticks at";
        let seen = lease.close_at(Instant::ZERO, timeout(self.tick * 2));
        check(what, seen, sent_at + self.tick * 4)?;
        let what = "would close a new connection with a timeout of 1.5 ticks at";
        let seen = lease.close_at(cx.now.instant(), timeout(self.tick / 2));
        check(what, seen, cx.now + self.tick * 3 / 2)
    }
}
