//! The report of a failure: what led to it, and where each node stands.

use super::hosts::Host;
use super::oracle::Check;
use super::{Checkable, Cluster, Outcome};
use crate::emptiness::{Finding, Subject, judge};
use crate::executor::Machine;
use crate::property::{self, ALL_EVENTS_HINT, Suspect, shows_all_events};
use sim_environment::{Micros, SECOND};
use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt::{self, Write as _};
use std::mem;
use std::ops::Range;
use std::time::Duration;
use zab_node::{Notice, RequestId, StateMachine};

/// A report shows all faults, this many of the events that directly follow them, and as many of the
/// latest events.
const EVENTS_MAX: usize = 100;
/// How many events it shows before a call that a history could not explain.
const EVENTS_BEFORE_A_SUSPECT: usize = 20;
const EVENT_CHARS_MAX: usize = 200;

/// Faults, requests, outcomes and changes of role. Dropping the cluster reports them, in case an
/// assertion of the test has failed.
pub(super) struct Timeline {
    seed: u64,
    pub(super) now: Micros,
    pub(super) events: Vec<(Micros, Shown, String)>,
    pub(super) shows_all: bool,
    /// The task that is making a request.
    pub(super) caller: Option<Machine>,
    suspect: Option<Suspect>,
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
            caller: None,
            suspect: None,
            has_cut_an_event: false,
            unanswered: BTreeSet::new(),
            is_reported: Cell::new(false),
        }
    }

    /// The indices of the events that lead up to the suspect's reply.
    fn around_the_suspect(&self) -> Range<usize> {
        self.suspect.as_ref().map_or_default(|suspect| {
            let start = self
                .events
                .partition_point(|it| it.0 < *suspect.time.start());
            let end = self
                .events
                .partition_point(|it| it.0 <= *suspect.time.end());
            start.saturating_sub(EVENTS_BEFORE_A_SUSPECT)..end
        })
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
            let call = self
                .suspect
                .as_ref()
                .map_or("", |_| "the unexplained call, ");
            write!(
                f,
                " Before {since:.3} s, only {call}faults, lost replies and what follows them are shown."
            )?;
        }
        let early = self.events[..recent].iter();
        let faults = early
            .filter(|(_, shown, _)| *shown == Shown::Always)
            .count();
        let (mut until, suspect) = (0, self.around_the_suspect());
        for (index, (at, shown, event)) in self.events.iter().enumerate() {
            if *shown == Shown::Always {
                until = index + 1 + EVENTS_MAX / faults.max(1);
            }
            if index < until || index >= recent || suspect.contains(&index) {
                write!(f, "\n  {:.3} s: {event}", seconds(*at))?;
            }
        }
        if recent > 0 || self.has_cut_an_event {
            write!(f, "\n{ALL_EVENTS_HINT}")?;
        }
        Ok(())
    }
}

impl<M: StateMachine> Drop for Cluster<M> {
    fn drop(&mut self) {
        let (requests, commits) = (self.outcomes.len(), self.oracle.history.len());
        property::note_totals(&self.environment, requests as u64, commits as u64);
        // The test may have caught a failed check, and so have ended early.
        let has_failed = self.timeline.is_reported.get();
        if !has_failed {
            let mut timeline = mem::replace(&mut self.timeline, Timeline::new(0));
            property::report(self.environment.trace_hash(), move |suspect| {
                timeline.suspect = suspect;
                timeline.to_string()
            });
        }
        for finding in [self.commands_finding(), self.tasks_finding()]
            .into_iter()
            .flatten()
        {
            if !has_failed || matches!(finding, Finding::Happened) {
                judge(Subject::Work, finding);
            }
        }
        if !has_failed {
            self.faults.judge();
        }
    }
}

impl<M: StateMachine> Cluster<M> {
    fn commands_finding(&self) -> Option<Finding> {
        if self.first_work? < self.environment.now() {
            return Some(Finding::Happened);
        }
        // A request that was answered at once, or was given up, needs no time.
        let id = self
            .pending
            .keys()
            .find(|id| !self.cancelled.contains(id))?;
        Some(Finding::Empty(format!(
            "no simulated time passed after request {}, so it never ran. Call `settle` or `run_for` \
             after the last request",
            id.0
        )))
    }

    fn tasks_finding(&self) -> Option<Finding> {
        let why = if self.tasks.as_ref()?.added_at == self.environment.now() {
            "no simulated time passed after a task was spawned, so it never ran. Call `settle` or \
             `run_for` after the last `spawn`"
        } else if self.has_unfinished_client() {
            "a task of `spawn` had not returned, so its last assertions never ran. Call `settle`, or \
             `end_tasks` if it need not finish"
        } else {
            return Some(Finding::Happened);
        };
        Some(Finding::Empty(why.into()))
    }
}

impl<M: Checkable> Cluster<M> {
    /// Records the request that is about to be made.
    pub(super) fn record_request(&mut self, node: usize, what: fmt::Arguments<'_>) {
        let caller = self.timeline.caller.as_ref();
        let caller = caller.map_or_default(|it| format!("{}: ", it.name));
        let number = self.next_id().0;
        self.record(format!("{caller}request {number} at node {node}: {what}"));
    }

    pub(super) fn record(&mut self, event: String) {
        self.record_as(Shown::IfRecent, event);
    }

    pub(super) fn record_as(&mut self, shown: Shown, mut event: String) {
        if !self.timeline.shows_all
            && event.len() > EVENT_CHARS_MAX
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
        // All checks panic here, so only their names tell them apart.
        let name = report
            .split(|it: char| it == ':' || it.is_ascii_digit())
            .next();
        property::note_failed_check(name.unwrap_or_default(), self.trace_hash());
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
