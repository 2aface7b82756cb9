//! Client connections, up to the point where a request is decoded and passed to `order`.
//!
//! `frames.rs` decodes requests, `handshake.rs` opens and resumes sessions, `passwords.rs` has
//! their passwords, `authentication.rs` checks credentials, `throttle/` delays requests under load,
//! and `sessions.rs` tracks local sessions and session activity.

mod admission;
mod authentication;
mod certificates;
mod connection;
mod connections;
mod frames;
mod handshake;
mod identities;
mod intake;
mod invariants;
mod kerberos;
mod lengthened;
mod load;
mod memory;
mod passwords;
mod service;
mod sessions;
mod spare;
mod throttle;

pub(crate) use frames::{Frame, Stream};
pub(crate) use handshake::HandshakeState;
pub(crate) use passwords::Passwords;

use crate::api::{Config, ConnId};
use crate::budget::MemoryBudget;
use crate::io::Output;
use crate::kerberos::KerberosToken;
use crate::messages::Scope;
use crate::notice::{Notice, RefusalReason};
use crate::report::{ClientCounts, ClientsShown, ConnectionShown, Mode};
use crate::request::Answered;
use crate::rules::{CertificateRules, KerberosRules};
use crate::settings::Settings;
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
use lengthened::Lengthened;
use rand_chacha::ChaCha8Rng;
use service::Service;
use session::{IdGenerator, LocalTable, PasswordHash, Touches};
use spare::SpareConnections;
use throttle::{Bucket, ReadRounds, ThrottleQueue};
use zk_proto::{OpCode, RequestHeader};
use zk_types::{Identity, Instant, SessionId, Zxid};

#[derive(Clone)]
pub(crate) struct Clients {
    config: Arc<Config>,
    /// False for a standalone server.
    has_peers: bool,
    connections: Connections,
    budget: MemoryBudget,
    /// The sum of [`Connection::buffered`].
    buffered: usize,
    /// The part of that sum which exceeds `jute.maxbuffer` per connection.
    oversize_bytes: usize,
    /// The sum of [`Connection::identity_memory`].
    identity_memory: usize,
    intake: Intake,
    admission: Admission,
    spare: SpareConnections,
    throttled: ThrottleQueue,
    read_rounds: ReadRounds,
    connect_tokens: Option<Bucket>,
    authenticator: Authenticator,
    passwords: Passwords,
    /// Only in replays: the digest ids of each connection's next auth packets.
    digests: BTreeMap<ConnId, VecDeque<String>>,
    certificates: CertificateRules,
    kerberos: KerberosRules,
    /// Source of random values that clients see, such as nonces.
    nonces: ChaCha8Rng,
    service: Service,
    delay_handshakes_until: Option<Instant>,
    is_starting: bool,
    /// Local sessions: no other server knows them.
    locals: LocalTable,
    /// The active global sessions that have not been reported to the leader yet.
    touches: Touches,
    next_touch_report: Instant,
    lengthened: Lengthened,
    ids: IdGenerator,
    /// Set while `vivarium top` is running.
    samples: Option<load::Samples>,
    counts: ClientCounts,
    effects: VecDeque<Effect>,
}

/// An action that [`Clients`] needs from the rest of the server.
#[derive(Clone)]
pub(crate) enum Effect {
    Output(Output),
    Notice(Notice),
    Kerberos(KerberosToken),
    /// Flush a connection's replies, and close it.
    Close(ConnId),
    /// Close a connection once its earlier requests are answered.
    CloseAfterReplies(ConnId),
    /// Send this reply, after those to earlier requests.
    Answer(ConnId, Answered),
    /// Fail a request that was throttled for too long. The last fields are its length and arrival
    /// time.
    RefuseThrottled(ConnId, RequestHeader, OpCode, usize, Instant),
    /// Create a global session with this timeout in milliseconds, and the hash of its password.
    OpenSession(
        ConnId,
        Arc<[Identity]>,
        SessionId,
        i32,
        Option<PasswordHash>,
    ),
    /// Catch up with the leader, because this server does not know the session to resume.
    CatchUp(ConnId),
    /// Ask the leader to revalidate a session, with this timeout in milliseconds.
    ResumeSession(ConnId, SessionId, i32, Scope),
    /// Delay a connection's reads until this zxid is applied.
    AwaitWrites(ConnId, Zxid),
    /// Call [`Clients::on_expired`] once this zxid is applied and the leader is confirmed.
    ConfirmExpiry(ConnId, Zxid),
    /// Send this successful connect response, which grants this timeout in milliseconds.
    AcceptSession(ConnId, Vec<u8>, i32),
    /// A client got a new session. The log does not show local and read-only ones.
    SessionBegan(SessionId),
    /// Send this connect response, and close the connection.
    RejectSession(ConnId, Vec<u8>),
}

