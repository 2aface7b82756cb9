//! The addresses and config files of a run.

use super::{MemberLists, Settings};
use crate::draws::Stream;
use crate::settings::security::PeerAuth;
use serde::{Deserialize, Serialize};
use sim_core::internal::Rng;

/// Separates these draws from the other settings.
const KNOBS: u64 = 0xde9;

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
}

impl Settings {
    /// Draws the deployment. Behind a firewall no server changes its role, because the firewall's rules would have to
    /// change with it.
    pub fn add_deployment(&mut self, seed: u64) {
        use Layout::{Copy, Firewall, Move, MovingPorts, Names, Nat, TwoNetworks, Wildcards};
        let rng = &mut Rng::new(seed, Stream::Swarm, KNOBS);
        self.deployment.is_writable = rng.percent(60);
        if self.servers < 2 || self.faults.is_empty() || !rng.percent(25) {
            return;
        }
        let layout = rng.pick(&[
            Names,
            Nat,
            TwoNetworks,
            Firewall,
            Wildcards,
            MovingPorts,
            Copy,
            Copy,
            Move,
        ]);
        self.deployment.layout = if layout == Firewall && self.observers == 0 {
            Names
        } else {
            layout
        };
        if self.deployment.layout == Firewall {
            self.faults.retain(|(kind, _)| !kind.changes_roles());
        }
        self.reconfigures |= matches!(layout, Wildcards | MovingPorts)
            || (matches!(layout, Copy | Move) && rng.percent(70));
        self.masters = self.masters || self.deployment.layout == Firewall;
        self.member_lists = MemberLists::Ignored;
        if self.peer_proofs == PeerAuth::Ticket {
            // Tickets name the addresses of the first site.
            self.peer_proofs = PeerAuth::Password;
        }
    }
}
