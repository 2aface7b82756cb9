//! Builds the trace of a run: its events and their causes. Each event belongs to a lane (a server,
//! a client or the environment) and to a step of the simulation. Recording never changes the run.

mod partitions;

use super::{EventId, Header, Kind, Lane, LaneId, LaneKind, Trace, TraceEvent};
use crate::trace::state::{ServerState, State, Status};
use crate::trace::streams::Streams;
use sim_environment::{ConnNumber, Micros, Node, Port, Side, SimDisk};
use sim_model::image::Image;
use sim_script::names::{client_name, server_name, zxid_name};
use std::collections::{BTreeMap, VecDeque};
use wal::TaskId;

/// An event keeps only this many of its latest causes.
const CAUSES_MAX: usize = 24;

#[derive(Clone, Debug)]
pub struct Recorder {
    pub(super) trace: Trace,
    servers: usize,
    now: Micros,
    step: u64,
    /// The number of the first event of this step.
    step_first_event: usize,
    streams: Streams,
    /// The events of the current input, and the events of all inputs in this step.
    current_causes: Vec<EventId>,
    step_inputs: Vec<EventId>,
    /// Each lane's last recorded state.
    states: Vec<Option<State>>,
    images: Vec<Image>,
    /// By server and disk queue: the causes of each pending operation.
    disk_asked: BTreeMap<(usize, usize), VecDeque<Vec<EventId>>>,
    disk_done: BTreeMap<(usize, TaskId), EventId>,
    /// By leader and learner: the last acknowledgement that the leader read.
    acks: BTreeMap<(LaneId, LaneId), EventId>,
    /// By lane and kind: the last event.
    latest: BTreeMap<(LaneId, Kind), EventId>,
    /// The event of each pending request, by client and ticket (request id).
    asked: BTreeMap<(LaneId, u64), EventId>,
    /// By server: the machines that the server cannot receive from or send to, as text.
    cuts: Vec<String>,
}

impl Recorder {
    /// One more lane than `clients` is shared by the hand-written clients, as their name is.
    pub fn new(servers: usize, clients: usize) -> Self {
        let lane = |name, kind| Lane { name, kind };
        let lanes: Vec<Lane> = (0..servers)
            .map(|index| lane(server_name(index), LaneKind::Server))
            .chain((0..=clients).map(|index| lane(client_name(index), LaneKind::Client)))
            .chain([lane("world".to_owned(), LaneKind::World)])
            .collect();
        Recorder {
            states: vec![None; lanes.len()],
            trace: Trace {
                header: Header::default(),
                lanes,
                ..Trace::default()
            },
            servers,
            now: 0,
            step: 0,
            step_first_event: 0,
            streams: Streams::default(),
            current_causes: Vec::new(),
            step_inputs: Vec::new(),
            images: vec![Image::default(); servers],
            disk_asked: BTreeMap::new(),
            disk_done: BTreeMap::new(),
            acks: BTreeMap::new(),
            latest: BTreeMap::new(),
            asked: BTreeMap::new(),
            cuts: vec![String::new(); servers],
        }
    }

    #[cfg(test)]
    pub fn trace(&self) -> &Trace {
        &self.trace
    }

    pub fn step(&mut self, now: Micros) {
        self.now = now;
        self.step += 1;
        self.step_first_event = self.trace.events.len();
        self.current_causes.clear();
        self.step_inputs.clear();
    }

    /// Records an event that has only a description.
    pub fn add_note(&mut self, kind: Kind, who: &str, words: &str) {
        let lane = self.trace.lane(who).unwrap_or(self.global_lane());
        let id = self.push(lane, kind, words.to_owned());
        if kind == Kind::Crash {
            let server = usize::from(lane);
            self.disk_asked.retain(|(of, _), _| *of != server);
            self.disk_done.retain(|(of, _), _| *of != server);
            self.add_cause(id, self.latest_of(self.global_lane(), Kind::Fault));
        } else if kind == Kind::Start {
            self.add_cause(id, self.latest_of(lane, Kind::Crash));
        }
        self.latest.insert((lane, kind), id);
    }