pub(crate) struct Randomness {
    pub(crate) ids: IdGenerator,
    pub(crate) nonces: ChaCha8Rng,
    pub(crate) passwords: Passwords,
}

impl Clients {
    /// Starts without connections, and without a leader.
    pub(crate) fn new(
        config: Arc<Config>,
        settings: &Settings,
        has_peers: bool,
        budget: MemoryBudget,
        random: Randomness,
        now: Instant,
    ) -> Self {
        let limits = config.limits.connects.clone();
        let mut clients = Clients {
            has_peers,
            connections: Connections::new(),
            budget,
            buffered: 0,
            oversize_bytes: 0,
            identity_memory: 0,
            intake: Intake::new(budget.requests()),
            admission: Admission::default(),
            spare: SpareConnections::new(settings.has_spare_connections),
            throttled: ThrottleQueue::new(),
            read_rounds: ReadRounds::new(settings.linearizable_reads),
            connect_tokens: limits.map(|limits| Bucket::new(limits, now)),
            authenticator: Authenticator::new(config.auth.clone()),
            passwords: random.passwords,
            digests: BTreeMap::new(),
            certificates: settings.certificates.clone(),
            kerberos: settings.kerberos.clone(),
            nonces: random.nonces,
            service: Service::Closed,
            delay_handshakes_until: None,
            is_starting: true,
            locals: LocalTable::new(config.tick, now),
            touches: Touches::new(),
            next_touch_report: now,
            lengthened: Lengthened::default(),
            ids: random.ids,
            samples: None,
            counts: ClientCounts::default(),
            effects: VecDeque::new(),
            config,
        };
        clients.wait_for_a_quorum(now);
        clients
    }

    #[inline]
    pub(crate) fn has_effects(&self) -> bool {
        !self.effects.is_empty()
    }

    pub(crate) fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// For replays.
    pub(crate) fn recorded_hashes(&mut self) -> &mut passwords::RecordedHashes {
        self.passwords.recorded()
    }

    pub(crate) fn on_encrypted(&mut self, conn: ConnId) {
        match self.connections.get_mut(conn) {
            Some(connection) => connection.is_encrypted = true,
            None => self.admission.on_encrypted(conn),
        }
    }

    /// A client ended its connection.
    pub(crate) fn on_dropped(&mut self, conn: ConnId) {
        self.counts.dropped += 1;
        self.admission.forget(conn);
    }

    /// Removes a closed connection. Its session stays open.
    pub(crate) fn on_closed(&mut self, conn: ConnId) {
        if let Some(connection) = self.connections.remove(conn) {
            zk_types::mutant!(
                "local-session-waits-for-its-client",
                if let Some(session) = connection.session().filter(|it| self.is_local(*it)) {
                    self.locals.open(session, i32::MAX, self.next_touch_report);
                }
            );
            self.count_buffered(connection.buffered, 0);
            self.identity_memory -= connection.identity_memory();
            self.intake.release(conn);
            if connection.awaits_intake {
                self.intake.forget(conn);
            }
            if connection.throttled.requests > 0 {
                self.throttled.forget(conn);
            }
        }
        self.digests.remove(&conn);
        self.spare.forget(conn);
    }

    /// Logs the setting or limit behind a refusal. The connection must still be open.
    pub(crate) fn report_refusal(&mut self, conn: ConnId, why: RefusalReason) {
        if let Some(connection) = self.connections.get(conn) {
            self.effects.push_back(Effect::Notice(Notice::Refused {
                ip: Some(connection.ip),
                session: connection.session(),
                path: None,
                why,
            }));
        }
    }

