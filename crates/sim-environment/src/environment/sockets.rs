//! A process's connections, under the ids that the process gives them.

use super::{Environment, Event, Scheduled, Waiting};
use crate::network::{ConnNumber, Network, Port, Side, SocketEvent, SocketIo};
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A process's name for a socket. The process chooses it, and never reuses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SocketId {
    /// Between two servers.
    Peer(u64),
    /// Between a client and a server.
    Client(u64),
}

/// A connection that waits for [`Environment::accept`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Incoming {
    conn: ConnNumber,
    /// The machine that dialled.
    pub from: usize,
    /// The dialled port.
    pub port: Port,
}

/// The open sockets of one process.
#[derive(Default)]
pub(super) struct Sockets {
    ends: BTreeMap<SocketId, (ConnNumber, Side)>,
    ids: BTreeMap<ConnNumber, SocketId>,
}

impl Sockets {
    fn insert(&mut self, id: SocketId, conn: ConnNumber, side: Side) {
        self.ends.insert(id, (conn, side));
        self.ids.insert(conn, id);
    }

    fn remove(&mut self, id: SocketId) -> Option<(ConnNumber, Side)> {
        let (conn, side) = self.ends.remove(&id)?;
        self.ids.remove(&conn);
        Some((conn, side))
    }

    pub(super) fn conns(&self) -> Vec<ConnNumber> {
        self.ids.keys().copied().collect()
    }

    /// The event as the process sees it; `None` if the socket is gone.
    pub(super) fn translate(&mut self, event: SocketEvent, network: &mut Network) -> Option<Event> {
        let conn = event.conn;
        let id = self.ids.get(&conn).copied();
        Some(match event.io {
            SocketIo::Accepted(port) => {
                network.accepted(event.node, port);
                let (from, _, _) = network.ends(conn)?;
                Event::Accepted(Incoming { conn, from, port })
            }
            SocketIo::Connected => Event::Connected(id?),
            SocketIo::Bytes(bytes) => Event::Bytes(id?, bytes),
            SocketIo::Sent(bytes) => Event::Sent(id?, bytes),
            SocketIo::Closed => {
                self.remove(id?);
                Event::Closed(id?)
            }
        })
    }
}

impl Environment {
    /// Connects to a port of another machine. [`Event::Connected`] or [`Event::Closed`] follows.
    pub fn dial(&mut self, machine: usize, id: SocketId, to: usize, port: Port) {
        if let Some(process) = &mut self.machines[machine].process {
            let conn = self.network.dial(machine, to, port);
            process.sockets.insert(id, conn, Side::Dialler);
        }
    }

    /// Gives an incoming connection its id.
    pub fn accept(&mut self, machine: usize, incoming: Incoming, id: SocketId) {
        if let Some(process) = self.process(machine) {
            process.sockets.insert(id, incoming.conn, Side::Accepter);
        }
    }

    /// Sends bytes, unless the socket is closed.
    pub fn send(&mut self, machine: usize, id: SocketId, bytes: Vec<u8>) {
        if let Some((conn, side)) = self.end(machine, id) {
            self.network.send(conn, side, bytes);
        }
    }

    /// Pauses or resumes reading from a socket.
    pub fn set_reading(&mut self, machine: usize, id: SocketId, is_reading: bool) {
        if let Some((conn, side)) = self.end(machine, id) {
            self.network.set_reading(conn, side, is_reading);
        }
    }

    /// Closes a socket. No more events follow for it.
    pub fn close(&mut self, machine: usize, id: SocketId) {
        if let Some(process) = self.process(machine)
            && let Some((conn, side)) = process.sockets.remove(id)
        {
            self.network.close(conn, side);
        }
    }

    /// The network, for tracing.
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// The connection of an open socket, and the machine's side of it.
    pub fn end(&mut self, machine: usize, id: SocketId) -> Option<(ConnNumber, Side)> {
        self.process(machine)?.sockets.ends.get(&id).copied()
    }

    /// Schedules the network's own events, and hands its socket events to the processes.
    pub(super) fn flush_network(&mut self) {
        for (at, name, event) in self.network.due.drain(..) {
            self.queue.at(at, Scheduled::Network(name, event));
        }
        while let Some(event) = self.network.socket_events.pop_front() {
            if let SocketIo::Bytes(bytes) = &event.io {
                self.trace_hash = xxh3_64_with_seed(bytes, self.trace_hash ^ self.now());
            }
            let is_wanted = event.side == Side::Accepter || !matches!(event.io, SocketIo::Sent(_));
            if is_wanted && event.process == self.machines[event.node].starts {
                self.deliver(event.node, Waiting::Socket(event));
            }
        }
    }
}
