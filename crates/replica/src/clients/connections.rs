//! All client connections of a server, by id, session and address.

use super::connection::{Connection, Phase};
use crate::api::ConnId;
use crate::by_conn::ByConn;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;
use zk_types::{Instant, SessionId};

/// All client connections of a server.
#[derive(Clone)]
pub(super) struct Connections {
    all: ByConn<Connection>,
    by_session: BTreeMap<SessionId, ConnId>,
    per_ip: BTreeMap<IpAddr, u32>,
    /// Connections without a handshake, by the time at which they are closed.
    silent: BTreeSet<(Instant, ConnId)>,
    /// Connections that are not read until their requests have room again.
    paused: BTreeSet<ConnId>,
}

impl Connections {
    /// None yet.
    pub(super) fn new() -> Self {
        Connections {
            all: ByConn::new(),
            by_session: BTreeMap::new(),
            per_ip: BTreeMap::new(),
            silent: BTreeSet::new(),
            paused: BTreeSet::new(),
        }
    }

    /// How many there are.
    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    /// How many come from `ip`.
    pub(super) fn count_from(&self, ip: IpAddr) -> u32 {
        self.per_ip.get(&ip).copied().unwrap_or(0)
    }

    /// How many were counted by their addresses.
    pub(super) fn counted(&self) -> u32 {
        self.per_ip.values().sum()
    }

    /// Takes a new one.
    pub(super) fn insert(&mut self, connection: Connection) {
        *self.per_ip.entry(connection.ip).or_insert(0) += 1;
        if let Phase::Handshake { until } = connection.phase {
            self.silent.insert((until, connection.conn));
        }
        self.all.insert(connection.conn, connection);
    }

    /// Removes a connection.
    pub(super) fn remove(&mut self, conn: ConnId) -> Option<Connection> {
        let connection = self.all.remove(conn)?;
        if let Some(count) = self.per_ip.get_mut(&connection.ip) {
            *count -= zk_types::mutant!("closed-connections-stay-counted", 1, 0);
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

    /// All connections by age.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Connection> {
        self.all.iter().map(|(_, connection)| connection)
    }

    /// All connections in no order.
    pub(super) fn iter_unordered(&self) -> impl Iterator<Item = &Connection> {
        self.all.iter_unordered().map(|(_, connection)| connection)
    }

    /// All connections in no order, to change.
    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Connection> {
        self.all.values_mut()
    }

    /// The connection of a session.
    pub(super) fn of_session(&self, session: SessionId) -> Option<ConnId> {
        self.by_session.get(&session).copied()
    }

    /// Sets the phase of a connection, and what is known by it.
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

    /// The connections that are not read.
    pub(super) fn paused(&self) -> Vec<ConnId> {
        self.paused.iter().copied().collect()
    }

    pub(super) fn set_paused(&mut self, conn: ConnId) {
        self.paused.insert(conn);
    }

    pub(super) fn set_resumed(&mut self, conn: ConnId) {
        self.paused.remove(&conn);
    }

    /// When the first silent connection is to be closed.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.silent.first().map(|(until, _)| *until)
    }

    /// A connection that was silent for too long.
    pub(super) fn pop_silent(&mut self, now: Instant) -> Option<ConnId> {
        let (until, conn) = *self.silent.first()?;
        if until > now {
            return None;
        }
        self.silent.pop_first();
        Some(conn)
    }

    /// Forgets what a connection is known by in a phase.
    fn forget(&mut self, conn: ConnId, phase: Phase) {
        match phase {
            Phase::Handshake { until } => {
                self.silent.remove(&(until, conn));
            }
            Phase::Open { session } if self.by_session.get(&session) == Some(&conn) => {
                self.by_session.remove(&session);
            }
            Phase::Opening(_) | Phase::Open { .. } => {}
        }
    }
}
