//! Selects the events that explain a violation. Its cone is too wide for a diagram: whatever a
//! server reads or syncs together counts as a cause of all that it does next.

use super::{EventId, Kind, LaneId, LaneKind, Trace, TraceEvent};
use std::collections::{BTreeMap, BTreeSet};
use zk_types::Zxid;

/// How many messages in a row are followed back, apart from those about the violation's
/// transactions. Two lead from a proposal to the client's request, and four through an election.
const HOPS_WITH_TRANSACTIONS: u8 = 2;
const HOPS_WITHOUT: u8 = 4;

/// How many earlier faults and changes of role are shown for each server, if the violation is not
/// about a transaction.
const EARLIER_CHANGES: usize = 3;

impl Trace {
    /// The violation, the events that it depends on, and the faults and changes of role of the
    /// servers involved. Empty in a run that passed.
    pub(crate) fn explanation(&self) -> BTreeSet<EventId> {
        let Some((end, violation)) = self.violation.and_then(|id| Some((id, self.event(id)?)))
        else {
            return BTreeSet::new();
        };
        let mut events = self.dependencies(end, violation);
        let start = events.first().copied().unwrap_or(end);
        let lanes = events.iter().filter_map(|id| self.event(*id));
        let lanes: BTreeSet<LaneId> = lanes.map(|event| event.lane).collect();
        // The clients' history is checked after the run, long after the events that spoil it.
        let is_late = self.header.verdict == "history";
        let last_cause = violation.causes.last().filter(|_| is_late);
        let end = last_cause.copied().unwrap_or(end);
        let earlier = match violation.zxids {
            Some(_) => 0,
            // The server's role is enough.
            None if self.is_client(violation.lane) => 1,
            None => EARLIER_CHANGES,
        };
        for server in lanes.into_iter().filter(|lane| !self.is_client(*lane)) {
            let changes = self.numbered().rev();
            let changes = changes.filter(|(id, event)| {
                *id < end && event.step <= violation.step && self.changes(event, server)
            });
            let (during, before): (Vec<_>, Vec<_>) =
                changes.map(|(id, _)| id).partition(|id| *id > start);
            events.extend(during);
            events.extend(before.into_iter().take(earlier));
        }
        events
    }

    fn dependencies(&self, end: EventId, violation: &TraceEvent) -> BTreeSet<EventId> {
        let hops = violation
            .zxids
            .map_or(HOPS_WITHOUT, |_| HOPS_WITH_TRANSACTIONS);
        let mut found = BTreeSet::from([end]);
        // Causes precede their effects, so the latest event has heard from all of its effects.
        let mut hops_left: BTreeMap<EventId, u8> =
            violation.causes.iter().map(|id| (*id, hops)).collect();
        while let Some((id, mut hops)) = hops_left.pop_last() {
            let Some(event) = self.event(id) else {
                continue;
            };
            if event.kind == Kind::Received && !is_about(event, violation) {
                let Some(fewer) = hops.checked_sub(1) else {
                    continue;
                };
                hops = fewer;
            }
            found.insert(id);
            for cause in self.direct_dependencies(id, event, violation) {
                let known = hops_left.entry(cause).or_default();
                *known = hops.max(*known);
            }
        }
        found
    }

    fn direct_dependencies(
        &self,
        id: EventId,
        event: &TraceEvent,
        violation: &TraceEvent,
    ) -> Vec<EventId> {
        if matches!(event.kind, Kind::Received | Kind::Dropped | Kind::Settled) {
            return event.causes.clone();
        }
        // A client's request does not depend on its earlier ones, and a closed connection's cause
        // is only a guess.
        let is_request = matches!(event.kind, Kind::Sent | Kind::Invoked);
        if (is_request && self.is_client(event.lane)) || event.kind == Kind::Lost {
            return Vec::new();
        }
        // A watch event would bring in the whole broadcast of its write.
        if event.kind == Kind::Sent && event.words.starts_with("watch:") {
            return Vec::new();
        }
        // An epoch's marker would bring in the whole election.
        if is_about_marker(event) && violation.zxids.is_some() && !is_about_marker(violation) {
            return Vec::new();
        }
        let mut causes = self.causes_before_disk(event);
        causes.retain(|(_, cause)| !self.is_unrelated_request(cause, event));
        // Of the inputs that were handled together, the closest to the subject is the cause.
        let closeness = |(id, cause): &(EventId, &TraceEvent)| {
            (
                cause.words == event.words,
                is_about(cause, violation),
                is_about(cause, event),
                !cause.is_heartbeat(),
                cause.session.is_some() && cause.session == event.session,
                cause.zxids.is_none() && violation.causes.contains(id),
            )
        };
        let closest = causes.iter().map(closeness).max();
        causes.retain(|cause| Some(closeness(cause)) == closest);
        if event.zxids.is_some() && self.is_with_client(event) {
            // A read's reply carries the zxid of the last write, whoever made it.
            causes.retain(|(_, cause)| agree(cause.path.as_ref(), event.path.as_ref()));
        }
        let causes = causes.into_iter().map(|(id, _)| id);
        causes.chain(self.answered_request(id, event)).collect()
    }

