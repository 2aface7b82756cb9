//! Chooses a run's network layout, such as NAT or a firewall, and whether servers may rewrite their
//! config files.

use super::substream::Substream;
use crate::settings::deployment::Layout;
use crate::settings::security::PeerAuth;
use crate::settings::{MemberLists, Settings};

impl Settings {
    pub(super) fn begin_with_one_server(&mut self) {
        self.deployment.layout = Layout::Grown;
        self.reconfigures = true;
    }

    /// Behind a firewall no server changes its role, because the firewall's rules would have to
    /// change with it.
    pub(super) fn add_deployment(&mut self, seed: u64) {
        use Layout::{Copy, Firewall, Move, MovingPorts, Names, Nat, TwoNetworks, Wildcards};
        let rng = &mut Substream::Deployment.rng(seed);
        self.deployment.is_writable = rng.percent(60);
        if self.servers < 2 || self.faults.is_empty() {
            return;
        }
        if !rng.percent(25) {
            if self.reconfigures && rng.percent(25) {
                self.begin_with_one_server();
            }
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
        self.observer_masters = self.observer_masters || self.deployment.layout == Firewall;
        self.member_lists = MemberLists::Ignored;
        if self.peer_auth == PeerAuth::Ticket {
            // Kerberos tickets are valid only for the servers' original addresses.
            self.peer_auth = PeerAuth::Password;
        }
    }
}
