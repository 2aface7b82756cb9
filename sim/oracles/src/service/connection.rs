//! Tracks one client connection as its server sees it. Only frame headers are decoded, so any input
//! is acceptable.

use super::deadlines::LeaderLoss;
use crate::memory::LONG_PATH_BYTES;
use crate::rule::Rule;
use crate::sessions::home_of;
use crate::violation::Violation;
use core::net::IpAddr;
use sim_environment::{ConnNumber, Micros};
use sim_model::bytes::{Bytes, Malformed};
use sim_model::model::code;
use sim_model::wire::{FrameKind, connect, connected, opcode};
use sim_script::settings::Locality;
use sim_script::settings::Settings;
use std::collections::VecDeque;

/// How much of each frame is kept: enough for its length and a handshake.
const HEAD_BYTES: usize = 64;
/// The length of a handshake that ends with the read-only flag.
const HANDSHAKE_BYTES: usize = 45;
/// The xid of watch events.
const EVENT_XID: i32 = -1;

#[derive(Clone)]
pub(super) struct Connection {
    pub server: usize,
    pub number: ConnNumber,
    pub ip: IpAddr,
    pub accepted: Micros,
    /// `None` while it is over a connection limit.
    pub admitted: Option<Micros>,
    /// Whether too many others were already waiting for a free slot.
    pub may_be_rejected: bool,
    /// Whether it was accepted while the server followed an Apache ensemble.
    pub is_migrating: bool,
    /// Whether it has since been taken over by the new ensemble, whose lease then covers it.
    pub has_migrated: bool,
    /// Whether its session is known to have been global.
    pub was_global: bool,
    pub handshake: Option<Handshake>,
    /// The reply to the handshake; session 0 is a rejection.
    pub grant: Option<Grant>,
    pub pending: VecDeque<Request>,
    pub exchanges: Vec<Exchange>,
    /// When the server answered a handshake or a renewal, or sent anything to a client that was
    /// pinging.
    pub sends: Vec<Micros>,
    /// When it sent anything else, such as a watch event to a silent client.
    pub late_sends: Vec<Micros>,
    /// Before its last traffic: the server's last step after which no timer was due.
    pub on_time_at: Micros,
    pub is_reset: bool,
    pub is_closed_by_server: bool,
    pub closed: Option<Micros>,
    /// The client sent something other than valid frames. The rest of its input is ignored.
    pub other_input: Option<OtherInput>,
    /// The bytes received of an incomplete frame.
    pub partial_frame_bytes: usize,
    /// The bytes that the server has sent and the socket has not taken yet.
    pub unflushed_bytes: usize,
    /// When the socket last took any.
    pub flushed_at: Micros,
    pub is_paused: bool,
    /// The leaders lost since the connection was last served.
    pub leader_losses: Vec<LeaderLoss>,
    /// Whether its unanswered requests contributed to exceeding a limit on bytes.
    pub is_over_byte_limit: bool,
    /// Whether it was closed at a time when its server could not give it a session.
    pub closed_without_leader: bool,
    /// The zxid since which the server has recorded changes for persistent watches.
    pub history_start: Option<u64>,
    /// The paths of its watches that can never fire, in bytes, and the part that it has restored.
    pub watched_bytes: usize,
    pub restored_bytes: usize,
    /// Whether the client has read ClickHouse Keeper's features, which allows longer frames.
    knows_keeper: bool,
    head: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OtherInput {
    /// A four-letter word, or another first frame than a handshake.
    Command,
    InvalidLength,
}

#[derive(Clone, Copy)]
pub(super) struct Handshake {
    pub arrived: Micros,
    pub session: i64,
    pub password: u64,
    /// Clamped to the server's limits.
    pub timeout: Micros,
    pub accepts_read_only: bool,
    /// The last zxid that the server had completely applied.
    pub applied: u64,
    /// Whether the client had seen a later state than the server had applied.
    pub is_ahead: bool,
}

#[derive(Clone, Copy)]
pub(super) struct Grant {
    pub time: Micros,
    pub session: i64,
    pub password: u64,
    pub is_read_only: bool,
}

#[derive(Clone, Copy)]
pub(super) struct Request {
    pub arrived: Micros,
    pub xid: i32,
    pub opcode: i32,
    pub bytes: usize,
    /// Whether it states the name of an ensemble. A wrong name closes the connection without a
    /// reply.
    pub names_ensemble: bool,
    reads_keeper_features: bool,
    /// The length of the path, if it sets a watch that can never fire; otherwise 0.
    watch_bytes: usize,
}

#[derive(Clone, Copy)]
pub(super) struct Exchange {
    pub request: Request,
    pub answered: Micros,
    pub zxid: i64,
    pub error: i32,
    /// Whether the connection was kept open through an election before this reply.
    pub was_held: bool,
}

impl Request {
    /// Credentials do not keep a session alive.
    pub(super) fn renews_session(&self) -> bool {
        !matches!(self.opcode, opcode::AUTH | opcode::SASL)
    }
}

impl Connection {
    pub(super) fn new(
        server: usize,
        number: ConnNumber,
        ip: IpAddr,
        accepted: Micros,
    ) -> Connection {
        Connection {
            server,
            number,
            ip,
            accepted,
            admitted: None,
            may_be_rejected: false,
            is_migrating: false,
            has_migrated: false,
            was_global: false,
            handshake: None,
            grant: None,
            pending: VecDeque::new(),
            exchanges: Vec::new(),
            sends: Vec::new(),
            late_sends: Vec::new(),
            on_time_at: 0,
            is_reset: false,
            is_closed_by_server: false,
            closed: None,
            other_input: None,
            partial_frame_bytes: 0,
            unflushed_bytes: 0,
            flushed_at: accepted,
            is_paused: false,
            leader_losses: Vec::new(),
            is_over_byte_limit: false,
            closed_without_leader: false,
            history_start: None,
            watched_bytes: 0,
            restored_bytes: 0,
            knows_keeper: false,
            head: Vec::new(),
        }
    }

