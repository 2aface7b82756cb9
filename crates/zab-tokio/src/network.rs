//! Accepts and dials connections on the caller's runtime, with one task for each.

use crate::accept::next_connection;
use crate::link::{self, LinkEvent, Report, SocketEnd};
use crate::notice::{Notify, Throttled};
use crate::stream::{Stream, Transport};
use crate::{Notice, StartError};
use rustix::process::{Resource, getrlimit};
use socket2::SockRef;
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Shutdown, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};
use zab_node::{LinkId, MemberAddress, PeerPort, accepted_link};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// A further connection replaces the oldest pending handshake, so silent peers cannot lock the
/// members out.
const HANDSHAKES_MAX: usize = 64;
/// The node closes links that do not identify themselves, but not while it is busy.
const CONNECTIONS_MAX: u64 = 1_024;
/// DNS lookups cannot be cancelled, and occupy the runtime's blocking threads.
const LOOKUPS_MAX: usize = 16;
/// An accept error such as a lack of file descriptors would otherwise recur at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

pub(crate) struct Dial {
    pub(crate) address: (String, u16),
    pub(crate) end: SocketEnd,
}

pub(crate) struct Listeners {
    quorum: Listener,
    election: Listener,
}

/// Is shut down when it is dropped. Closing it is not enough: a program that another thread is
/// starting shares it until its `exec`, and would keep the port in use.
struct Listener(TcpListener);

impl Drop for Listener {
    fn drop(&mut self) {
        // Not every system can shut down a listener.
        let _ = SockRef::from(&self.0).shutdown(Shutdown::Both);
    }
}

pub(crate) struct Network {
    transport: Transport,
    report: Report,
    lookups: Arc<Semaphore>,
    accept_notices: Throttled,
    inbound_notices: Throttled,
    outbound_notices: Throttled,
}

impl Listeners {
    pub(crate) async fn bind(address: &MemberAddress) -> Result<Listeners, StartError> {
        Ok(Listeners {
            quorum: bind(&address.host, address.quorum_port).await?,
            election: bind(&address.host, address.election_port).await?,
        })
    }

    async fn accept(&self) -> (PeerPort, io::Result<(TcpStream, SocketAddr)>) {
        tokio::select! {
            accepted = next_connection(|| self.quorum.0.accept()) => (PeerPort::Quorum, accepted),
            accepted = next_connection(|| self.election.0.accept()) => (PeerPort::Election, accepted),
        }
    }
}

async fn bind(host: &str, port: u16) -> Result<Listener, StartError> {
    let listener = TcpListener::bind((host, port)).await;
    listener.map(Listener).map_err(|source| StartError::Listen {
        host: host.to_owned(),
        port,
        source,
    })
}

impl Network {
    pub(crate) fn new(transport: Transport, report: Report, notify: &Notify) -> Arc<Network> {
        Arc::new(Network {
            transport,
            report,
            lookups: Arc::new(Semaphore::new(LOOKUPS_MAX)),
            accept_notices: Throttled::new(notify, "failures to accept a connection"),
            inbound_notices: Throttled::new(notify, "failed incoming connections"),
            outbound_notices: Throttled::new(notify, "failed outgoing connections"),
        })
    }

    /// Runs until the node's thread has dropped its channels, and all sockets are closed.
    pub(crate) async fn run(
        self: Arc<Self>,
        listeners: Listeners,
        mut dials: mpsc::UnboundedReceiver<Dial>,
    ) {
        let (mut tasks, mut accepted) = (JoinSet::new(), 0);
        let mut handshakes = VecDeque::<oneshot::Sender<()>>::new();
        // The other half is for the application and the log, which fails if it can open no file.
        let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let connections_max = CONNECTIONS_MAX.min(descriptors / 2);
        let mut pause = Box::pin(sleep(Duration::ZERO));
        loop {
            let accept = async {
                pause.as_mut().await;
                listeners.accept().await
            };
            tokio::select! {
                dial = dials.recv() => match dial {
                    Some(dial) => drop(tasks.spawn(Arc::clone(&self).dial(dial))),
                    None => break,
                },
                Some(_) = tasks.join_next() => {}
                (port, result) = accept, if (tasks.len() as u64) < connections_max => match result {
                    Ok((tcp, from)) => {
                        handshakes.retain(|pending| !pending.is_closed());
                        if handshakes.len() >= HANDSHAKES_MAX {
                            handshakes.pop_front();
                        }
                        let (pending, evicted) = oneshot::channel();
                        handshakes.push_back(pending);
                        accepted += 1;
                        let link = accepted_link(accepted);
                        tasks.spawn(Arc::clone(&self).admit(link, port, tcp, from, evicted));
                    }
                    Err(error) => {
                        self.accept_notices.notify(Notice::AcceptFailed(error));
                        pause.set(sleep(ACCEPT_PAUSE));
                    }
                },
            }
        }
        drop((listeners, handshakes, dials));
        while tasks.join_next().await.is_some() {}
    }

