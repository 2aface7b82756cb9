//! How the client ports follow a server's own `server.N` line.

use crate::addresses::{ListenAddress, PortRole};
use alloc::string::ToString;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv6Addr, SocketAddr};
use zk_types::{ClientAddress, Member, is_wildcard_host};

/// The addresses in the server's line for which its client ports were opened. A port that comes
/// only from `clientPort` or `secureClientPort` has none.
#[derive(Clone)]
pub(super) struct ClientPorts {
    plain: Option<ClientAddress>,
    secure: Option<ClientAddress>,
    /// A line in force has had no plaintext port. Until then none is opened, because the operator
    /// may have removed it from the config file while the log still has it.
    pub(super) may_open: bool,
}

impl ClientPorts {
    /// `own` is the server's line in the config file.
    pub(super) fn new(own: Option<&Member>) -> ClientPorts {
        ClientPorts {
            plain: own.and_then(|own| own.client.clone()),
            secure: own.and_then(|own| own.secure_client.clone()),
            may_open: false,
        }
    }

    /// Opens, moves or closes the plaintext port for the committed line `own`.
    pub(super) fn follow(&mut self, listeners: &mut Vec<ListenAddress>, own: &Member) {
        let secure = find(listeners, PortRole::SecureClient);
        let Some(wanted) = plain_address(listeners, own) else {
            // A line without any client address leaves the ports to the config file.
            if own.client.is_some() || own.secure_client.is_some() {
                self.may_open = true;
                if self.plain.take().is_some() {
                    listeners.retain(|listener| listener.role != PortRole::Client);
                }
            }
            return;
        };
        // An unchanged host keeps its IP address, which may be narrower than the line says.
        let ip_for = |before: &Option<ClientAddress>, open: Option<SocketAddr>| {
            let is_same = before.as_ref().is_some_and(|it| it.host == wanted.host);
            let kept = open.filter(|_| is_same).map(|open| open.ip());
            kept.or_else(|| ip_of(&wanted.host))
        };
        match listeners.iter_mut().find(|it| it.role == PortRole::Client) {
            Some(open) if open.address.port() == wanted.port => {
                self.plain
                    .get_or_insert_with(|| as_open(wanted, open.address));
            }
            Some(open) => {
                open.address.set_port(wanted.port);
                // The next start resolves a new name. It also decides whether a port opens on all
                // addresses, which a line without a host may not mean.
                let is_wider =
                    |ip: &IpAddr| ip.is_unspecified() && !open.address.ip().is_unspecified();
                let ip = ip_for(&self.plain, Some(open.address));
                if let Some(ip) = ip.filter(|ip| !is_wider(ip)) {
                    open.address.set_ip(ip);
                    self.plain = Some(wanted.clone());
                }
                self.plain
                    .get_or_insert_with(|| as_open(wanted, open.address));
            }
            // The only client address of a line may be meant for TLS.
            None if self.may_open && own.secure_client.is_some() => {
                if let Some(ip) = ip_for(&self.secure, secure) {
                    let address = SocketAddr::new(ip, wanted.port);
                    listeners.push(ListenAddress::new(PortRole::Client, address));
                    self.plain = Some(wanted.clone());
                }
            }
            None => {}
        }
    }

    /// The client ports that match `own` only after a restart.
    pub(super) fn outdated(&self, listeners: &[ListenAddress], own: &Member) -> Vec<PortRole> {
        let differs = |role, before: &Option<ClientAddress>, wanted: &ClientAddress| {
            find(listeners, role).is_none_or(|open| {
                let before = before.clone().unwrap_or_else(|| as_open(wanted, open));
                let has_host = before.host == wanted.host || ip_of(&wanted.host) == Some(open.ip());
                open.port() != wanted.port || !has_host
            })
        };
        let plain = plain_address(listeners, own)
            .is_some_and(|wanted| differs(PortRole::Client, &self.plain, wanted));
        let secure = match &own.secure_client {
            Some(wanted) => differs(PortRole::SecureClient, &self.secure, wanted),
            None => self.secure.is_some() && plain_address(listeners, own).is_some(),
        };
        let plain = plain.then_some(PortRole::Client).into_iter();
        plain
            .chain(secure.then_some(PortRole::SecureClient))
            .collect()
    }
}

/// Stands for the earlier address of a port that no line has named. If the port is open on all
/// addresses, it does not have a host that `wanted` names.
fn as_open(wanted: &ClientAddress, open: SocketAddr) -> ClientAddress {
    let mut address = wanted.clone();
    if open.ip().is_unspecified() && !is_wildcard_host(&wanted.host) {
        address.host = open.ip().to_string();
    }
    address
}

fn find(listeners: &[ListenAddress], role: PortRole) -> Option<SocketAddr> {
    let listener = listeners.iter().find(|listener| listener.role == role);
    listener.map(|listener| listener.address)
}

/// The first client address of a line, unless it names the TLS port.
fn plain_address<'m>(listeners: &[ListenAddress], own: &'m Member) -> Option<&'m ClientAddress> {
    own.client.as_ref().filter(|client| {
        let is_port_of = |role| find(listeners, role).is_some_and(|it| it.port() == client.port);
        match &own.secure_client {
            Some(secure) => secure.port != client.port,
            None => is_port_of(PortRole::Client) || !is_port_of(PortRole::SecureClient),
        }
    })
}

fn ip_of(host: &str) -> Option<IpAddr> {
    let any = is_wildcard_host(host).then_some(Ipv6Addr::UNSPECIFIED.into());
    any.or_else(|| host.parse().ok())
}
