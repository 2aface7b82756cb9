//! Listening sockets. A port is bound before recovery, so that a port in use is reported at once,
//! and listens after recovery, so that no client waits for a server that recovers.

use crate::Listener;
use crate::encryption::Accepts;
use replica::{PeerPort, Replica};
use socket2::{Domain, Protocol, Socket, Type};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::time::Duration;
use zk_types::MemberAddress;

/// A port that belongs to this process and takes no connections yet.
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
    address: SocketAddr,
    bound: Option<BoundPort>,
    accepts: Accepts,
}

impl Port {
    /// Takes the address, or leaves that to [`Port::listen`] while another process has it.
    ///
    /// # Errors
    /// When the address is forbidden, or not of this machine.
    pub(crate) fn take_or_await(which: Listener, address: SocketAddr) -> Result<Port, BindError> {
        let bound = match BoundPort::bind(which, address) {
            Err(error) if error.is_in_use() => None,
            bound => Some(bound?),
        };
        Ok(Port {
            which,
            address,
            bound,
            accepts: Accepts::Plain,
        })
    }

    /// The same port, and what it takes.
    #[must_use]
    pub(crate) fn taking(self, accepts: Accepts) -> Port {
        Port { accepts, ..self }
    }

    /// Where it takes connections.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// The port for the same at another address, to be taken by [`Port::listen`].
    #[must_use]
    pub(crate) fn moved(&self, address: SocketAddr) -> Port {
        Port {
            which: self.which,
            address,
            bound: None,
            accepts: self.accepts,
        }
    }

    /// The same at another port of its address.
    fn at(&self, number: u16) -> Port {
        let mut address = self.address;
        address.set_port(number);
        self.moved(address)
    }

    /// Whether both are for the same at the same address.
    pub(crate) fn is_like(&self, other: &Port) -> bool {
        (self.which, self.address) == (other.which, other.address)
    }

    /// Whether the port takes plain text, TLS or both.
    pub fn accepts(&self) -> Accepts {
        self.accepts
    }

    /// What the port is for.
    pub fn which(&self) -> Listener {
        self.which
    }

    /// Begins to take connections, of which `backlog` may wait.
    ///
    /// # Errors
    /// While another process has the port. It may be tried again.
    pub fn listen(&mut self, backlog: i32) -> Result<TcpListener, BindError> {
        let bound = self.bound.take();
        let bound = bound.map_or_else(|| BoundPort::bind(self.which, self.address), Ok)?;
        bound.listen(backlog)
    }
}

impl From<BoundPort> for Port {
    fn from(bound: BoundPort) -> Port {
        Port {
            which: bound.which,
            address: bound.address,
            bound: Some(bound),
            accepts: Accepts::Plain,
        }
    }
}

/// The quorum port and the election port that the members name for this server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NamedPorts {
    /// By the members that are applied and in force.
    settled: Option<[u16; 2]>,
    /// By each list that another server may go by: it dials a proposed port at once, and needs an answer there if the
    /// leader fails before the commit.
    dialled: [Option<[u16; 2]>; 3],
}

impl NamedPorts {
    pub(crate) fn of(replica: &Replica) -> NamedPorts {
        let ports =
            |place: Option<&MemberAddress>| place.map(|at| [at.quorum_port, at.election_port]);
        let (settled, dialled) = replica.places_for_servers();
        NamedPorts {
            settled: ports(settled),
            dialled: dialled.map(ports),
        }
    }

    /// The ports of a server that has `lasting`: these in their order, then those for the time of a change. Only the
    /// numbers change: the host that others dial may be no address of this machine.
    pub(crate) fn wanted<'p>(&self, lasting: impl Iterator<Item = &'p Port>) -> Vec<Port> {
        let mut ports: Vec<Port> = lasting.map(|port| port.moved(port.address)).collect();
        // The port for observers comes after the quorum port.
        let own = [PeerPort::Quorum, PeerPort::Election].map(|kind| {
            ports
                .iter()
                .position(|port| port.which == Listener::Peer(kind))
        });
        let [Some(quorum), Some(election)] = own else {
            return ports;
        };
        let indexed = |numbers: [u16; 2]| [quorum, election].into_iter().zip(numbers);
        for (index, number) in self.settled.into_iter().flat_map(indexed) {
            let moved = ports[index].at(number);
            // A server on all addresses may be in a container that publishes its ports under the members' numbers.
            let may_be_mapped = moved.address.ip().is_unspecified();
            if !may_be_mapped && !ports.iter().any(|port| port.is_like(&moved)) {
                ports[index] = moved;
            }
        }
        for (index, number) in self.dialled.into_iter().flatten().flat_map(indexed) {
            if ports.iter().all(|port| port.address.port() != number) {
                ports.push(ports[index].at(number));
            }
        }
        ports
    }
}