    /// An event's causes, with each disk operation replaced by what started it.
    fn causes_before_disk(&self, event: &TraceEvent) -> Vec<(EventId, &TraceEvent)> {
        let mut seen = BTreeSet::new();
        let mut to_visit = event.causes.clone();
        let mut causes = Vec::new();
        while let Some(id) = to_visit.pop() {
            match self.event(id).filter(|_| seen.insert(id)) {
                Some(cause) if cause.kind == Kind::Disk => to_visit.extend(&cause.causes),
                Some(cause) => causes.push((id, cause)),
                None => {}
            }
        }
        causes
    }

    /// Whether `cause` is a request that was merely handled together with the cause of `effect`.
    fn is_unrelated_request(&self, cause: &TraceEvent, effect: &TraceEvent) -> bool {
        let is_request = cause.kind == Kind::Received
            && cause.zxids.is_none()
            && (cause.session.is_some() || self.is_with_client(cause));
        if !is_request || self.is_client(effect.lane) {
            return false;
        }
        let is_of_a_batch = effect.zxids.is_some_and(|(first, last)| first != last);
        let is_other_client =
            self.is_with_client(cause) && self.is_with_client(effect) && cause.peer != effect.peer;
        // A reply names its request, which `answered_request` finds.
        effect.words.starts_with("reply to ")
            || is_of_a_batch
            || is_other_client
            || matches!(effect.kind, Kind::Durable | Kind::Committed | Kind::Applied)
            || !agree(cause.session, effect.session)
            || !agree(cause.path.as_ref(), effect.path.as_ref())
    }

    /// The receipt of the request that `event` answers, if it sends a reply.
    fn answered_request(&self, id: EventId, event: &TraceEvent) -> Option<EventId> {
        let request = event.words.strip_prefix("reply to ")?;
        (self.first..id).rev().find(|id| {
            self.event(*id).is_some_and(|read| {
                (read.kind, read.lane, read.peer) == (Kind::Received, event.lane, event.peer)
                    && request
                        .strip_prefix(&read.words)
                        .is_some_and(|outcome| outcome.starts_with(':'))
            })
        })
    }

    /// Whether the event is a fault of a server, or a change of its role.
    pub(super) fn changes(&self, event: &TraceEvent, server: LaneId) -> bool {
        if event.kind == Kind::Fault {
            // A crash has an event of its own.
            return !event.words.starts_with("crash ")
                && names(&event.words).any(|name| name == self.name(server));
        }
        event.lane == server
            && matches!(
                event.kind,
                Kind::Became
                    | Kind::Crash
                    | Kind::Start
                    | Kind::Pause
                    | Kind::Resume
                    | Kind::Cut
                    | Kind::Healed
            )
    }

    pub(super) fn is_client(&self, lane: LaneId) -> bool {
        self.lanes[usize::from(lane)].kind == LaneKind::Client
    }

    fn is_with_client(&self, event: &TraceEvent) -> bool {
        event.peer.is_some_and(|peer| self.is_client(peer))
    }
}

/// Whether `event` concerns the first or the last transaction of `subject`.
fn is_about(event: &TraceEvent, subject: &TraceEvent) -> bool {
    subject
        .zxids
        .is_some_and(|(first, last)| event.concerns(first) || event.concerns(last))
}

/// Whether the event's last record is the marker that begins an epoch.
fn is_about_marker(event: &TraceEvent) -> bool {
    event
        .zxids
        .is_some_and(|(_, last)| Zxid(last).counter() == 0)
}

/// Whether two values are equal, as far as they are known.
fn agree<T: PartialEq>(one: Option<T>, other: Option<T>) -> bool {
    one.zip(other).is_none_or(|(one, other)| one == other)
}

/// The words of a text, among which are the names of servers, clients, sessions and znodes.
pub(super) fn names(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| letter.is_whitespace() || ",;:()[]{}\"'`".contains(letter))
}
