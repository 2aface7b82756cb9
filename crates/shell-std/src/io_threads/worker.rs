//! An I/O thread's event loop. It executes the server loop's commands on its client sockets, and
//! reports the bytes received and sent in a [`Batch`].

use super::Command;
use crate::batch::{Batch, Unreported};
use crate::inbox::{Event, Inbox};
use crate::queue::{self, Queue};
use crate::tokens::{MioStream, WAKER, decode, register};
use mio::{Events, Poll};
use shell_core::{BufferedSocket, Clock, Closing, Connection, SocketId, SocketMap};
use shell_tls::Stream;
use std::collections::VecDeque;
use std::io;
use std::mem;
use std::net::TcpStream;
use std::ops::ControlFlow;
use std::thread;
use std::time::Duration;

pub(super) struct Worker {
    number: usize,
    poll: Poll,
    clock: Clock,
    commands: Queue<Command>,
    to_loop: Inbox,
    sockets: SocketMap<Socket>,
    closing: Closing<MioStream>,
    /// A queue, without duplicates, of sockets that may have an update for the loop.
    read_queue: VecDeque<SocketId>,
    /// Sockets that have new bytes to send.
    to_flush: Vec<SocketId>,
    /// Empty batches, ready to be filled.
    free_batches: Vec<Batch>,
}

#[derive(Debug)]
struct Socket {
    connection: BufferedSocket<MioStream>,
    unreported: Unreported,
    /// Whether the socket is in [`Worker::read_queue`].
    is_queued: bool,
}

impl Worker {
    pub(super) fn new(
        number: usize,
        poll: Poll,
        clock: Clock,
        commands: Queue<Command>,
        to_loop: Inbox,
    ) -> Worker {
        Worker {
            number,
            poll,
            clock,
            commands,
            to_loop,
            sockets: SocketMap::default(),
            closing: Closing::default(),
            read_queue: VecDeque::new(),
            to_flush: Vec::new(),
            free_batches: vec![Batch::new(), Batch::new()],
        }
    }

    pub(super) fn work(mut self) {
        let _stop_on_panic = StopOnPanic(self.to_loop.clone());
        let mut events = Events::with_capacity(EVENTS_MAX);
        let mut spare = queue::buffer();
        loop {
            self.wait(&mut events);
            for event in &events {
                if event.token() != WAKER {
                    self.on_ready(event);
                }
            }
            let mut commands = self.commands.take(spare);
            for command in commands.drain(..) {
                if self.execute(command).is_break() {
                    return;
                }
            }
            spare = commands;
            // Read first, so that the loop processes requests while this thread writes. The replies
            // are then ready before this thread would sleep, and the loop need not wake it.
            self.send_updates();
            for id in mem::take(&mut self.to_flush) {
                self.flush(id);
            }
        }
    }

    fn wait(&mut self, events: &mut Events) {
        let now = self.clock.now();
        let mut timeout = self.closing.expire(now).map(|at| at.since(now));
        let can_read = !self.read_queue.is_empty() && !self.free_batches.is_empty();
        if can_read || !self.commands.prepare_to_sleep() {
            timeout = Some(Duration::ZERO);
        }
        if let Err(error) = self.poll.poll(events, timeout) {
            // A signal interrupts the wait, and causes one more turn.
            assert_eq!(error.kind(), io::ErrorKind::Interrupted, "{error}");
        }
    }

    fn on_ready(&mut self, event: &mio::event::Event) {
        let (id, readiness) = decode(event);
        let Some(socket) = self.sockets.get_mut(&id) else {
            self.closing.set_ready(self.clock.now(), id, readiness);
            return;
        };
        if socket.connection.set_ready(readiness) {
            socket.connection.writable();
            self.to_flush.push(id);
        }
        self.schedule(id);
    }

    fn execute(&mut self, command: Command) -> ControlFlow<()> {
        match command {
            Command::Open(id, stream) => self.open(id, stream),
            Command::Send(id, bytes) => {
                if let Some(socket) = self.sockets.get_mut(&id) {
                    socket.connection.push(bytes);
                    self.to_flush.push(id);
                }
            }
            Command::SetReading(id, reading) => {
                if let Some(socket) = self.sockets.get_mut(&id) {
                    socket.connection.set_reading(reading);
                    self.schedule(id);
                }
            }
            Command::Close(id) => {
                if let Some(socket) = self.sockets.remove(&id) {
                    self.closing.add(self.clock.now(), id, socket.connection);
                }
            }
            Command::Abort(id) => {
                if let Some(mut socket) = self.sockets.remove(&id) {
                    // A half-closed client still gets the replies to its last batch.
                    let _ = socket.connection.flush();
                }
            }
            Command::ResetOnClose(id) => {
                if let Some(socket) = self.sockets.get_mut(&id) {
                    socket.connection.reset_on_close();
                }
            }
            Command::Reuse(mut batch) => {
                batch.clear();
                self.free_batches.push(batch);
            }
            Command::Stop => return ControlFlow::Break(()),
        }
        ControlFlow::Continue(())
    }

    fn open(&mut self, id: SocketId, stream: Stream<TcpStream>) {
        let Ok(connection) = register(self.poll.registry(), id, stream) else {
            return self.to_loop.send(Event::Lost(id));
        };
        let socket = Socket {
            connection,
            unreported: Unreported::default(),
            is_queued: false,
        };
        self.sockets.insert(id, socket);
        self.schedule(id);
    }

    fn flush(&mut self, id: SocketId) {
        let Some(socket) = self.sockets.get_mut(&id) else {
            return;
        };
        let unreported = &mut socket.unreported;
        match socket.connection.flush() {
            Ok(bytes) => unreported.sent += bytes,
            Err(_) => unreported.is_broken = true,
        }
        if unreported.is_broken || unreported.is_due() {
            self.schedule(id);
        }
    }

    /// Queues a socket for the next batch, unless it is queued.
    fn schedule(&mut self, id: SocketId) {
        if let Some(socket) = self.sockets.get_mut(&id)
            && !mem::replace(&mut socket.is_queued, true)
        {
            self.read_queue.push_back(id);
        }
    }

    /// Reads each queued socket once, and sends the batch of updates to the server loop.
    fn send_updates(&mut self) {
        if self.read_queue.is_empty() {
            return;
        }
        let Some(mut batch) = self.free_batches.pop() else {
            return;
        };
        for _ in 0..self.read_queue.len() {
            if batch.is_full() {
                break;
            }
            let id = self.read_queue.pop_front().expect("the queue is not empty");
            if let Some(socket) = self.sockets.get_mut(&id) {
                socket.is_queued = false;
                batch.read(id, &mut socket.connection, &mut socket.unreported);
                if socket.connection.is_unread() {
                    self.schedule(id);
                }
            }
        }
        if batch.is_empty() {
            self.free_batches.push(batch);
        } else {
            self.to_loop.send(Event::Clients(self.number, batch));
        }
    }
}

/// Stops the server if its I/O thread panics. Joining the thread passes the panic on.
struct StopOnPanic(Inbox);

impl Drop for StopOnPanic {
    fn drop(&mut self) {
        if thread::panicking() {
            self.0.send(Event::Stop);
        }
    }
}

const EVENTS_MAX: usize = 1024;