    // Messages.

    pub fn sent(
        &mut self,
        from: Node,
        conn: ConnNumber,
        side: Side,
        ends: Option<(Node, Node, Port)>,
        bytes: &[u8],
    ) {
        let Some((dialler, accepter, port)) = ends else {
            return;
        };
        let to = match side {
            Side::Dialler => accepter,
            Side::Accepter => dialler,
        };
        // Of the machines that share the last client's lane, only some record their requests.
        let shared = usize::from(self.global_lane()) - 1;
        let is_recorded = side == Side::Dialler || self.streams.ends(conn).is_some();
        if accepter >= shared || (dialler >= shared && !(port == Port::Client && is_recorded)) {
            return;
        }
        self.streams.on_connected(conn, dialler, accepter);
        for (end, description) in self.streams.on_sent(conn, side, port, bytes) {
            let is_ack = description.words.starts_with("ack ");
            let lane = self.lane_of(from);
            let id = self.push(lane, Kind::Sent, description.words);
            let durable = self.latest_of(lane, Kind::Durable).filter(|_| is_ack);
            self.add_cause(id, durable);
            let peer = self.lane_of(to);
            let event = self.event(id);
            event.peer = Some(peer);
            event.zxids = description.zxids;
            event.session = description.session;
            event.path = description.path;
            self.streams.add_in_flight(conn, side, end, id);
        }
    }

    /// Bytes of `side` reached the socket of the other end.
    pub fn arrived(&mut self, conn: ConnNumber, side: Side, bytes: usize) {
        self.streams.on_arrived(conn, side, bytes);
    }

    /// A server or client reads bytes that `side` sent, and is about to act on them.
    pub fn received(&mut self, at: Node, conn: ConnNumber, side: Side, bytes: usize) {
        let lane = self.lane_of(at);
        let send_events = self.streams.on_read(conn, side, bytes);
        let mut read = Vec::new();
        for send_event in send_events {
            let sent = self.event(send_event).clone();
            let id = self.push(lane, Kind::Received, sent.words);
            let event = self.event(id);
            event.causes = vec![send_event];
            event.peer = Some(sent.lane);
            event.zxids = sent.zxids;
            event.session = sent.session;
            event.path = sent.path;
            if event.words.starts_with("ack ") {
                self.acks.insert((lane, sent.lane), id);
            }
            read.push(id);
        }
        self.set_causes(read);
    }

    /// A server or client learns that a connection is gone.
    pub fn lost(&mut self, at: Node, conn: ConnNumber) {
        let lane = self.lane_of(at);
        let Some((dialler, accepter)) = self.streams.ends(conn) else {
            return self.set_causes(Vec::new());
        };
        let peer = self.lane_of(if dialler == at { accepter } else { dialler });
        let name = self.trace.lanes[usize::from(peer)].name.clone();
        let id = self.push(
            lane,
            Kind::Lost,
            format!("connection with {name} is closed"),
        );
        self.event(id).causes.clear();
        self.event(id).peer = Some(peer);
        let crash = self.latest_of(peer, Kind::Crash);
        self.add_cause(
            id,
            crash.or_else(|| self.latest_of(self.global_lane(), Kind::Fault)),
        );
        self.set_causes(vec![id]);
    }

    /// Records the undelivered messages of closed connections as dropped.
    pub fn sweep(&mut self, is_closed: impl Fn(ConnNumber) -> bool) {
        for send_event in self.streams.remove_closed(is_closed) {
            let sent = self.event(send_event).clone();
            let lane = sent.peer.unwrap_or(sent.lane);
            let id = self.push(lane, Kind::Dropped, sent.words);
            let event = self.event(id);
            event.causes = vec![send_event];
            event.peer = Some(sent.lane);
            event.zxids = sent.zxids;
            event.session = sent.session;
            event.path = sent.path;
        }
    }

    // Disks.

