//! All client connections of a server, by id, session and address.

use super::connection::{Connection, Phase};
use crate::api::ConnId;
use crate::by_conn::ByConn;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;
use zk_types::{Instant, SessionId};

#[derive(Clone)]
pub(super) struct Connections {
    all: ByConn<Connection>,
    pub(super) by_session: BTreeMap<SessionId, ConnId>,
    per_ip: BTreeMap<IpAddr, u32>,
    /// Connections without a handshake, by the time at which they are closed.
    pub(super) handshakes: BTreeSet<(Instant, ConnId)>,
    /// Connections that are not read until their requests have room again.
    pub(super) paused: BTreeSet<ConnId>,
}

impl Connections {
    pub(super) fn new() -> Self {
        Connections {
            all: ByConn::new(),
            by_session: BTreeMap::new(),
            per_ip: BTreeMap::new(),
            handshakes: BTreeSet::new(),
            paused: BTreeSet::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn count_from(&self, ip: IpAddr) -> u32 {
        self.per_ip.get(&ip).copied().unwrap_or(0)
    }

    /// The sum of the per-address counts, for leak checks.
    pub(super) fn counted(&self) -> u32 {
        self.per_ip.values().sum()
    }

    pub(super) fn insert(&mut self, connection: Connection) {
        *self.per_ip.entry(connection.ip).or_insert(0) += 1;
        if let Phase::Handshake { until } = connection.phase {
            self.handshakes.insert((until, connection.conn));
        }
        self.all.insert(connection.conn, connection);
    }

    pub(super) fn remove(&mut self, conn: ConnId) -> Option<Connection> {
        let connection = self.all.remove(conn)?;
        if let Some(count) = self.per_ip.get_mut(&connection.ip) {
            *count -= 1;
            zk_types::mutant!("closed-connections-stay-counted", *count += 1);
            if *count == 0 {
                self.per_ip.remove(&connection.ip);
            }
        }
        self.forget(conn, connection.phase);
        self.paused.remove(&conn);
        Some(connection)
    }

    pub(super) fn get(&self, conn: ConnId) -> Option<&Connection> {
        self.all.get(conn)
    }

    pub(super) fn get_mut(&mut self, conn: ConnId) -> Option<&mut Connection> {
        self.all.get_mut(conn)
    }

    /// All connections, oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Connection> {
        self.all.iter().map(|(_, connection)| connection)
    }

    pub(super) fn iter_unordered(&self) -> impl Iterator<Item = &Connection> {
        self.all.iter_unordered().map(|(_, connection)| connection)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Connection> {
        self.all.values_mut()
    }

    pub(super) fn of_session(&self, session: SessionId) -> Option<ConnId> {
        self.by_session.get(&session).copied()
    }

    /// Sets a connection's phase, and updates the indexes.
    pub(super) fn set_phase(&mut self, conn: ConnId, phase: Phase) {
        let Some(connection) = self.all.get_mut(conn) else {
            return;
        };
        let before = core::mem::replace(&mut connection.phase, phase);
        self.forget(conn, before);
        if let Phase::Open { session } = phase {
            self.by_session.insert(session, conn);
        }
    }

    pub(super) fn paused(&self) -> Vec<ConnId> {
        self.paused.iter().copied().collect()
    }

    pub(super) fn set_paused(&mut self, conn: ConnId) {
        self.paused.insert(conn);
    }

    pub(super) fn set_resumed(&mut self, conn: ConnId) {
        self.paused.remove(&conn);
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.handshakes.first().map(|(until, _)| *until)
    }

    pub(super) fn pop_timed_out(&mut self, now: Instant) -> Option<ConnId> {
        let (until, conn) = *self.handshakes.first()?;
        if until > now {
            return None;
        }
        self.handshakes.pop_first();
        Some(conn)
    }

    fn forget(&mut self, conn: ConnId, phase: Phase) {
        match phase {
            Phase::Handshake { until } => {
                self.handshakes.remove(&(until, conn));
            }
            Phase::Open { session } if self.by_session.get(&session) == Some(&conn) => {
                self.by_session.remove(&session);
            }
            Phase::Opening(_) | Phase::Open { .. } => {}
        }
    }
}