    pub(crate) fn identities(&self, conn: ConnId) -> &[Identity] {
        let connection = self.connections.get(conn);
        &connection
            .expect("only open connections have watches")
            .identities
    }

    pub(crate) fn of_session(&self, session: SessionId) -> Option<ConnId> {
        self.connections.of_session(session)
    }

    /// The timeout that the client of a session was granted with its present connection, in
    /// milliseconds.
    pub(crate) fn timeout_of(&self, session: SessionId) -> Option<i32> {
        let connection = self.connections.get(self.of_session(session)?);
        connection.map(|connection| connection.timeout_ms)
    }

    /// The sessions of connected clients, with their negotiated timeouts in milliseconds.
    pub(crate) fn session_timeouts(&self) -> impl Iterator<Item = (SessionId, i32)> {
        let open = |connection: &Connection| Some((connection.session()?, connection.timeout_ms));
        self.connections.iter().filter_map(open)
    }

    pub(crate) fn ip_of(&self, session: SessionId) -> Option<IpAddr> {
        let connection = self.connections.get(self.of_session(session)?);
        connection.map(|connection| connection.ip)
    }

    pub(crate) fn paused(&self) -> Vec<ConnId> {
        self.connections.paused()
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let is_open = self.mode() == Mode::Open;
        Instant::earliest(&[
            self.connections.next_deadline(),
            self.admission.next_deadline(),
            self.spare.next_deadline(),
            self.service.next_deadline(),
            is_open.then_some(self.next_touch_report),
            self.locals.next_deadline().filter(|_| is_open),
            self.delay_handshakes_until.filter(|_| !is_open),
            self.intake.next_deadline(),
        ])
    }

    /// Times out handshakes and connections over the limit, and expires local and read-only
    /// sessions.
    pub(crate) fn on_timeout(&mut self, now: Instant) {
        self.delay_handshakes_until = self.delay_handshakes_until.filter(|until| *until > now);
        while let Some(conn) = self.connections.pop_timed_out(now) {
            self.counts.silent += 1;
            let timeout = self.config.limits.greeting;
            self.report_refusal(conn, RefusalReason::HandshakeTimeout(timeout));
            self.effects.push_back(Effect::Close(conn));
        }
        self.refuse_timed_out(now);
        self.expire_spares(now);
        let expired = match &mut self.service {
            Service::Open => self.locals.expire(now),
            Service::ReadOnly(readers) => readers.expire(now),
            Service::Closed | Service::WithoutQuorum { .. } => Vec::new(),
        };
        let notice = Notice::of_expired(&expired).map(Effect::Notice);
        self.effects.extend(notice);
        for session in expired {
            self.counts.sessions_expired += 1;
            zk_types::mutant!(
                "expired-reader-stays-connected",
                if self.mode() == Mode::ReadOnly {
                    continue;
                }
            );
            if let Some(conn) = self.connections.of_session(session) {
                self.effects.push_back(Effect::Close(conn));
            }
        }
    }

    /// A view for metrics.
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

    /// The number of connections without TLS: remote, and loopback.
    pub(crate) fn in_plain_text(&self) -> [usize; 2] {
        let mut counts = [0; 2];
        for connection in self.connections.iter().filter(|one| !one.is_encrypted) {
            counts[usize::from(connection.ip.is_loopback())] += 1;
        }
        counts
    }

    /// The connections, for four-letter words. `order` fills in the reply statistics.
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

    /// Resets the statistics, for `srst`.
    pub(crate) fn reset(&mut self) {
        self.counts = ClientCounts::default();
    }

    /// Resets the per-connection statistics, for `crst`.
    pub(crate) fn reset_connections(&mut self) {
        for connection in self.connections.iter_mut() {
            connection.received = 0;
        }
    }

    /// Leak check: names the state that an idle server should not have.
    pub(crate) fn left_over(&self) -> impl Iterator<Item = &'static str> {
        let throttled = |one: &Connection| one.throttled.requests + one.throttled.bytes;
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
