//! Events that a server reports to its operator.

use crate::io::Listener;
use crate::ports::{Accepts, BindError};
use replica::{Level, ListenAddress, PeerPort, PortRole, is_old_server};
use std::fmt;
use std::io;
use std::net::SocketAddr;
use wal::Finding;
use wal_fs::{DiskError, with_descriptor_advice};
use zab_core::{LinkId, Role};
use zk_types::ServerId;

/// Something that an operator may want to know. It has a [level](ServerEvent::level), and displays
/// as a line for a log, to follow the server's name.
#[derive(Debug)]
#[non_exhaustive]
pub enum ServerEvent {
    /// A notice from the replica.
    Replica(replica::Notice),
    /// Recovery found something on the disk.
    Finding(Finding),
    /// A connection could not be accepted. The listener stays open.
    AcceptFailed(io::Error),
    /// Another server could not be reached.
    DialFailed {
        /// The server.
        peer: ServerId,
        /// Which of its ports.
        port: PeerPort,
        /// Why.
        error: io::Error,
    },
    /// A link was closed because its peer reads too slowly.
    PeerTooSlow(LinkId),
    /// Recording stopped or never started, for this reason. The server keeps running.
    NotRecorded(String),
    /// There is no space for a snapshot or for the log. Repeated after every attempt.
    DiskFull(DiskError),
    /// A port could not be opened. Repeated after every attempt.
    PortInUse(BindError),
    /// A TLS handshake failed.
    NoHandshake {
        /// The port that the connection came to.
        which: Listener,
        /// Where it came from.
        from: SocketAddr,
        /// Why it failed.
        error: io::Error,
    },
    /// The certificate files changed. New connections use them, or keep using the old ones after an
    /// error.
    #[cfg(feature = "tls")]
    Certificates(Result<(), tls::TlsError>),
    /// The server has begun to stop, for any reason. Only a change to [`Role::Looking`] follows.
    Stopping,
    /// A TLS setting trusts nobody, or more than may be meant.
    UnsafeTls(crate::TlsWarning),
    /// This directory has files of Apache ZooKeeper that were not imported. The server uses its own
    /// data. Reported at the first start that finds them.
    ApacheDataIgnored(std::path::PathBuf),
    /// One of the server's ports, and what it accepts. Reported at the start, before it listens.
    Port(ListenAddress, Accepts),
}

/// Receives the events of one server, in the server loop. It must not block.
pub type EventSink = Box<dyn FnMut(&ServerEvent) + Send>;

/// Whether a server in this role serves clients.
pub fn serves(role: Role) -> bool {
    matches!(role, Role::Leading { .. } | Role::Following { .. })
}

impl ServerEvent {
    /// The level at which to log this event. Clients can cause some warnings at will, so throttle
    /// those that repeat.
    pub fn level(&self) -> Level {
        match self {
            ServerEvent::Replica(notice) => notice.level(),
            ServerEvent::Finding(finding) => finding_level(finding),
            // Expected: only the old ensemble's leader accepts learners.
            ServerEvent::DialFailed { peer, .. } if is_old_server(*peer) => Level::Debug,
            ServerEvent::DialFailed { .. } | ServerEvent::Stopping | ServerEvent::Port(..) => {
                Level::Info
            }
            ServerEvent::AcceptFailed(_)
            | ServerEvent::PeerTooSlow(_)
            | ServerEvent::NotRecorded(_)
            | ServerEvent::DiskFull(_)
            | ServerEvent::PortInUse(_)
            | ServerEvent::NoHandshake { .. }
            | ServerEvent::ApacheDataIgnored(_)
            | ServerEvent::UnsafeTls(_) => Level::Warn,
            #[cfg(feature = "tls")]
            ServerEvent::Certificates(Ok(())) => Level::Info,
            #[cfg(feature = "tls")]
            ServerEvent::Certificates(Err(_)) => Level::Error,
        }
    }

    /// Whether something is wrong that may need an operator: the level is [`Level::Warn`] or above.
    pub fn is_warning(&self) -> bool {
        self.level() >= Level::Warn
    }
}

/// A torn log tail and a removed stray file need no action.
fn finding_level(finding: &Finding) -> Level {
    match finding {
        Finding::TornTail { .. } | Finding::StrayRemoved { .. } => Level::Info,
        Finding::Damage { .. }
        | Finding::DamageBelowBase { .. }
        | Finding::Gap { .. }
        | Finding::Missing { .. }
        | Finding::SnapshotInvalid { .. }
        | Finding::CopyRepaired { .. }
        | Finding::PromiseLost
        | Finding::ManifestLost => Level::Warn,
    }
}

