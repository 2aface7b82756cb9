#![forbid(unsafe_code)]
// Rustdoc cannot follow the README's links to files, so these definitions override them.
//! [shell-core]: #in-the-repository
//!
#![doc = include_str!("../README.md")]
//!
//! ## In the repository
//!
//! - `crates/shell-core/README.md`

use async_channel::{Receiver, Sender};
use async_io::{Async, Timer};
use futures_lite::{AsyncRead, AsyncWrite, FutureExt, future};
use replica::{ListenAddress, PeerKerberosToken, Reading};
use shell_core::{
    AcceptFn, BufferedSocket, Clock, Closing, FileJob, Io, Listeners, Mailbox, Message,
    PeerKerberosHandler, Readiness, Running, ServerLoop, Socket, SocketId, Workers,
};
use socket2::SockRef;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::thread;
use std::time::Duration;
use wal_fs::DiskThreads;
use zab_core::LinkId;
use zk_types::{Instant, WallTime};

pub use replica::{self, Config};
pub use shell_core::{
    Inspector, PeerListen, ServerEvent, ServerFailure, ServerSettings, SpawnError, serves,
};
pub use wal_fs::{DataDirectories, DirectoryError, WhenMissing};
pub use zab_core::Role;
pub use zk_types::{Membership, ServerId};

/// A server that has recovered its data and opened its client port. Dropping it, or the future of
/// [`Server::serve`], blocks until its last file operation is over.
pub struct Server {
    server: Running<SmolIo>,
    outcome: Receiver<Result<(), ServerFailure>>,
}

enum Event {
    Ready(SocketId, Readiness),
    Incoming(usize),
    Dialled(LinkId, io::Result<TcpStream>),
    Message(Message),
}

impl Server {
    /// Blocks while it recovers. Returns the server, its client address, and access to its metrics.
    pub fn new(mut settings: ServerSettings) -> Result<(Self, SocketAddr, Inspector), SpawnError> {
        if settings.uses_tls() {
            return Err(io::Error::other("this shell has no TLS; use shell-tokio").into());
        }
        let (ports, recovered) = (settings.bind()?, settings.recover()?);
        let (inbox, events) = async_channel::unbounded();
        let (for_messages, for_listeners) = (inbox.clone(), inbox.clone());
        let mailbox = Mailbox::new(move |it| _ = for_messages.try_send(Event::Message(it)));
        let register = move |listener, index| {
            acceptor(
                listener,
                waker(&for_listeners, move || Event::Incoming(index)),
            )
        };
        let io = SmolIo {
            clock: recovered.clock,
            inbox,
            events,
            listeners: Listeners::new(ports, recovered.clock, mailbox.clone(), register)?,
            closing: Closing::default(),
            workers: Workers::new(mailbox.clone()),
            disk: DiskThreads::start(&recovered.disk, mailbox.disk_reporter())?.finish_on_drop(),
        };
        let mut server = ServerLoop::new(recovered.replica, io, settings);
        let address = server.io().listeners.client_address();
        let (set_outcome, outcome) = async_channel::bounded(1);
        let server = Running::new(server, move |it| _ = set_outcome.try_send(it));
        Ok((Server { server, outcome }, address, Inspector::new(mailbox)))
    }

    /// Serves until `stop` completes or the server fails. Its directories and ports are then free.
    pub async fn serve(mut self, stop: impl Future<Output = ()>) -> Result<(), ServerFailure> {
        let stopped = async {
            stop.await;
            Ok(())
        };
        let serving = AssertUnwindSafe(stopped.or(self.run())).catch_unwind();
        let outcome = serving.await.unwrap_or(Err(ServerFailure::Panicked));
        self.server.end(outcome);
        // If no thread can be started, the server is dropped here.
        let _ = thread::Builder::new().spawn(move || drop(self.server));
        let outcome = self.outcome.recv().await;
        outcome.unwrap_or(Err(ServerFailure::Panicked))
    }

    async fn run(&mut self) -> Result<(), ServerFailure> {
        let server = &mut *self.server;
        let events = server.io().events.clone();
        loop {
            future::yield_now().await;
            let server_due = server.next_deadline();
            let io = server.io();
            let now = io.clock.now();
            let deadlines = [
                server_due,
                io.listeners.next_deadline(),
                io.closing.expire(now),
            ];
            let due = deadlines
                .into_iter()
                .flatten()
                .fold(io.workers.run_due(now), Ord::min);
            let timeout = async {
                Timer::after(due.since(now)).await;
                None
            };
            let first = async { events.recv().await.ok() }.or(timeout).await;
            let others = (0..events.len()).filter_map(|_| events.try_recv().ok());
            server.begin_batch();
            for event in first.into_iter().chain(others) {
                match event {
                    Event::Ready(id, readiness) => {
                        if !server.set_ready(id, readiness) {
                            let io = server.io();
                            io.closing.set_ready(io.clock.now(), id, readiness);
                        }
                    }
                    Event::Incoming(index) => _ = server.io().listeners.set_ready(index),
                    Event::Dialled(link, outcome) => server.dialled(link, outcome),
                    Event::Message(message) => server.handle(message)?,
                }
            }
            for incoming in server.io().listeners.accept() {
                server.accepted(incoming.which, incoming.socket, incoming.from);
            }
            server.read_sockets();
            server.end_batch();
        }
    }
}

