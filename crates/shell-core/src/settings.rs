//! The settings of a server and its shell.

use crate::around::PeerKerberosDesk;
use crate::encryption::Encryption;
use crate::event::{EventSink, ServerEvent};
use crate::file_updates::FileWriter;
use crate::listening::BoundPort;
use recording::RecordTo;
use replica::{KerberosAnswer, KerberosToken, Notice, Settings};
use std::collections::BTreeMap;
use std::mem;
use std::net::SocketAddr;
use std::num::NonZero;
use std::thread;
use wal_fs::DataDirectories;
use zab_core::Role;
use zk_types::ServerId;

/// The settings of one server. Start from [`ServerSettings::new`], and change the fields that you need.
#[non_exhaustive]
pub struct ServerSettings {
    /// What the replica is told. A [`replica::Facts::client_port`] of 0 becomes the real port.
    pub replica: Settings,
    /// Where clients connect; port 0 is any free one.
    pub client_address: SocketAddr,
    /// Listening addresses for other servers; `None` for a standalone server.
    pub peer_listen: Option<PeerListen>,
    /// A further port that takes learners, on the address of the quorum port (`observerMasterPort`). An observer with
    /// this setting tries it at the other servers when their quorum ports cannot be reached.
    pub observer_port: Option<u16>,
    /// Tries to bind the election port before the start fails, a second apart
    /// (`electionPortBindRetry`). `None`: the server starts at once, and tries until the port is
    /// free.
    pub election_port_tries: Option<u32>,
    /// Listening addresses for the further addresses of a member that has several, in sorted order.
    pub more_peer_listen: Vec<PeerListen>,
    /// Replaces the config file's addresses of other servers.
    #[deprecated(note = "the replica dials the addresses in its member list")]
    #[expect(deprecated, reason = "the type is deprecated with the field")]
    pub peers: BTreeMap<ServerId, crate::compat::PeerAddress>,
    /// Keeps the config file and the other files beside the log up to date. `None` if the server has no such files.
    pub file_writer: Option<FileWriter>,
    /// Where the files are.
    pub directories: DataDirectories,
    /// Connections that may wait to be accepted (`clientPortListenBacklog`).
    pub backlog: i32,
    /// Where everything that happens to the replica is recorded; `None` for nowhere.
    pub record: Option<RecordTo>,
    /// Threads that read and write the sockets of clients (`vivarium.ioThreads`). With 0, the thread of
    /// the replica does that itself, which is best on one or two processors. Only this crate's own
    /// [`crate::Server`] has them.
    pub io_threads: usize,
    /// Receives the events for the log.
    pub events: EventSink,
    /// Receives the same events in their deprecated form.
    #[deprecated(note = "use `events`")]
    #[expect(deprecated, reason = "the type is deprecated with the field")]
    pub reports: crate::compat::ReportSink,
    /// Answers the tokens of clients that prove who they are by Kerberos
    /// ([`replica::KerberosRules::offered`]), on the thread of the server.
    pub kerberos: Option<KerberosDesk>,
    /// Answers the tokens of exchanges with other servers ([`replica::auth::PeerAuthRules::service`]), on threads of
    /// their own.
    pub peer_kerberos: Option<PeerKerberosDesk>,
    /// Which ports speak TLS. Only this crate's own [`crate::Server`] does; a shell that cannot refuses.
    pub encryption: Encryption,
}

impl ServerSettings {
    /// A server with port 2181 on all addresses for clients, and without a receiver of reports.
    pub fn new(replica: impl Into<Settings>, directories: DataDirectories) -> ServerSettings {
        ServerSettings {
            replica: replica.into(),
            client_address: BoundPort::wildcard(2181),
            peer_listen: None,
            observer_port: None,
            election_port_tries: None,
            more_peer_listen: Vec::new(),
            #[expect(deprecated, reason = "every field needs a value")]
            peers: BTreeMap::new(),
            file_writer: None,
            directories,
            backlog: 1_024,
            record: None,
            io_threads: io_threads_for(processors()),
            events: Box::new(|_| {}),
            #[expect(deprecated, reason = "every field needs a value")]
            reports: Box::new(|_| {}),
            kerberos: None,
            peer_kerberos: None,
            encryption: Encryption::default(),
        }
    }

    /// Calls `tell` with each new role of the server, before the report of the change.
    pub fn on_role(&mut self, mut tell: impl FnMut(Role) + Send + 'static) {
        let mut events = mem::replace(&mut self.events, Box::new(|_| {}));
        self.events = Box::new(move |event| {
            if let ServerEvent::Replica(Notice::Role(role)) = event {
                tell(*role);
            }
            events(event);
        });
    }
}

/// The two addresses where a server of an ensemble listens for the others.
#[derive(Clone, Copy, Debug)]
pub struct PeerListen {
    /// For learners.
    pub quorum: SocketAddr,
    /// For elections.
    pub election: SocketAddr,
}

/// Answers a token of a client's connection.
pub type KerberosDesk = Box<dyn FnMut(&KerberosToken) -> KerberosAnswer + Send>;

fn processors() -> usize {
    thread::available_parallelism().map_or(1, NonZero::get)
}

/// The default number of I/O threads. The thread of the replica keeps a processor, and has enough to
/// do with what eight I/O threads can read and write.
fn io_threads_for(processors: usize) -> usize {
    match processors {
        0..=2 => 0,
        more => (more - 1).min(8),
    }
}