impl fmt::Display for ServerEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ServerEvent::Replica(notice) => notice.fmt(f),
            ServerEvent::Finding(finding) => finding.fmt(f),
            ServerEvent::AcceptFailed(error) => accept_failed(f, error),
            ServerEvent::DialFailed { peer, port, error } => dial_failed(f, *peer, *port, error),
            ServerEvent::PeerTooSlow(link) => peer_too_slow(f, *link),
            ServerEvent::NotRecorded(why) => not_recorded(f, why),
            ServerEvent::DiskFull(error) => disk_full(f, error),
            ServerEvent::PortInUse(error) => port_in_use(f, error),
            ServerEvent::NoHandshake { which, from, error } => {
                no_handshake(f, *which, *from, error)
            }
            #[cfg(feature = "tls")]
            ServerEvent::Certificates(outcome) => certificates(f, outcome),
            ServerEvent::UnsafeTls(warning) => warning.fmt(f),
            ServerEvent::ApacheDataIgnored(directory) => write!(
                f,
                "ignores Apache ZooKeeper's files in {}, which were not imported, because it has its own data. \
                 To use them instead, see \"A second attempt\" in docs/moving-from-apache.md. If you put a \
                 Vivarium backup there, it was not restored: move it away, and run `vivarium restore` on it",
                directory.display()
            ),
            ServerEvent::Stopping => f.write_str("the server is stopping"),
            ServerEvent::Port(port, accepts) => {
                let name = match port.role {
                    PortRole::Quorum => "quorum",
                    PortRole::Election => "election",
                    PortRole::Observer => "observer",
                    PortRole::Client | PortRole::SecureClient | _ => "client",
                };
                write!(f, "{name} port {} accepts {accepts}", port.address)
            }
        }
    }
}

// The deprecated report types print the same sentences.

pub(crate) fn accept_failed(f: &mut fmt::Formatter<'_>, error: &io::Error) -> fmt::Result {
    let error = with_descriptor_advice(error);
    write!(f, "cannot accept a connection: {error}")
}

pub(crate) fn dial_failed(
    f: &mut fmt::Formatter<'_>,
    peer: ServerId,
    port: PeerPort,
    error: &io::Error,
) -> fmt::Result {
    let error = with_descriptor_advice(error);
    if is_old_server(peer) {
        return write!(
            f,
            "cannot connect to a quorum port of the old ensemble: {error}"
        );
    }
    let port = match port {
        PeerPort::Election => "election",
        PeerPort::Quorum => "quorum",
    };
    write!(
        f,
        "cannot connect to server {peer} on its {port} port: {error}; retrying"
    )
}

pub(crate) fn port_in_use(f: &mut fmt::Formatter<'_>, error: &BindError) -> fmt::Result {
    write!(f, "{error}; retrying every second")
}

pub(crate) fn peer_too_slow(f: &mut fmt::Formatter<'_>, link: LinkId) -> fmt::Result {
    write!(
        f,
        "closed peer connection {}: the peer reads too slowly",
        link.0
    )
}

pub(crate) fn not_recorded(f: &mut fmt::Formatter<'_>, why: &str) -> fmt::Result {
    write!(f, "recording has stopped: {why}")
}

pub(crate) fn disk_full(f: &mut fmt::Formatter<'_>, error: &DiskError) -> fmt::Result {
    let (action, path, source) = (error.action, error.path.display(), &error.source);
    write!(
        f,
        "there is no space to {action} {path} ({source}); {}: snapshots are on hold. \
         Writes end when the log is full, or once it has grown by about 1/32 of the memory limit \
         while a snapshot waits, and a member of an ensemble then stops. `dataDir` needs room for \
         two snapshots",
        error.remedy_for_space()
    )
}

pub(crate) fn no_handshake(
    f: &mut fmt::Formatter<'_>,
    which: Listener,
    from: SocketAddr,
    error: &io::Error,
) -> fmt::Result {
    write!(f, "refused {from} on {which}: {error}")
}

#[cfg(feature = "tls")]
pub(crate) fn certificates(
    f: &mut fmt::Formatter<'_>,
    outcome: &Result<(), tls::TlsError>,
) -> fmt::Result {
    match outcome {
        Ok(()) => f.write_str("reloaded the certificates; new connections use them"),
        Err(error) => write!(
            f,
            "cannot use the new certificates, keeping the old ones: {error}"
        ),
    }
}