    /// A server submits a disk operation. Here and in `disk_done`, `lane` is a disk queue, not a
    /// lane of the trace.
    pub fn disk_asked(&mut self, server: usize, lane: usize) {
        let causes = self.current_causes.clone();
        let asked = self.disk_asked.entry((server, lane)).or_default();
        asked.push_back(causes);
    }

    /// A disk operation completed.
    pub fn disk_done(&mut self, server: usize, lane: usize, words: String, id: Option<TaskId>) {
        let asked = self.disk_asked.get_mut(&(server, lane));
        let causes = asked.and_then(VecDeque::pop_front).unwrap_or_default();
        self.set_causes(causes);
        let event = self.push(self.lane_of(server), Kind::Disk, words);
        if let Some(id) = id {
            self.disk_done.insert((server, id), event);
        }
        self.set_causes(vec![event]);
    }

    pub fn disk_completion_received(&mut self, server: usize, id: TaskId) {
        let event = self.disk_done.remove(&(server, id));
        self.set_causes(event.into_iter().collect());
    }

    /// Records changes in the durable contents of a server's disk.
    pub fn disk_seen(&mut self, server: usize, disk: &SimDisk) {
        let before = (self.images[server].last(), self.images[server].promise);
        if self.images[server].refresh(disk).is_none() {
            return;
        }
        let image = &self.images[server];
        let (last, promise) = (image.last(), image.promise);
        let lane = self.lane_of(server);
        if last != before.0 {
            let words = describe_move("durable", before.0, last);
            let id = self.push(lane, Kind::Durable, words);
            self.event(id).zxids = Some(changed_range(before.0, last));
            self.latest.insert((lane, Kind::Durable), id);
        }
        if promise != before.1 {
            let words = match promise {
                Some(promise) => format!(
                    "promise of epoch {} durable ({})",
                    promise.accepted,
                    format!("{:?}", promise.standing).to_lowercase()
                ),
                None => "no promise on disk".to_owned(),
            };
            self.push(lane, Kind::Durable, words);
        }
    }

    /// The last durable record on a server's disk.
    pub fn on_disk(&self, server: usize) -> u64 {
        self.images[server].last()
    }

    // Servers.

    /// The next events have no recorded cause.
    pub fn handles_nothing(&mut self) {
        self.current_causes.clear();
    }

    /// The next events are caused by all inputs of this step.
    pub fn handles_all(&mut self) {
        self.current_causes.clone_from(&self.step_inputs);
    }

    pub fn applied(&mut self, server: usize, zxid: u64) {
        let lane = self.lane_of(server);
        let id = self.push(lane, Kind::Applied, format!("applies {}", zxid_name(zxid)));
        self.event(id).zxids = Some((zxid, zxid));
    }

    /// Records a lane's state if it has changed.
    pub fn state(&mut self, lane: LaneId, state: State) {
        let before = self.states[usize::from(lane)].clone();
        if before.as_ref() == Some(&state) {
            return;
        }
        if let State::Server(now) = &state {
            let before = match &before {
                Some(State::Server(before)) => (**before).clone(),
                Some(State::Client(_)) | None => ServerState::default(),
            };
            self.record_transitions(lane, &before, now);
        }
        let step_events = &mut self.trace.events[self.step_first_event..];
        match step_events
            .iter_mut()
            .rev()
            .find(|event| event.lane == lane)
        {
            Some(event) => event.state = Some(state.clone()),
            None if is_idle_change(before.as_ref(), &state) => return,
            None => {
                let differences = state.differences(before.as_ref());
                let words: Vec<String> = differences
                    .iter()
                    .map(|(name, _, now)| format!("{name} {now}"))
                    .collect();
                let id = self.push(lane, Kind::Note, words.join(", "));
                self.event(id).state = Some(state.clone());
            }
        }
        self.states[usize::from(lane)] = Some(state);
    }

