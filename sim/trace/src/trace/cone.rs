//! Queries on a trace: an event's causes, a transaction's history, and excerpts. A lane is one
//! server or client.

use super::{EventId, Kind, Trace, TraceEvent};
use std::collections::BTreeSet;

impl Trace {
    /// The causal cone of an event: the event itself, and its direct and indirect causes.
    pub(crate) fn cone(&self, of: EventId) -> BTreeSet<EventId> {
        let mut cone = BTreeSet::new();
        let mut to_visit = vec![of];
        while let Some(id) = to_visit.pop() {
            if let Some(event) = self.event(id)
                && cone.insert(id)
            {
                to_visit.extend(&event.causes);
            }
        }
        cone
    }

    /// The cone of the violation; empty in a run that passed.
    pub(crate) fn violation_cone(&self) -> BTreeSet<EventId> {
        self.violation
            .map_or_default(|violation| self.cone(violation))
    }

    /// A part of the trace: the last `limit` events up to the violation, or to the end. Causes
    /// outside the part are forgotten.
    pub fn excerpt(&self, limit: usize) -> Trace {
        let end = self.violation.map_or(self.end(), |violation| violation + 1);
        let limit = EventId::try_from(limit).unwrap_or(EventId::MAX);
        let first = self.first.max(end.saturating_sub(limit));
        let events = self
            .numbered()
            .filter(|(id, _)| *id >= first && *id < end)
            .map(|(_, event)| TraceEvent {
                causes: event
                    .causes
                    .iter()
                    .copied()
                    .filter(|id| *id >= first)
                    .collect(),
                ..event.clone()
            })
            .collect();
        let mut excerpt = Trace {
            header: self.header.clone(),
            lanes: self.lanes.clone(),
            events,
            bands: self.bands.clone(),
            violation: self.violation,
            first,
        };
        excerpt
            .bands
            .retain(|band| band.to.is_none_or(|to| to >= first) && band.from < end);
        for lane in 0..excerpt.lanes.len() {
            excerpt.carry_state_over(self, u16::try_from(lane).expect("few lanes"));
        }
        excerpt
    }

    /// Copies the state from before the excerpt to the lane's first event, unless that has its own.
    fn carry_state_over(&mut self, whole: &Trace, lane: u16) {
        let Some((_, state)) = whole.state_before(lane, self.first) else {
            return;
        };
        let is_in_lane = |event: &&mut TraceEvent| event.lane == lane;
        if let Some(event) = self.events.iter_mut().find(is_in_lane)
            && event.state.is_none()
        {
            event.state = Some(state.clone());
        }
    }

    /// A transaction's events, oldest first: the request, each server's progress with it, and the
    /// replies.
    pub(crate) fn lifecycle(&self, zxid: u64) -> Vec<EventId> {
        let mut steps = BTreeSet::new();
        let mut seen = BTreeSet::new();
        for (id, event) in self.numbered().filter(|(_, event)| event.concerns(zxid)) {
            let is_ack = event.words.starts_with("ack ")
                && matches!(event.kind, Kind::Sent | Kind::Received);
            let is_step = is_ack
                || matches!(
                    event.kind,
                    Kind::Durable
                        | Kind::Logged
                        | Kind::Committed
                        | Kind::Applied
                        | Kind::Settled
                        | Kind::Watch
                        | Kind::Violation
                );
            let is_truncation = event.words.contains(" back to ");
            let key = (event.lane, event.kind, event.peer, is_truncation);
            if is_step && (seen.insert(key) || is_truncation || event.kind == Kind::Settled) {
                steps.insert(id);
            }
        }
        if let Some((id, _)) = self.first_proposal(zxid) {
            steps.extend(self.originating_request(id));
            steps.insert(id);
        }
        steps.into_iter().collect()
    }

    fn first_proposal(&self, zxid: u64) -> Option<(EventId, &TraceEvent)> {
        self.numbered().find(|(_, event)| {
            event.kind == Kind::Sent && event.words.starts_with("proposal") && event.concerns(zxid)
        })
    }

    /// The latest client request among an event's causes.
    fn originating_request(&self, of: EventId) -> Vec<EventId> {
        let cone = self.cone(of);
        let path = self.event(of).and_then(|event| event.path.clone());
        let is_match = |id: &EventId| {
            self.event(*id).is_some_and(|event| {
                event.kind == Kind::Invoked && (path.is_none() || event.path == path)
            })
        };
        cone.into_iter().rev().filter(is_match).take(1).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::Recorder;
    use super::*;

    fn restarts(length: u64) -> Trace {
        let mut recorder = Recorder::new(1, 0);
        for step in 0..length {
            recorder.step(step);
            recorder.add_note(Kind::Crash, "s1", "");
            recorder.add_note(Kind::Start, "s1", "");
        }
        recorder.trace().clone()
    }

    #[test]
    fn a_cone_contains_only_causes() {
        let trace = restarts(3);
        assert_eq!(trace.cone(3).into_iter().collect::<Vec<_>>(), [2, 3]);
        assert!(trace.violation_cone().is_empty());
    }

    #[test]
    fn an_excerpt_keeps_the_numbers_of_its_events() {
        let whole = restarts(4);
        let part = whole.excerpt(3);
        assert_eq!((part.first, part.end()), (5, 8));
        assert_eq!(part.event(6), whole.event(6));
        assert!(part.event(5).expect("it is kept").causes.is_empty());
        assert_eq!(part.event(4), None);
    }
}