    /// Its server has a leader of the new ensemble. Apache granted no lease for the earlier output.
    pub(super) fn on_cutover(&mut self) {
        if self.is_migrating && !std::mem::replace(&mut self.has_migrated, true) {
            self.sends.clear();
            self.late_sends.clear();
        }
    }

    /// Whether it began under Apache's leader, and its server has had no other yet.
    pub(super) fn awaits_cutover(&self) -> bool {
        self.is_migrating && !self.has_migrated
    }

    /// The session that it has, or asks to resume.
    pub(super) fn session(&self) -> Option<i64> {
        let session = self
            .grant
            .map_or(self.handshake?.session, |grant| grant.session);
        (session != 0).then_some(session)
    }

    pub(super) fn timeout(&self) -> Micros {
        self.handshake.map_or(0, |handshake| handshake.timeout)
    }

    /// The handshake, while it has no reply.
    pub(super) fn pending_handshake(&self) -> Option<Handshake> {
        self.handshake.filter(|_| self.grant.is_none())
    }

    /// Whether its client accepts read-only mode, and has no session, or one that may be local to
    /// another server.
    pub(super) fn needs_a_read_only_session(&self, locality: Locality) -> bool {
        self.pending_handshake().is_some_and(|it| {
            let may_be_local =
                locality != Locality::Global && home_of(it.session) != Some(self.server);
            it.accepts_read_only && (it.session == 0 || may_be_local)
        })
    }

    pub(super) fn is_read_only(&self) -> bool {
        self.grant.is_some_and(|grant| grant.is_read_only)
    }

    /// Whether the client is waiting for the server to reply, to read or to close.
    pub(super) fn is_waiting(&self) -> bool {
        self.admitted.is_some()
            && (!self.pending.is_empty()
                || self.is_paused
                || self.pending_handshake().is_some()
                || self.other_input == Some(OtherInput::InvalidLength))
    }

    /// What the client is waiting for.
    pub(super) fn describe_wait(&self) -> String {
        match (self.pending_handshake(), self.pending.front()) {
            (Some(handshake), _) => format!(
                "has not answered a handshake that arrived at {} ms",
                handshake.arrived / 1_000
            ),
            (
                None,
                Some(Request {
                    xid,
                    opcode,
                    arrived,
                    ..
                }),
            ) => format!(
                "has not answered request {xid} ({}) that arrived at {} ms",
                zk_proto::OpCode::from_code(*opcode)
                    .map_or("unsupported".to_owned(), |name| format!("{name:?}")),
                arrived / 1_000
            ),
            (None, None) if self.is_paused => "has not resumed reading".to_owned(),
            (None, None) => "has not rejected a frame with an invalid length".to_owned(),
        }
    }

