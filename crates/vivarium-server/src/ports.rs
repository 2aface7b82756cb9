//! The ports of an ensemble: chosen by the system, or remembered in a file beside the data, because
//! a restarted ensemble must find its members again.

use crate::error::EnsembleError;
use replica::PeerPort;
use shell_std::{BindError, BoundPort, Listener, SpawnError};
use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::ops::Range;
use std::path::Path;
use std::time::Duration;
use tokio::net::TcpSocket;
use zk_types::{ServerId, ServerLine};

type QuorumAndElection = (u16, u16);

/// One server's ports. A client port of 0 picks a free one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ServerPorts {
    pub(crate) client: u16,
    pub(crate) quorum: u16,
    pub(crate) election: u16,
}

/// How to find out whether another program has a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PortCheck {
    Bind,
    /// For `vivarium dev`: see [`is_served`].
    ConnectFirst,
}

impl PortCheck {
    pub(crate) fn finds_a_program_on(self, port: u16) -> bool {
        self == PortCheck::ConnectFirst && is_served(port)
    }
}

/// Whether a program accepts connections on this port of 127.0.0.1. A bind cannot always tell: on
/// macOS it succeeds beside a listener on the wildcard address, and takes over its connections.
#[doc(hidden)]
pub fn is_served(port: u16) -> bool {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    port != 0 && TcpStream::connect_timeout(&address, Duration::from_millis(100)).is_ok()
}

#[derive(Debug)]
pub(crate) struct Ports {
    pub(crate) servers: Vec<ServerPorts>,
    /// Bound sockets that never listen. On Linux they reserve a port while its server is down, and
    /// still let the server bind it.
    _reserved: Vec<BoundPort>,
}

impl Ports {
    /// Free ports for `count` servers. With `first_client_port`, the client ports are consecutive
    /// from there.
    pub(crate) fn choose(
        count: u16,
        first_client_port: Option<u16>,
    ) -> Result<Ports, EnsembleError> {
        Ports::reserve_all(count, first_client_port, |_| (0, 0))
    }

    /// The ports saved in `directory`; without a saved list, new ports are chosen and saved. Ports
    /// in use by other programs are replaced.
    ///
    /// # Errors
    /// When `directory` belongs to an ensemble of another size, or cannot be used.
    pub(crate) fn load_or_choose(
        directory: &Path,
        count: u16,
        first_client_port: Option<u16>,
        check: PortCheck,
    ) -> Result<Ports, EnsembleError> {
        let file = directory.join(FILE);
        let saved = fs::read_to_string(&file).map(|text| parse(&text));
        let saved = saved.unwrap_or_default();
        if !saved.is_empty() && saved.len() != usize::from(count) {
            return Err(EnsembleError::OtherSize {
                directory: directory.to_path_buf(),
                servers: saved.len(),
            });
        }
        let ports = Ports::reserve_all(count, first_client_port, |index| {
            let saved = saved.get(usize::from(index)).copied();
            let (quorum, election) = saved.unwrap_or_else(|| preferred(first_client_port, index));
            let if_free = |port| {
                if check.finds_a_program_on(port) {
                    0
                } else {
                    port
                }
            };
            (if_free(quorum), if_free(election))
        })?;
        let chosen = ports.servers.iter();
        let chosen: Vec<_> = chosen.map(|port| (port.quorum, port.election)).collect();
        if chosen != saved {
            fs::create_dir_all(directory)?;
            fs::write(&file, format_file(&chosen))?;
        }
        Ok(ports)
    }

    fn reserve_all(
        count: u16,
        first_client_port: Option<u16>,
        wanted: impl Fn(u16) -> QuorumAndElection,
    ) -> Result<Ports, EnsembleError> {
        let mut reserved = Vec::new();
        let mut clients = Vec::new();
        for index in 0..count {
            clients.push(match first_client_port {
                None => reserve(0, &mut reserved)?,
                Some(first) => {
                    // If the port is in use, the server reports that when it starts.
                    reserved.extend(bind(first + index));
                    first + index
                }
            });
        }
        let mut servers = Vec::new();
        for (index, client) in (0..count).zip(clients) {
            let (quorum, election) = wanted(index);
            servers.push(ServerPorts {
                client,
                quorum: reserve(quorum, &mut reserved)?,
                election: reserve(election, &mut reserved)?,
            });
        }
        if !cfg!(target_os = "linux") {
            reserved.clear();
        }
        let _reserved = reserved;
        Ok(Ports { servers, _reserved })
    }
}

