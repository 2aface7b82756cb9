//! Names for machines and connections. They stay the same when other machines are removed to
//! minimize a failing run.

use core::fmt;
use serde::{Deserialize, Serialize};
use sim_environment::Port;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Machine {
    /// A server, from 0.
    Server(usize),
    /// A client, from 0.
    Client(usize),
    /// The source of malformed traffic.
    Hostile,
    /// The machine of misbehaving clients and probes.
    #[serde(rename = "Rude")]
    Misbehaving,
    /// A server of the Apache ensemble in a migration, from 0.
    Apache(usize),
    /// Where the operator runs commands.
    Operator,
}

impl Machine {
    pub fn server(self) -> Option<usize> {
        match self {
            Machine::Server(server) => Some(server),
            Machine::Client(_)
            | Machine::Hostile
            | Machine::Misbehaving
            | Machine::Apache(_)
            | Machine::Operator => None,
        }
    }

    /// A unique number for the machine, which fits in twelve bits.
    pub fn code(self) -> u64 {
        let number = |index: usize| u64::try_from(index).expect("few machines");
        match self {
            Machine::Server(index) => number(index),
            Machine::Client(index) => 0x100 + number(index),
            Machine::Hostile => 0xe00,
            Machine::Misbehaving => 0xe01,
            Machine::Operator => 0xe02,
            Machine::Apache(index) => 0x200 + number(index),
        }
    }
}

impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Machine::Server(index) => write!(f, "s{}", index + 1),
            Machine::Client(index) => write!(f, "c{}", index + 1),
            Machine::Hostile => f.write_str("hostile"),
            Machine::Misbehaving => f.write_str("misbehaving"),
            Machine::Operator => f.write_str("operator"),
            Machine::Apache(index) => write!(f, "apache{}", index + 1),
        }
    }
}

/// The `nth` connection, counted from 0, that `from` opened to this port of `to`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ConnName {
    pub from: Machine,
    pub to: Machine,
    pub port: Port,
    pub nth: u32,
}

impl fmt::Display for ConnName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let port = match self.port {
            Port::Election => "election",
            Port::Quorum => "quorum",
            Port::Client => "client",
        };
        write!(f, "{}->{}:{port}#{}", self.from, self.to, self.nth)
    }
}

/// Formats a server's index for reports: index 0 is `s1`.
pub fn server_name(server: usize) -> String {
    format!("s{}", server + 1)
}

/// Formats a client's index for reports: index 0 is `c1`.
pub fn client_name(client: usize) -> String {
    format!("c{}", client + 1)
}

/// Formats a zxid as `epoch.counter`.
pub fn zxid_name(zxid: u64) -> String {
    format!("{}.{}", zxid >> 32, zxid & 0xffff_ffff)
}
