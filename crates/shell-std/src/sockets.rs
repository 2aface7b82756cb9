//! The environment of a server: non-blocking sockets, I/O threads, threads that dial, and the disk.

use crate::Clock;
use crate::addresses::Addresses;
use crate::around::{self, Around, PeerKerberosDesk, SocketId};
use crate::closing::Closing;
use crate::connection::Connection;
use crate::encryption::PeerConnector;
use crate::file_updates::{FileJob, FileOutcome};
use crate::inbox::{Event, Inbox};
use crate::io_threads::{IoThreads, RemoteSocket};
use crate::stream::Stream;
use crate::tokens::register;
use mio::Registry;
use mio::net::TcpStream;
use replica::{ListenAddress, PeerKerberosAnswer, PeerKerberosToken, Reading};
use std::io;
use std::net::{self, IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::sync::mpsc;
use std::thread::{self, JoinHandle};
use std::time::Duration;
use wal::{DiskTask, Lane};
use wal_fs::DiskThreads;
use zab_core::LinkId;
use zk_types::{Instant, WallTime};

pub(crate) struct Sockets {
    pub(crate) clock: Clock,
    pub(crate) registry: Registry,
    pub(crate) inbox: Inbox,
    pub(crate) background: DiskThreads,
    /// Log operations of the current batch.
    pub(crate) log_tasks: Vec<DiskTask>,
    pub(crate) names: Addresses,
    /// Threads that serve the sockets of clients; without any, the loop does.
    pub(crate) io_threads: IoThreads,
    pub(crate) closing: Closing,
    /// The ports to listen on after this batch, if they change.
    pub(crate) listen: Option<Vec<ListenAddress>>,
    /// Threads that update files.
    pub(crate) file_jobs: Vec<JoinHandle<()>>,
    /// Sockets that may have more to read, of which the system does not tell again.
    pub(crate) unread: Vec<SocketId>,
    /// What other servers are dialled with, where that is TLS.
    pub(crate) peer_connector: Option<PeerConnector>,
    /// The hosts that the certificate of a dialling server may name.
    pub(crate) peer_hosts: Arc<[String]>,
}

/// A socket in service.
#[derive(Debug)]
pub(crate) enum Socket {
    /// The loop reads and writes it.
    Own(Connection),
    /// An I/O thread does.
    Remote(RemoteSocket),
}

impl around::Connection for Socket {
    fn push(&mut self, bytes: Vec<u8>) -> usize {
        match self {
            Socket::Own(connection) => connection.push(bytes),
            Socket::Remote(socket) => socket.push(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<usize> {
        match self {
            Socket::Own(connection) => connection.flush(),
            Socket::Remote(socket) => socket.flush(),
        }
    }

    fn writable(&mut self) {
        match self {
            Socket::Own(connection) => connection.writable(),
            Socket::Remote(socket) => socket.writable(),
        }
    }
}

impl Around for Sockets {
    type Stream = Stream;
    type Connection = Socket;

    fn now(&self) -> (Instant, WallTime) {
        (self.clock.now(), self.clock.wall())
    }

    fn open(&mut self, id: SocketId, mut stream: Stream) -> io::Result<Socket> {
        if let SocketId::Client(conn) = id
            && !self.io_threads.is_empty()
        {
            return Ok(Socket::Remote(self.io_threads.open(conn, stream)));
        }
        register(&self.registry, id, &mut stream)?;
        let connection = Connection::new(stream);
        if connection.is_unread() {
            self.unread.push(id);
        }
        Ok(Socket::Own(connection))
    }

    fn identity(&self, stream: &Stream) -> Option<String> {
        stream.peer()
    }

    fn is_encrypted(&self, stream: &Stream) -> bool {
        stream.is_encrypted()
    }

    fn close(&mut self, id: SocketId, socket: Socket) {
        match socket {
            Socket::Own(connection) => self.closing.add(self.clock.now(), id, connection),
            Socket::Remote(socket) => socket.close(),
        }
    }

    fn set_reading(&mut self, id: SocketId, socket: &mut Socket, reading: Reading) {
        match socket {
            Socket::Own(connection) => {
                connection.set_reading(reading);
                if connection.is_unread() {
                    self.unread.push(id);
                }
            }
            Socket::Remote(socket) => socket.set_reading(reading),
        }
    }

    fn dial(&mut self, link: LinkId, host: &str, port: u16) {
        self.dial_all(link, host, port, None);
    }

    fn dial_seen(&mut self, link: LinkId, host: &str, port: u16, seen: IpAddr) {
        self.dial_all(link, host, port, Some(seen));
    }

    fn ask_kerberos(&mut self, desk: PeerKerberosDesk, token: PeerKerberosToken) {
        let (inbox, link) = (self.inbox.clone(), token.link);
        let asked = thread::Builder::new()
            .name("kerberos".to_owned())
            .spawn(move || inbox.send(Event::Kerberos(link, desk(&token))));
        if let Err(error) = asked {
            let answer = PeerKerberosAnswer::Refused(format!("no thread for Kerberos: {error}"));
            self.inbox.send(Event::Kerberos(link, answer));
        }
    }

    fn set_peer_hosts(&mut self, hosts: Vec<String>) {
        self.peer_hosts = hosts.into();
    }

    fn listen(&mut self, ports: Vec<ListenAddress>) {
        self.listen = Some(ports);
    }

    fn update_file(&mut self, job: FileJob) {
        self.file_jobs.retain(|job| !job.is_finished());
        let (inbox, ticket) = (self.inbox.clone(), job.ticket);
        let thread = thread::Builder::new().name("member-files".to_owned());
        match thread.spawn(move || inbox.send(Event::FileUpdated(job.run()))) {
            Ok(thread) => self.file_jobs.push(thread),
            Err(error) => {
                let result = Err(error);
                self.inbox
                    .send(Event::FileUpdated(FileOutcome { ticket, result }));
            }
        }
    }

    fn push(&mut self, task: DiskTask) {
        match task.lane {
            Lane::Log => self.log_tasks.push(task),
            Lane::Background(_) => self.background.push(task),
        }
    }
}

impl Sockets {
    /// Waits for the file operations that are under way.
    pub(crate) fn finish(self) {
        self.background.finish();
        for job in self.file_jobs {
            // A job that panicked has nothing more to finish.
            let _ = job.join();
        }
    }

    /// Dials a host, and then the address where it was seen.
    fn dial_all(&mut self, link: LinkId, host: &str, port: u16, seen: Option<IpAddr>) {
        let (names, inbox) = (self.names.clone(), self.inbox.clone());
        let encryption = self.peer_connector.clone().map(|it| (it, host.to_owned()));
        let is_all = |address: &IpAddr| seen.is_none_or(|seen| seen == *address);
        let whom = match host.parse::<IpAddr>().ok().filter(is_all) {
            Some(address) => Ok(SocketAddr::new(address, port)),
            None => Err(host.to_owned()),
        };
        // Allocators such as mimalloc keep megabytes for each thread that allocates. A thread
        // without a name that dials an IP address allocates nothing.
        let dialler = thread::Builder::new().spawn(move || {
            let outcome = match whom {
                Ok(address) => connect(address, DIAL_TIMEOUT),
                Err(host) => connect_by_name(&names, &host, port, seen),
            };
            let outcome = outcome.and_then(|socket| match encryption {
                None => Ok(Stream::from(unblocked(socket)?)),
                Some((connector, host)) => encrypt(socket, &connector, &host),
            });
            inbox.send(Event::Dialled(link, outcome));
        });
        if let Err(error) = dialler {
            self.inbox.send(Event::Dialled(link, Err(error)));
        }
    }
}

fn connect(address: SocketAddr, patience: Duration) -> io::Result<net::TcpStream> {
    net::TcpStream::connect_timeout(&address, patience)
}

fn unblocked(socket: net::TcpStream) -> io::Result<TcpStream> {
    socket.set_nonblocking(true)?;
    Ok(TcpStream::from_std(socket))
}

/// Shakes hands with another server.
fn encrypt(
    mut socket: net::TcpStream,
    connector: &PeerConnector,
    host: &str,
) -> io::Result<Stream> {
    let mut session = connector.session(host).map_err(io::Error::other)?;
    socket.set_read_timeout(Some(DIAL_TIMEOUT))?;
    socket.set_write_timeout(Some(DIAL_TIMEOUT))?;
    session.shake_hands(&mut socket)?;
    Ok(Stream::new(unblocked(socket)?, Some(session)))
}

/// Looks the name up and tries its addresses in turn, and last the one where the server was seen. The time is divided
/// among the addresses: an unreachable address leaves time for the next.
fn connect_by_name(
    names: &Addresses,
    host: &str,
    port: u16,
    seen: Option<IpAddr>,
) -> io::Result<net::TcpStream> {
    let patience = if names.knows(host) {
        LOOKUP_TIMEOUT
    } else {
        DIAL_TIMEOUT
    };
    let addresses = match (look_up(names, host, patience), seen) {
        (Ok(mut addresses), Some(seen)) => {
            if !addresses.contains(&seen) {
                addresses.push(seen);
            }
            addresses
        }
        (Err(_), Some(seen)) => vec![seen],
        (found, None) => found?,
    };
    let each = DIAL_TIMEOUT / u32::try_from(addresses.len()).unwrap_or(u32::MAX);
    let mut last = io::Error::from(io::ErrorKind::NotFound);
    for address in addresses {
        match connect((address, port).into(), each) {
            Ok(stream) => return Ok(stream),
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// Asks for the addresses of a name on a thread of its own: the system has no shorter patience.
fn look_up(names: &Addresses, host: &str, patience: Duration) -> io::Result<Vec<IpAddr>> {
    let (answer, answered) = mpsc::channel();
    let (known, name) = (names.clone(), host.to_owned());
    thread::Builder::new()
        .name("look-up".to_owned())
        .spawn(move || {
            let found = (name.as_str(), 0).to_socket_addrs();
            let addresses = found.map(|found| found.map(|address| address.ip()).collect());
            // Whoever asked may have lost patience.
            let _ = answer.send(known.after_lookup(&name, addresses));
        })?;
    let late = |_| names.without_lookup(host);
    answered.recv_timeout(patience).unwrap_or_else(late)
}

const DIAL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a name server may take where an older answer will do: a follower waits no longer than a
/// tick for its leader.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(300);

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_found_where_it_was_seen_if_its_name_leads_to_nobody() {
        let server = net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = server.local_addr().unwrap().port();
        let names = Addresses::default();
        let dial = |seen| connect_by_name(&names, "127.0.0.2", port, seen);
        assert!(dial(None).is_err());
        let found = dial(Some(IpAddr::from([127, 0, 0, 1]))).unwrap();
        assert_eq!(found.peer_addr().unwrap(), server.local_addr().unwrap());
    }
}
