//! The words of the network: machines, ports, sides, and news for machines.

use super::Law;
use crate::clock::Micros;
use serde::{Deserialize, Serialize};

/// One connection, ever.
pub type ConnNumber = usize;

/// The purpose of a connection, which is also the dialled port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Port {
    /// Election port of a server.
    Election,
    /// Quorum port of a server.
    Quorum,
    /// Client port of a server.
    Client,
}

impl Port {
    /// Every port.
    pub const ALL: [Port; 3] = [Port::Election, Port::Quorum, Port::Client];
}

/// Which end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Side {
    /// The one that dialled.
    Dialler,
    /// The one that was dialled.
    Accepter,
}

impl Side {
    pub fn other(self) -> Side {
        match self {
            Side::Dialler => Side::Accepter,
            Side::Accepter => Side::Dialler,
        }
    }

    pub fn index(self) -> usize {
        match self {
            Side::Dialler => 0,
            Side::Accepter => 1,
        }
    }
}

/// Identifies a connection even when others are left out of a run: the `nth` from `from` to that port of `to`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnKey {
    /// The node that dialled.
    pub from: Node,
    /// The node that was dialled.
    pub to: Node,
    /// The dialled port.
    pub port: Port,
    /// The number of earlier connections with the same ends.
    pub nth: u32,
}

/// The index of a machine on the network.
pub type Node = usize;

/// Where a dial ends up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// At whichever port the machine has for the purpose.
    Machine,
    /// At this port number.
    Number(u16),
    /// Nowhere: the packets are dropped.
    Dropped,
    /// The name does not resolve.
    Unresolved,
}

/// What the network wants to be called for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NetEvent {
    /// A dial arrives.
    Syn {
        /// The connection.
        conn: ConnNumber,
        /// How often it was tried before.
        attempt: u32,
    },
    /// The answer to a dial arrives.
    SynAck {
        /// The connection.
        conn: ConnNumber,
        /// Whether it was taken.
        taken: bool,
    },
    /// Bytes of `side` arrive at the other end.
    Arrive {
        /// The connection.
        conn: ConnNumber,
        /// Who sent.
        side: Side,
    },
}

/// News from the network for a machine. `process` names the start of the machine that the news concerns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Told {
    /// The machine.
    pub node: Node,
    /// Its start.
    pub process: u64,
    /// The connection.
    pub conn: ConnNumber,
    /// Its end of it.
    pub side: Side,
    /// What.
    pub what: What,
}

/// What the network tells a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum What {
    /// A dial has come in.
    Accepted(Port),
    /// An own dial has come through.
    Connected,
    /// Bytes have come.
    Bytes(Vec<u8>),
    /// The socket has taken this many of the bytes it was given.
    Sent(usize),
    /// The connection is gone.
    Closed,
}

/// Whether and how a machine answers its network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Presence {
    /// A process listens.
    Up {
        /// Its start.
        process: u64,
    },
    /// The machine runs, the process does not: dials are refused.
    ProcessDown,
    /// Nothing answers.
    PowerOff,
}

/// How fast and how odd the network of a seed is; times in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetKnobs {
    /// Shortest time a byte takes.
    pub latency_min: Micros,
    /// Longest time, without faults.
    pub latency_max: Micros,
    /// How often, in a million, a stream is handed over in small pieces.
    pub rechunk: u32,
    /// How often, in a million, a packet is late by up to `late_max`.
    pub late: u32,
    /// Most a late packet is late by.
    pub late_max: Micros,
    /// Bytes a socket takes before they arrive.
    pub socket_bytes: usize,
    /// How often, in a million, a close throws away what was not delivered yet.
    pub abrupt: u32,
    /// How latency is spread.
    pub law: Law,
    /// Whether paths have latency laws of their own.
    pub is_mixed: bool,
    /// Connections that a port accepts before the process does.
    pub backlog: u32,
}

impl NetKnobs {
    /// How latency is spread on the way from one machine to another.
    pub(super) fn law(&self, from: Node, to: Node) -> Law {
        if self.is_mixed {
            Law::ALL[(from * 5 + to * 3) % Law::ALL.len()]
        } else {
            self.law
        }
    }
}

impl Default for NetKnobs {
    /// The same latency for all bytes, without oddities.
    fn default() -> Self {
        NetKnobs {
            latency_min: 200,
            latency_max: 200,
            rechunk: 0,
            late: 0,
            late_max: 0,
            socket_bytes: 262_144,
            abrupt: 0,
            law: Law::Uniform,
            is_mixed: false,
            backlog: 128,
        }
    }
}
