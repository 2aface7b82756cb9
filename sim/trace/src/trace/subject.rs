//! Finds the direct causes of a violation: the events about the servers, clients, transactions,
//! sessions and znodes that it names.

use super::relevance::names;
use super::{EventId, Kind, LaneId, LaneKind, Trace, TraceEvent};
use sim_oracles::rule::Family;
use sim_oracles::violation::{Act, Violation};
use std::collections::{BTreeMap, BTreeSet};

/// The greatest number of events per lane that count as causes of a violation.
const CAUSES_MAX: usize = 4;
const RECONNECTIONS_MAX: usize = 3;

/// The request that became a transaction.
pub(super) struct Origin {
    pub(super) session: i64,
    pub(super) xid: i32,
    pub(super) path: Option<String>,
}

struct Subject<'a> {
    trace: &'a Trace,
    violation: &'a Violation,
    words: BTreeSet<&'a str>,
    named: BTreeSet<LaneId>,
    /// The event at fault, if the violation was found afterwards.
    offence: Option<(EventId, &'a TraceEvent)>,
}

pub(super) fn causes(
    trace: &Trace,
    violation: &Violation,
    origins: &BTreeMap<u64, Origin>,
) -> Vec<EventId> {
    let words: BTreeSet<&str> = names(&violation.seen).collect();
    let who = violation.who.iter().map(String::as_str);
    let named = who.chain(words.iter().copied());
    let subject = Subject {
        trace,
        violation,
        named: named.filter_map(|name| trace.lane(name)).collect(),
        words,
        offence: trace.offence(violation),
    };
    let lanes = (0..).zip(&trace.lanes);
    let servers = lanes.filter(|(_, lane)| lane.kind == LaneKind::Server);
    let servers: Vec<LaneId> = servers.map(|(number, _)| number).collect();
    let mut lanes = subject.named.clone();
    if violation.who.is_empty() {
        match subject.offence {
            Some((_, event)) => lanes.extend([event.lane]),
            None => lanes.extend(&servers),
        }
    }
    let recent = lanes.into_iter().flat_map(|lane| subject.recent(lane));
    let mut causes: BTreeSet<EventId> = recent.collect();
    for client in subject.named.iter().filter(|lane| trace.is_client(**lane)) {
        if subject.is_about_a_watch() {
            causes.extend(subject.watch(*client));
            causes.extend(subject.reconnections(*client));
        }
        causes.extend(subject.unanswered(*client));
    }
    for zxid in subject.writes(origins) {
        causes.extend(subject.proposal(zxid, origins.get(&zxid)));
    }
    // A step can leave no event, and its neighbour in time is not a cause.
    let time = violation.offence.map(|it| it.time);
    let offence = subject.offence.filter(|(_, it)| Some(it.time) == time);
    causes.extend(offence.map(|(id, _)| id));
    if causes.is_empty() {
        let last = |lane| subject.latest_first(lane).next();
        causes.extend(servers.into_iter().filter_map(last).map(|(id, _)| id));
    }
    causes.into_iter().collect()
}

