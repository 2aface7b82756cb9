//! The network's types: ports, connections, events and settings.

use super::LatencyModel;
use crate::clock::Micros;
use serde::{Deserialize, Serialize};

/// A connection. Numbers are never reused.
pub type ConnNumber = usize;

/// The purpose of a connection, which is also the dialled port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Port {
    /// A server's election port.
    Election,
    /// A server's quorum port.
    Quorum,
    /// A server's client port.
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
    /// The end that dialled.
    Dialler,
    /// The end that was dialled.
    Accepter,
}

impl Side {
    /// The opposite end.
    pub fn other(self) -> Side {
        match self {
            Side::Dialler => Side::Accepter,
            Side::Accepter => Side::Dialler,
        }
    }

    /// 0 for the dialler, and 1 for the accepter.
    pub fn index(self) -> usize {
        match self {
            Side::Dialler => 0,
            Side::Accepter => 1,
        }
    }
}

/// Identifies a connection even when others are left out of a run: the `nth` from `from` to that
/// port of `to`.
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

/// An event that the network has scheduled for itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NetEvent {
    /// A dial arrives.
    Syn {
        /// The connection.
        conn: ConnNumber,
        /// The number of earlier attempts.
        attempt: u32,
    },
    /// The answer to a dial arrives.
    SynAck {
        /// The connection.
        conn: ConnNumber,
        /// Whether the connection was accepted.
        is_accepted: bool,
    },
    /// Bytes of `side` arrive at the other end.
    Arrive {
        /// The connection.
        conn: ConnNumber,
        /// The sender.
        side: Side,
    },
}

/// Something that happened on a process's socket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SocketEvent {
    /// The machine.
    pub node: Node,
    /// Which of the machine's processes, counted by starts.
    pub process: u64,
    /// The connection.
    pub conn: ConnNumber,
    /// The machine's end of the connection.
    pub side: Side,
    /// What happened.
    pub io: SocketIo,
}

/// What happened on a socket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SocketIo {
    /// A connection came in.
    Accepted(Port),
    /// A dial succeeded.
    Connected,
    /// Bytes arrived.
    Bytes(Vec<u8>),
    /// The socket accepted this many bytes for sending.
    Sent(usize),
    /// The connection is gone.
    Closed,
}

/// How a machine responds to the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MachineState {
    /// A process listens.
    Up {
        /// Which of the machine's processes, counted by starts.
        process: u64,
    },
    /// The machine is up without a process, so dials are refused.
    ProcessDown,
    /// Nothing answers.
    PowerOff,
}

/// The latency and the fault rates of a network. Times are in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetKnobs {
    /// The lowest latency.
    pub latency_min: Micros,
    /// The highest latency without faults.
    pub latency_max: Micros,
    /// Short reads, per million.
    pub rechunk: u32,
    /// Latency spikes, per million.
    pub late: u32,
    /// The largest latency spike.
    pub late_max: Micros,
    /// The size of a socket's send buffer.
    pub socket_bytes: usize,
    /// Closes that discard undelivered bytes, per million.
    pub abrupt: u32,
    /// The latency distribution.
    #[serde(rename = "law")]
    pub latency_model: LatencyModel,
    /// Whether each path has its own distribution.
    pub is_mixed: bool,
    /// The size of a port's accept backlog.
    pub backlog: u32,
    /// Whether a healed path carries nothing until TCP's next retransmission.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub backs_off: bool,
}

impl NetKnobs {
    /// The latency distribution from one machine to another.
    pub(super) fn latency_model(&self, from: Node, to: Node) -> LatencyModel {
        if self.is_mixed {
            LatencyModel::ALL[(from * 5 + to * 3) % LatencyModel::ALL.len()]
        } else {
            self.latency_model
        }
    }
}

impl Default for NetKnobs {
    /// Constant latency, and no faults.
    fn default() -> Self {
        NetKnobs {
            latency_min: 200,
            latency_max: 200,
            rechunk: 0,
            late: 0,
            late_max: 0,
            socket_bytes: 262_144,
            abrupt: 0,
            latency_model: LatencyModel::Uniform,
            is_mixed: false,
            backlog: 128,
            backs_off: false,
        }
    }
}
