//! The names, IP addresses and ports of servers.
//!
//! Server `n` at site `s` has the addresses `10.s.0.n` and `10.s.1.n`, and the name `zkn.sites`. All servers begin at
//! site 0. A server that moves goes to another site, and leaves its old addresses to nobody.

use super::{Net, Node, Port};
use replica::{ListenAddress, PortRole};
use std::net::{IpAddr, Ipv4Addr};

/// What a host name or an IP address stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Location {
    pub(crate) server: Node,
    pub(crate) site: u8,
    pub(crate) network: u8,
}

impl Location {
    pub(crate) fn ip(self) -> IpAddr {
        let host = u8::try_from(self.server + 1).expect("few machines");
        Ipv4Addr::new(10, self.site, self.network, host).into()
    }

    pub(crate) fn name(self) -> String {
        format!("zk{}.site{}", self.server + 1, self.site)
    }

    /// `None` for a host that no server ever had.
    pub(crate) fn of(host: &str) -> Option<Location> {
        let (number, site, network) = match host.parse::<Ipv4Addr>().map(|ip| ip.octets()) {
            Ok([10, site, network, number]) => (number, site, network),
            Ok(_) => return None,
            Err(_) => {
                let (number, site) = host.strip_prefix("zk")?.split_once(".site")?;
                (number.parse().ok()?, site.parse().ok()?, 0)
            }
        };
        let server = usize::from(number).checked_sub(1)?;
        Some(Location {
            server,
            site,
            network,
        })
    }
}

/// Where a dial ends up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// At whichever port the machine has for the purpose.
    Machine,
    /// At this port number.
    Number(u16),
    /// Nowhere: the packets are dropped.
    Dropped,
    /// The name does not resolve.
    Unresolved,
}

/// The network interface of one machine.
#[derive(Clone, Debug, Default)]
pub(super) struct Interface {
    site: u8,
    listening: Vec<ListenAddress>,
}

impl Interface {
    /// Whether a dial for this purpose finds a listener.
    pub(super) fn accepts(&self, target: Target, port: Port) -> bool {
        let Target::Number(number) = target else {
            return true;
        };
        let roles: &[PortRole] = match port {
            Port::Election => &[PortRole::Election],
            Port::Quorum => &[PortRole::Quorum, PortRole::Observer],
            Port::Client => &[PortRole::Client],
        };
        let is_it =
            |open: &ListenAddress| open.address.port() == number && roles.contains(&open.role);
        self.listening.iter().any(is_it)
    }
}

impl Net {
    /// Where a machine is now.
    pub(crate) fn location(&self, node: Node) -> Location {
        let site = self.interfaces[node].site;
        Location {
            server: node,
            site,
            network: 0,
        }
    }

    /// Gives a stopped server the addresses of its next site.
    pub(crate) fn relocate(&mut self, server: Node) {
        self.interfaces[server].site += 1;
    }

    /// A server listens on exactly these ports from now on.
    pub(crate) fn listen(&mut self, server: Node, ports: Vec<ListenAddress>) {
        self.interfaces[server].listening = ports;
    }

    /// Whether a server listens on this port number.
    pub(crate) fn listens(&self, server: Node, number: u16, port: Port) -> bool {
        self.interfaces[server].accepts(Target::Number(number), port)
    }
}