    fn record_transitions(&mut self, lane: LaneId, before: &ServerState, now: &ServerState) {
        match (before.status, now.status) {
            (_, Status::Down) => return,
            (Status::Down | Status::Up, Status::Paused) => {
                self.push(lane, Kind::Pause, "is paused".to_owned());
            }
            (Status::Paused, Status::Up) => {
                self.push(lane, Kind::Resume, "resumes".to_owned());
            }
            _ => {}
        }
        if before.logged != now.logged {
            let words = describe_move("logged", before.logged, now.logged);
            let id = self.push(lane, Kind::Logged, words);
            self.event(id).zxids = Some(changed_range(before.logged, now.logged));
        }
        if before.committed != now.committed {
            let words = describe_move("committed", before.committed, now.committed);
            let id = self.push(lane, Kind::Committed, words);
            self.event(id).zxids = Some(changed_range(before.committed, now.committed));
            self.add_commit_causes(lane, before.committed, id);
        }
    }

    /// The acknowledgements that a leader has counted cause its commit.
    fn add_commit_causes(&mut self, lane: LaneId, from: u64, id: EventId) {
        let acks: Vec<EventId> = self
            .acks
            .range((lane, 0)..=(lane, LaneId::MAX))
            .map(|(_, ack)| *ack)
            .collect();
        for ack in acks {
            let covers_commit = self.event(ack).zxids.is_some_and(|(_, last)| last > from);
            self.add_cause(id, covers_commit.then_some(ack));
        }
        self.add_cause(id, self.latest_of(lane, Kind::Durable));
    }

    /// A client submits a request.
    pub fn invoked(&mut self, client: Node, ticket: u64, request: &str) {
        let (words, path) = request_words(request);
        let lane = self.lane_of(client);
        let id = self.push(lane, Kind::Invoked, words);
        self.event(id).path = path;
        self.asked.insert((lane, ticket), id);
        self.set_causes(vec![id]);
    }

    /// A client receives the result of a request.
    pub fn settled(&mut self, client: Node, ticket: u64, zxid: Option<u64>, outcome: &str) {
        let lane = self.lane_of(client);
        let asked = self.asked.remove(&(lane, ticket));
        let (words, path) = match asked {
            Some(id) => (self.event(id).words.clone(), self.event(id).path.clone()),
            None => ("something".to_owned(), None),
        };
        let id = self.push(lane, Kind::Settled, format!("{words}: {outcome}"));
        self.add_cause(id, asked);
        self.event(id).path = path;
        self.event(id).zxids = zxid.filter(|zxid| *zxid != 0).map(|zxid| (zxid, zxid));
    }

    /// A client receives a watch event.
    pub fn fired(&mut self, client: Node, path: Option<String>, zxid: Option<u64>, words: String) {
        let id = self.push(self.lane_of(client), Kind::Watch, words);
        self.event(id).path = path;
        self.event(id).zxids = zxid.map(|zxid| (zxid, zxid));
    }

    /// The lanes with events in this step.
    pub fn touched(&self) -> Vec<LaneId> {
        let step_events = &self.trace.events[self.step_first_event..];
        let mut lanes: Vec<LaneId> = step_events.iter().map(|event| event.lane).collect();
        lanes.sort();
        lanes.dedup();
        lanes
    }

    /// The environment's lane, which is the last one.
    pub fn global_lane(&self) -> LaneId {
        LaneId::try_from(self.trace.lanes.len() - 1).expect("few lanes")
    }

    fn lane_of(&self, node: Node) -> LaneId {
        let shared = self.global_lane() - 1;
        LaneId::try_from(node).map_or(shared, |lane| lane.min(shared))
    }

    fn set_causes(&mut self, events: Vec<EventId>) {
        self.step_inputs.extend(&events);
        self.current_causes = events;
    }

    fn latest_of(&self, lane: LaneId, kind: Kind) -> Option<EventId> {
        self.latest.get(&(lane, kind)).copied()
    }

