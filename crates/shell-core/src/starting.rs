//! The start of a server: ports, and recovery of the replica from the disk.

use crate::Clock;
use crate::around::Listener;
use crate::clock::pause;
use crate::encryption::{Accepts, Encryption};
use crate::event::ServerEvent;
use crate::failure::SpawnError;
use crate::listening::{BindError, BoundPort, PORT_AGAIN, Port};
use crate::settings::{PeerListen, ServerSettings};
use recording::{RecordTo, Recorded, Recorder};
use replica::{Config, PeerPort, Replica, Settings, StartError};
use std::net::SocketAddr;
use wal_fs::DataDirectories;
use wal_fs::FileDisk;
use zk_types::Standing;

impl ServerSettings {
    /// Binds the ports of a server, the client port first. A port for other servers may still be in
    /// use by another process.
    ///
    /// # Errors
    /// When a port cannot be taken now or later.
    pub fn bind(&mut self) -> Result<Ports, BindError> {
        let clients = BoundPort::bind(Listener::Client, self.client_address)?;
        let client_address = clients.address();
        set_client_port(&mut self.replica.config, client_address);
        let Encryption {
            clients: client_encryption,
            peers,
        } = &self.encryption;
        let peers_accept = peers
            .as_ref()
            .map(|peers| peers.accepts)
            .unwrap_or_default();
        let clients_accept = client_encryption.as_ref();
        let secure_port = clients_accept.and_then(|clients| clients.secure_port);
        let clients_accept = clients_accept.map(|clients| clients.client_port);
        let clients = Port::from(clients).taking(clients_accept.unwrap_or_default());
        let mut all = vec![clients];
        for (which, address) in peer_ports(self.peer_listen) {
            all.push(self.take_peer_port(which, address)?.taking(peers_accept));
        }
        if let (Some(listen), Some(port)) = (self.peer_listen, self.observer_port)
            && port != listen.quorum.port()
        {
            let address = SocketAddr::new(listen.quorum.ip(), port);
            let for_observers = Port::take_or_await(Listener::Peer(PeerPort::Quorum), address)?;
            all.push(for_observers.for_observers().taking(peers_accept));
        }
        if let Some(address) = secure_port {
            let secure = BoundPort::bind(Listener::Client, address)?;
            all.push(Port::from(secure).taking(Accepts::Tls));
        }
        // One interface may be down, so these are retried for as long as it takes.
        let more = self
            .more_peer_listen
            .iter()
            .flat_map(|listen| peer_ports(Some(*listen)));
        all.extend(more.map(|(which, address)| Port::unbound(which, address).taking(peers_accept)));
        self.replica.listen = all.iter().map(Port::listen_address).collect();
        Ok(Ports {
            client_address,
            all,
        })
    }

    fn take_peer_port(&mut self, which: Listener, address: SocketAddr) -> Result<Port, BindError> {
        let tries = self.election_port_tries;
        let Some(mut left) = tries.filter(|_| which == Listener::Peer(PeerPort::Election)) else {
            return Port::take_or_await(which, address);
        };
        loop {
            left = left.saturating_sub(1);
            match BoundPort::bind(which, address) {
                Err(error) if error.is_in_use() && left > 0 => {
                    self.report(ServerEvent::PortInUse(error));
                    pause(PORT_AGAIN);
                }
                bound => return Ok(bound?.into()),
            }
        }
    }

    /// Recovers the replica from the disk and starts it.
    ///
    /// # Errors
    /// When that cannot be started from.
    pub fn recover(&mut self) -> Result<Recovered, SpawnError> {
        self.replica.observer_port = self.observer_port.or(self.replica.observer_port);
        let (replica, record) = (self.replica.clone(), self.record.clone());
        let directories = self.directories.clone();
        recover_replica(replica, &directories, record.as_ref(), &mut |event| {
            self.report(event);
        })
    }
}

/// The ports of a server that does not listen yet.
#[derive(Debug)]
#[non_exhaustive]
pub struct Ports {
    /// Where clients connect, with the real port.
    pub client_address: SocketAddr,
    /// The client port, then the quorum port, the election port and the port for observers, then the client port for
    /// TLS alone, then the ports of [`ServerSettings::more_peer_listen`].
    pub all: Vec<Port>,
}

/// The parts of a recovered server.
pub struct Recovered {
    /// The server itself.
    pub replica: Recorded,
    /// The clock of the server.
    pub clock: Clock,
    /// The disk with the server's data.
    pub disk: FileDisk,
}

pub fn set_client_port(config: &mut Config, address: SocketAddr) {
    if config.facts.client_port == 0 {
        config.facts.client_port = i32::from(address.port());
    }
}

pub fn peer_ports(listen: Option<PeerListen>) -> impl Iterator<Item = (Listener, SocketAddr)> {
    let both = listen.map(|PeerListen { quorum, election }| {
        [
            (Listener::Peer(PeerPort::Quorum), quorum),
            (Listener::Peer(PeerPort::Election), election),
        ]
    });
    both.into_iter().flatten()
}

pub fn recover_replica(
    settings: Settings,
    directories: &DataDirectories,
    record: Option<&RecordTo>,
    report: &mut dyn FnMut(ServerEvent),
) -> Result<Recovered, SpawnError> {
    let clock = Clock::start();
    let mut disk = FileDisk::new(directories.clone());
    let is_alone = settings.config.members.is_empty();
    let recorder = recorder(record, report);
    let replica = Recorded::start(settings, &mut disk, clock.now(), clock.wall(), recorder);
    let replica = replica.map_err(|StartError::Recovery(error)| {
        StartError::Recovery(error.with_paths(&|file| disk.display(file)))
    })?;
    check_findings(replica.replica(), is_alone, &disk, directories, report)?;
    Ok(Recovered {
        replica,
        clock,
        disk,
    })
}

/// Starts the recorder, if one is configured. A recorder that fails does not stop the server.
fn recorder(to: Option<&RecordTo>, report: &mut dyn FnMut(ServerEvent)) -> Option<Recorder> {
    let to = to?;
    match recording::record(to) {
        Ok(recorder) => Some(recorder),
        Err(error) => {
            let why = format!("{} cannot be used ({error})", to.directory.display());
            report(ServerEvent::NotRecorded(why));
            None
        }
    }
}

/// Reports the findings of recovery, and refuses a standalone server with damaged data: no other
/// server could repair it.
fn check_findings(
    replica: &Replica,
    is_alone: bool,
    disk: &FileDisk,
    directories: &DataDirectories,
    report: &mut dyn FnMut(ServerEvent),
) -> Result<(), SpawnError> {
    let findings = replica.findings().iter().cloned();
    let findings = findings.map(|finding| finding.with_path(&|file| disk.display(file)));
    let findings: Vec<wal::Finding> = findings.collect();
    for finding in &findings {
        report(ServerEvent::Finding(finding.clone()));
    }
    let whole = match replica.summary().standing {
        Standing::Fresh | Standing::Member => true,
        Standing::Damaged | Standing::Amnesiac => false,
    };
    if whole || !is_alone {
        return Ok(());
    }
    let found: Vec<String> = findings.iter().map(ToString::to_string).collect();
    let what = match found.as_slice() {
        [] => String::new(),
        found => format!(" ({})", found.join("; ")),
    };
    let directory = directories.log().display().to_string();
    Err(SpawnError::Damaged { directory, what })
}
