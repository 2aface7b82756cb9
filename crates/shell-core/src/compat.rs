//! Superseded API, as adapters onto [`ServerSettings`] and [`ServerEvent`].
#![expect(deprecated, reason = "this module defines the deprecated API")]

use crate::event::{self, ServerEvent};
use crate::event_log::stderr::print_warnings;
use crate::failure::SpawnError;
use crate::inspector::Inspector;
use crate::io::{Io, Listener, PeerKerberosHandler};
use crate::ports::{BindError, BoundPort};
use crate::reporter::Reporter;
use crate::server_loop::ServerLoop;
use crate::settings::{KerberosHandler, PeerListen, ServerSettings};
use crate::starting::{self, Recovered};
use recording::{RecordTo, Recorded};
use replica::io::Input;
use replica::{Command, DialAddress, Event, PeerPort, Replica, RestoreStep};
use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::mem;
use std::net::SocketAddr;
use wal_fs::DataDirectories;
use wal_fs::DiskError;
use zab_core::{LinkId, Role};
use zk_types::ServerId;

/// One server to run.
#[deprecated(note = "use `ServerSettings`")]
pub struct ServerOptions {
    /// The replica's configuration. A [`replica::Facts::client_port`] of 0 becomes the real port.
    pub config: replica::Config,
    /// Where clients connect; port 0 is any free one.
    pub client_address: SocketAddr,
    /// Listening addresses for other servers; `None` for a standalone server.
    pub peer_listen: Option<PeerListen>,
    /// The other servers' addresses.
    pub peers: BTreeMap<ServerId, PeerAddress>,
    /// The data directories.
    pub directories: DataDirectories,
    /// Connections that may wait to be accepted (`clientPortListenBacklog`).
    pub backlog: i32,
    /// Where to record the replica's inputs, if anywhere.
    pub record: Option<RecordTo>,
    /// Receives the notices for the operator. Warnings that have no [`Notice`] go to standard
    /// error.
    pub notices: NoticeSink,
}

impl ServerOptions {
    /// Calls `observer` with each new role of the server, before the notice of the change.
    pub fn on_role(&mut self, mut observer: impl FnMut(Role) + Send + 'static) {
        let mut notices = mem::replace(&mut self.notices, Box::new(|_| {}));
        self.notices = Box::new(move |notice| {
            if let Notice::Event(Event::Role(role)) = &notice {
                observer(*role);
            }
            notices(notice);
        });
    }
}

/// Another server's address. The name is resolved for each dial.
#[derive(Clone, Debug, PartialEq, Eq)]
#[deprecated(note = "the replica dials the addresses in its member list")]
pub struct PeerAddress {
    /// Name or address, without brackets.
    pub host: String,
    /// The quorum port.
    pub quorum_port: u16,
    /// The election port.
    pub election_port: u16,
}

impl PeerAddress {
    /// The quorum or election port's number.
    pub fn port(&self, port: PeerPort) -> u16 {
        match port {
            PeerPort::Election => self.election_port,
            PeerPort::Quorum => self.quorum_port,
        }
    }
}

/// The deprecated map of addresses, which replaces those of the config file.
#[derive(Default)]
pub(crate) struct PeerOverrides {
    peers: BTreeMap<ServerId, PeerAddress>,
    observer_port: Option<u16>,
}

impl PeerOverrides {
    pub(crate) fn of(settings: &ServerSettings) -> PeerOverrides {
        PeerOverrides {
            peers: settings.peers.clone(),
            observer_port: settings.observer_port,
        }
    }

    pub(crate) fn apply(
        &self,
        replica: &Replica,
        to: ServerId,
        port: PeerPort,
        address: &mut DialAddress,
    ) {
        if let Some(peer) = self.peers.get(&to)
            && replica.address_of(to).is_none()
        {
            address.host.clone_from(&peer.host);
            if Some(address.port) != self.observer_port {
                address.port = peer.port(port);
            }
        }
    }
}

/// Receives the notices of one server, on the server's thread. Must not block.
#[deprecated(note = "use `EventSink`")]
#[doc(hidden)]
pub type NoticeSink = Box<dyn FnMut(Notice) + Send>;

