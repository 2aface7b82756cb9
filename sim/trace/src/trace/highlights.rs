//! Selects the few events that a failure report prints.

use super::folding::{folded, last_line};
use super::relevance::names;
use super::{EventId, Kind, LaneId, Trace, TraceEvent};
use sim_oracles::rule::Family;
use sim_oracles::violation::Violation;
use sim_script::scenario::Verdict;
use std::collections::BTreeSet;

/// Indirect causes fill a report up to this many events.
const EVENTS: usize = 14;
const DIRECT_CAUSES_MAX: usize = 8;
/// How many events are shown of each topic, such as the named files.
const TOPIC_MAX: usize = 3;

impl Trace {
    /// A line for each main cause of the violation, and for the last events of the servers,
    /// sessions, znodes and files that it names. The last lines are the offending reply or step.
    pub(crate) fn highlights(&self, violation: &Violation) -> Vec<String> {
        let Some(broken) = self.violation.and_then(|id| self.event(id)) else {
            return Vec::new();
        };
        // The clients' history is checked after the run, long after the events that spoil it.
        let last_cause = broken
            .causes
            .last()
            .filter(|_| violation.is_found_afterwards);
        let offence = self.offence(violation);
        let last = offence.map(|(id, _)| id).or(last_cause.copied());
        let end = last.map_or(self.end() - 1, |id| id + 1);
        let who = violation.who.iter().map(String::as_str);
        let words: BTreeSet<&str> = names(&violation.seen).chain(who).collect();
        let mut lanes: BTreeSet<LaneId> = words.iter().filter_map(|it| self.lane(it)).collect();
        lanes.insert(broken.lane);

        let direct = broken.causes.iter().rev().filter(|id| **id < end);
        let mut chosen: BTreeSet<EventId> = direct.take(DIRECT_CAUSES_MAX).copied().collect();
        let mut add = |is_of_topic: &dyn Fn(&TraceEvent) -> bool| {
            let earlier = (self.first..end).rev();
            let found = earlier.filter(|id| self.event(*id).is_some_and(is_of_topic));
            chosen.extend(found.take(TOPIC_MAX));
        };
        let is_named = |event: &TraceEvent| lanes.contains(&event.lane);
        add(&|event| lanes.iter().any(|lane| self.changes(event, *lane)));
        add(&|event| {
            let session = event.session.map(|id| format!("{id:#x}"));
            self.is_reply(event)
                && session
                    .iter()
                    .chain(&event.path)
                    .any(|it| words.contains(it.as_str()))
        });
        add(&|event| !violation.is_found_afterwards && event.step == broken.step);
        add(&self.reason_filter(violation, &lanes, end));
        // Messages put the names of files in backticks.
        let files: Vec<&str> = violation.seen.split('`').skip(1).step_by(2).collect();
        if !files.is_empty() {
            add(&|event| {
                (is_named(event) || event.kind == Kind::Fault)
                    && names(&event.words).any(|it| files.contains(&it))
            });
        } else if violation.rule.family() == Family::Disks || words.contains("disk") {
            add(&|event| is_named(event) && matches!(event.kind, Kind::Disk | Kind::Durable));
        }
        if violation.rule.family() == Family::Recipes {
            for lane in &lanes {
                add(&|event| event.lane == *lane && self.is_reply(event));
            }
        }
        if violation.verdict == Verdict::Liveness {
            // The faults are long past, and the servers' notices say what they wait for.
            add(&|event| event.kind == Kind::Fault);
            add(&|event| is_named(event) && event.kind == Kind::Note);
        }
        // A message's receipt says as much as its sending.
        let is_news = |event: &TraceEvent| event.kind != Kind::Sent && !event.is_heartbeat();
        for id in self.explanation().range(..end).rev() {
            if chosen.len() < EVENTS && self.event(*id).is_some_and(is_news) {
                chosen.insert(*id);
            }
        }
        let events = chosen.into_iter().filter_map(|id| self.event(id));
        let mut lines = Vec::from_iter(events.map(|event| (event.time, self.label(event))));
        lines.push(last_line(violation, broken.time));
        folded(&lines)
    }

    pub(super) fn is_reply(&self, event: &TraceEvent) -> bool {
        event.kind == Kind::Received && self.is_client(event.lane) && !event.is_heartbeat()
    }
}
