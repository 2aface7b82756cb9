//! The traits through which the server loop reaches clocks, sockets and the disk. A shell
//! implements them for one runtime, such as mio or tokio.

use crate::file_updates::FileJob;
use replica::{ConnId, ListenAddress, PeerKerberosAnswer, PeerKerberosToken, PeerPort, Reading};
use std::fmt;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use wal::{DiskTask, VectoredTask};
use zab_core::LinkId;
use zk_types::{Instant, VectoredBytes, WallTime};

/// The clocks, sockets and disk of one server. No method may block.
pub trait Io {
    /// A socket that was accepted or dialled.
    type Stream;
    /// The same socket once the loop owns it.
    type Connection: Connection;

    /// The time on both clocks.
    fn now(&self) -> (Instant, WallTime);

    /// Starts to watch a socket, and to report its events under `id`.
    ///
    /// # Errors
    /// If the socket cannot be used. It is closed then.
    fn open(&mut self, id: SocketId, stream: Self::Stream) -> io::Result<Self::Connection>;

    /// The subject of the peer's certificate.
    fn identity(&self, _stream: &Self::Stream) -> Option<String> {
        None
    }

    /// Whether a socket uses TLS.
    fn is_encrypted(&self, _stream: &Self::Stream) -> bool {
        false
    }

    /// Sends the buffered bytes in the background, and then closes the connection.
    fn close(&mut self, id: SocketId, connection: Self::Connection);

    /// Pauses or resumes reading.
    fn set_reading(&mut self, id: SocketId, connection: &mut Self::Connection, reading: Reading);

    /// Connects to another server, and later passes the result to [`crate::ServerLoop::dialled`].
    fn dial(&mut self, link: LinkId, host: &str, port: u16);

    /// As [`Io::dial`], for a server that has connected from the address `seen`. A shell may try
    /// that address if `host` is unreachable.
    fn dial_seen(&mut self, link: LinkId, host: &str, port: u16, _seen: IpAddr) {
        self.dial(link, host, port);
    }

    /// Answers another server's Kerberos token on another thread; see
    /// [`crate::Workers::ask_kerberos`]. Without this method, such exchanges time out.
    fn ask_kerberos(&mut self, _handler: PeerKerberosHandler, _token: PeerKerberosToken) {}

    /// Listens on exactly these ports from now on. Without this method, a server keeps its ports
    /// until it restarts.
    fn listen(&mut self, _ports: Vec<ListenAddress>) {}

    /// Sets the hosts that another server's certificate may name.
    fn set_peer_hosts(&mut self, _hosts: Vec<String>) {}

    /// Runs a job on another thread; see [`crate::Workers::update_file`]. Without this method, the
    /// loop waits for the disk whenever the members or their addresses change.
    fn update_file(&mut self, job: FileJob) {
        job.run_inline();
    }

    /// Queues a task, to be run by the rules on [`DiskTask`].
    fn push(&mut self, task: DiskTask);

    /// As [`Io::push`]. Without this method, large records are copied.
    fn push_vectored(&mut self, task: VectoredTask) {
        self.push(task.into_task());
    }
}

/// Answers another server's Kerberos token. It may block, and may be called from several threads at
/// once.
pub type PeerKerberosHandler = Arc<dyn Fn(&PeerKerberosToken) -> PeerKerberosAnswer + Send + Sync>;

/// The loop's end of a socket. Dropping it closes the socket at once.
///
/// The provided methods suit a shell that reads its sockets elsewhere and calls
/// [`crate::ServerLoop::bytes`]. [`crate::BufferedSocket`] implements them all, so that the loop
/// does the reading.
pub trait Connection {
    /// Buffers bytes for the next [`Connection::flush`], and returns how many are buffered now.
    fn push(&mut self, bytes: Vec<u8>) -> usize;

    /// As [`Connection::push`]. Without this method, large records are copied.
    fn push_vectored(&mut self, bytes: VectoredBytes) -> usize {
        self.push(bytes.into_vec())
    }

    /// Writes as much as the socket accepts now, and returns how much that was.
    ///
    /// # Errors
    /// If the connection is broken.
    fn flush(&mut self) -> io::Result<usize>;

    /// Called when a full socket becomes writable again.
    fn writable(&mut self);

    /// Makes dropping the connection a TCP reset; see [`crate::Socket::reset_on_close`].
    fn reset_on_close(&mut self) {}

    /// Records a readiness event. Returns whether a blocked write can continue.
    fn set_ready(&mut self, _readiness: Readiness) -> bool {
        false
    }

    /// Whether [`Connection::receive`] should be called without a further readiness event.
    fn is_unread(&self) -> bool {
        false
    }

    /// Whether the next reads will find the end of the stream.
    fn is_ending(&self) -> bool {
        false
    }

    /// Reads once, without blocking.
    fn receive(&mut self, _buffer: &mut [u8]) -> Received {
        Received::Nothing
    }
}

/// What a runtime reports about a socket.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Readiness {
    /// Bytes may have arrived.
    pub readable: bool,
    /// There may be room for more bytes.
    pub writable: bool,
    /// The peer has closed its sending half. Only a socket that is not drained needs this.
    pub closed: bool,
}

impl Readiness {
    /// Only `readable`.
    pub const READABLE: Readiness = Readiness::new(true, false, false);
    /// Only `writable`.
    pub const WRITABLE: Readiness = Readiness::new(false, true, false);

    /// Any combination.
    pub const fn new(readable: bool, writable: bool, closed: bool) -> Readiness {
        Readiness {
            readable,
            writable,
            closed,
        }
    }
}

/// The result of one read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Received {
    /// There are no bytes now.
    Nothing,
    /// This many bytes were read.
    Bytes(usize),
    /// The stream has ended or failed.
    End,
}

/// Identifies a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SocketId {
    /// A client's connection.
    Client(ConnId),
    /// A link to another server.
    Peer(LinkId),
}

/// The kind of a listening port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listener {
    /// A client port.
    Client,
    /// A quorum or election port.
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
