//! The report of a failure: what led to it, and where each node stands.

use super::hosts::Host;
use super::oracle::Check;
use super::{Checkable, Cluster, Outcome};
use crate::clock::{Micros, SECOND};
use crate::emptiness::{Finding, Subject, judge};
use crate::property::{self, ALL_EVENTS_HINT, shows_all_events};
use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt::{self, Write as _};
use std::time::Duration;
use zab_node::{Notice, RequestId, StateMachine};

/// A report shows all faults, this many of the events that directly follow them, and as many of the
/// latest events.
const EVENTS_MAX: usize = 100;
const EVENT_CHARS_MAX: usize = 200;

/// Faults, requests, outcomes and changes of role. Dropping it reports them, in case an assertion
/// of the test has failed.
pub(super) struct Timeline {
    seed: u64,
    pub(super) now: Micros,
    pub(super) events: Vec<(Micros, Shown, String)>,
    pub(super) shows_all: bool,
    has_cut_an_event: bool,
    /// The requests for which it has noted an effect without a reply.
    unanswered: BTreeSet<RequestId>,
    is_reported: Cell<bool>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shown {
    Always,
    IfRecent,
}

impl Timeline {
    pub(super) fn new(seed: u64) -> Timeline {
        Timeline {
            seed,
            now: 0,
            events: Vec::new(),
            shows_all: shows_all_events(),
            has_cut_an_event: false,
            unanswered: BTreeSet::new(),
            is_reported: Cell::new(false),
        }
    }
}

impl fmt::Display for Timeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = |at: Micros| Duration::from_micros(at).as_secs_f64();
        let (seed, now) = (self.seed, seconds(self.now));
        write!(f, "Seed {seed} failed at {now:.3} s.")?;
        let events_max = if self.shows_all {
            usize::MAX
        } else {
            EVENTS_MAX
        };
        let recent = self.events.len().saturating_sub(events_max);
        if recent > 0 {
            let since = seconds(self.events[recent].0);
            write!(
                f,
                " Before {since:.3} s, only faults, lost replies and what follows them are shown."
            )?;
        }
        let early = self.events[..recent].iter();
        let faults = early
            .filter(|(_, shown, _)| *shown == Shown::Always)
            .count();
        let mut until = 0;
        for (index, (at, shown, event)) in self.events.iter().enumerate() {
            if *shown == Shown::Always {
                until = index + 1 + EVENTS_MAX / faults.max(1);
            }
            if index < until || index >= recent {
                write!(f, "\n  {:.3} s: {event}", seconds(*at))?;
            }
        }
        if recent > 0 || self.has_cut_an_event {
            write!(f, "\n{ALL_EVENTS_HINT}")?;
        }
        Ok(())
    }
}

impl Drop for Timeline {
    fn drop(&mut self) {
        if !self.is_reported.get() {
            property::report(|| self.to_string());
        }
    }
}

impl<M: StateMachine> Drop for Cluster<M> {
    fn drop(&mut self) {
        // The test may have caught a failed check, and so have ended early.
        let has_failed = self.timeline.is_reported.get();
        if let Some((at, first)) = self.latest_work {
            // A request that was answered at once, or was given up, needs no time.
            let mut waiting = self.pending.range(first..).map(|(id, _)| id);
            if at < self.environment.now() {
                judge(Subject::Work, Finding::Happened);
            } else if let Some(id) = waiting.find(|id| !has_failed && !self.cancelled.contains(id))
            {
                let why = format!(
                    "no simulated time passed after request {}, so it never ran. Call `settle` or \
                         `run_for` after the last request",
                    id.0
                );
                judge(Subject::Work, Finding::Empty(why));
            }
        }
        match self.tasks.as_ref().map(|tasks| tasks.added_at) {
            Some(at) if at < self.environment.now() => judge(Subject::Work, Finding::Happened),
            Some(_) if !has_failed => {
                let why = "no simulated time passed after a task was spawned, so it never ran. Call \
                           `settle` or `run_for` after the last `spawn`";
                judge(Subject::Work, Finding::Empty(why.into()));
            }
            Some(_) | None => {}
        }
        if !has_failed {
            self.faults.judge();
        }
    }
}

impl<M: Checkable> Cluster<M> {
    pub(super) fn record(&mut self, event: String) {
        self.record_as(Shown::IfRecent, event);
    }

    pub(super) fn record_as(&mut self, shown: Shown, mut event: String) {
        if !self.timeline.shows_all
            && let Some((end, _)) = event.char_indices().nth(EVENT_CHARS_MAX)
        {
            self.timeline.has_cut_an_event = true;
            event.replace_range(end.., "…");
        }
        let now = self.environment.now();
        self.timeline.events.push((now, shown, event));
    }

    /// Records a command that has taken effect, if its caller has given up or lost the reply. Its
    /// retry is a common cause of a failure, so every report shows it.
    pub(super) fn note_if_unanswered(&mut self, id: RequestId) {
        if (self.cancelled.contains(&id) || matches!(self.outcome(id), Outcome::Failed(_)))
            && self.oracle.submitted(id).is_none()
            && let Some(entry) = self.oracle.history.iter().rfind(|entry| entry.id == id)
            && self.timeline.unanswered.insert(id)
        {
            let (number, command, reply) = (id.0, &entry.command, &entry.reply);
            let event =
                format!("request {number} took effect without a reply: {command:?} -> {reply:?}");
            self.record_as(Shown::Always, event);
        }
    }

    /// What is missing when the time for recovery is over.
    pub(super) fn describe_stall(&self) -> String {
        let what = match self.pending.first_key_value() {
            Some((id, (node, _))) if self.hosts.iter().all(Host::is_serving) => {
                format!("node {node} has not answered request {}", id.0)
            }
            Some(_) | None => "the nodes do not all serve".into(),
        };
        let seconds = self.recovery_max / SECOND;
        format!("recovery: {what} after {seconds} s without faults")
    }

    /// Panics with the report if a check has failed.
    pub(super) fn require(&self, check: Check) {
        let Err(mut report) = check else {
            return;
        };
        self.timeline.is_reported.set(true);
        let _ = write!(report, "\n{}", self.timeline);
        for (node, host) in self.hosts.iter().enumerate() {
            let voters: Vec<_> = host.settings.members.keys().map(|id| id.0).collect();
            let state = host.get().map_or("down".into(), |running| {
                let role = Notice::Role(running.summary().role);
                format!("{role}, {} commands applied", running.count())
            });
            let _ = write!(report, "\nNode {node}: {state}; its voters are {voters:?}.");
        }
        panic!("{report}");
    }
}