    async fn admit(
        self: Arc<Self>,
        link: LinkId,
        port: PeerPort,
        tcp: TcpStream,
        from: SocketAddr,
        evicted: oneshot::Receiver<()>,
    ) {
        let opened = tokio::select! {
            biased;
            opened = self.open(tcp, None) => opened,
            _ = evicted => return,
        };
        let result = async {
            let stream = opened?;
            let (outbox, end) = link::channel(link);
            (self.report)(LinkEvent::Accepted(link, port, outbox));
            end.serve(&stream, &self.report).await
        };
        let result = result.await;
        (self.report)(LinkEvent::Closed(link));
        report_failure(&self.inbound_notices, from.to_string(), result);
    }

    async fn dial(self: Arc<Self>, Dial { address, mut end }: Dial) {
        let ((host, port), link) = (address, end.link);
        let connect = async {
            self.open(self.connect(&host, port).await?, Some(&host))
                .await
        };
        let opened = tokio::select! {
            opened = connect => opened,
            _ = &mut end.closed => return,
        };
        let result = async {
            let stream = opened?;
            (self.report)(LinkEvent::Connected(link));
            end.serve(&stream, &self.report).await
        };
        let result = result.await;
        (self.report)(LinkEvent::Closed(link));
        report_failure(&self.outbound_notices, format!("{host}:{port}"), result);
    }

    async fn open(&self, tcp: TcpStream, dialled: Option<&str>) -> io::Result<Stream> {
        let opened = timeout(HANDSHAKE_TIMEOUT, self.transport.open(tcp, dialled)).await;
        opened.map_err(|_| io::Error::other("the TLS handshake timed out"))?
    }

    /// The host's addresses share the timeout, so that an unreachable one leaves time for the next.
    async fn connect(&self, host: &str, port: u16) -> io::Result<TcpStream> {
        let addresses = timeout(CONNECT_TIMEOUT, self.resolve(host, port)).await;
        let addresses = addresses.map_err(|_| io::Error::other("the DNS lookup timed out"))??;
        let count = u32::try_from(addresses.len()).unwrap_or(u32::MAX);
        let mut last_error = io::Error::other("the host name has no address");
        for address in addresses {
            match timeout(CONNECT_TIMEOUT / count, TcpStream::connect(address)).await {
                Ok(Ok(tcp)) => return Ok(tcp),
                Ok(Err(error)) => last_error = error,
                Err(elapsed) => last_error = elapsed.into(),
            }
        }
        Err(last_error)
    }

    async fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        if let Ok(ip) = host.parse::<IpAddr>() {
            return Ok(vec![(ip, port).into()]);
        }
        let permit = Arc::clone(&self.lookups).acquire_owned().await;
        let address = (host.to_owned(), port);
        let found = spawn_blocking(move || {
            let _permit = permit;
            address.to_socket_addrs().map(Iterator::collect)
        });
        found.await?
    }
}

fn report_failure(notices: &Throttled, peer: String, result: io::Result<()>) {
    let Err(error) = result else { return };
    // Any restart of a peer causes these, and the node reports unreachable peers when they matter.
    let is_routine = matches!(
        error.kind(),
        ErrorKind::ConnectionRefused
            | ErrorKind::ConnectionReset
            | ErrorKind::ConnectionAborted
            | ErrorKind::BrokenPipe
            | ErrorKind::TimedOut
            | ErrorKind::HostUnreachable
    );
    if !is_routine {
        notices.notify(Notice::ConnectionFailed { peer, error });
    }
}