impl Subject<'_> {
    /// A lane's last events that match the violation best, or are in the step that broke the rule.
    fn recent(&self, lane: LaneId) -> Vec<EventId> {
        // The clients' history is checked after the run, whose last step has no bearing on it.
        let last = self.trace.events.last();
        let last = last.filter(|_| !self.violation.is_found_afterwards);
        let is_step = self.violation.offence.is_some_and(|it| it.act == Act::Step);
        let offence = self.offence.filter(|_| is_step).map(|(_, event)| event);
        let step = offence.or(last).map(|event| event.step);
        let events = || self.latest_first(lane);
        let best = events().map(|(_, event)| self.matches(event)).max();
        let best = best.filter(|matches| *matches > 0);
        let mut found: Vec<EventId> = events()
            .filter(|(_, event)| Some(event.step) == step || Some(self.matches(event)) == best)
            .take(CAUSES_MAX)
            .map(|(id, _)| id)
            .collect();
        if found.is_empty() && self.named.contains(&lane) {
            let is_named_client = |peer| self.trace.is_client(peer) && self.named.contains(&peer);
            let with_client = events().find(|(_, event)| event.peer.is_some_and(is_named_client));
            found.extend(with_client.or(events().next()).map(|(id, _)| id));
        }
        found
    }

    fn is_about_a_watch(&self) -> bool {
        self.violation.rule.family() == Family::Watches || self.words.contains("watch")
    }

    /// The last handshakes that resumed the client's session, each with the first request that
    /// restored watches, if there was one.
    fn reconnections(&self, client: LaneId) -> Vec<EventId> {
        let mut found = Vec::new();
        let (mut restoration, mut is_answered) = (None, false);
        for (id, event) in self.latest_first(client) {
            let says = |kind, words| event.kind == kind && event.words.starts_with(words);
            if says(Kind::Sent, "setWatches") {
                restoration = Some(id);
            } else if says(Kind::Received, "connected ") {
                is_answered = true;
            } else if says(Kind::Sent, "connect ") && std::mem::take(&mut is_answered) {
                if !says(Kind::Sent, "connect session") || found.len() == RECONNECTIONS_MAX {
                    break;
                }
                found.push([Some(id), restoration.take()]);
            }
        }
        found.into_iter().flatten().flatten().collect()
    }

    /// The reply that set the watch, and the event that followed.
    fn watch(&self, client: LaneId) -> Vec<EventId> {
        let change = self.violation.zxids.iter().max();
        let received = || {
            self.of_whole_run(client).filter(|(_, event)| {
                event.kind == Kind::Received && self.names_path(event.path.as_deref())
            })
        };
        let Some((set, _)) = received().find(|(id, reply)| {
            self.is_in_time(*id)
                && names(&reply.words).any(|word| matches!(word, "watching" | "addWatch"))
                && change
                    .zip(reply.zxids)
                    .is_none_or(|(change, (_, at))| at < *change)
        }) else {
            return Vec::new();
        };
        let events = received().filter(|(id, it)| *id > set && it.words.starts_with("watch:"));
        events
            .last()
            .map(|(id, _)| id)
            .into_iter()
            .chain([set])
            .collect()
    }

    /// If the violation names no znode or transaction: the oldest request on the client's last
    /// connection that has no reply, and its receipt. It hangs, or was overtaken.
    fn unanswered(&self, client: LaneId) -> Vec<EventId> {
        if self.names_any_path() || !self.violation.zxids.is_empty() {
            return Vec::new();
        }
        let (mut answered, mut oldest) = (BTreeSet::new(), None);
        let events = self.latest_first(client);
        for (id, event) in events.take_while(|(_, it)| !it.words.starts_with("connected ")) {
            let number = names(&event.words).find(|word| word.starts_with('#'));
            if event.kind == Kind::Received {
                answered.extend(number);
            } else if event.kind == Kind::Sent && number.is_some_and(|it| !answered.contains(it)) {
                oldest = Some(id);
            }
        }
        let Some(sent) = oldest else {
            return Vec::new();
        };
        let receipt = self.trace.numbered().find(|(_, it)| it.causes == [sent]);
        receipt
            .map(|(id, _)| id)
            .into_iter()
            .chain([sent])
            .collect()
    }

    fn is_in_time(&self, id: EventId) -> bool {
        self.offence.is_none_or(|(last, _)| id <= last)
    }

    /// A lane's events up to the offending one.
    fn latest_first(&self, lane: LaneId) -> impl Iterator<Item = (EventId, &TraceEvent)> {
        self.of_whole_run(lane)
            .filter(|(id, _)| self.is_in_time(*id))
    }

    /// A lane's events, without heartbeats, disk operations and the traffic of other clients.
    fn of_whole_run(&self, lane: LaneId) -> impl Iterator<Item = (EventId, &TraceEvent)> {
        self.trace.numbered().rev().filter(move |(_, event)| {
            let is_other = |peer| self.trace.is_client(peer) && !self.named.contains(&peer);
            event.lane == lane
                && !event.is_heartbeat()
                && !matches!(event.kind, Kind::Dropped | Kind::Disk)
                && (!event.peer.is_some_and(is_other) || self.names_session(event))
        })
    }

    /// How well an event matches the violation: by its transaction, session and path, and then by
    /// the words of a client's request.
    fn matches(&self, event: &TraceEvent) -> usize {
        let zxids = &self.violation.zxids;
        let score = 2 * usize::from(zxids.iter().any(|zxid| event.concerns(*zxid)))
            + usize::from(self.names_session(event))
            + usize::from(self.names_path(event.path.as_deref()));
        let mut ends = event.peer.into_iter().chain([event.lane]);
        if score == 0 || !ends.any(|lane| self.trace.is_client(lane)) {
            return score;
        }
        // Every reply has "to", "at" and a zxid.
        let telling = names(&event.words)
            .filter(|word| word.len() > 2 && !word.starts_with(char::is_numeric));
        let telling: BTreeSet<&str> = telling.collect();
        score
            + telling
                .iter()
                .filter(|word| self.words.contains(**word))
                .count()
    }

    fn names_session(&self, event: &TraceEvent) -> bool {
        let is_named = |session| self.words.contains(format!("{session:#x}").as_str());
        event.session.is_some_and(is_named)
    }

    fn names_path(&self, path: Option<&str>) -> bool {
        path.is_some_and(|path| self.words.contains(path))
    }

    fn names_any_path(&self) -> bool {
        self.words.iter().any(|word| word.starts_with('/'))
    }

    /// The last write to the named znodes up to the named transactions, or else those transactions.
    fn writes(&self, origins: &BTreeMap<u64, Origin>) -> Vec<u64> {
        let zxids = &self.violation.zxids;
        if !self.names_any_path() {
            return zxids.clone();
        }
        let last = zxids.iter().max().copied().unwrap_or(u64::MAX);
        let writes = origins
            .iter()
            .filter(|(zxid, origin)| **zxid <= last && self.names_path(origin.path.as_deref()));
        writes.map(|(zxid, _)| *zxid).max().into_iter().collect()
    }

    /// The event in which the leader logged a transaction, and its receipt of the request.
    fn proposal(&self, zxid: u64, origin: Option<&Origin>) -> Vec<EventId> {
        let mut events = self.trace.numbered();
        let Some((id, logged)) =
            events.find(|(_, it)| it.kind == Kind::Logged && it.concerns(zxid))
        else {
            return Vec::new();
        };
        let request = origin.and_then(|origin| {
            let number = format!("#{}", origin.xid);
            self.trace.numbered().rfind(|(at, event)| {
                *at < id
                    && (event.kind, event.lane) == (Kind::Received, logged.lane)
                    && event.session == Some(origin.session)
                    && names(&event.words).any(|word| word == number)
            })
        });
        request.map(|(at, _)| at).into_iter().chain([id]).collect()
    }
}
