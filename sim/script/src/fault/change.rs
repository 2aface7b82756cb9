//! Changes of addresses.

use crate::names::server_name;
use core::fmt;
use serde::{Deserialize, Serialize};

/// What an operator, or a name server, does to the addresses of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    /// A reconfiguration keeps the leader's list, which puts the leader's spelling of it into the log.
    Restate,
    /// A reconfiguration gives the first server these ports.
    Ports {
        /// The quorum port. The election port is 1,000 higher.
        quorum: u16,
    },
    /// All servers restart at new addresses, with corrected config files.
    Copy,
    /// One server restarts at a new address, with only its own config file corrected.
    Move {
        /// The server.
        server: usize,
    },
    /// The other servers restart with the moved server's line corrected.
    Correct,
    /// A server restarts, and its name no longer resolves at the others.
    LoseName {
        /// The server.
        server: usize,
    },
}

impl Change {
    /// The server that it names.
    pub fn server(self) -> Option<usize> {
        match self {
            Change::Move { server } | Change::LoseName { server } => Some(server),
            Change::Restate | Change::Ports { .. } | Change::Copy | Change::Correct => None,
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Change::Restate => f.write_str("a reconfiguration repeats the leader's member list"),
            Change::Ports { quorum } => write!(f, "a reconfiguration moves s1 to port {quorum}"),
            Change::Copy => f.write_str("copies of all volumes start at corrected addresses"),
            Change::Move { server } => write!(
                f,
                "a copy of {} starts at another address",
                server_name(server)
            ),
            Change::Correct => f.write_str("the other servers restart with the new address"),
            Change::LoseName { server } => write!(
                f,
                "{} restarts, and its name stops resolving",
                server_name(server)
            ),
        }
    }
}
