//! An application's sockets. They only queue requests, which its process carries out.

use crate::addresses::client_address;
use futures::channel::{mpsc, oneshot};
use futures::future::{self, BoxFuture, FutureExt};
use futures::io::{AsyncRead, AsyncWrite};
use futures::stream::{IntoAsyncRead, TryStreamExt};
use sim_environment::SocketId;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::{io, mem};
use vivarium_client::runtime::Socket;

/// An operation that a task needs its process to carry out.
pub(crate) enum Request {
    Dial {
        id: SocketId,
        server: usize,
        end: SocketEnd,
    },
    Send(SocketId, Vec<u8>),
    Close(SocketId),
}

/// The process's side of a socket. Dropping it fails the dial, or ends the stream.
pub(crate) struct SocketEnd {
    pub(crate) connected: Option<oneshot::Sender<()>>,
    pub(crate) incoming: mpsc::UnboundedSender<io::Result<Vec<u8>>>,
}

/// The requests of one process's sockets.
pub(crate) struct Requests {
    /// `None` once the process is gone.
    queue: Mutex<Option<Vec<Request>>>,
    sockets: AtomicU64,
}

impl Requests {
    pub(crate) fn new() -> Arc<Requests> {
        Arc::new(Requests {
            queue: Mutex::new(Some(Vec::new())),
            sockets: AtomicU64::new(0),
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue().as_ref().is_none_or(Vec::is_empty)
    }

    pub(crate) fn take(&self) -> Vec<Request> {
        self.queue().as_mut().map_or_default(mem::take)
    }

    /// Drops all requests, also later ones.
    pub(crate) fn close(&self) {
        let requests = self.queue().take();
        drop(requests);
    }

    pub(crate) fn connect(
        self: &Arc<Self>,
        servers: usize,
        address: SocketAddr,
    ) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        let Some(server) = (0..servers).find(|server| client_address(*server) == address) else {
            let why = "no simulated server has this address; use Simulation::connect_string";
            return future::err(io::Error::other(why)).boxed();
        };
        let id = SocketId::Client(self.sockets.fetch_add(1, Ordering::Relaxed) + 1);
        let (connected, is_connected) = oneshot::channel();
        let (incoming, bytes) = mpsc::unbounded();
        let end = SocketEnd {
            connected: Some(connected),
            incoming,
        };
        self.push(Request::Dial { id, server, end });
        let socket = SimSocket {
            id,
            bytes: bytes.into_async_read(),
            requests: Arc::clone(self),
        };
        Box::pin(async move {
            match is_connected.await {
                Ok(()) => Ok(Box::new(socket) as Box<dyn Socket>),
                Err(_) => Err(io::ErrorKind::ConnectionRefused.into()),
            }
        })
    }

    fn push(&self, request: Request) {
        if let Some(requests) = &mut *self.queue() {
            requests.push(request);
        }
    }

    fn queue(&self) -> MutexGuard<'_, Option<Vec<Request>>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A connection to a server's client port. Writes never block.
struct SimSocket {
    id: SocketId,
    bytes: IntoAsyncRead<mpsc::UnboundedReceiver<io::Result<Vec<u8>>>>,
    requests: Arc<Requests>,
}

impl AsyncRead for SimSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.bytes).poll_read(cx, buffer)
    }
}

impl AsyncWrite for SimSocket {
    fn poll_write(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.requests.push(Request::Send(self.id, bytes.to_vec()));
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.requests.push(Request::Close(self.id));
        Poll::Ready(Ok(()))
    }
}

impl Drop for SimSocket {
    fn drop(&mut self) {
        self.requests.push(Request::Close(self.id));
    }
}
