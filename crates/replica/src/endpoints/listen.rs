//! Which ports a server listens on, during and after a reconfiguration.

use super::client_ports::ClientPorts;
use super::dialable;
use crate::addresses::{ListenAddress, PortRole};
use alloc::vec::Vec;
use core::net::SocketAddr;
use zk_types::{Member, mutant};

/// The listeners of one server.
#[derive(Clone)]
pub(super) struct Listeners {
    /// The configured listeners, then those that are only open during a reconfiguration.
    open: Vec<ListenAddress>,
    configured: usize,
    clients: ClientPorts,
    /// The last line that [`Listeners::need_restart`] has seen.
    checked: Option<Member>,
}

impl Listeners {
    /// `own` is the server's line in the config file.
    pub(super) fn new(configured: Vec<ListenAddress>, own: Option<&Member>) -> Listeners {
        Listeners {
            configured: configured.len(),
            open: configured,
            clients: ClientPorts::new(own),
            checked: own.cloned(),
        }
    }

    /// The server serves under a list in which `own` is its line.
    pub(super) fn on_serving(&mut self, own: Option<&Member>) {
        self.clients.may_open |= own.is_some_and(|own| own.client.is_none());
    }

    /// Returns all listeners if they change. `settled` is this server's entry in the committed
    /// list. `dialled` has its entry in every list that a peer may be using: peers dial a proposed
    /// port at once, and need an answer there if the leader fails before the commit.
    ///
    /// Quorum and election ports keep their IP addresses, because the host that peers dial may not
    /// be a local address.
    pub(super) fn follow(
        &mut self,
        settled: Option<&Member>,
        dialled: &[Member],
    ) -> Option<Vec<ListenAddress>> {
        let mut wanted = self.open[..self.configured].to_vec();
        if let Some(own) = settled {
            self.clients.follow(&mut wanted, own);
        }
        self.configured = wanted.len();
        let configured = wanted.clone();
        let moves = |own: &Member| {
            mutant!("peer-ports-never-move", return Vec::new());
            peer_ports(&configured, own)
        };
        for (index, port) in settled.into_iter().flat_map(moves) {
            let moved = wanted[index].with_port(port);
            // A server on all addresses may be in a container that publishes its ports under the
            // members' numbers.
            let may_be_mapped = moved.address.ip().is_unspecified();
            let is_open = |other: &ListenAddress| {
                other.address == moved.address
                    && other.accepts_learners() == moved.accepts_learners()
            };
            if !may_be_mapped && !wanted.iter().any(is_open) {
                wanted[index] = moved;
            }
        }
        for (index, port) in dialled.iter().flat_map(moves) {
            let extra = wanted[index].with_port(port);
            if !wanted
                .iter()
                .any(|other| overlap(other.address, extra.address))
            {
                wanted.push(extra);
            }
        }
        (wanted != self.open).then(|| {
            self.open.clone_from(&wanted);
            wanted
        })
    }

    /// The ports that [`Listeners::follow`] could not match to the committed line `own`. Each new
    /// line is reported once.
    pub(super) fn need_restart(&mut self, own: &Member) -> Vec<PortRole> {
        let before = self.checked.replace(own.clone());
        if self.open.is_empty() || before.as_ref() == Some(own) {
            return Vec::new();
        }
        let open = &self.open[..self.configured];
        let mut roles = self.clients.outdated(open, own);
        for (index, port) in peer_ports(open, own) {
            if open[index].address.port() != port && !roles.contains(&open[index].role) {
                roles.push(open[index].role);
            }
        }
        roles
    }
}

/// The port that a member's entry gives to each quorum and election listener, by the listener's
/// index. The nth listener of a kind belongs to the nth address in sorted order.
fn peer_ports(listeners: &[ListenAddress], own: &Member) -> Vec<(usize, u16)> {
    let mut addresses = dialable(own).unwrap_or_default().to_vec();
    addresses.sort_unstable();
    let indices = |role| (0..listeners.len()).filter(move |index| listeners[*index].role == role);
    let quorum = indices(PortRole::Quorum).zip(addresses.iter().map(|address| address.quorum_port));
    let election =
        indices(PortRole::Election).zip(addresses.iter().map(|address| address.election_port));
    quorum.chain(election).collect()
}

fn overlap(one: SocketAddr, other: SocketAddr) -> bool {
    let is_any = one.ip().is_unspecified() || other.ip().is_unspecified();
    one.port() == other.port() && (is_any || one.ip() == other.ip())
}
