//! Implements the server loop's [`Io`] with mio sockets, I/O threads and disk threads.

use crate::inbox::{Event, Inbox, PeerFilter};
use crate::io_threads::{IoThreads, RemoteSocket};
use crate::tokens::{FIRST_LISTENER, MioStream, register};
use mio::net::TcpListener;
use mio::{Interest, Registry, Token};
use replica::{ListenAddress, PeerKerberosToken, Reading};
use shell_core::{
    AcceptFn, BufferedSocket, Clock, Closing, Connection, FileJob, Io, Listeners,
    PeerKerberosHandler, Ports, Readiness, Received, ServerSettings, SocketId, SpawnError, Workers,
};
use shell_tls::{Handshaker, Stream};
use std::net::{self, IpAddr};
use std::sync::Arc;
use std::{io, mem};
use wal::{DiskTask, Lane, VectoredTask};
use wal_fs::{DiskThreads, FileDisk};
use zab_core::LinkId;
use zk_types::{Instant, VectoredBytes, WallTime};

pub(crate) struct Sockets {
    pub(crate) clock: Clock,
    inbox: Inbox,
    registry: Arc<Registry>,
    pub(crate) listeners: Listeners,
    pub(crate) handshaker: Handshaker,
    /// If there are none, the loop serves the client sockets.
    pub(crate) io_threads: IoThreads,
    pub(crate) closing: Closing<MioStream>,
    pub(crate) workers: Workers,
    disk_threads: DiskThreads,
    /// The log's tasks from the current batch.
    pub(crate) log_tasks: Vec<VectoredTask>,
    pub(crate) peer_filter: Option<PeerFilter>,
}

impl Sockets {
    pub(crate) fn start(
        settings: &mut ServerSettings,
        ports: Ports,
        clock: Clock,
        disk: &FileDisk,
        registry: Registry,
        inbox: &Inbox,
    ) -> Result<Sockets, SpawnError> {
        let (registry, mailbox) = (Arc::new(registry), inbox.mailbox());
        let (for_listeners, to_loop) = (Arc::clone(&registry), inbox.clone());
        let register = move |listener, index| register_listener(&for_listeners, listener, index);
        let established = move |it| to_loop.send(Event::Established(it));
        let encryption = mem::take(&mut settings.encryption);
        Ok(Sockets {
            clock,
            inbox: inbox.clone(),
            registry,
            listeners: Listeners::new(ports, clock, mailbox.clone(), register)?,
            handshaker: Handshaker::start(encryption, &mailbox, established)?,
            io_threads: IoThreads::start(settings.io_threads, clock, inbox)?,
            closing: Closing::default(),
            disk_threads: DiskThreads::start_background(disk, mailbox.disk_reporter())?
                .finish_on_drop(),
            workers: Workers::new(mailbox),
            log_tasks: Vec::new(),
            peer_filter: None,
        })
    }

    /// Closes the queue and all sockets that the loop does not own, without waiting for the disk.
    pub(crate) fn hang_up(&mut self) {
        self.inbox.close();
        self.listeners.set(&[]);
        self.closing = Closing::default();
        self.handshaker.close();
        self.io_threads.stop();
    }
}

impl Drop for Sockets {
    fn drop(&mut self) {
        self.hang_up();
    }
}

fn register_listener(
    registry: &Registry,
    listener: net::TcpListener,
    index: usize,
) -> io::Result<AcceptFn> {
    let mut listener = TcpListener::from_std(listener);
    let token = Token(FIRST_LISTENER - index);
    registry.register(&mut listener, token, Interest::READABLE)?;
    Ok(Box::new(move || {
        let (socket, from) = listener.accept()?;
        Ok((socket.into(), from))
    }))
}

impl Io for Sockets {
    type Stream = Stream<net::TcpStream>;
    type Connection = Socket;

    fn now(&self) -> (Instant, WallTime) {
        (self.clock.now(), self.clock.wall())
    }

