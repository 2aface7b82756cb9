//! The addresses and config files of a run.

use serde::{Deserialize, Serialize};

/// How the servers of a run are deployed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Deployment {
    pub layout: Layout,
    /// Whether servers can rewrite their config files.
    pub is_writable: bool,
}

/// The addresses in the config files, and what happens to them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Layout {
    /// One IP address for each server.
    #[default]
    Plain,
    /// Host names, one of which stops resolving.
    Names,
    /// The same, and servers cannot be dialled at the source addresses of their connections.
    Nat,
    /// Two addresses for each server, and the first network is down.
    TwoNetworks,
    /// A firewall closes the quorum ports to observers.
    Firewall,
    /// Each server has `0.0.0.0` in its own line.
    Wildcards,
    /// Reconfigurations give the first server other ports.
    MovingPorts,
    /// All volumes are copied and started at other addresses.
    Copy,
    /// One volume is started at another address, and the other servers' files are corrected later.
    Move,
    /// As `Plain`, but the first server begins alone, with only its own line, and the others join.
    Grown,
}
