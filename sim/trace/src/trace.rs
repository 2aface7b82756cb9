//! The events of a run, with their causes. Events are kept only on request: a failing seed is run
//! again and recorded.

mod application;
mod cone;
mod description;
mod finish;
pub(crate) mod folding;
mod frames;
mod highlights;
mod offence;
mod recorder;
mod relevance;
mod state;
mod streams;
mod subject;
mod text;

pub use self::recorder::Recorder;
pub use self::state::{ClientState, ServerRole, ServerState, State, Status};
use postcard::{DecodeError, DeserializerError};
use serde::{Deserialize, Serialize};
use sim_environment::Micros;
use sim_script::names::zxid_name;

/// An event's position in its [`Trace`].
pub type EventId = u32;

/// A column of a diagram: a server, a client, or their environment.
pub type LaneId = u16;

/// All events of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trace {
    pub header: Header,
    /// Servers first, then clients, then the environment.
    pub lanes: Vec<Lane>,
    /// The events in the order of time.
    pub events: Vec<TraceEvent>,
    /// Intervals in which a server was down, paused or partitioned.
    pub bands: Vec<Band>,
    /// The event in which the rule was violated.
    pub violation: Option<EventId>,
    /// Number of the first event in `events`; above 0 in an excerpt.
    pub first: EventId,
}

/// The identity of a run, and the result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    pub seed: u64,
    /// Empty for a scenario, which no seed repeats.
    pub profile: String,
    /// The run's settings, in one line.
    pub drawn: String,
    /// The outcome, in one word.
    pub verdict: String,
    pub rule: Option<String>,
    /// The observation that broke the rule.
    pub seen: String,
    /// The revision of the sources, if known.
    pub commit: String,
    /// The command that reproduces the run.
    pub command: String,
    pub story: Vec<String>,
}

impl Header {
    /// Ends the settings of a scenario whose servers are not those that we ship.
    pub const BARE: &str = "without the shipped mechanisms";

    pub fn is_bare(&self) -> bool {
        self.drawn.ends_with(Header::BARE)
    }