    fn add_cause(&mut self, id: EventId, cause: Option<EventId>) {
        let causes = &mut self.event(id).causes;
        if let Some(cause) = cause.filter(|cause| *cause != id && !causes.contains(cause)) {
            causes.push(cause);
        }
    }

    pub(super) fn event(&mut self, id: EventId) -> &mut TraceEvent {
        let index = usize::try_from(id).expect("an index");
        &mut self.trace.events[index]
    }

    pub(super) fn push(&mut self, lane: LaneId, kind: Kind, words: String) -> EventId {
        let from = self.current_causes.len().saturating_sub(CAUSES_MAX);
        let id = EventId::try_from(self.trace.events.len()).expect("fewer than 2^32 events");
        self.trace.events.push(TraceEvent {
            time: self.now,
            step: self.step,
            lane,
            kind,
            words,
            peer: None,
            zxids: None,
            session: None,
            path: None,
            state: None,
            causes: self.current_causes[from..].to_vec(),
        });
        id
    }
}

/// Whether only queues have become longer or shorter.
fn is_idle_change(before: Option<&State>, now: &State) -> bool {
    let (Some(State::Server(before)), State::Server(now)) = (before, now) else {
        return false;
    };
    let quiet = ServerState {
        inputs: before.inputs,
        disk_operations: before.disk_operations,
        learners: before.learners.clone(),
        sessions: before.sessions,
        durable: before.durable,
        window_start: before.window_start,
        ..(**now).clone()
    };
    quiet == **before
}

fn port_name(port: Port) -> &'static str {
    match port {
        Port::Election => "election",
        Port::Quorum => "quorum",
        Port::Client => "clients",
    }
}

/// The transactions that were added or taken away between two ends of a log.
fn changed_range(before: u64, now: u64) -> (u64, u64) {
    let (low, high) = (before.min(now), before.max(now));
    (low + 1, high)
}

fn describe_move(what: &str, before: u64, now: u64) -> String {
    if now > before {
        format!("{what} up to {}", zxid_name(now))
    } else {
        format!(
            "{what} back to {}, from {}",
            zxid_name(now),
            zxid_name(before)
        )
    }
}

/// Extracts a request's name and path from its `Debug` text.
fn request_words(request: &str) -> (String, Option<String>) {
    let name: String = request
        .chars()
        .take_while(|letter| letter.is_alphanumeric())
        .collect();
    let path = request
        .split_once("path: \"")
        .and_then(|(_, rest)| rest.split_once('"'))
        .map(|(path, _)| path.to_owned());
    let mut letters = name.chars();
    let name = match letters.next() {
        Some(first) => format!("{}{}", first.to_lowercase(), letters.as_str()),
        None => request.to_owned(),
    };
    match &path {
        Some(path) => (format!("{name} {path}"), Some(path.clone())),
        None => (name, None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_caused_by_what_its_sender_handled() {
        let mut recorder = Recorder::new(2, 0);
        let commit = [
            0, 0, 0, 7, 2, 0x0b, 0x82, 0x80, 0x80, 0x80, 0x10, 1, 2, 3, 4,
        ];
        let ends = Some((0, 1, Port::Quorum));
        recorder.step(5);
        recorder.sent(0, 3, Side::Dialler, ends, &commit);
        recorder.step(9);
        recorder.received(1, 3, Side::Dialler, commit.len());
        recorder.sent(1, 3, Side::Accepter, ends, &commit);
        let events = &recorder.trace.events;
        let causes: Vec<&[EventId]> = events.iter().map(|event| &*event.causes).collect();
        assert_eq!(causes, [&[][..], &[0], &[1]]);
        assert_eq!(events[1].peer, Some(0));
        assert!(events[2].concerns(0x1_0000_0002));
    }

    #[test]
    fn a_request_is_named_with_its_path() {
        let request = "SetData { path: \"/a\", data: Some([1]) }";
        let words = ("setData /a".to_owned(), Some("/a".to_owned()));
        assert_eq!(request_words(request), words);
        assert_eq!(request_words("Sync"), ("sync".to_owned(), None));
    }
}
