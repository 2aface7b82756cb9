//! What the loop of a shell touches of the world, beside its replica.

use crate::file_updates::FileJob;
use replica::{ConnId, ListenAddress, PeerKerberosAnswer, PeerKerberosToken, PeerPort, Reading};
use std::fmt;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use wal::DiskTask;
use zab_core::LinkId;
use zk_types::{Instant, WallTime};

/// The environment of one server: clocks, sockets and disk.
pub trait Around {
    /// A socket that was accepted, or dialled.
    type Stream;
    /// The same socket once the server knows it.
    type Connection: Connection;

    /// The time on both clocks.
    fn now(&self) -> (Instant, WallTime);

    /// Takes a socket into service; what comes from it is told under `id`.
    ///
    /// # Errors
    /// When the system refuses; the socket is closed then.
    fn open(&mut self, id: SocketId, stream: Self::Stream) -> io::Result<Self::Connection>;

    /// Who the other side of a socket proved to be by its certificate.
    fn identity(&self, _stream: &Self::Stream) -> Option<String> {
        None
    }

    /// Whether a socket speaks TLS.
    fn is_encrypted(&self, _stream: &Self::Stream) -> bool {
        false
    }

    /// Sends what is kept, then ends the connection. Nobody waits for that.
    fn close(&mut self, id: SocketId, connection: Self::Connection);

    /// Stops reading, or goes on.
    fn set_reading(&mut self, id: SocketId, connection: &mut Self::Connection, reading: Reading);

    /// Connects to another server, and tells later how that went.
    fn dial(&mut self, link: LinkId, host: &str, port: u16);

    /// As [`Around::dial`], to a server that has dialled this one from the address `seen`. A shell may try this address
    /// where `host` leads to nobody: it may be out of date.
    fn dial_seen(&mut self, link: LinkId, host: &str, port: u16, _seen: IpAddr) {
        self.dial(link, host, port);
    }

    /// Has a token of another server answered on another thread, because Kerberos may wait for a key distribution
    /// centre, and tells the answer by [`crate::ServerLoop::peer_kerberos_answered`]. In a shell without this method
    /// such exchanges end after their deadline.
    fn ask_kerberos(&mut self, _desk: PeerKerberosDesk, _token: PeerKerberosToken) {}

    /// Listens on exactly these ports from now on. A shell without this method keeps its ports until it restarts.
    fn listen(&mut self, _ports: Vec<ListenAddress>) {}

    /// Takes note of the hosts of all known servers.
    fn set_peer_hosts(&mut self, _hosts: Vec<String>) {}

    /// Runs a job on another thread, and passes its outcome to [`crate::ServerLoop::file_updated`]. A shell without this
    /// method must not set [`crate::ServerSettings::file_writer`].
    fn update_file(&mut self, _job: FileJob) {}

    /// Queues a file operation at the end of its lane.
    fn push(&mut self, task: DiskTask);
}

/// Answers a token of a link to another server. It may take long, and several threads may ask at a time.
pub type PeerKerberosDesk = Arc<dyn Fn(&PeerKerberosToken) -> PeerKerberosAnswer + Send + Sync>;

/// The loop's end of a socket. Dropping it cuts the connection.
pub trait Connection {
    /// Keeps bytes for the next [`Connection::flush`]; returns how many are kept now.
    fn push(&mut self, bytes: Vec<u8>) -> usize;

    /// Writes what the socket takes now, and returns how much that was.
    ///
    /// # Errors
    /// When the connection is broken.
    fn flush(&mut self) -> io::Result<usize>;

    /// The socket takes bytes again.
    fn writable(&mut self);
}

/// Whose socket it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SocketId {
    /// A client's.
    Client(ConnId),
    /// Another server's.
    Peer(LinkId),
}

/// Which port a connection came to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listener {
    /// That of clients.
    Client,
    /// A port for other servers.
    Peer(PeerPort),
}

impl fmt::Display for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Listener::Client => "the client port",
            Listener::Peer(PeerPort::Quorum) => "the quorum port",
            Listener::Peer(PeerPort::Election) => "the election port",
        })
    }
}