/// Something an operator may want to know.
#[derive(Debug)]
#[deprecated(note = "use `ServerEvent`")]
pub enum Notice {
    /// An event from the replica.
    Event(Event),
    /// Recovery found something on the disk.
    Finding(wal::Finding),
    /// A connection could not be accepted. The listener stays open.
    AcceptFailed(io::Error),
    /// Another server could not be reached.
    DialFailed {
        /// The server.
        peer: ServerId,
        /// On which port.
        port: PeerPort,
        /// Why.
        error: io::Error,
    },
    /// The connection of a server that read too slowly was closed.
    PeerTooSlow(LinkId),
    /// Recording stopped or never started, for this reason. The server keeps running.
    NotRecorded(String),
    /// There is no space for a snapshot or for the log. Repeated after every attempt.
    DiskFull(DiskError),
}

/// Something that an operator may want to know.
#[derive(Debug)]
#[non_exhaustive]
#[deprecated(note = "use `ServerEvent`")]
pub enum Report {
    /// An event that already existed in the first release.
    Notice(Notice),
    /// A notice of the replica.
    Replica(replica::Notice),
    /// A quorum or election port is in use. The server retries, and reports each failure.
    PortInUse(BindError),
    /// A TLS handshake failed.
    NoHandshake {
        /// Which port.
        which: Listener,
        /// Where it came from.
        from: SocketAddr,
        /// Why.
        error: io::Error,
    },
    /// The certificate files changed. New connections use them, or keep using the old ones after an
    /// error.
    #[cfg(feature = "tls")]
    Certificates(Result<(), tls::TlsError>),
    /// See [`ServerEvent::Stopping`].
    Stopping,
    /// See [`ServerEvent::UnsafeTls`].
    UnsafeTls(crate::TlsWarning),
    /// See [`ServerEvent::ApacheDataIgnored`].
    ApacheDataIgnored(std::path::PathBuf),
    /// See [`ServerEvent::Port`].
    Port(replica::ListenAddress, crate::Accepts),
}

/// Receives the reports of one server, on the server's thread. Must not block.
#[deprecated(note = "use `EventSink`")]
#[doc(hidden)]
pub type ReportSink = Box<dyn FnMut(Report) + Send>;

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Notice::Event(event) => replica::Notice::from(event.clone()).fmt(f),
            Notice::Finding(finding) => finding.fmt(f),
            Notice::AcceptFailed(error) => event::accept_failed(f, error),
            Notice::DialFailed { peer, port, error } => event::dial_failed(f, *peer, *port, error),
            Notice::PeerTooSlow(link) => event::peer_too_slow(f, *link),
            Notice::NotRecorded(why) => event::not_recorded(f, why),
            Notice::DiskFull(error) => event::disk_full(f, error),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Report::Notice(notice) => notice.fmt(f),
            Report::Replica(notice) => notice.fmt(f),
            Report::PortInUse(error) => event::port_in_use(f, error),
            Report::NoHandshake { which, from, error } => {
                event::no_handshake(f, *which, *from, error)
            }
            #[cfg(feature = "tls")]
            Report::Certificates(outcome) => event::certificates(f, outcome),
            Report::Stopping => ServerEvent::Stopping.fmt(f),
            Report::UnsafeTls(warning) => warning.fmt(f),
            Report::Port(port, accepts) => ServerEvent::Port(*port, *accepts).fmt(f),
            Report::ApacheDataIgnored(directory) => {
                ServerEvent::ApacheDataIgnored(directory.clone()).fmt(f)
            }
        }
    }
}