    /// The answered requests that keep a session alive, the latest first.
    pub(super) fn renewals(&self) -> impl Iterator<Item = &Exchange> {
        self.exchanges
            .iter()
            .rev()
            .filter(|it| it.request.renews_session())
    }

    /// Whether a request that renews the session has arrived within the last third of its timeout.
    pub(super) fn is_pinging(&self, now: Micros) -> bool {
        let answered = self.exchanges.iter().map(|it| &it.request);
        let last = answered
            .chain(&self.pending)
            .rfind(|it| it.renews_session());
        last.is_some_and(|request| now <= request.arrived + self.timeout() / 3)
    }

    /// The longest time between two requests that renew the session, of those times that overlap
    /// `start..end`.
    pub(super) fn longest_silence(&self, start: Micros, end: Micros) -> Micros {
        let answered = self.exchanges.iter().map(|it| &it.request);
        let renewals = answered
            .chain(&self.pending)
            .filter(|it| it.renews_session());
        let arrivals = renewals.map(|request| request.arrived);
        let gaps = arrivals.clone().zip(arrivals.skip(1));
        gaps.filter(|(from, to)| *from < end && start < *to)
            .map(|(from, to)| to.saturating_sub(from))
            .max()
            .unwrap_or(0)
    }

    /// The length of the incomplete frame, once it is known.
    pub(super) fn next_length(&self) -> Option<usize> {
        Some(u32::from_be_bytes(*self.head.first_chunk()?) as usize)
    }

    pub(super) fn on_received(
        &mut self,
        settings: &Settings,
        now: Micros,
        applied: u64,
        mut bytes: &[u8],
    ) {
        while !bytes.is_empty() && self.other_input.is_none() {
            let missing = 4 + self.next_length().unwrap_or(0) - self.partial_frame_bytes;
            let (part, rest) = bytes.split_at(missing.min(bytes.len()));
            bytes = rest;
            self.partial_frame_bytes += part.len();
            self.head
                .extend_from_slice(&part[..part.len().min(HEAD_BYTES - self.head.len())]);
            let Some(length) = self.next_length() else {
                return;
            };
            if self.handshake.is_none() && self.head[0].is_ascii_lowercase() {
                self.other_input = Some(OtherInput::Command);
            } else if length > settings.frame_bytes_max && !self.knows_keeper {
                self.other_input = Some(OtherInput::InvalidLength);
            } else if self.partial_frame_bytes == 4 + length {
                if self.handshake.is_none() {
                    self.read_handshake(settings, now, applied);
                } else if self.read_request(now, length, part).is_err() {
                    self.other_input = Some(OtherInput::InvalidLength);
                }
                self.head.clear();
                self.partial_frame_bytes = 0;
            }
        }
    }

    fn read_handshake(&mut self, settings: &Settings, arrived: Micros, applied: u64) {
        let frame = &self.head[4..];
        let Ok(FrameKind::Connect {
            last_seen,
            timeout_ms,
            session,
            password,
        }) = connect(frame)
        else {
            self.other_input = Some(OtherInput::Command);
            return;
        };
        let (shortest, longest) = settings.session_timeout;
        let timeout = (u64::try_from(timeout_ms).unwrap_or(0) * 1_000).clamp(shortest, longest);
        let accepts_read_only = frame.get(HANDSHAKE_BYTES - 1) == Some(&1);
        self.handshake = Some(Handshake {
            arrived,
            session,
            password,
            timeout,
            accepts_read_only,
            applied,
            is_ahead: last_seen > applied,
        });
    }

