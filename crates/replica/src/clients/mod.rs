//! Clients: connections, proofs, sessions, and requests in order.
//!
//! `frames.rs` cuts bytes into requests, `handshake.rs` opens and resumes sessions, `proofs.rs`
//! checks identities, `throttle/` holds back what is too much, and `sessions.rs` keeps what is
//! known of sessions here: local sessions, and the sessions that were heard from.

mod admission;
mod certificates;
mod connection;
mod connections;
mod frames;
mod handshake;
mod identities;
mod intake;
mod kerberos;
mod load;
mod proofs;
mod service;
mod sessions;
mod throttle;

pub(crate) use frames::{Frame, Stream};
pub(crate) use handshake::Known;

use crate::api::{Config, ConnId};
use crate::between::Scope;
use crate::budget::MemoryBudget;
use crate::deadline::earliest;
use crate::io::Output;
use crate::kerberos::KerberosToken;
use crate::notice::Notice;
use crate::report::{ClientCounts, ClientsShown, ConnectionShown, Mode};
use crate::request::Answered;
use crate::rules::{CertificateRules, KerberosRules};
use admission::Admission;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use auth::Authenticator;
use connection::Connection;
use connections::Connections;
use core::net::IpAddr;
use intake::Intake;
use rand_chacha::ChaCha8Rng;
use service::Service;
use session::{IdGenerator, LocalTable, Touches};
use throttle::{Bucket, ReadRounds, ThrottleQueue};
use zk_proto::{OpCode, RequestHeader};
use zk_types::{Identity, Instant, SessionId, Zxid};

/// All clients of a server.
#[derive(Clone)]
pub(crate) struct Clients {
    config: Arc<Config>,
    /// Whether the server is one of an ensemble.
    has_peers: bool,
    connections: Connections,
    budget: MemoryBudget,
    /// The sum of [`Connection::buffered`].
    buffered: usize,
    /// The part of that sum which exceeds the frame length that every client may use.
    long_bytes: usize,
    intake: Intake,
    admission: Admission,
    throttled: ThrottleQueue,
    read_rounds: ReadRounds,
    connect_tokens: Option<Bucket>,
    authenticator: Authenticator,
    /// Digests that the next packets of connections have, in replays.
    digests: BTreeMap<ConnId, VecDeque<String>>,
    certificates: CertificateRules,
    kerberos: KerberosRules,
    /// Source of random values that clients see, such as nonces.
    nonces: ChaCha8Rng,
    service: Service,
    /// Until when handshakes wait for a leader.
    handshakes_wait: Option<Instant>,
    /// Local sessions: no other server knows them.
    locals: LocalTable,
    /// Global sessions that were heard from and not handed to the leader yet.
    touches: Touches,
    touch_at: Instant,
    ids: IdGenerator,
    /// Set while somebody runs `top`.
    samples: Option<load::Samples>,
    counts: ClientCounts,
    effects: VecDeque<Effect>,
}

/// What a change among the clients asks for.
#[derive(Clone)]
pub(crate) enum Effect {
    /// Of the world.
    World(Output),
    /// Of the operator.
    Notice(Notice),
    /// Of the library of Kerberos.
    Kerberos(KerberosToken),
    /// Send a connection the rest of its answers, and close it.
    Close(ConnId),
    /// Close a connection without a word, once the requests before are answered.
    CloseInTurn(ConnId),
    /// Give an answer in its turn.
    Answer(ConnId, Answered),
    /// Refuse a request that waited for too long, in its turn: operation, length, and time of
    /// arrival.
    RefuseThrottled(ConnId, (RequestHeader, OpCode), usize, Instant),
    /// Have the ensemble open a session.
    OpenSession(ConnId, Arc<[Identity]>, (SessionId, i32)),
    /// Ask the leader whether a session may go on.
    ResumeSession(ConnId, (SessionId, i32), Scope),
    /// Let reads of a session wait until a record is applied.
    AwaitWrites(ConnId, Zxid),
    /// Tell a client that its session is over, once the end is certain.
    DoubtSession(ConnId, Zxid),
    /// Send a client its session.
    Welcome(ConnId, Vec<u8>),
    /// Send a client the frame that refuses its session, and close.
    TurnAway(ConnId, Vec<u8>),
}

