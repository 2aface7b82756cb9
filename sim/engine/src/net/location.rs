//! The host names and IP addresses of servers.
//!
//! Server `n` at site `s` has the addresses `10.<s>.0.<n>` and `10.<s>.1.<n>`, and the name
//! `zk<n>.site<s>`. All servers begin at site 0. A server that moves goes to the next site, and its
//! old addresses are never reused.

use sim_environment::Node;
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

/// Where an ensemble's addresses differ from its config files.
#[derive(Clone, Default)]
pub(crate) struct AddressChanges {
    /// The server whose name does not resolve.
    pub(crate) lost_name: Option<usize>,
    /// The server that has moved, while the others' files still have its old address.
    pub(crate) moved: Option<usize>,
    /// Whether that server still has the disk from its old address.
    pub(crate) is_copy: bool,
    /// Whether it has served at its new address before the log had a member list.
    pub(crate) has_served_unlisted: bool,
}
