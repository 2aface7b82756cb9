//! What an async runtime supplies.

use crate::Background;
use futures::future::{Either, select};
use std::net::{SocketAddr, ToSocketAddrs};
use std::pin::pin;
use std::time::Duration;
use std::{io, thread};
use tokio::sync::{Semaphore, oneshot};

/// A DNS lookup cannot be cancelled, so each keeps its thread until the system answers.
static LOOKUPS: Semaphore = Semaphore::const_new(64);

/// The TCP sockets and the timer of an async runtime. Nothing has to be `Send`. If all of it is,
/// the node's futures are `Send` too.
///
/// Buffers are passed by value, so the kernel may own them, as with io_uring. A call on a socket is
/// dropped unfinished only when that socket is given up, so none has to be cancel-safe.
///
/// `Builder` makes three more demands:
///
/// - Wakers must work across threads, because the node's threads wake the runtime's tasks.
///   Otherwise `start` hangs. monoio needs its feature `sync`.
/// - [`Sockets::Listener`] and [`Sockets::Socket`] must implement `AsFd`, through which it sets
///   socket options and shuts the listeners down.
/// - [`Sockets::listen`] must not set `SO_REUSEPORT`, as monoio does by default. Otherwise a second
///   node can start on the ports of the first.
#[expect(async_fn_in_trait, reason = "the implementation decides on `Send`")]
pub trait Sockets: Sized + 'static {
    /// A listening socket.
    type Listener;
    /// A connection.
    type Socket;
    /// The incoming half of a connection.
    type Reader;
    /// The outgoing half of a connection.
    type Writer;

    /// Runs [`Background::run`] as a detached task.
    fn spawn(task: Background<Self>);

    /// Waits for `duration`.
    async fn sleep(&self, duration: Duration);

    /// Resolves a host name. By default, this asks the operating system on a thread of its own.
    async fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        let (address, permit) = ((host.to_owned(), port), LOOKUPS.acquire().await);
        let found = on_thread(move || {
            let _permit = permit;
            address.to_socket_addrs().map(Iterator::collect)
        });
        found.await?
    }

    /// Opens a port, with `SO_REUSEADDR` so that a node can restart at once, but no `SO_REUSEPORT`.
    async fn listen(&self, host: &str, port: u16) -> io::Result<Self::Listener>;

    /// Waits for a connection.
    async fn accept(listener: &Self::Listener) -> io::Result<(Self::Socket, SocketAddr)>;

    /// Opens a connection.
    async fn connect(&self, address: SocketAddr) -> io::Result<Self::Socket>;

    /// Splits a connection into halves that are used at the same time. Dropping both closes it.
    fn split(socket: Self::Socket) -> (Self::Reader, Self::Writer);

    /// Reads into the capacity of an empty buffer, and returns it. It stays empty only at the end
    /// of the stream.
    async fn read(reader: &mut Self::Reader, buffer: Vec<u8>) -> io::Result<Vec<u8>>;

    /// Writes all of `bytes`, and keeps none in a buffer.
    async fn write(writer: &mut Self::Writer, bytes: Vec<u8>) -> io::Result<()>;

    /// Ends the outgoing direction.
    async fn shut_down(writer: &mut Self::Writer) -> io::Result<()>;
}

/// A timeout on the timer of `sockets`, which may be a simulator's.
pub(crate) async fn within<F: Future>(
    sockets: &impl Sockets,
    limit: Duration,
    future: F,
) -> Option<F::Output> {
    match select(pin!(future), pin!(sockets.sleep(limit))).await {
        Either::Left((output, _)) => Some(output),
        Either::Right(_) => None,
    }
}

/// Runs blocking work without holding up the runtime. Fails if no thread can be started.
pub(crate) async fn on_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    let (sender, result) = oneshot::channel();
    thread::Builder::new().spawn(move || drop(sender.send(work())))?;
    let result = result.await;
    result.map_err(|_| io::Error::other("a thread of the node panicked"))
}
