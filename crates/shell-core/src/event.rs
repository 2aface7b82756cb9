//! Events that a server reports to its operator.

use crate::io::Listener;
use crate::ports::BindError;
use replica::PeerPort;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use wal_fs::DiskError;
use zab_core::{LinkId, Role};
use zk_types::ServerId;

/// Something that an operator may want to know.
#[derive(Debug)]
#[non_exhaustive]
pub enum ServerEvent {
    /// A notice from the replica.
    Replica(replica::Notice),
    /// Recovery found something on the disk.
    Finding(wal::Finding),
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
}

/// Receives the events of one server, in the server loop. It must not block.
pub type EventSink = Box<dyn FnMut(&ServerEvent) + Send>;

/// Whether a server in this role serves clients.
pub fn serves(role: Role) -> bool {
    matches!(role, Role::Leading { .. } | Role::Following { .. })
}

impl fmt::Display for ServerEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ServerEvent::Replica(notice) => write!(f, "{notice:?}"),
            ServerEvent::Finding(finding) => finding.fmt(f),
            ServerEvent::AcceptFailed(error) => accept_failed(f, error),
            ServerEvent::DialFailed { peer, port, error } => dial_failed(f, *peer, *port, error),
            ServerEvent::PeerTooSlow(link) => peer_too_slow(f, *link),
            ServerEvent::NotRecorded(why) => not_recorded(f, why),
            ServerEvent::DiskFull(error) => disk_full(f, error),
            ServerEvent::PortInUse(error) => error.fmt(f),
            ServerEvent::NoHandshake { which, from, error } => {
                no_handshake(f, *which, *from, error)
            }
            #[cfg(feature = "tls")]
            ServerEvent::Certificates(outcome) => certificates(f, outcome),
            ServerEvent::Stopping => f.write_str("the server is stopping"),
        }
    }
}

// The deprecated report types print the same sentences.

pub(crate) fn accept_failed(f: &mut fmt::Formatter<'_>, error: &io::Error) -> fmt::Result {
    write!(f, "cannot accept a connection: {error}")
}

pub(crate) fn dial_failed(
    f: &mut fmt::Formatter<'_>,
    peer: ServerId,
    port: PeerPort,
    error: &io::Error,
) -> fmt::Result {
    let port = Listener::Peer(port);
    write!(f, "cannot connect to {port} of server {peer}: {error}")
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
        "there is no space to {action} {path} ({source}); {}: snapshots are on hold, and \
         writes will stop once the log is full",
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
