//! Events from other threads to the loop of a server.

use crate::around::Listener;
use crate::batch::Batch;
use crate::file_updates::FileOutcome;
use crate::look::{Look, RestoreCallback};
use crate::queue::Queue;
use crate::stream::Stream;
use replica::PeerKerberosAnswer;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::mpsc::Receiver;
use tls::TlsError;
use wal_fs::DiskReport;
use zab_core::LinkId;

/// One thing that happened.
#[derive(Debug)]
pub(crate) enum Event {
    Dialled(LinkId, io::Result<Stream>),
    /// What an I/O thread read and wrote; the number is the thread's.
    Clients(usize, Batch),
    /// A connection shook hands, or speaks plain text where it may.
    Admitted(Listener, Stream, SocketAddr),
    /// A connection was refused in its handshake.
    NoHandshake(Listener, SocketAddr, io::Error),
    /// A port with TLS could not accept a connection.
    NotAccepted(io::Error),
    /// Files of certificates changed: whether they are in use.
    Certificates(Result<(), TlsError>),
    /// What Kerberos says to the last token of a link.
    Kerberos(LinkId, PeerKerberosAnswer),
    Lane(DiskReport),
    FileUpdated(FileOutcome),
    Descriptors(u64, u64),
    /// The other servers are out of reach from now on.
    CutOff,
    /// The other servers can be reached again.
    Heal,
    /// The loop stands still until the sender is dropped.
    Pause(Receiver<Infallible>),
    /// Another thread wants to know something.
    Look(Look),
    /// An operator asks for something.
    Command(replica::Command),
    /// An operator restores a backup.
    Restore(Vec<replica::RestoreStep>, RestoreCallback),
    Stop,
}

/// The events for one loop.
pub(crate) type Inbox = Queue<Event>;
