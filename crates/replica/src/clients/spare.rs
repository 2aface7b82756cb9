//! Admits probes and the super user while other clients use up the file descriptors.
//!
//! A client authenticates only after its handshake, so anyone gets a spare connection, but only the
//! super user keeps it.
//!
//! A spare connection may open a new session, but may not resume one. It also stays open if
//! descriptors are free again.

use super::admission::OVER_LIMIT_MAX;
use super::connection::Phase;
use super::{Clients, Effect};
use crate::api::ConnId;
use crate::notice::Notice;
use alloc::collections::VecDeque;
use core::net::IpAddr;
use core::time::Duration;
use zk_types::{Instant, SessionId};

const AUTHENTICATION_TIMEOUT: Duration = Duration::from_secs(1);
/// Replaces that timeout when another client needs the place. Otherwise a leak would occupy all of
/// them nearly always.
const CONTENDED_TIMEOUT: Duration = Duration::from_millis(200);

/// The other spare connections remain for four-letter words.
const SESSIONS_MAX: usize = 32;

#[derive(Clone)]
pub(super) struct SpareConnections {
    is_enabled: bool,
    /// The connections that have yet to be checked, oldest first.
    pub(super) deadlines: VecDeque<(Instant, ConnId)>,
}

impl SpareConnections {
    pub(super) fn new(is_enabled: bool) -> Self {
        SpareConnections {
            is_enabled,
            deadlines: VecDeque::new(),
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.front().map(|(until, _)| *until)
    }

    /// The time that the server took to open the session does not count against the client.
    pub(super) fn on_session_opened(&mut self, now: Instant, conn: ConnId) {
        if self.deadlines.iter().any(|(_, other)| *other == conn) {
            self.forget(conn);
            self.deadlines
                .push_back((now + AUTHENTICATION_TIMEOUT, conn));
        }
    }

    pub(super) fn forget(&mut self, conn: ConnId) {
        self.deadlines.retain(|(_, other)| *other != conn);
    }
}

impl Clients {
    /// Returns whether a connection over the limit is admitted. It may displace one that has sent
    /// no handshake.
    pub(super) fn take_spare(&mut self, now: Instant, conn: ConnId, ip: IpAddr) -> bool {
        let (per_ip, _) = self.connection_limits();
        if !self.spare.is_enabled || self.connections.count_from(ip) >= per_ip {
            return false;
        }
        if self.excess_connections() >= OVER_LIMIT_MAX {
            let Some(oldest) = self.spares_without_session().next() else {
                return false;
            };
            self.reject_spare(oldest);
        }
        self.spare
            .deadlines
            .push_back((now + AUTHENTICATION_TIMEOUT, conn));
        true
    }

    /// Whether a handshake must be rejected. No session is resumed, or reconnecting clients would
    /// take every spare.
    pub(super) fn lacks_spare_session(
        &mut self,
        now: Instant,
        conn: ConnId,
        session: SessionId,
    ) -> bool {
        let excess = self.excess_connections();
        excess > 0
            && self.spares_without_session().any(|spare| spare == conn)
            && (session != SessionId::NONE
                || excess >= SESSIONS_MAX + self.spares_without_session().count()
                    && !self.displace_spare_session(now))
    }

    fn displace_spare_session(&mut self, now: Instant) -> bool {
        let is_overdue = |&(until, conn): &(Instant, ConnId)| {
            until + CONTENDED_TIMEOUT <= now + AUTHENTICATION_TIMEOUT
                && self.session_of(conn).is_some()
                && !self.is_super(conn)
        };
        let oldest = self.spare.deadlines.iter().copied().find(is_overdue);
        oldest.map(|(_, conn)| self.reject_spare(conn)).is_some()
    }

    fn is_super(&self, conn: ConnId) -> bool {
        self.identities(conn)
            .iter()
            .any(|one| one.scheme == "super")
    }

    pub(super) fn expire_spares(&mut self, now: Instant) {
        while let Some(&(until, conn)) = self.spare.deadlines.front()
            && until <= now
        {
            self.spare.deadlines.pop_front();
            if !self.is_super(conn) && self.excess_connections() > 0 {
                self.reject_spare(conn);
            }
        }
    }

    pub(super) fn reject_spare(&mut self, conn: ConnId) {
        self.spare.forget(conn);
        let Some(ip) = self.connections.get(conn).map(|connection| connection.ip) else {
            return;
        };
        self.counts.rejected += 1;
        let open = self.connections.count_from(ip) - 1;
        self.effects
            .push_back(Effect::Notice(Notice::ConnectionRefused { ip, open }));
        self.effects.push_back(Effect::Close(conn));
    }

    fn excess_connections(&self) -> usize {
        let (_, total) = self.connection_limits();
        self.connections.len().saturating_sub(total)
    }

    fn spares_without_session(&self) -> impl Iterator<Item = ConnId> {
        let spares = self
            .spare
            .deadlines
            .iter()
            .filter_map(|(_, conn)| self.connections.get(*conn));
        spares
            .filter(|spare| matches!(spare.phase, Phase::Handshake { .. }))
            .map(|spare| spare.conn)
    }
}
