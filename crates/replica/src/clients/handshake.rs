//! The first frame of a connection: a session is opened, resumed or refused.
//! Source: `client-protocol.md` §2.

use super::connection::{Opening, Phase};
use super::service::Service;
use super::{Clients, Effect};
use crate::api::ConnId;
use crate::between::{Scope, Verdict};
use crate::notice::{Notice, Unserved};
use crate::report::Mode;
use crate::rules::LocalSessions;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use rand_chacha::rand_core::Rng;
use session::{Sessions, negotiate, password};
use zk_proto::{ConnectRequest, ConnectResponse};
use zk_types::{Instant, SessionId, Zxid, mutant};

/// What a session is opened or resumed by.
pub(crate) struct Known<'k> {
    /// The last applied record.
    pub(crate) applied: Zxid,
    /// The global sessions.
    pub(crate) sessions: &'k Sessions,
    /// Whether there is room for more writes, of which the opening of a session is one.
    pub(crate) takes_writes: bool,
}

impl Clients {
    /// Answers the first frame of a client, or begins to.
    pub(crate) fn on_handshake(
        &mut self,
        now: Instant,
        conn: ConnId,
        frame: &[u8],
        known: &Known<'_>,
    ) {
        let Ok(request) = ConnectRequest::decode(frame) else {
            return self.close(conn);
        };
        let reads_only = self.mode() == Mode::ReadOnly && request.read_only == Some(true);
        if self.mode() != Mode::Open && !reads_only {
            self.counts.unserved += 1;
            return self.close(conn);
        }
        if !self.takes_tokens(now, request.session) {
            self.counts.rejected += 1;
            return self.close(conn);
        }
        let is_ahead = request.last_zxid_seen > known.applied;
        if mutant!("client-ahead-served", is_ahead, false) {
            let (seen, applied) = (request.last_zxid_seen, known.applied);
            self.note_unserved(conn, Unserved::Ahead { seen, applied });
            return self.close(conn);
        }
        let (min, max) = (
            self.config.session_timeout_min,
            self.config.session_timeout_max,
        );
        let timeout_ms = mutant!(
            "timeout-without-bounds",
            negotiate(request.timeout_ms, min, max),
            request.timeout_ms
        );
        if reads_only {
            self.welcome_reader(now, conn, &request, timeout_ms, known.sessions);
        } else if request.session != SessionId::NONE {
            self.resume_session(now, conn, &request, timeout_ms);
        } else if known.takes_writes {
            let session = self.ids.next(known.sessions);
            let opening = Opening {
                session,
                timeout_ms,
                is_new: true,
                read_only: request.read_only.map(|_| false),
            };
            self.open_session(now, conn, opening);
        } else {
            self.close(conn);
        }
    }

    /// The ensemble has opened the session that a connection asked for.
    pub(crate) fn on_opened(&mut self, now: Instant, conn: ConnId) {
        if let Some(opening) = self.opening_of(conn) {
            self.welcome(now, conn, opening);
        }
    }

    /// The leader that a connection asked for its session is gone: asks the new one.
    pub(crate) fn reopen(&mut self, now: Instant, conn: ConnId) {
        match self.opening_of(conn) {
            Some(opening) if opening.is_new => self.open_session(now, conn, opening),
            Some(opening) => self.revalidate(now, conn, opening),
            None => {}
        }
    }

    /// The leader says whether the session that a client brought may go on. The writes of the
    /// session are applied once the record `after` is.
    pub(crate) fn on_verdict(
        &mut self,
        now: Instant,
        conn: ConnId,
        (verdict, after): (Verdict, Zxid),
        sessions: &Sessions,
    ) {
        let Some(opening) = self.opening_of(conn) else {
            return;
        };
        let session = opening.session;
        match verdict {
            // The session was local here, and ended meanwhile.
            Verdict::Valid
                if session.may_be_of(self.config.me)
                    && !sessions.contains(session)
                    && !self.locals.knows(session) =>
            {
                self.turn_away(conn, opening.read_only);
            }
            Verdict::Valid => {
                // Two clients may have resumed the session at once.
                if let Some(before) = self.connections.of_session(session) {
                    self.close(before);
                }
                self.effects.push_back(Effect::AwaitWrites(conn, after));
                self.welcome(now, conn, opening);
            }
            // The present leader did not hear of the session; the next leader may.
            Verdict::Expired if self.locals.is_announced(session) => self.close(conn),
            Verdict::Expired if self.has_peers => {
                self.effects.push_back(Effect::DoubtSession(conn, after));
            }
            Verdict::Expired => self.turn_away(conn, opening.read_only),
        }
    }

    /// The end of the session is certain now.
    pub(crate) fn on_expired(&mut self, conn: ConnId) {
        if let Some(opening) = self.opening_of(conn) {
            self.turn_away(conn, opening.read_only);
        }
    }

    /// Takes the tokens for a session if the bucket has enough.
    fn takes_tokens(&mut self, now: Instant, session: SessionId) -> bool {
        let local = self.local_sessions();
        let (Some(bucket), Some(limits)) = (&mut self.connect_tokens, &self.config.limits.connects)
        else {
            return true;
        };
        let tokens = match (session, local) {
            (SessionId::NONE, LocalSessions::Never) => limits.opening_takes,
            (SessionId::NONE, LocalSessions::Always | LocalSessions::UntilEphemeral) => {
                limits.opening_locally_takes
            }
            _ => limits.resuming_takes,
        };
        let has_tokens = bucket.take(now, tokens, self.nonces.next_u32());
        self.counts.token_deficits.record(bucket.deficit());
        has_tokens
    }