struct SmolIo {
    clock: Clock,
    inbox: Sender<Event>,
    events: Receiver<Event>,
    listeners: Listeners,
    closing: Closing<SmolSocket>,
    workers: Workers,
    disk: DiskThreads,
}

impl Drop for SmolIo {
    fn drop(&mut self) {
        // A closed channel keeps its queries, whose senders would wait for ever.
        self.events.close();
        while self.events.try_recv().is_ok() {}
    }
}

impl Io for SmolIo {
    type Stream = TcpStream;
    type Connection = BufferedSocket<SmolSocket>;

    fn now(&self) -> (Instant, WallTime) {
        (self.clock.now(), self.clock.wall())
    }

    fn open(&mut self, id: SocketId, stream: TcpStream) -> io::Result<Self::Connection> {
        stream.set_nodelay(true)?;
        let socket = SmolSocket {
            stream: Async::new(stream)?,
            on_readable: waker(&self.inbox, move || Event::Ready(id, Readiness::READABLE)),
            on_writable: waker(&self.inbox, move || Event::Ready(id, Readiness::WRITABLE)),
        };
        Ok(BufferedSocket::new(socket, true))
    }

    fn close(&mut self, id: SocketId, connection: Self::Connection) {
        self.closing.add(self.clock.now(), id, connection);
    }

    fn set_reading(&mut self, _: SocketId, connection: &mut Self::Connection, reading: Reading) {
        connection.set_reading(reading);
    }

    fn dial(&mut self, link: LinkId, host: &str, port: u16) {
        let inbox = self.inbox.clone();
        let done = move |outcome| _ = inbox.try_send(Event::Dialled(link, outcome));
        self.workers.dial((host, port), None, done);
    }

    fn ask_kerberos(&mut self, handler: PeerKerberosHandler, token: PeerKerberosToken) {
        self.workers.ask_kerberos(handler, token);
    }

    fn listen(&mut self, ports: Vec<ListenAddress>) {
        self.listeners.set(&ports);
    }

    fn update_file(&mut self, job: FileJob) {
        self.workers.update_file(job);
    }

    fn push(&mut self, task: wal::DiskTask) {
        self.disk.push(task);
    }
}

/// An operation that would block sends an event once it can continue.
struct SmolSocket {
    stream: Async<TcpStream>,
    on_readable: Waker,
    on_writable: Waker,
}

impl Read for SmolSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        poll_once(&self.on_readable, |cx| {
            Pin::new(&mut self.stream).poll_read(cx, buffer)
        })
    }
}

impl Write for SmolSocket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        poll_once(&self.on_writable, |cx| {
            Pin::new(&mut self.stream).poll_write(cx, bytes)
        })
    }

    fn write_vectored(&mut self, slices: &[io::IoSlice<'_>]) -> io::Result<usize> {
        poll_once(&self.on_writable, |cx| {
            Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Socket for SmolSocket {
    fn end_sending(&mut self) -> io::Result<()> {
        self.stream.get_ref().shutdown(Shutdown::Write)
    }

    fn reset_on_close(&mut self) {
        // This fails only if the connection has ended already.
        let _ = SockRef::from(&self.stream).set_linger(Some(Duration::ZERO));
    }
}

fn acceptor(listener: TcpListener, waker: Waker) -> io::Result<AcceptFn> {
    let listener = Async::new(listener)?;
    Ok(Box::new(move || {
        loop {
            match listener.get_ref().accept() {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    poll_once(&waker, |cx| listener.poll_readable(cx))?;
                }
                accepted => return accepted,
            }
        }
    }))
}

fn waker(inbox: &Sender<Event>, event: impl Fn() -> Event + Send + Sync + 'static) -> Waker {
    let inbox = inbox.clone();
    waker_fn::waker_fn(move || _ = inbox.try_send(event()))
}

fn poll_once<T>(
    waker: &Waker,
    poll: impl FnOnce(&mut Context<'_>) -> Poll<io::Result<T>>,
) -> io::Result<T> {
    match poll(&mut Context::from_waker(waker)) {
        Poll::Ready(result) => result,
        Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
    }
}