/// What chance a server's clients are given.
pub(crate) struct Chance {
    pub(crate) ids: IdGenerator,
    pub(crate) nonces: ChaCha8Rng,
}

impl Clients {
    /// No connections, of a server that looks for a leader.
    pub(crate) fn new(
        config: Arc<Config>,
        (certificates, kerberos): (CertificateRules, KerberosRules),
        (has_peers, linearizable_reads): (bool, bool),
        budget: MemoryBudget,
        chance: Chance,
        now: Instant,
    ) -> Self {
        let limits = config.limits.connects.clone();
        let mut clients = Clients {
            has_peers,
            connections: Connections::new(),
            budget,
            buffered: 0,
            long_bytes: 0,
            intake: Intake::new(budget.requests()),
            admission: Admission::default(),
            throttled: ThrottleQueue::new(),
            read_rounds: ReadRounds::new(linearizable_reads),
            connect_tokens: limits.map(|limits| Bucket::new(limits, now)),
            authenticator: Authenticator::new(config.auth.clone()),
            digests: BTreeMap::new(),
            certificates,
            kerberos,
            nonces: chance.nonces,
            service: Service::Closed,
            handshakes_wait: None,
            locals: LocalTable::new(config.tick, now),
            touches: Touches::new(),
            touch_at: now,
            ids: chance.ids,
            samples: None,
            counts: ClientCounts::default(),
            effects: VecDeque::new(),
            config,
        };
        clients.wait_for_a_quorum(now);
        clients
    }

    /// Whether [`Self::poll_effect`] has something.
    #[inline]
    pub(crate) fn has_effects(&self) -> bool {
        !self.effects.is_empty()
    }

    /// What the last call asks for, in order.
    pub(crate) fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// See [`crate::Replica::client_encrypted`].
    pub(crate) fn on_encrypted(&mut self, conn: ConnId) {
        match self.connections.get_mut(conn) {
            Some(connection) => connection.is_encrypted = true,
            None => self.admission.keep_encryption(conn),
        }
    }

    /// A client ended its connection.
    pub(crate) fn on_dropped(&mut self, conn: ConnId) {
        self.counts.dropped += 1;
        self.admission.forget(conn);
    }

    /// A connection is closed; its session goes on.
    pub(crate) fn on_closed(&mut self, conn: ConnId) {
        if let Some(connection) = self.connections.remove(conn) {
            self.count_buffered(connection.buffered, 0);
            if connection.awaits_intake {
                self.intake.forget(conn);
            }
            if connection.throttled.0 > 0 {
                self.throttled.forget(conn);
            }
        }
        self.digests.remove(&conn);
    }

    /// What a connected client has proven.
    pub(crate) fn identities(&self, conn: ConnId) -> &[Identity] {
        let connection = self.connections.get(conn);
        &connection.expect("watches go with connections").identities
    }

    /// The connection that has a session.
    pub(crate) fn of_session(&self, session: SessionId) -> Option<ConnId> {
        self.connections.of_session(session)
    }

    /// The timeout that the client of a session was granted with its present connection, in milliseconds.
    pub(crate) fn timeout_of(&self, session: SessionId) -> Option<i32> {
        let connection = self.connections.get(self.of_session(session)?);
        connection.map(|connection| connection.timeout_ms)
    }

    /// The sessions of connected clients, with these timeouts.
    pub(crate) fn granted(&self) -> impl Iterator<Item = (SessionId, i32)> {
        let open = |connection: &Connection| Some((connection.session()?, connection.timeout_ms));
        self.connections.iter().filter_map(open)
    }

    /// The address of the client that has a session.
    pub(crate) fn ip_of(&self, session: SessionId) -> Option<IpAddr> {
        let connection = self.connections.get(self.of_session(session)?);
        connection.map(|connection| connection.ip)
    }

    /// The connections that are not read.
    pub(crate) fn paused(&self) -> Vec<ConnId> {
        self.connections.paused()
    }