/// Why a port could not be taken.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {which} {address}: {}", why(source, *which, *address))]
pub struct BindError {
    /// What the port is for.
    pub which: Listener,
    /// The address.
    pub address: SocketAddr,
    /// What the system said.
    pub source: io::Error,
}

impl BindError {
    /// Whether another process has the port now.
    pub fn is_in_use(&self) -> bool {
        in_use(&self.source)
    }
}

impl BoundPort {
    /// Takes `address`; port 0 is any free one. The IPv6 wildcard takes IPv4 too, and stands for
    /// the IPv4 wildcard where there is no IPv6.
    ///
    /// # Errors
    /// When the port is in use, forbidden, or the address is not of this machine.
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

    /// The address it has, with the real port.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Begins to take connections, of which `backlog` may wait.
    ///
    /// # Errors
    /// When another process began to listen on the port after it was bound.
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

/// How often a port is tried that another process has.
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

fn why(error: &io::Error, which: Listener, address: SocketAddr) -> String {
    let (ip, port) = (address.ip(), address.port());
    if in_use(error) {
        format!(
            "port {port} is in use by another process; stop that one, or configure another port"
        )
    } else if error.kind() == io::ErrorKind::PermissionDenied {
        format!("port {port} needs rights this user does not have; use one above 1023")
    } else if error.kind() == io::ErrorKind::AddrNotAvailable {
        let remedy = match which {
            Listener::Client => "configure one that is, or none for all",
            Listener::Peer(_) => {
                "if the other servers reach this one there all the same, set quorumListenOnAllIPs=true; otherwise \
                 correct the line `server.N` of this server, or what its name leads to"
            }
        };
        format!("{ip} is not an address of this machine; {remedy}")
    } else {
        error.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_in_use_is_known_at_once_and_said_so() {
        let first =
            BoundPort::bind(Listener::Client, SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
        let address = first.address();
        let _listening = first.listen(1).unwrap();
        let refused = BoundPort::bind(Listener::Client, address).unwrap_err();
        let sentence = refused.to_string();
        assert!(sentence.contains("in use by another process"), "{sentence}");
    }

    #[test]
    fn an_address_that_the_machine_lacks_has_another_remedy_for_each_kind_of_port() {
        let sentence = |which| {
            let address = SocketAddr::from(([192, 0, 2, 1], 3888));
            let source = io::ErrorKind::AddrNotAvailable.into();
            let error = BindError {
                which,
                address,
                source,
            };
            error.to_string()
        };
        assert!(sentence(Listener::Client).contains("none for all"));
        let election = sentence(Listener::Peer(PeerPort::Election));
        assert!(election.contains("quorumListenOnAllIPs"), "{election}");
    }

    #[test]
    fn ports_for_servers_follow_the_members_and_no_number_is_taken_twice() {
        let [quorum, election] = [PeerPort::Quorum, PeerPort::Election].map(Listener::Peer);
        let port = |(which, number)| Port {
            which,
            address: SocketAddr::from(([127, 0, 0, 1], number)),
            bound: None,
            accepts: Accepts::Plain,
        };
        let lasting = [
            (Listener::Client, 1),
            (quorum, 2),
            (election, 3),
            (quorum, 4),
        ]
        .map(port);
        let wanted = |lasting: &[Port], settled, proposed| -> Vec<u16> {
            let dialled = [settled, settled, proposed];
            let wanted = NamedPorts { settled, dialled }.wanted(lasting.iter());
            wanted.iter().map(|port| port.address.port()).collect()
        };
        assert_eq!(wanted(&lasting, None, None), [1, 2, 3, 4]);
        assert_eq!(wanted(&lasting, None, Some([5, 3])), [1, 2, 3, 4, 5]);
        assert_eq!(wanted(&lasting, Some([5, 6]), None), [1, 5, 6, 4]);
        assert_eq!(wanted(&lasting, Some([2, 3]), Some([3, 2])), [1, 2, 3, 4]);
        assert_eq!(wanted(&lasting, Some([3, 2]), None), [1, 3, 2, 4]);
        assert_eq!(wanted(&lasting, Some([4, 3]), None), [1, 2, 3, 4]);
        assert_eq!(wanted(&lasting[..1], Some([5, 6]), None), [1]);
        let mapped =
            lasting.map(|port| port.moved((Ipv4Addr::UNSPECIFIED, port.address.port()).into()));
        assert_eq!(wanted(&mapped, Some([5, 6]), None), [1, 2, 3, 4, 5, 6]);
    }

    #[test]
    fn port_zero_becomes_a_real_one() {
        let port = BoundPort::bind(Listener::Client, BoundPort::wildcard(0)).unwrap();
        assert_ne!(port.address().port(), 0);
    }
}