/// Quorum and election ports below the ephemeral range. They are random unless the client ports are
/// fixed, so that ensembles on one machine do not collide.
fn preferred(first_client_port: Option<u16>, index: u16) -> QuorumAndElection {
    match first_client_port {
        None => (unbound_in(20_000..26_000), unbound_in(26_000..32_000)),
        Some(first) => (
            27_000 + first % 1_000 + index,
            28_000 + first % 1_000 + index,
        ),
    }
}

/// A random port that no socket has, or else 0. [`reserve`] cannot tell, because on Linux two
/// ensembles can both reserve a port as long as neither listens.
fn unbound_in(range: Range<u16>) -> u16 {
    let is_unbound = |port: &u16| {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, *port));
        TcpSocket::new_v4().is_ok_and(|exclusive| exclusive.bind(address).is_ok())
    };
    let mut draws = (0..10).map(|_| rand::random_range(range.clone()));
    draws.find(is_unbound).unwrap_or(0)
}

/// The wanted port, or a free port if `wanted` is 0 or in use.
fn reserve(wanted: u16, reserved: &mut Vec<BoundPort>) -> Result<u16, EnsembleError> {
    // Sockets that do not listen may share a port.
    let is_reserved = reserved.iter().any(|port| port.address().port() == wanted);
    let wanted = if is_reserved { 0 } else { wanted };
    let bound = bind(wanted).or_else(|_| bind(0));
    let bound = bound.map_err(SpawnError::Bind)?;
    let port = bound.address().port();
    reserved.push(bound);
    Ok(port)
}

fn bind(port: u16) -> Result<BoundPort, BindError> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    BoundPort::bind(Listener::Peer(PeerPort::Quorum), address)
}

fn format_file(ports: &[QuorumAndElection]) -> String {
    let lines = (1..).zip(ports).map(|(number, (quorum, election))| {
        format!("server.{number}=127.0.0.1:{quorum}:{election}\n")
    });
    lines.collect()
}

fn parse(text: &str) -> Vec<QuorumAndElection> {
    let lines = text.lines().filter_map(|line| {
        let (_, address) = line.split_once('=')?;
        let line = ServerLine::of(ServerId(1), address.trim()).ok()?;
        Some((line.quorum_port, line.election_port))
    });
    lines.collect()
}

const FILE: &str = "dev.properties";

#[cfg(test)]
mod tests {
    use super::*;

    fn peer_ports(ports: &Ports) -> Vec<QuorumAndElection> {
        let ports = ports.servers.iter();
        ports.map(|port| (port.quorum, port.election)).collect()
    }

    #[test]
    fn ports_are_remembered_and_the_size_of_the_ensemble_with_them() {
        let home = tempfile::tempdir().unwrap();
        let first = Ports::load_or_choose(home.path(), 3, Some(7_777), PortCheck::Bind).unwrap();
        let first = peer_ports(&first);
        assert_eq!(first.len(), 3);
        let again = Ports::load_or_choose(home.path(), 3, Some(8_888), PortCheck::Bind).unwrap();
        assert_eq!(peer_ports(&again), first);
        let refused = Ports::load_or_choose(home.path(), 5, None, PortCheck::Bind).unwrap_err();
        let refused = refused.to_string();
        assert!(refused.contains("3 servers"), "{refused}");
    }

    #[test]
    fn peer_ports_never_collide_with_client_ports() {
        for first in [27_431, 28_431] {
            let home = tempfile::tempdir().unwrap();
            let clients = first..first + 3;
            let ports =
                Ports::load_or_choose(home.path(), 3, Some(first), PortCheck::Bind).unwrap();
            for (quorum, election) in peer_ports(&ports) {
                assert!(!clients.contains(&quorum) && !clients.contains(&election));
            }
        }
    }

    #[test]
    fn a_port_that_another_ensemble_has_reserved_is_not_drawn() {
        let reserved = bind(0).unwrap();
        let port = reserved.address().port();
        assert_eq!(unbound_in(port..port + 1), 0);
        assert!((20_000..26_000).contains(&unbound_in(20_000..26_000)));
    }

    #[test]
    fn a_port_that_another_program_listens_on_is_replaced() {
        let other = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let in_use = other.local_addr().unwrap().port();
        let ports = Ports::reserve_all(1, None, |_| (in_use, 0)).unwrap();
        assert_ne!(ports.servers[0].quorum, in_use);
    }
}