    fn open_session(&mut self, now: Instant, conn: ConnId, opening: Opening) {
        let Opening {
            session,
            timeout_ms,
            ..
        } = opening;
        if self.local_sessions() != LocalSessions::Never {
            self.locals.open(session, timeout_ms, now);
            return self.welcome(now, conn, opening);
        }
        self.connections.set_phase(conn, Phase::Opening(opening));
        let connection = self.connections.get(conn);
        let identities = Arc::clone(&connection.expect("it just sent its handshake").identities);
        let open = Effect::OpenSession(conn, identities, (session, timeout_ms));
        self.effects.push_back(open);
    }

    fn resume_session(
        &mut self,
        now: Instant,
        conn: ConnId,
        request: &ConnectRequest<'_>,
        timeout_ms: i32,
    ) {
        let session = request.session;
        let read_only = request.read_only.map(|_| false);
        let knows_it = request.password == Some(&password(session)[..]);
        if !mutant!("password-not-checked", knows_it, true) {
            return self.turn_away(conn, read_only);
        }
        // What the session asked for there has been sent to the leader by now, or is lost.
        if let Some(before) = self.connections.of_session(session) {
            self.close(before);
        }
        self.counts.resumed += 1;
        let opening = Opening {
            session,
            timeout_ms,
            is_new: false,
            read_only,
        };
        self.revalidate(now, conn, opening);
    }

    fn revalidate(&mut self, now: Instant, conn: ConnId, opening: Opening) {
        let (session, timeout_ms) = (opening.session, opening.timeout_ms);
        self.connections.set_phase(conn, Phase::Opening(opening));
        let scope = self.rights_of(session).scope();
        if scope == Scope::Local {
            self.locals.open(session, timeout_ms, now);
        }
        let resume = Effect::ResumeSession(conn, (session, timeout_ms), scope);
        self.effects.push_back(resume);
    }

    /// Opens or resumes the session of a reader. A local session goes on here, and may write again once there is a
    /// quorum. A client whose session may live elsewhere is closed on without a word.
    fn welcome_reader(
        &mut self,
        now: Instant,
        conn: ConnId,
        request: &ConnectRequest<'_>,
        timeout_ms: i32,
        sessions: &Sessions,
    ) {
        let is_local = self.locals.contains(request.session);
        let may_live_elsewhere =
            sessions.contains(request.session) || self.locals.is_announced(request.session);
        let Service::ReadOnly(readers) = &mut self.service else {
            return self.close(conn);
        };
        let session = match request.session {
            SessionId::NONE => self.ids.next(sessions),
            _ if may_live_elsewhere => return self.close(conn),
            session => {
                let knows_it = request.password == Some(&password(session)[..]);
                let is_known = is_local || readers.contains(session);
                if !knows_it || !is_known {
                    return self.turn_away(conn, Some(true));
                }
                session
            }
        };
        readers.open(session, timeout_ms, now);
        if let Some(before) = self.connections.of_session(session) {
            self.close(before);
        }
        let opening = Opening {
            session,
            timeout_ms,
            is_new: request.session == SessionId::NONE,
            read_only: Some(true),
        };
        self.welcome(now, conn, opening);
    }

    /// Grants the client its session.
    fn welcome(&mut self, now: Instant, conn: ConnId, opening: Opening) {
        let Opening {
            session,
            timeout_ms,
            read_only,
            ..
        } = opening;
        self.connections.set_phase(conn, Phase::Open { session });
        if let Some(connection) = self.connections.get_mut(conn) {
            connection.timeout_ms = timeout_ms;
        }
        let response = ConnectResponse {
            timeout_ms,
            session,
            password: &password(session),
            read_only,
        };
        let mut frame = Vec::new();
        response.encode(&mut frame);
        self.touch(session, now);
        self.effects.push_back(Effect::Welcome(conn, frame));
    }

    /// Refuses the client its session.
    fn turn_away(&mut self, conn: ConnId, read_only: Option<bool>) {
        let mut frame = Vec::new();
        ConnectResponse::refusal(read_only).encode(&mut frame);
        self.effects.push_back(Effect::TurnAway(conn, frame));
    }

    /// Tells the operator why the connection of a client is about to be closed.
    pub(crate) fn note_unserved(&mut self, conn: ConnId, why: Unserved) {
        if let Some(connection) = self.connections.get(conn) {
            let ip = connection.ip;
            let notice = Notice::ClientClosed { ip, why };
            self.effects.push_back(Effect::Notice(notice));
        }
    }

    /// Tells the operator of an answer that is too long for some clients.
    pub(crate) fn note_long_answer(&mut self, conn: ConnId, path: String, bytes: usize) {
        if let Some(connection) = self.connections.get(conn) {
            let ip = connection.ip;
            let notice = Notice::LongAnswer { ip, path, bytes };
            self.effects.push_back(Effect::Notice(notice));
        }
    }

    pub(super) fn close(&mut self, conn: ConnId) {
        self.effects.push_back(Effect::Close(conn));
    }

    /// The session a connection is about to have.
    fn opening_of(&self, conn: ConnId) -> Option<Opening> {
        match self.connections.get(conn)?.phase {
            Phase::Opening(opening) => Some(opening),
            Phase::Handshake { .. } | Phase::Open { .. } => None,
        }
    }
}
