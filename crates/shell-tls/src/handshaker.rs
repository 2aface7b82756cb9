//! Routes new connections through a TLS handshake where the settings ask for one.

use crate::acceptor::{AcceptorThread, Certificates, SharedConnector};
use crate::established::{Established, EstablishedSink};
use crate::stream::Stream;
use shell_core::{Accepts, Encryption, Incoming, Listener, Mailbox, PeerEncryption, Workers};
use std::io;
use std::net::{IpAddr, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tls::Connector;
use zab_core::LinkId;

/// Completes the TLS handshakes of one server.
pub struct Handshaker {
    clients: Option<AcceptorThread>,
    peers: Option<AcceptorThread>,
    connector: SharedConnector,
    peer_hosts: Arc<[String]>,
    done: EstablishedSink,
}

impl Handshaker {
    /// Starts a thread for each kind of port that uses TLS. `done` is called on other threads, and
    /// must queue its argument for the loop without blocking.
    ///
    /// # Errors
    /// If a thread cannot be started.
    pub fn start(
        encryption: Encryption,
        mailbox: &Mailbox,
        done: impl Fn(Established) + Send + Sync + 'static,
    ) -> io::Result<Handshaker> {
        let Encryption { clients, peers, .. } = encryption;
        let done: EstablishedSink = Arc::new(done);
        let connector = Arc::new(Mutex::new(
            peers.as_ref().and_then(PeerEncryption::connector),
        ));
        let clients = clients.map(Certificates::Clients);
        let peers = peers.map(|peers| Certificates::Peers(peers, Arc::clone(&connector)));
        let start = |certificates| AcceptorThread::start(certificates, mailbox, &done);
        Ok(Handshaker {
            clients: clients.map(start).transpose()?,
            peers: peers.map(start).transpose()?,
            connector,
            peer_hosts: Arc::default(),
            done,
        })
    }

    /// Implements [`shell_core::Io::set_peer_hosts`].
    pub fn set_peer_hosts(&mut self, hosts: Vec<String>) {
        self.peer_hosts = hosts.into();
    }

    /// Returns a connection to a plaintext port at once, and starts the handshake of any other.
    pub fn accept(&self, incoming: Incoming) -> Option<Established> {
        if incoming.accepts == Accepts::Plain {
            let stream = Stream::new(incoming.socket, None);
            return Some(Established::Accepted(incoming.which, stream, incoming.from));
        }
        let thread = match incoming.which {
            Listener::Client => self.clients.as_ref(),
            Listener::Peer(_) => self.peers.as_ref(),
        };
        let thread = thread.expect("a port that accepts TLS has certificates");
        thread.start_handshake(incoming, Arc::clone(&self.peer_hosts));
        None
    }

    /// As [`Workers::dial`], followed by a handshake if this server dials by TLS.
    pub fn dial(
        &self,
        workers: &Workers,
        link: LinkId,
        (host, port): (&str, u16),
        fallback: Option<IpAddr>,
    ) {
        let connector = self.connector.lock();
        let connector = connector.unwrap_or_else(PoisonError::into_inner).clone();
        let (done, name) = (Arc::clone(&self.done), host.to_owned());
        workers.dial((host, port), fallback, move |socket| {
            let stream = socket.and_then(|socket| handshake(socket, connector, &name));
            done(Established::Dialled(link, stream));
        });
    }

    /// Stops the threads, and closes the connections whose handshakes are unfinished.
    pub fn close(&mut self) {
        let threads = [self.clients.take(), self.peers.take()];
        threads
            .into_iter()
            .flatten()
            .for_each(AcceptorThread::close);
    }
}

fn handshake(
    mut socket: TcpStream,
    connector: Option<Connector>,
    host: &str,
) -> io::Result<Stream<TcpStream>> {
    let session = connector.map(|connector| connector.session(host));
    let mut session = session.transpose().map_err(io::Error::other)?;
    if let Some(session) = &mut session {
        socket.set_read_timeout(Some(IO_TIMEOUT))?;
        socket.set_write_timeout(Some(IO_TIMEOUT))?;
        session.shake_hands(&mut socket).map_err(refused)?;
    }
    socket.set_nonblocking(true)?;
    Ok(Stream::new(socket, session))
}

/// See [`shell_core::ServerLoop::dialled`]. A timeout is no answer.
fn refused(error: io::Error) -> io::Error {
    if [io::ErrorKind::TimedOut, io::ErrorKind::WouldBlock].contains(&error.kind()) {
        return error;
    }
    let why = format!("the TLS handshake failed: {error}");
    io::Error::new(io::ErrorKind::InvalidData, why)
}

const IO_TIMEOUT: Duration = Duration::from_secs(5);