    fn open(&mut self, id: SocketId, stream: Self::Stream) -> io::Result<Socket> {
        match id {
            SocketId::Client(conn) if !self.io_threads.is_empty() => {
                return Ok(Socket::Remote(self.io_threads.open(conn, stream)));
            }
            SocketId::Client(_) => {}
            SocketId::Peer(_) => self.peer_filter.map_or(Ok(()), |allows| allows())?,
        }
        register(&self.registry, id, stream).map(Socket::Local)
    }

    fn identity(&self, stream: &Self::Stream) -> Option<String> {
        stream.identity()
    }

    fn is_encrypted(&self, stream: &Self::Stream) -> bool {
        stream.is_encrypted()
    }

    fn close(&mut self, id: SocketId, socket: Socket) {
        match socket {
            Socket::Local(socket) => self.closing.add(self.clock.now(), id, socket),
            Socket::Remote(socket) => socket.close(),
        }
    }

    fn set_reading(&mut self, _: SocketId, socket: &mut Socket, reading: Reading) {
        match socket {
            Socket::Local(socket) => socket.set_reading(reading),
            Socket::Remote(socket) => socket.set_reading(reading),
        }
    }

    fn dial(&mut self, link: LinkId, host: &str, port: u16) {
        self.handshaker
            .dial(&self.workers, link, (host, port), None);
    }

    fn dial_seen(&mut self, link: LinkId, host: &str, port: u16, seen: IpAddr) {
        self.handshaker
            .dial(&self.workers, link, (host, port), Some(seen));
    }

    fn ask_kerberos(&mut self, handler: PeerKerberosHandler, token: PeerKerberosToken) {
        self.workers.ask_kerberos(handler, token);
    }

    fn set_peer_hosts(&mut self, hosts: Vec<String>) {
        self.handshaker.set_peer_hosts(hosts);
    }

    fn listen(&mut self, ports: Vec<ListenAddress>) {
        self.listeners.set(&ports);
    }

    fn update_file(&mut self, job: FileJob) {
        self.workers.update_file(job);
    }

    fn push(&mut self, task: DiskTask) {
        self.push_vectored(task.into());
    }

    fn push_vectored(&mut self, task: VectoredTask) {
        match task.lane() {
            Lane::Log => self.log_tasks.push(task),
            Lane::Background(_) => self.disk_threads.push(task.into_task()),
        }
    }
}

#[derive(Debug)]
pub(crate) enum Socket {
    /// The loop reads and writes it.
    Local(BufferedSocket<MioStream>),
    /// An I/O thread reads and writes it.
    Remote(RemoteSocket),
}

impl Connection for Socket {
    fn push(&mut self, bytes: Vec<u8>) -> usize {
        match self {
            Socket::Local(socket) => socket.push(bytes),
            Socket::Remote(socket) => socket.push(bytes),
        }
    }

    fn push_vectored(&mut self, bytes: VectoredBytes) -> usize {
        match self {
            Socket::Local(socket) => socket.push_vectored(bytes),
            Socket::Remote(socket) => socket.push(bytes.into_vec()),
        }
    }

    fn flush(&mut self) -> io::Result<usize> {
        match self {
            Socket::Local(socket) => socket.flush(),
            Socket::Remote(socket) => {
                // The thread reports later how much was sent.
                socket.hand_over();
                Ok(0)
            }
        }
    }

    fn writable(&mut self) {
        if let Socket::Local(socket) = self {
            socket.writable();
        }
    }

    fn reset_on_close(&mut self) {
        match self {
            Socket::Local(socket) => socket.reset_on_close(),
            Socket::Remote(socket) => socket.reset_on_close(),
        }
    }

    fn set_ready(&mut self, readiness: Readiness) -> bool {
        match self {
            Socket::Local(socket) => socket.set_ready(readiness),
            Socket::Remote(_) => false,
        }
    }

    fn is_unread(&self) -> bool {
        matches!(self, Socket::Local(socket) if socket.is_unread())
    }

    fn is_ending(&self) -> bool {
        matches!(self, Socket::Local(socket) if socket.is_ending())
    }

    fn receive(&mut self, buffer: &mut [u8]) -> Received {
        match self {
            Socket::Local(socket) => socket.receive(buffer),
            Socket::Remote(_) => Received::Nothing,
        }
    }
}
