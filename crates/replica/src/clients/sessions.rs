//! Local sessions, and the activity of global sessions.
//!
//! A local session is opened without a transaction, and can only be resumed on the same server. It
//! can be upgraded to a global session when it first creates an ephemeral node. Source:
//! `client-protocol.md` §2.8.

use super::Clients;
use super::connection::Phase;
use super::service::Service;
use crate::api::{ConnId, Reading};
use crate::messages::{ForwardedRequest, RequestTag, ToLeader};
use crate::report::SessionSet;
use crate::request::SessionRights;
use crate::rules::LocalSessions;
use alloc::vec::Vec;
use core::time::Duration;
use rand_chacha::rand_core::Rng;
use session::{Bucket, Sessions};
use zk_types::{Instant, SessionId, Txn, TxnHeader};

impl Clients {
    /// Whether new sessions are local. On a standalone server they never are, because there is no
    /// replication to save.
    pub(crate) fn local_sessions(&self) -> LocalSessions {
        if self.has_peers {
            self.config.sessions.local
        } else {
            LocalSessions::Never
        }
    }

    /// Whether a session is local to this server, including one that is being upgraded.
    pub(crate) fn knows_local(&self, session: SessionId) -> bool {
        self.locals.knows(session)
    }

    /// Whether a local or read-only session of this server is open.
    pub(crate) fn has_own_session(&self, session: SessionId) -> bool {
        self.knows_local(session)
            || matches!(&self.service, Service::ReadOnly(readers) if readers.contains(session))
    }

    /// Whether a session is local, and not being upgraded.
    pub(crate) fn is_local(&self, session: SessionId) -> bool {
        self.locals.contains(session)
    }

    /// The connections that have or await a session, each with the shorter of its current and its
    /// original timeout. A new leader may know only the original one.
    pub(crate) fn timeouts(&self, sessions: &Sessions) -> impl Iterator<Item = (ConnId, Duration)> {
        self.connections.iter_unordered().filter_map(|connection| {
            let (session, granted_ms) = match connection.phase {
                Phase::Handshake { .. } => return None,
                Phase::Opening(opening) => (opening.session, opening.timeout_ms),
                Phase::Open { session } => (session, connection.timeout_ms),
            };
            let created_ms = sessions.timeout_ms(session).unwrap_or(granted_ms);
            let timeout_ms = u64::try_from(granted_ms.min(created_ms)).unwrap_or(0);
            Some((connection.conn, Duration::from_millis(timeout_ms)))
        })
    }

    pub(crate) fn local_sessions_open(&self) -> usize {
        self.locals.len()
    }

    /// The global sessions that were active since the last call.
    pub(crate) fn take_touched(&mut self, now: Instant) -> Vec<SessionId> {
        self.next_touch_report = now + self.config.tick / 2;
        zk_types::mutant!(
            "open-connection-counts-as-activity",
            for session in self.connections.iter().filter_map(|it| it.session()) {
                self.touches.touch(session);
            }
        );
        self.touches.take()
    }

    /// Adds sessions to the next report.
    pub(crate) fn report_again(&mut self, sessions: impl IntoIterator<Item = SessionId>) {
        for session in sessions {
            self.touches.touch(session);
        }
    }

    pub(crate) fn session_of(&self, conn: ConnId) -> Option<SessionId> {
        self.connections.get(conn)?.session()
    }

    pub(crate) fn is_touch_report_due(&self, now: Instant) -> bool {
        matches!(self.service, Service::Open) && self.next_touch_report <= now
    }

    /// Counts bytes that a socket has accepted. A socket that is not read delivers no pings, so a
    /// client that takes its replies renews its session with that.
    pub(crate) fn on_sent(&mut self, now: Instant, conn: ConnId, bytes: usize) {
        let Some(connection) = self.connections.get_mut(conn) else {
            return;
        };
        let sent = &mut connection.traffic.sent_bytes;
        *sent = sent.saturating_add(bytes as u64);
        if connection.reading == Reading::Paused
            && let Some(session) = connection.session()
        {
            self.touch(session, now);
        }
    }

