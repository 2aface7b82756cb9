//! Implements the server loop's [`Io`] on tokio, and runs the event loop.

use crate::inbox::{self, Event, Inbox};
use crate::socket::{TokioSocket, register_listener};
use replica::{ListenAddress, PeerKerberosToken, Reading};
use shell_core::{
    BufferedSocket, Clock, Closing, FileJob, Io, Listeners, PeerKerberosHandler, ServerFailure,
    ServerLoop, ServerSettings, SocketId, SpawnError, Workers,
};
use shell_tls::{Handshaker, Stream};
use std::net::{self, IpAddr};
use std::{io, mem};
use tokio::sync::mpsc::{self, UnboundedReceiver};
use tokio::{task, time};
use wal::DiskTask;
use wal_fs::DiskThreads;
use zab_core::LinkId;
use zk_types::{Instant, WallTime};

pub(crate) struct TokioIo {
    clock: Clock,
    pub(crate) inbox: Inbox,
    events: UnboundedReceiver<Event>,
    pub(crate) listeners: Listeners,
    handshaker: Handshaker,
    closing: Closing<Stream<TokioSocket>>,
    workers: Workers,
    disk: DiskThreads,
}

/// Recovers, opens the ports, and starts the threads. It blocks, and needs a runtime's context.
pub(crate) fn start(mut settings: ServerSettings) -> Result<ServerLoop<TokioIo>, SpawnError> {
    let (ports, recovered) = (settings.bind()?, settings.recover()?);
    let (sender, events) = mpsc::unbounded_channel();
    let inbox = Inbox(sender);
    let (mailbox, for_listeners, to_loop) = (inbox.mailbox(), inbox.clone(), inbox.clone());
    let register = move |listener, index| register_listener(listener, index, &for_listeners);
    let established = move |it| to_loop.send(Event::Established(it));
    let io = TokioIo {
        clock: recovered.clock,
        inbox,
        events,
        listeners: Listeners::new(ports, recovered.clock, mailbox.clone(), register)?,
        handshaker: Handshaker::start(mem::take(&mut settings.encryption), &mailbox, established)?,
        closing: Closing::default(),
        disk: DiskThreads::start(&recovered.disk, mailbox.disk_reporter())?.finish_on_drop(),
        workers: Workers::new(mailbox),
    };
    Ok(ServerLoop::new(recovered.replica, io, settings))
}

/// Handles batches of events until the server is stopped or fails, and yields to the runtime
/// between batches.
pub(crate) async fn run(server: &mut ServerLoop<TokioIo>) -> Result<(), ServerFailure> {
    let mut batch = Vec::new();
    loop {
        let server_due = server.next_deadline();
        let io = server.io();
        let now = io.clock.now();
        let others = [
            server_due,
            io.listeners.next_deadline(),
            io.closing.expire(now),
        ];
        let due = others
            .into_iter()
            .flatten()
            .fold(io.workers.run_due(now), Ord::min);
        let events = &mut io.events;
        if due > now && events.is_empty() {
            let _ = time::timeout(due.since(now), events.recv_many(&mut batch, usize::MAX)).await;
        } else {
            task::yield_now().await;
            let waiting = events.len();
            events.recv_many(&mut batch, waiting).await;
        }
        server.begin_batch();
        for event in batch.drain(..) {
            match event {
                Event::Ready(id, readiness) => {
                    if !server.set_ready(id, readiness) {
                        let io = server.io();
                        io.closing.set_ready(io.clock.now(), id, readiness);
                    }
                }
                Event::Incoming(index) => _ = server.io().listeners.set_ready(index),
                Event::Established(connection) => connection.pass_to(server),
                Event::Message(message) => server.handle(message)?,
                Event::Stop => return Ok(()),
            }
        }
        for incoming in server.io().listeners.accept() {
            if let Some(connection) = server.io().handshaker.accept(incoming) {
                connection.pass_to(server);
            }
        }
        server.read_sockets();
        server.end_batch();
    }
}

impl Drop for TokioIo {
    fn drop(&mut self) {
        inbox::close(&mut self.events);
        self.handshaker.close();
    }
}

impl Io for TokioIo {
    type Stream = Stream<net::TcpStream>;
    type Connection = BufferedSocket<Stream<TokioSocket>>;

    fn now(&self) -> (Instant, WallTime) {
        (self.clock.now(), self.clock.wall())
    }

    fn open(&mut self, id: SocketId, stream: Self::Stream) -> io::Result<Self::Connection> {
        let stream = stream.try_map(|socket| TokioSocket::register(socket, id, &self.inbox))?;
        // The socket must be read until `WouldBlock`, because only then does tokio register the
        // waker.
        Ok(BufferedSocket::new(stream, true))
    }

    fn identity(&self, stream: &Self::Stream) -> Option<String> {
        stream.identity()
    }

    fn is_encrypted(&self, stream: &Self::Stream) -> bool {
        stream.is_encrypted()
    }

    fn close(&mut self, id: SocketId, connection: Self::Connection) {
        self.closing.add(self.clock.now(), id, connection);
    }

    fn set_reading(&mut self, _: SocketId, connection: &mut Self::Connection, reading: Reading) {
        connection.set_reading(reading);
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
        self.disk.push(task);
    }
}