impl From<Report> for ServerEvent {
    fn from(report: Report) -> ServerEvent {
        match report {
            Report::Replica(notice) => ServerEvent::Replica(notice),
            Report::Notice(Notice::Event(event)) => ServerEvent::Replica(event.into()),
            Report::Notice(Notice::Finding(finding)) => ServerEvent::Finding(finding),
            Report::Notice(Notice::AcceptFailed(error)) => ServerEvent::AcceptFailed(error),
            Report::Notice(Notice::DialFailed { peer, port, error }) => {
                ServerEvent::DialFailed { peer, port, error }
            }
            Report::Notice(Notice::PeerTooSlow(link)) => ServerEvent::PeerTooSlow(link),
            Report::Notice(Notice::NotRecorded(why)) => ServerEvent::NotRecorded(why),
            Report::Notice(Notice::DiskFull(error)) => ServerEvent::DiskFull(error),
            Report::PortInUse(error) => ServerEvent::PortInUse(error),
            Report::NoHandshake { which, from, error } => {
                ServerEvent::NoHandshake { which, from, error }
            }
            #[cfg(feature = "tls")]
            Report::Certificates(outcome) => ServerEvent::Certificates(outcome),
            Report::Stopping => ServerEvent::Stopping,
            Report::UnsafeTls(warning) => ServerEvent::UnsafeTls(warning),
            Report::Port(port, accepts) => ServerEvent::Port(port, accepts),
            Report::ApacheDataIgnored(directory) => ServerEvent::ApacheDataIgnored(directory),
        }
    }
}

impl From<ServerEvent> for Report {
    fn from(event: ServerEvent) -> Report {
        match event {
            ServerEvent::Replica(notice) => match notice.try_into() {
                Ok(event) => Report::Notice(Notice::Event(event)),
                Err(notice) => Report::Replica(notice),
            },
            ServerEvent::Finding(finding) => Report::Notice(Notice::Finding(finding)),
            ServerEvent::AcceptFailed(error) => Report::Notice(Notice::AcceptFailed(error)),
            ServerEvent::DialFailed { peer, port, error } => {
                Report::Notice(Notice::DialFailed { peer, port, error })
            }
            ServerEvent::PeerTooSlow(link) => Report::Notice(Notice::PeerTooSlow(link)),
            ServerEvent::NotRecorded(why) => Report::Notice(Notice::NotRecorded(why)),
            ServerEvent::DiskFull(error) => Report::Notice(Notice::DiskFull(error)),
            ServerEvent::PortInUse(error) => Report::PortInUse(error),
            ServerEvent::NoHandshake { which, from, error } => {
                Report::NoHandshake { which, from, error }
            }
            #[cfg(feature = "tls")]
            ServerEvent::Certificates(outcome) => Report::Certificates(outcome),
            ServerEvent::Stopping => Report::Stopping,
            ServerEvent::UnsafeTls(warning) => Report::UnsafeTls(warning),
            ServerEvent::Port(port, accepts) => Report::Port(port, accepts),
            ServerEvent::ApacheDataIgnored(directory) => Report::ApacheDataIgnored(directory),
        }
    }
}

/// The first release's sink cannot take later kinds of events, so their warnings are printed.
fn only_notices(me: ServerId, mut notices: NoticeSink) -> ReportSink {
    let mut print = print_warnings(me);
    Box::new(move |report| {
        if let Report::Notice(notice) = report {
            notices(notice);
        } else {
            print(&report.into());
        }
    })
}

impl From<ServerOptions> for ServerSettings {
    fn from(options: ServerOptions) -> ServerSettings {
        ServerSettings {
            client_address: options.client_address,
            peer_listen: options.peer_listen,
            peers: options.peers,
            backlog: options.backlog,
            record: options.record,
            reports: only_notices(options.config.me, options.notices),
            ..ServerSettings::new(options.config, options.directories)
        }
    }
}

/// Binds the ports of a server, the client port first.
///
/// # Errors
/// If a port cannot be bound now.
#[deprecated(note = "use `ServerSettings::bind`")]
#[doc(hidden)]
pub fn bind(options: &mut ServerOptions) -> Result<Vec<(Listener, BoundPort)>, BindError> {
    let clients = BoundPort::bind(Listener::Client, options.client_address)?;
    starting::set_client_port(&mut options.config, clients.address());
    let mut ports = vec![(Listener::Client, clients)];
    for (which, address) in starting::peer_ports(options.peer_listen) {
        ports.push((which, BoundPort::bind(which, address)?));
    }
    Ok(ports)
}

