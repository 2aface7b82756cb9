//! Server startup: binds the ports, and recovers the replica (the server's state machine) from
//! disk.

use crate::apache_data::{self, Refusal};
use crate::clock::Clock;
use crate::derived::derive_facts;
use crate::event::ServerEvent;
use crate::failure::SpawnError;
use crate::io::Listener;
use crate::ports::{Accepts, BindError, BoundPort, PORT_AGAIN, Port};
use crate::settings::{PeerListen, ServerSettings};
use crate::{address_history, descriptors};
use recording::{RecordTo, Recorded, Recorder};
use replica::{Config, PeerPort, Replica, Settings, StartError};
use std::io;
use std::mem;
use std::net::SocketAddr;
use std::path::PathBuf;
use wal_fs::DataDirectories;
use wal_fs::FileDisk;
use zk_types::{Standing, Zxid};

impl ServerSettings {
    /// Binds the ports of a server, the client port first. A quorum or election port may still be
    /// in use by another process.
    ///
    /// # Errors
    /// If a port cannot be bound, and waiting would not help.
    pub fn bind(&mut self) -> Result<Ports, BindError> {
        let clients = BoundPort::bind(Listener::Client, self.client_address)?;
        let client_address = clients.address();
        set_client_port(&mut self.replica.config, client_address);
        let (client_port_accepts, secure_port, peer_ports_accept) = self.tls_by_port();
        let clients = Port::from(clients).accepting(client_port_accepts);
        let mut all = vec![clients];
        for (which, address) in peer_ports(self.peer_listen) {
            all.push(
                self.bind_peer_port(which, address)?
                    .accepting(peer_ports_accept),
            );
        }
        if let (Some(listen), Some(port)) = (self.peer_listen, self.observer_port)
            && port != listen.quorum.port()
        {
            let address = SocketAddr::new(listen.quorum.ip(), port);
            let for_observers = Port::bind_if_free(Listener::Peer(PeerPort::Quorum), address)?;
            all.push(for_observers.for_observers().accepting(peer_ports_accept));
        }
        if let Some(address) = secure_port {
            let secure = BoundPort::bind(Listener::Client, address)?;
            all.push(Port::from(secure).accepting(Accepts::Tls));
        }
        // A multi-address member may have an interface down, so its extra ports are bound later,
        // with retries.
        let more = self
            .more_peer_listen
            .iter()
            .flat_map(|listen| peer_ports(Some(*listen)));
        all.extend(
            more.map(|(which, address)| Port::unbound(which, address).accepting(peer_ports_accept)),
        );
        let described = all.iter().map(|it| (it.listen_address(), it.accepts()));
        self.unreported_ports = described.collect();
        self.replica.listen = all.iter().map(Port::listen_address).collect();
        self.replica.listen_backlog = Some(self.backlog);
        Ok(Ports {
            client_address,
            all,
            backlog: self.backlog,
        })
    }

    /// What the client port accepts, the secure client port, and what the quorum and election ports
    /// accept.
    fn tls_by_port(&self) -> (Accepts, Option<SocketAddr>, Accepts) {
        #[cfg(feature = "tls")]
        {
            let (clients, peers) = (&self.encryption.clients, &self.encryption.peers);
            (
                clients.as_ref().map_or(Accepts::Plain, |it| it.client_port),
                clients.as_ref().and_then(|it| it.secure_port),
                peers.as_ref().map_or(Accepts::Plain, |it| it.accepts),
            )
        }
        #[cfg(not(feature = "tls"))]
        (Accepts::Plain, None, Accepts::Plain)
    }

    fn bind_peer_port(&mut self, which: Listener, address: SocketAddr) -> Result<Port, BindError> {
        let tries = self.election_port_tries;
        let Some(mut left) = tries.filter(|_| which == Listener::Peer(PeerPort::Election)) else {
            return Port::bind_if_free(which, address);
        };
        loop {
            left = left.saturating_sub(1);
            match BoundPort::bind(which, address) {
                Err(error) if error.is_in_use() && left > 0 => {
                    self.report(&ServerEvent::PortInUse(error));
                    #[expect(clippy::disallowed_methods, reason = "there is no event to wait for")]
                    std::thread::sleep(PORT_AGAIN);
                }
                bound => return Ok(bound?.into()),
            }
        }
    }

    /// Recovers the replica from the disk and starts it, with the [protections](crate#protections)
    /// that every server has.
    ///
    /// # Errors
    /// If the settings fail [`Settings::check`] or trust the system's CAs for any peer's host, or if
    /// the data cannot be recovered, is behind Apache's, or is in use by another server.
    pub fn recover(&mut self) -> Result<Recovered, SpawnError> {
        self.derive();
        #[cfg(feature = "tls")]
        if let (Some(peers), Some(_)) = (&self.encryption.peers, self.peer_listen)
            && peers.trusts_any_host()
        {
            let why = "TLS between servers would trust every CA of the system for any host; name the authority \
                       of your servers in `TlsOptions::trust_store`, or set `check_server_name` and `check_peer_host`";
            return Err(io::Error::other(why).into());
        }
        for (port, accepts) in mem::take(&mut self.unreported_ports) {
            self.report(&ServerEvent::Port(port, accepts));
        }
        #[cfg(feature = "tls")]
        for warning in self.tls_warnings() {
            self.report(&ServerEvent::UnsafeTls(warning));
        }
        let (mut replica, record) = (self.replica.clone(), self.record.clone());
        if !self.keeps_seed {
            mix_in_randomness(&mut replica.config);
            replica.password_key = replica::PasswordKey(rand::random());
        }
        let directories = self.directories.clone();
        let disk = claim_disk(&directories, &mut |event| self.report(&event))?;
        let stored = self
            .stored_history
            .insert(address_history::read(&directories));
        if replica.address_history.is_empty() {
            replica.address_history.clone_from(stored);
        }
        recover_replica(replica, disk, &directories, record.as_ref(), &mut |event| {
            self.report(&event);
        })
    }
}

