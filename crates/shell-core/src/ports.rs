//! Listening ports. A port is bound before recovery, so that a conflict is reported at once. It
//! starts to listen only after recovery, so that clients do not wait for a server that cannot
//! answer yet.

use crate::io::Listener;
use replica::{ListenAddress, PeerPort, PortRole};
use socket2::{Domain, Protocol, Socket, Type};
use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::time::Duration;

/// A port that belongs to this process and does not listen yet.
#[derive(Debug)]
pub struct BoundPort {
    socket: Socket,
    which: Listener,
    address: SocketAddr,
}

/// A port that a server needs. Another process may still have it when the server starts.
#[derive(Debug)]
pub struct Port {
    which: Listener,
    role: PortRole,
    address: SocketAddr,
    bound: Option<BoundPort>,
    accepts: Accepts,
}

impl Port {
    /// Binds the address, or leaves that to [`Port::listen`] while another process has it.
    ///
    /// # Errors
    /// If the address is forbidden or not local.
    pub(crate) fn bind_if_free(which: Listener, address: SocketAddr) -> Result<Port, BindError> {
        let bound = match BoundPort::bind(which, address) {
            Err(error) if error.is_in_use() => None,
            bound => Some(bound?),
        };
        Ok(Port {
            bound,
            ..Port::unbound(which, address)
        })
    }

    /// A port that [`Port::listen`] will bind.
    pub(crate) fn unbound(which: Listener, address: SocketAddr) -> Port {
        Port {
            which,
            role: role_of(which),
            address,
            bound: None,
            accepts: Accepts::Plain,
        }
    }

    /// Sets whether the port accepts TLS, plain text or both.
    #[must_use]
    pub(crate) fn accepting(self, accepts: Accepts) -> Port {
        let is_secure = self.role == PortRole::Client && accepts == Accepts::Tls;
        let role = if is_secure {
            PortRole::SecureClient
        } else {
            self.role
        };
        Port {
            role,
            accepts,
            ..self
        }
    }

    /// Marks the port as the `observerMasterPort`.
    #[must_use]
    pub(crate) fn for_observers(self) -> Port {
        Port {
            role: PortRole::Observer,
            ..self
        }
    }

    pub(crate) fn listen_address(&self) -> ListenAddress {
        ListenAddress::new(self.role, self.address)
    }

    /// A port for the same purpose at this address, which [`Port::listen`] will bind.
    #[must_use]
    pub(crate) fn moved(&self, address: SocketAddr) -> Port {
        Port {
            address,
            bound: None,
            ..*self
        }
    }

    /// Whether the port accepts plain text, TLS or both.
    pub fn accepts(&self) -> Accepts {
        self.accepts
    }

    /// What the port is for.
    pub fn which(&self) -> Listener {
        self.which
    }

    /// Starts to listen, with a queue of `backlog` connections.
    ///
    /// # Errors
    /// While another process has the port. The call may be repeated.
    pub fn listen(&mut self, backlog: i32) -> Result<TcpListener, BindError> {
        let bound = self.bound.take();
        let bound = bound.map_or_else(|| BoundPort::bind(self.which, self.address), Ok)?;
        bound.listen(backlog)
    }
}

impl From<BoundPort> for Port {
    fn from(bound: BoundPort) -> Port {
        let port = Port::unbound(bound.which, bound.address);
        Port {
            bound: Some(bound),
            ..port
        }
    }
}

fn role_of(which: Listener) -> PortRole {
    match which {
        Listener::Client => PortRole::Client,
        Listener::Peer(PeerPort::Quorum) => PortRole::Quorum,
        Listener::Peer(PeerPort::Election) => PortRole::Election,
    }
}

/// Whether a port expects TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Accepts {
    /// Plain text.
    #[default]
    Plain,
    /// TLS.
    Tls,
    /// Either, depending on a connection's first byte (`portUnification`).
    Both,
}

impl fmt::Display for Accepts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Accepts::Plain => "plain text",
            Accepts::Tls => "TLS",
            Accepts::Both => "TLS and plain text",
        })
    }
}

/// Why a port could not be bound.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {which} {address}: {}", explain(source, *which, *address))]
pub struct BindError {
    /// What the port is for.
    pub which: Listener,
    /// The address.
    pub address: SocketAddr,
    /// The system's error.
    pub source: io::Error,
}

impl BindError {
    /// Whether another process has the port now.
    pub fn is_in_use(&self) -> bool {
        in_use(&self.source)
    }
}