    pub fn title(&self) -> String {
        if self.is_bare() {
            return format!("scenario {}", Header::BARE);
        }
        if self.profile.is_empty() {
            return "scenario".to_owned();
        }
        format!("seed {}", self.seed)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lane {
    /// `s1`, `c1` or `world`.
    pub name: String,
    pub kind: LaneKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LaneKind {
    Server,
    Client,
    /// The environment, where faults appear.
    World,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceEvent {
    /// True time, in microseconds since the run began.
    pub time: u64,
    /// The number of the run's step. A violation that is found afterwards has the offending one.
    pub step: u64,
    pub lane: LaneId,
    pub kind: Kind,
    pub words: String,
    /// The other end of a message.
    pub peer: Option<LaneId>,
    /// The first and the last transaction concerned.
    pub zxids: Option<(u64, u64)>,
    pub session: Option<i64>,
    pub path: Option<String>,
    /// The state of its lane afterwards, where that differs from before.
    pub state: Option<State>,
    pub causes: Vec<EventId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Kind {
    Sent,
    Received,
    /// A message that was sent will not be read.
    Dropped,
    Lost,
    /// A disk operation completed.
    Disk,
    /// Records or a promise became durable.
    Durable,
    /// The log in memory has grown or was cut.
    Logged,
    /// A server's commit point advanced.
    Committed,
    /// A server has applied a transaction.
    Applied,
    Became,
    /// A server or its machine dies.
    Crash,
    Start,
    Pause,
    Resume,
    /// A machine is cut off from others.
    Cut,
    /// A machine is no longer cut off.
    Healed,
    /// A fault was injected or healed.
    Fault,
    /// A client submits a request.
    Invoked,
    /// A client receives the result of a request.
    Settled,
    /// A client receives a watch event.
    Watch,
    /// A client's session or connection state changed.
    Session,
    Note,
    Violation,
}

impl Kind {
    /// All kinds, in the order of their numbers.
    pub const ALL: [Kind; 23] = [
        Kind::Sent,
        Kind::Received,
        Kind::Dropped,
        Kind::Lost,
        Kind::Disk,
        Kind::Durable,
        Kind::Logged,
        Kind::Committed,
        Kind::Applied,
        Kind::Became,
        Kind::Crash,
        Kind::Start,
        Kind::Pause,
        Kind::Resume,
        Kind::Cut,
        Kind::Healed,
        Kind::Fault,
        Kind::Invoked,
        Kind::Settled,
        Kind::Watch,
        Kind::Session,
        Kind::Note,
        Kind::Violation,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Kind::Sent => "sent",
            Kind::Received => "received",
            Kind::Dropped => "dropped",
            Kind::Lost => "lost",
            Kind::Disk => "disk",
            Kind::Durable => "durable",
            Kind::Logged => "logged",
            Kind::Committed => "committed",
            Kind::Applied => "applied",
            Kind::Became => "became",
            Kind::Crash => "crashed",
            Kind::Start => "started",
            Kind::Pause => "paused",
            Kind::Resume => "resumed",
            Kind::Cut => "cut",
            Kind::Healed => "mended",
            Kind::Fault => "fault",
            Kind::Invoked => "invoked",
            Kind::Settled => "settled",
            Kind::Watch => "watch",
            Kind::Session => "session",
            Kind::Note => "note",
            Kind::Violation => "broken",
        }
    }

    /// Whether the event changes the state of its lane, and is not traffic.
    pub(crate) fn is_transition(self) -> bool {
        match self {
            Kind::Sent | Kind::Received | Kind::Disk => false,
            Kind::Dropped
            | Kind::Lost
            | Kind::Durable
            | Kind::Logged
            | Kind::Committed
            | Kind::Applied
            | Kind::Became
            | Kind::Crash
            | Kind::Start
            | Kind::Pause
            | Kind::Resume
            | Kind::Cut
            | Kind::Healed
            | Kind::Fault
            | Kind::Invoked
            | Kind::Settled
            | Kind::Watch
            | Kind::Session
            | Kind::Note
            | Kind::Violation => true,
        }
    }
}

impl TraceEvent {
    /// Whether the event concerns a transaction.
    pub fn concerns(&self, zxid: u64) -> bool {
        self.zxids
            .is_some_and(|(first, last)| first <= zxid && zxid <= last)
    }

    /// Whether the event is periodic traffic, such as a ping or a status report.
    pub(crate) fn is_heartbeat(&self) -> bool {
        const PERIODIC: [&str; 6] = [
            "ping",
            "pong",
            "heartbeat",
            "status report",
            "session activity",
            "lease renew",
        ];
        let is_traffic = matches!(self.kind, Kind::Sent | Kind::Received | Kind::Dropped);
        is_traffic && PERIODIC.iter().any(|name| self.words.starts_with(name))
    }

    /// The event's zxid or range of zxids, as text.
    pub(crate) fn zxid_text(&self) -> Option<String> {
        let (first, last) = self.zxids?;
        Some(if first == last {
            zxid_name(last)
        } else {
            format!("{}..{}", zxid_name(first), zxid_name(last))
        })
    }
}

/// An interval in which a server was down, paused or partitioned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Band {
    pub lane: LaneId,
    pub from: EventId,
    /// The event at the end; `None` for a band that did not end.
    pub to: Option<EventId>,
    /// [`Kind::Crash`], [`Kind::Pause`] or [`Kind::Cut`].
    pub kind: Kind,
}

impl Trace {
    pub fn event(&self, id: EventId) -> Option<&TraceEvent> {
        let index = id.checked_sub(self.first)?;
        self.events.get(usize::try_from(index).ok()?)
    }

    pub fn numbered(&self) -> impl DoubleEndedIterator<Item = (EventId, &TraceEvent)> {
        let first = self.first;
        (0u32..)
            .map(move |at| at + first)
            .zip(&self.events)
            .collect::<Vec<_>>()
            .into_iter()
    }

    /// The number after that of the last event.
    pub fn end(&self) -> EventId {
        self.first + u32::try_from(self.events.len()).expect("fewer than 2^32 events")
    }

    pub fn lane(&self, name: &str) -> Option<LaneId> {
        let index = self.lanes.iter().position(|lane| lane.name == name)?;
        LaneId::try_from(index).ok()
    }

    /// A lane's state after an event, and the event that last changed it.
    pub fn state_at(&self, lane: LaneId, id: EventId) -> Option<(EventId, &State)> {
        let end = usize::try_from((id + 1).saturating_sub(self.first)).ok()?;
        let known = &self.events[..end.min(self.events.len())];
        let found = known
            .iter()
            .rposition(|event| event.lane == lane && event.state.is_some())?;
        let id = self.first + u32::try_from(found).expect("fewer than 2^32 events");
        Some((id, known[found].state.as_ref().expect("it was just seen")))
    }

    pub(crate) fn state_before(&self, lane: LaneId, id: EventId) -> Option<(EventId, &State)> {
        self.state_at(lane, id.checked_sub(1)?)
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("plain data serialises")
    }

    /// Reads what [`Trace::to_bytes`] wrote.
    ///
    /// # Errors
    /// [`InvalidTrace`] when the bytes are something else.
    pub fn from_bytes(bytes: &[u8]) -> Result<Trace, InvalidTrace> {
        postcard::from_bytes(bytes).map_err(|_| InvalidTrace)
    }

    /// Whether a longer file that begins with these bytes may be a trace.
    pub fn may_begin_with(beginning: &[u8]) -> bool {
        let trace = postcard::from_bytes::<Trace>(beginning);
        matches!(trace, Err(DeserializerError::Decode(DecodeError::Pop(_))))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this file is not a trace, or was written by another version")]
pub struct InvalidTrace;

/// Formats a time as seconds with six decimals.
pub(crate) fn clock(time: Micros) -> String {
    format!("{:>4}.{:06}", time / 1_000_000, time % 1_000_000)
}