/// Recovers the replica from the disk, and starts it.
///
/// # Errors
/// If the server cannot start from its data.
#[deprecated(note = "use `ServerSettings::recover`")]
#[doc(hidden)]
pub fn recover(options: &mut ServerOptions) -> Result<Recovered, SpawnError> {
    let (mut config, record) = (options.config.clone(), options.record.as_ref());
    starting::mix_in_randomness(&mut config);
    let mut print = print_warnings(config.me);
    let (directories, disk) = (
        &options.directories,
        starting::claim_disk(&options.directories, &mut |event| print(&event))?,
    );
    starting::recover_replica(config.into(), disk, directories, record, &mut |event| {
        let report = Report::from(event);
        if let Report::Notice(notice) = report {
            (options.notices)(notice);
        } else {
            print(&report.into());
        }
    })
}

impl<I: Io> ServerLoop<I> {
    /// The shell's I/O.
    #[deprecated(note = "use `ServerLoop::io`")]
    #[doc(hidden)]
    pub fn around(&mut self) -> &mut I {
        self.io()
    }

    /// A connection could not be accepted.
    #[deprecated(note = "use `ServerLoop::report`")]
    #[doc(hidden)]
    pub fn accept_failed(&mut self, error: io::Error) {
        self.report(ServerEvent::AcceptFailed(error));
    }

    /// A port could not be opened.
    #[deprecated(note = "use `ServerLoop::report`")]
    #[doc(hidden)]
    pub fn port_in_use(&mut self, error: BindError) {
        self.report(ServerEvent::PortInUse(error));
    }

    /// Starts the loop, and carries out the first outputs of the replica.
    #[deprecated(note = "use `ServerLoop::new`")]
    #[doc(hidden)]
    pub fn start(
        replica: Recorded,
        io: I,
        peers: BTreeMap<ServerId, PeerAddress>,
        notices: NoticeSink,
    ) -> ServerLoop<I> {
        let reports = only_notices(replica.replica().config().me, notices);
        ServerLoop::reporting(replica, io, peers, reports)
    }

    /// Starts the loop, and carries out the first outputs of the replica.
    #[deprecated(note = "use `ServerLoop::new`")]
    #[doc(hidden)]
    pub fn reporting(
        replica: Recorded,
        io: I,
        peers: BTreeMap<ServerId, PeerAddress>,
        mut reports: ReportSink,
    ) -> ServerLoop<I> {
        let reporter = Reporter::new(move |event| reports(event.into()));
        let mut server = ServerLoop::idle(replica, io, reporter);
        server.overrides.peers = peers;
        server.begin()
    }

    /// Answers clients' Kerberos tokens from now on.
    #[deprecated(note = "use `ServerSettings::kerberos`")]
    #[doc(hidden)]
    pub fn set_kerberos(&mut self, handler: Option<KerberosHandler>) {
        self.kerberos = handler;
    }

    /// Answers other servers' Kerberos tokens from now on.
    #[deprecated(note = "use `ServerSettings::peer_kerberos`")]
    #[doc(hidden)]
    pub fn set_peer_kerberos(&mut self, handler: Option<PeerKerberosHandler>) {
        self.peer_kerberos = handler;
    }

    /// Sets the port that an observer tries when a quorum port is unreachable.
    #[deprecated(note = "use `ServerSettings::observer_port`")]
    #[doc(hidden)]
    pub fn set_observer_port(&mut self, port: Option<u16>) {
        self.overrides.observer_port = port;
        self.step(Input::Command(Command::SetObserverPort(port)));
    }

    /// Closes all connections, and returns the shell's I/O and the sink for notices.
    #[deprecated(note = "use `ServerLoop::into_io`")]
    #[doc(hidden)]
    pub fn into_parts(mut self) -> (I, NoticeSink) {
        self.hang_up();
        let mut reporter = mem::replace(&mut self.reporter, Reporter::new(drop));
        let notices = move |notice| reporter.report(Report::Notice(notice).into());
        (self.into_io(), Box::new(notices))
    }
}

impl Inspector {
    /// Proposes one batch of restore operations; see [`replica::Replica::restored`].
    #[deprecated(note = "use `Inspector::submit_restore`")]
    #[doc(hidden)]
    pub fn restore(&self, steps: Vec<RestoreStep>) {
        self.submit_restore(steps, |_| {});
    }
}