impl BoundPort {
    /// Binds `address`; port 0 picks a free one. The IPv6 wildcard includes IPv4, and falls back to
    /// the IPv4 wildcard where there is no IPv6.
    ///
    /// # Errors
    /// If the port is in use or forbidden, or the address is not local.
    pub fn bind(which: Listener, address: SocketAddr) -> Result<BoundPort, BindError> {
        let fail = |source| BindError {
            which,
            address,
            source,
        };
        let socket = match bind(address) {
            Err(error) if address.ip() == IpAddr::V6(Ipv6Addr::UNSPECIFIED) && !in_use(&error) => {
                bind(SocketAddr::new(
                    IpAddr::V4(Ipv4Addr::UNSPECIFIED),
                    address.port(),
                ))
            }
            other => other,
        };
        let socket = socket.map_err(fail)?;
        let bound = socket.local_addr().map_err(fail)?;
        let address = bound
            .as_socket()
            .expect("an internet socket has an internet address");
        Ok(BoundPort {
            socket,
            which,
            address,
        })
    }

    /// The wildcard address with `port`.
    pub fn wildcard(port: u16) -> SocketAddr {
        SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), port)
    }

    /// The bound address, with the real port.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Starts to listen, with a queue of `backlog` connections.
    ///
    /// # Errors
    /// If another process started to listen on the port after it was bound.
    pub fn listen(self, backlog: i32) -> Result<TcpListener, BindError> {
        let BoundPort {
            socket,
            which,
            address,
        } = self;
        match socket.listen(backlog) {
            Ok(()) => Ok(socket.into()),
            Err(source) => Err(BindError {
                which,
                address,
                source,
            }),
        }
    }
}

/// The time between two attempts to open a port.
pub const PORT_AGAIN: Duration = Duration::from_secs(1);

fn bind(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(
        Domain::for_address(address),
        Type::STREAM,
        Some(Protocol::TCP),
    )?;
    if address.is_ipv6() {
        socket.set_only_v6(address.ip() != IpAddr::V6(Ipv6Addr::UNSPECIFIED))?;
    }
    // A restart must not wait for connections of the last run to time out.
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

fn in_use(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::AddrInUse
}

fn explain(error: &io::Error, which: Listener, address: SocketAddr) -> String {
    let (ip, port) = (address.ip(), address.port());
    if in_use(error) && matches!(which, Listener::Peer(_)) {
        format!(
            "port {port} is in use by another process, or this server's settings name it twice; check that \
             `myid` has this server's number, and then free the port, or configure another one"
        )
    } else if in_use(error) {
        format!(
            "port {port} is in use by another process, or this server's settings name it twice; free it, \
             or configure another port"
        )
    } else if error.kind() == io::ErrorKind::PermissionDenied {
        format!("port {port} needs rights this user does not have; use one above 1023")
    } else if error.kind() == io::ErrorKind::AddrNotAvailable {
        let remedy = match which {
            Listener::Client => "configure one that is, or none for all",
            Listener::Peer(_) => {
                "check that `myid` has this server's number; if it has, correct its `server.N` line or what that \
                 name resolves to, or set quorumListenOnAllIPs=true if the other servers reach it there all the same"
            }
        };
        format!("{ip} is not an address of this machine; {remedy}")
    } else {
        wal_fs::with_descriptor_advice(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binding_a_port_in_use_fails_with_a_clear_message() {
        let first =
            BoundPort::bind(Listener::Client, SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
        let address = first.address();
        let _listening = first.listen(1).unwrap();
        let refused = BoundPort::bind(Listener::Client, address).unwrap_err();
        let message = refused.to_string();
        assert!(message.contains("in use by another process"), "{message}");
    }

    #[test]
    fn the_advice_for_a_non_local_address_depends_on_the_kind_of_port() {
        let message = |which| {
            let address = SocketAddr::from(([192, 0, 2, 1], 3888));
            let source = io::ErrorKind::AddrNotAvailable.into();
            let error = BindError {
                which,
                address,
                source,
            };
            error.to_string()
        };
        assert!(message(Listener::Client).contains("none for all"));
        let election = message(Listener::Peer(PeerPort::Election));
        let (first, rest) = election.split_once("`server.N`").unwrap();
        assert!(first.contains("`myid`"), "{election}");
        assert!(rest.contains("quorumListenOnAllIPs"), "{election}");
    }

    #[test]
    fn port_zero_becomes_a_real_one() {
        let port = BoundPort::bind(Listener::Client, BoundPort::wildcard(0)).unwrap();
        assert_ne!(port.address().port(), 0);
    }
}