    /// When [`Clients::on_timeout`] has something to do.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let silent = self.connections.next_deadline();
        let admission = self.admission.next_deadline();
        let service = self.service.next_deadline();
        let is_open = self.mode() == Mode::Open;
        let sessions = is_open.then_some(self.touch_at);
        let locals = self.locals.next_deadline().filter(|_| is_open);
        let handshakes = self.handshakes_wait.filter(|_| !is_open);
        let intake = self.intake.next_deadline();
        earliest(&[
            silent, admission, service, sessions, locals, handshakes, intake,
        ])
    }

    /// Closes connections that never said anything, refuses those that found no place, and lets sessions expire that the leader does not
    /// know.
    pub(crate) fn on_timeout(&mut self, now: Instant) {
        self.handshakes_wait = self.handshakes_wait.filter(|until| *until > now);
        while let Some(conn) = self.connections.pop_silent(now) {
            self.counts.silent += 1;
            self.effects.push_back(Effect::Close(conn));
        }
        self.refuse_late(now);
        let expired = match &mut self.service {
            Service::Open => self.locals.expire(now),
            Service::ReadOnly(readers) => readers.expire(now),
            Service::Closed | Service::WithoutQuorum { .. } => Vec::new(),
        };
        let notice = Notice::of_expired(&expired).map(Effect::Notice);
        self.effects.extend(notice);
        for session in expired {
            self.counts.sessions_expired += 1;
            if let Some(conn) = self.connections.of_session(session) {
                self.effects.push_back(Effect::Close(conn));
            }
        }
    }

    /// The figures of the clients, for reports.
    pub(crate) fn show(&self) -> ClientsShown<'_> {
        let readers = match &self.service {
            Service::ReadOnly(readers) => readers.len(),
            Service::Open | Service::Closed | Service::WithoutQuorum { .. } => 0,
        };
        ClientsShown {
            counts: &self.counts,
            connections: self.connections.len(),
            in_plain_text: [0; 2],
            throttled: self.throttled.len(),
            dropped_ppm: self.connect_tokens.as_ref().map_or(0, Bucket::dropped_ppm),
            local_sessions: self.locals.len() + readers,
            session_sets: Vec::new(),
        }
    }

    /// How many connections are without TLS: from elsewhere, and from this machine.
    pub(crate) fn in_plain_text(&self) -> [usize; 2] {
        let mut counts = [0; 2];
        for connection in self.connections.iter().filter(|one| !one.is_encrypted) {
            counts[usize::from(connection.ip.is_loopback())] += 1;
        }
        counts
    }

    /// The connections for four-letter words, without their answers.
    pub(crate) fn show_connections(&self) -> Vec<ConnectionShown> {
        let shown = |connection: &Connection| ConnectionShown {
            conn: connection.conn.0,
            ip: connection.ip,
            port: connection.port,
            session: connection.session(),
            timeout_ms: connection.timeout_ms,
            accepted: connection.accepted,
            is_encrypted: connection.is_encrypted,
            is_reading: connection.reading == crate::api::Reading::Resumed,
            received: connection.received,
            queued: 0,
            answers: Default::default(),
        };
        self.connections.iter().map(shown).collect()
    }

    /// Counts from 0 again, for `srst`.
    pub(crate) fn reset(&mut self) {
        self.counts = ClientCounts::default();
    }

    /// Sets the counts of connections to 0, for `crst`.
    pub(crate) fn reset_connections(&mut self) {
        for connection in self.connections.iter_mut() {
            connection.received = 0;
        }
    }

    /// What must be balanced when no request waits for anything, and is not.
    pub(crate) fn left_over(&self) -> impl Iterator<Item = &'static str> {
        let throttled = |one: &Connection| one.throttled.0 + one.throttled.1;
        let counted = usize::try_from(self.connections.counted());
        let is_gone = |conn: &ConnId| self.connections.get(*conn).is_none();
        [
            (
                "requests that wait for others",
                self.throttled.len() > 0
                    || self.connections.iter().map(throttled).sum::<usize>() > 0,
            ),
            (
                "local sessions without a deadline",
                !self.locals.has_all_deadlines(),
            ),
            (
                "addresses of connections that are gone",
                counted != Ok(self.connections.len()),
            ),
            (
                "connections to go on with that are gone",
                self.paused().iter().any(is_gone),
            ),
        ]
        .into_iter()
        .filter_map(|(what, is_left)| is_left.then_some(what))
    }
}