    /// `tail` is the end of the frame.
    fn read_request(
        &mut self,
        arrived: Micros,
        bytes: usize,
        tail: &[u8],
    ) -> Result<(), Malformed> {
        let mut head = Bytes(&self.head[4..]);
        let (xid, opcode) = (head.int()?, head.int()?);
        let watched = match opcode {
            opcode::EXISTS if tail.ends_with(&[1]) => head.int().ok(),
            opcode::SET_WATCHES => first_exists_watch(&mut head),
            _ => None,
        };
        let watched = watched.and_then(|length| usize::try_from(length).ok());
        let reads_keeper_features = opcode == opcode::GET_DATA
            && head.word().is_ok_and(|path| path.starts_with("/keeper/"));
        let names_ensemble =
            opcode == opcode::AUTH && head.int().is_ok() && head.word() == Ok("ensemble");
        self.pending.push_back(Request {
            arrived,
            xid,
            opcode,
            bytes,
            names_ensemble,
            reads_keeper_features,
            watch_bytes: watched
                .filter(|bytes| *bytes >= LONG_PATH_BYTES)
                .unwrap_or(0),
        });
        Ok(())
    }

    /// Servers send whole frames.
    pub(super) fn on_sent(&mut self, now: Micros, bytes: &[u8]) -> Result<(), Malformed> {
        self.unflushed_bytes += bytes.len();
        let mut frames = Bytes(bytes);
        let (answered, is_grant) = (self.exchanges.len(), self.grant.is_none());
        while !frames.is_empty() && self.other_input != Some(OtherInput::Command) {
            let frame = frames.buffer()?.ok_or(Malformed)?;
            Rule::ServerFrames.checked();
            if self.grant.is_none()
                && let FrameKind::Connected {
                    session,
                    password,
                    read_only,
                    timeout_ms,
                } = connected(frame)?
            {
                let handshake = self.handshake.as_mut().ok_or(Malformed)?;
                let granted = u64::try_from(timeout_ms).unwrap_or(0) * 1_000;
                handshake.timeout = handshake.timeout.max(granted);
                self.grant = Some(Grant {
                    time: now,
                    session,
                    password,
                    is_read_only: read_only,
                });
                continue;
            }
            let mut header = Bytes(frame);
            let xid = header.int()?;
            if xid != EVENT_XID {
                let (zxid, error) = (header.long()?, header.int()?);
                let is_ping = |it: &Request| it.xid == xid && it.opcode == opcode::PING;
                let ping = self
                    .pending
                    .iter()
                    .take_while(|_| (zxid, error) == (0, 0))
                    .position(is_ping);
                // Only an overdue ping may be answered out of turn, or without a zxid.
                let reconfigures =
                    ping.is_some() && self.pending.iter().any(|it| it.opcode == opcode::RECONFIG);
                let part = if reconfigures { 6 } else { 3 };
                let is_new = self
                    .handshake
                    .is_some_and(|it| now < it.arrived + it.timeout / part);
                if ping.is_some() && is_new && self.grant.is_some_and(|it| !it.is_read_only) {
                    return Err(Malformed);
                }
                let request = self.pending.remove(ping.unwrap_or(0)).ok_or(Malformed)?;
                self.knows_keeper |= request.reads_keeper_features && error == 0;
                if matches!(error, 0 | code::NO_NODE) {
                    self.watched_bytes += request.watch_bytes;
                    if request.opcode == opcode::SET_WATCHES {
                        self.restored_bytes += request.watch_bytes;
                    }
                }
                self.exchanges.push(Exchange {
                    request,
                    answered: now,
                    zxid,
                    error,
                    was_held: !self.leader_losses.is_empty(),
                });
            }
        }
        let replies = &self.exchanges[answered..];
        let answers_renewal = replies.iter().any(|it| it.request.renews_session());
        if is_grant || answers_renewal || self.is_pinging(now) {
            self.sends.push(now);
        } else {
            self.late_sends.push(now);
        }
        self.leader_losses.clear();
        self.is_over_byte_limit &= !self.pending.is_empty() || self.partial_frame_bytes > 0;
        Ok(())
    }

    pub(super) fn violation(&self, rule: Rule, what: &str) -> Violation {
        let session = self
            .session()
            .map_or_default(|id| format!(", session {id:#x}"));
        let what = format!(
            "{what} (client {}, connected at {} ms{session})",
            self.ip,
            self.accepted / 1_000
        );
        rule.violated_by(self.server, &what)
    }
}

/// The length of the first path in a `setWatches`, if that belongs to an exists watch.
fn first_exists_watch(body: &mut Bytes<'_>) -> Option<i32> {
    let (_zxid, data, exists) = (body.long().ok()?, body.int().ok()?, body.int().ok()?);
    body.int().ok().filter(|_| data == 0 && exists > 0)
}