    /// Makes a local session global. The returned request must reach the leader before the
    /// session's next write.
    pub(crate) fn upgrade_session(&mut self, conn: ConnId) -> Option<ToLeader> {
        let connection = self.connections.get(conn)?;
        let session = connection.session()?;
        let timeout_ms = self.locals.announce(session);
        self.touches.touch(session);
        let identities = &connection.identities;
        let tag = RequestTag::NONE;
        let hash = self.locals.password_hash(session);
        let request = ForwardedRequest::opening(tag, identities, session, timeout_ms, hash);
        Some(ToLeader::Request(request))
    }

    /// See [`crate::Command::ShedConnections`].
    pub(crate) fn shed(&mut self, count: u32) {
        let with_sessions = self.connections.iter().filter_map(|it| it.session());
        let conns = with_sessions.filter_map(|session| self.connections.of_session(session));
        let mut drawn: Vec<_> = conns.map(|conn| (self.nonces.next_u64(), conn)).collect();
        drawn.sort_unstable();
        for (_, (_, conn)) in (0..count).zip(drawn) {
            self.close(conn);
        }
    }

    pub(crate) fn end_session(&mut self, session: SessionId) {
        self.locals.remove(session);
        if let Service::ReadOnly(readers) = &mut self.service {
            readers.remove(session);
        }
    }

    /// A transaction was applied: sessions that it opened or closed are not local any more.
    pub(crate) fn on_applied(&mut self, header: &TxnHeader, txn: &Txn) {
        match txn {
            Txn::CreateSession { .. } => self.locals.remove(header.session),
            Txn::CloseSession { .. } => {
                self.locals.remove(header.session);
                self.touches.forget(header.session);
            }
            Txn::Create(_)
            | Txn::Delete { .. }
            | Txn::DeleteContainer { .. }
            | Txn::SetData { .. }
            | Txn::SetAcl { .. }
            | Txn::Check { .. }
            | Txn::Multi(_)
            | Txn::Error(_)
            | Txn::Keeper(_) => {}
        }
    }

    /// After a process pause, gives clients' pings time to be read before sessions expire.
    pub(crate) fn postpone_expiry(&mut self, until: Instant) {
        self.locals.postpone_expiry(until);
        if let Service::ReadOnly(readers) = &mut self.service {
            readers.postpone_expiry(until);
        }
    }

    pub(super) fn touch(&mut self, session: SessionId, now: Instant) {
        // A local session can also be a read-only session, and then the read-only deadline applies.
        let is_reader = match &mut self.service {
            Service::ReadOnly(readers) => readers.touch(session, now),
            Service::Open | Service::Closed | Service::WithoutQuorum { .. } => false,
        };
        if !is_reader && !self.locals.touch(session, now) {
            self.touches.touch(session);
        }
    }

    pub(super) fn rights_of(&self, session: SessionId) -> SessionRights {
        match (&self.service, self.local_sessions()) {
            (Service::ReadOnly(_), _) => SessionRights::ReadOnly,
            _ if !self.locals.contains(session) => SessionRights::All,
            (_, LocalSessions::UntilEphemeral) => SessionRights::UntilEphemeral,
            (_, LocalSessions::Never | LocalSessions::Always) => SessionRights::NoEphemerals,
        }
    }

    /// The sessions known to this server alone, grouped by deadline.
    pub(crate) fn session_sets(&self) -> Vec<SessionSet> {
        let all = |buckets: &mut dyn Iterator<Item = Bucket>| SessionSet(buckets.collect());
        match &self.service {
            Service::ReadOnly(readers) => [all(&mut readers.buckets())].into(),
            Service::Open if self.local_sessions() != LocalSessions::Never => {
                [all(&mut self.locals.buckets())].into()
            }
            Service::Open | Service::Closed | Service::WithoutQuorum { .. } => Vec::new(),
        }
    }
}
