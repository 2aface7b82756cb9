//! Replays each step of the session lease in a model, and compares the server's state with the
//! model's. Sources: the README of `session`, and `docs/zab/leases.md`.
//!
//! The model keeps its data in `session`'s types, but computes nothing with their methods. Times
//! are on the clock of the server that takes the step.

mod leader;
mod server;
mod tables;
mod time;

use self::leader::Term;
use self::server::Reports;
use self::time::Span;
pub(crate) use self::time::Time;
use crate::observation::{LeaseState, Limits};
use crate::quorum_model::QuorumModel;
use crate::rule::Rule;
use crate::violation::Violation;
use session::lease::ActivityTable;
use session::lease::journal::Step;
use std::collections::BTreeMap;
use zk_types::SessionId;

#[derive(Clone, Default)]
pub(crate) struct Leases {
    servers: BTreeMap<usize, Process>,
}

#[derive(Clone, Default)]
struct Process {
    reports: Reports,
    copy: ActivityTable,
    term: Option<Term>,
}

/// Where and when steps are taken.
pub(crate) struct Context<'c> {
    pub(crate) server: usize,
    pub(crate) now: Time,
    /// The event number.
    pub(crate) order: u64,
    pub(crate) quorums: &'c QuorumModel,
    /// The event number of this server's latest ping that a quorum has answered.
    pub(crate) confirmed_ping: &'c dyn Fn() -> Option<u64>,
}

impl Context<'_> {
    /// Requires `seen` to be `expected`. The message is the server's name, `what`, and both values.
    fn compare<T: PartialEq>(
        &self,
        rule: Rule,
        what: impl std::fmt::Display,
        (seen, expected): (T, T),
        text: impl Fn(T) -> String,
    ) -> Result<(), Violation> {
        if seen == expected {
            return Ok(());
        }
        let (seen, expected, now) = (text(seen), text(expected), ms(self.now));
        let what = format!("{what} {seen}; expected {expected} (its clock shows {now})");
        Err(rule.violated_by(self.server, &what))
    }
}

impl Leases {
    pub(crate) fn on_start(&mut self, server: usize, limits: Limits) {
        let process = Process {
            reports: Reports::new(limits),
            ..Process::default()
        };
        self.servers.insert(server, process);
    }

    fn process(&mut self, server: usize) -> &mut Process {
        self.servers.get_mut(&server).expect("it has started")
    }

    /// Checks the steps that one input has caused, and the state after them.
    pub(crate) fn check(
        &mut self,
        steps: Vec<Step>,
        state: &mut LeaseState<'_>,
        cx: &Context<'_>,
    ) -> Result<(), Violation> {
        let only_leads = steps.iter().all(|step| matches!(step, Step::Leader(_)));
        for step in steps {
            if let Step::TableReceived(table) | Step::ChangesReceived(table) = &step {
                for term in self.servers.values_mut().flat_map(|it| &mut it.term) {
                    term.on_delivered(cx.server, table);
                }
            }
            self.process(cx.server).replay(step, cx)?;
        }
        let process = self.process(cx.server);
        if let (Some(term), Some((table, expiry))) = (&mut process.term, state.term) {
            term.check_state(table, expiry, cx)?;
        }
        if only_leads {
            return Ok(());
        }
        let what = "keeps a copy of its leader's activity table";
        tables::compare(Rule::TableCopied, what, state.copy, &process.copy, cx)?;
        process.reports.check_state(state, cx)
    }
}

impl Process {
    fn replay(&mut self, step: Step, cx: &Context<'_>) -> Result<(), Violation> {
        match step {
            Step::Created(session) => self.reports.grant(session, cx.now),
            Step::Reported { tag, sessions } => self.reports.on_sent(tag, sessions, cx.now),
            Step::Confirmed { tag, terms } => self.reports.on_confirmed(tag, terms, cx.now),
            Step::Abandoned => self.reports.on_abandoned(),
            Step::Lost(sessions) => self.reports.check_lost(&sessions, cx)?,
            Step::TableReceived(table) => tables::replace(&mut self.copy, table),
            Step::ChangesReceived(changes) => {
                tables::check_next(&self.copy, &changes, cx)?;
                tables::update(&mut self.copy, changes);
            }
            Step::TableDropped => self.copy = ActivityTable::default(),
            Step::Closed(session) => {
                self.copy.sessions.remove(&session);
                if let Some(term) = &mut self.term {
                    term.on_closed(session);
                }
            }
            Step::Forgotten(session) => tables::forget(&mut self.copy, session, cx)?,
            Step::TermBegan { epoch, timeouts_ms } => {
                self.term = Some(Term::new(epoch, self.reports.tick, &timeouts_ms, cx.now));
            }
            Step::Leader(step) => {
                if let Some(term) = &mut self.term {
                    term.replay(step, cx)?;
                }
            }
            Step::TermEnded => {
                if let Some(term) = self.term.take().filter(|it| it.table.version.is_some()) {
                    tables::replace(&mut self.copy, term.table);
                }
            }
        }
        Ok(())
    }
}

/// Measured round trips. Those that were in flight together count as one.
#[derive(Clone, Default)]
struct RoundTrips(Vec<RoundTrip>);

#[derive(Clone)]
struct RoundTrip {
    shortest: Span,
    first_end: Time,
}

impl RoundTrips {
    fn add(&mut self, began: Time, now: Time) {
        match self.0.last_mut().filter(|last| began < last.first_end) {
            Some(last) => last.shortest = last.shortest.min(now - began),
            None => self.0.push(RoundTrip {
                shortest: now - began,
                first_end: now,
            }),
        }
    }

    fn usual(&self) -> Option<Span> {
        self.0.iter().rev().take(2).map(|it| it.shortest).min()
    }
}

fn ms(time: impl std::fmt::Display) -> String {
    time.to_string()
}

fn ms_or_none(time: Option<impl std::fmt::Display>) -> String {
    time.map_or("none".to_owned(), ms)
}

fn list(items: impl Iterator<Item = String>) -> String {
    let text = items.reduce(|text, item| format!("{text}, {item}"));
    text.unwrap_or("none".to_owned())
}

fn session_names<'s>(sessions: impl IntoIterator<Item = &'s SessionId>) -> String {
    list(
        sessions
            .into_iter()
            .map(|id| format!("session {:#x}", id.0)),
    )
}