/// The ports of a server that does not listen yet.
#[derive(Debug)]
#[non_exhaustive]
pub struct Ports {
    /// The address of the client port, with the real port.
    pub client_address: SocketAddr,
    /// The client port, the quorum port, the election port, the observer port, the secure client
    /// port, and then the ports of [`ServerSettings::more_peer_listen`].
    pub all: Vec<Port>,
    pub(crate) backlog: i32,
}

/// The parts of a recovered server.
pub struct Recovered {
    /// The server itself.
    pub replica: Recorded,
    /// The server's clock.
    pub clock: Clock,
    /// The disk with the server's data.
    pub disk: FileDisk,
}

pub(crate) fn set_client_port(config: &mut Config, address: SocketAddr) {
    if config.facts.client_port == 0 {
        config.facts.client_port = i32::from(address.port());
    }
}

pub(crate) fn peer_ports(
    listen: Option<PeerListen>,
) -> impl Iterator<Item = (Listener, SocketAddr)> {
    let both = listen.map(|PeerListen { quorum, election }| {
        [
            (Listener::Peer(PeerPort::Quorum), quorum),
            (Listener::Peer(PeerPort::Election), election),
        ]
    });
    both.into_iter().flatten()
}

/// Even a seed that the program has set may be a constant, or the server's id. Two ensembles would
/// then draw the same history id, and one could replace its data by the other's.
pub(crate) fn mix_in_randomness(config: &mut Config) {
    config.seed = config.seed.map(|byte| byte ^ rand::random::<u8>());
    config.hash_salt ^= rand::random::<u64>();
}

pub(crate) fn claim_disk(
    directories: &DataDirectories,
    report: &mut dyn FnMut(ServerEvent),
) -> io::Result<FileDisk> {
    let mut disk = FileDisk::exclusive(directories.clone()).map_err(io::Error::other)?;
    if let Some(ignored) = admit_apache_data(directories, &mut disk)? {
        report(ServerEvent::ApacheDataIgnored(ignored));
    }
    Ok(disk)
}

/// Checks that a server would not serve stale data beside Apache ZooKeeper's files, and records how
/// far Apache has come. Call it before [`Replica::start`], with the disk on these directories.
/// [`ServerSettings::recover`] does so.
///
/// # Errors
/// If the directories have Apache's data, and it was not imported or Apache has run since. The
/// message says what to do.
pub fn check_apache_data(directories: &DataDirectories, disk: &mut FileDisk) -> io::Result<()> {
    admit_apache_data(directories, disk).map(drop)
}

/// The value for [`Settings::last_apache_zxid`]: the last transaction in `version-2.apache`.
/// [`ServerSettings::recover`] sets it.
pub fn last_apache_zxid(directories: &DataDirectories) -> Option<Zxid> {
    apache_data::last_renamed(directories.configured())
}

fn admit_apache_data(
    directories: &DataDirectories,
    disk: &mut FileDisk,
) -> io::Result<Option<PathBuf>> {
    apache_data::admit(directories, disk).map_err(|refusal| {
        let advice = match refusal {
            Refusal::NotImported(_) => {
                "convert that data with `vivarium import`, or rename version-2 to version-2.apache to go on without it"
            }
            Refusal::Changed { .. } => {
                "to go on with Apache's data, move vivarium-1 out of the data directories of all servers, and import \
                 again; to keep Vivarium's, move version-2 and version-2.apache out of them"
            }
        };
        io::Error::other(format!("{refusal}; {advice}"))
    })
}

pub(crate) fn recover_replica(
    mut settings: Settings,
    mut disk: FileDisk,
    directories: &DataDirectories,
    record: Option<&RecordTo>,
    report: &mut dyn FnMut(ServerEvent),
) -> Result<Recovered, SpawnError> {
    // A server that has data does not migrate, and only recovery can tell.
    let migrate_from = mem::take(&mut settings.migrate_from);
    settings.check().map_err(io::Error::other)?;
    settings.migrate_from = migrate_from;
    let if_migrating = settings.check();
    settings.last_apache_zxid = last_apache_zxid(directories);
    let clock = Clock::start();
    derive_facts(&mut settings.config.facts, directories);
    descriptors::reserve(&mut settings, descriptors::limit());
    let is_standalone = settings.listed_members().is_empty();
    let recorder = recorder(record, report);
    let replica = Recorded::start(settings, &mut disk, clock.now(), clock.wall(), recorder);
    let replica = replica.map_err(|error| {
        if let StartError::Recovery(error) = error {
            StartError::Recovery(error.with_paths(&|file| disk.display(file)))
        } else {
            error
        }
    })?;
    if replica.replica().migration().is_some() {
        if_migrating.map_err(io::Error::other)?;
    }
    check_findings(replica.replica(), is_standalone, &disk, directories, report)?;
    if is_intact(replica.replica()) {
        apache_data::record_absence(directories);
    }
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
    is_standalone: bool,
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
    if is_intact(replica) || !is_standalone {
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

fn is_intact(replica: &Replica) -> bool {
    match replica.summary().standing {
        Standing::Fresh | Standing::Member => true,
        Standing::Damaged | Standing::Amnesiac => false,
    }
}
