//! The listener of an HTTP port.

use super::connection::{Service, serve};
use super::connections::{Connections, Probing};
use super::https::{Accepted, Duplex, Https};
use super::service::service;
use super::{Handler, Response};
use shell_core::{AcceptFailures, Clock, Repeats};
use std::future::ready;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time;
use vivarium_log::Log;
use zoo_cfg::PortTls;

/// The settings of an HTTP port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Port {
    /// The port's name in log messages.
    pub(crate) name: &'static str,
    /// The path to show in the log.
    pub(crate) page: String,
    /// The host name or address to listen on; `None` for all addresses.
    pub(crate) host: Option<String>,
    /// The number, 0 for any free port.
    pub(crate) port: u16,
    /// How long a connection may be silent between requests.
    pub(crate) idle: Duration,
    /// Certificates; `None` for plain text.
    pub(crate) tls: Option<PortTls>,
}

impl Port {
    /// Answers requests until the runtime ends. The server does not depend on this port: if the
    /// port is taken, it keeps trying.
    pub(crate) async fn open(self, handler: impl Handler, log: Log) {
        let (handler, mut connections) = (Arc::new(handler), Connections::default());
        let https = Arc::new(self.https(log).await);
        let listener = self.listen(log).await;
        loop {
            let (stream, from) = next_connection(|| listener.accept()).await;
            let (handler, https, idle) = (handler.clone(), https.clone(), self.idle);
            let connection = |probing| async move {
                // The client notices a failed connection, so it is not logged.
                let _ = serve_client(stream, handler, (*https).as_ref(), idle, probing).await;
            };
            connections.admit(from.ip(), connection).await;
        }
    }

    /// Loads the certificates if the port uses TLS, retrying until they are usable.
    async fn https(&self, log: Log) -> Option<Https> {
        let tls = self.tls.as_ref()?;
        let (mut failures, clock) = (Repeats::default(), Clock::start());
        loop {
            match Https::new(tls, log) {
                Ok(https) => return Some(https),
                Err(error) => {
                    if let Some(omitted) = failures.on_retry(clock.now()) {
                        let name = self.name;
                        log.warn(format_args!(
                            "{name}: the port is closed until its certificate can be used: {error}{omitted}"
                        ));
                    }
                }
            }
            time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn listen(&self, log: Log) -> TcpListener {
        let Port {
            name, page, port, ..
        } = self;
        let (mut failures, clock) = (Repeats::default(), Clock::start());
        loop {
            match self.try_listen().await {
                Ok(listener) => {
                    let address = listener.local_addr();
                    let address = address.map_or_else(|_| port.to_string(), |at| at.to_string());
                    let only_tls = self.tls.as_ref().is_some_and(PortTls::is_only_tls);
                    let scheme = if only_tls { "https" } else { "http" };
                    log.info(format_args!("{name}: {scheme}://{address}{page}"));
                    if self.tls.is_some() && !only_tls {
                        log.info(format_args!("{name}: {address} accepts plaintext and TLS"));
                    }
                    return listener;
                }
                Err(error) => {
                    if let Some(omitted) = failures.on_retry(clock.now()) {
                        let host = self.host.as_deref().unwrap_or("all addresses");
                        log.warn(format_args!(
                            "{name}: cannot listen on port {port} of {host} ({error}); retrying every second{omitted}"
                        ));
                    }
                }
            }
            time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn try_listen(&self) -> io::Result<TcpListener> {
        let Some(host) = self.host.clone() else {
            let wildcard = SocketAddr::from((Ipv6Addr::UNSPECIFIED, self.port));
            return match bind(wildcard) {
                Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
                    // The machine has no IPv6.
                    bind((Ipv4Addr::UNSPECIFIED, self.port).into())
                }
                bound => bound,
            };
        };
        let port = self.port;
        // Looking up a name may take long.
        let found = tokio::task::spawn_blocking(move || {
            let found = (zk_types::without_needless_zone(&host), port).to_socket_addrs()?;
            Ok::<_, io::Error>(found.min_by_key(SocketAddr::is_ipv6))
        });
        let found = found.await.map_err(io::Error::other)??;
        let address = found
            .ok_or_else(|| io::Error::other("the host name does not resolve to any address"))?;
        bind(address)
    }
}

/// As [`TcpListener::bind`], whose backlog of 128 is too short for a crowd: a probe that finds it
/// full waits a second for TCP to try again.
fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Calls `accept` until it succeeds.
async fn next_connection<T, F: Future<Output = io::Result<T>>>(mut accept: impl FnMut() -> F) -> T {
    let mut failures = AcceptFailures::default();
    loop {
        let pause = match accept().await {
            Ok(connection) => return connection,
            Err(error) => failures.on_failure(&error),
        };
        if let Some(pause) = pause {
            time::sleep(pause).await;
        }
    }
}

async fn serve_client(
    socket: TcpStream,
    handler: Arc<impl Handler>,
    https: Option<&Https>,
    idle: Duration,
    probing: Probing,
) -> io::Result<()> {
    let peer = socket.peer_addr()?.ip();
    let accepted = match https {
        Some(https) => time::timeout(idle, https.accept(socket)).await??,
        None => Accepted::Stream(Box::new(socket), None),
    };
    let (stream, service): (Box<dyn Duplex>, Service) = match accepted {
        Accepted::Stream(stream, client) => (stream, service(handler, peer, client, probing)),
        Accepted::Plaintext(socket) => {
            handler.on_plaintext();
            (Box::new(socket), service(handler, peer, None, probing))
        }
        Accepted::NeedsTls(socket) => {
            let refusal =
                || Response::text(400, "this port requires HTTPS").with("connection", "close");
            (
                Box::new(socket),
                Box::new(move |_| Box::pin(ready(refusal()))),
            )
        }
    };
    serve(stream, idle, service).await
}

const BACKLOG: u32 = 1024;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    /// Other systems limit every backlog to 128 by default.
    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_crowd_can_connect_before_any_connection_is_accepted() {
        let listener = bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let address = listener.local_addr().unwrap();
        let connect = || std::net::TcpStream::connect_timeout(&address, Duration::from_secs(10));
        assert!((0..300).all(|_| connect().is_ok()));
    }

    #[test]
    fn aborted_connections_do_not_delay_the_next_one() {
        let aborted = (0..2_000).map(|_| Err(io::ErrorKind::ConnectionAborted.into()));
        let mut results = aborted.chain([Ok("next")]);
        let next = pin!(next_connection(|| ready(results.next().unwrap())));
        let polled = next.poll(&mut Context::from_waker(Waker::noop()));
        assert_eq!(polled, Poll::Ready("next"));
    }
}
