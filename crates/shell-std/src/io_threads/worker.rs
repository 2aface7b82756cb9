//! The work of one I/O thread.

use super::Order;
use crate::around::{Connection as _, SocketId};
use crate::batch::{Batch, SENT_BYTES_TOLD, Unreported};
use crate::by_socket::BySocket;
use crate::clock::Clock;
use crate::closing::Closing;
use crate::connection::Connection;
use crate::inbox::{Event, Inbox};
use crate::queue::{self, Queue};
use crate::stream::Stream;
use crate::tokens::{register, socket_of};
use mio::{Events, Poll, Token};
use std::collections::VecDeque;
use std::io;
use std::mem;
use std::ops::ControlFlow;
use std::thread;
use std::time::Duration;

pub(super) struct Worker {
    number: usize,
    poll: Poll,
    clock: Clock,
    orders: Queue<Order>,
    to_loop: Inbox,
    sockets: BySocket<Socket>,
    closing: Closing,
    /// Sockets that may have news for the loop, each once, in the order of their turns.
    due: VecDeque<SocketId>,
    /// Sockets that have new bytes to send.
    unflushed: Vec<SocketId>,
    /// The batches that the loop does not have.
    batches: Vec<Batch>,
}

/// A socket of a client.
#[derive(Debug)]
struct Socket {
    connection: Connection,
    unreported: Unreported,
    /// Whether the socket is in [`Worker::due`].
    is_due: bool,
}

impl Worker {
    pub(super) fn new(
        number: usize,
        poll: Poll,
        clock: Clock,
        orders: Queue<Order>,
        to_loop: Inbox,
    ) -> Worker {
        Worker {
            number,
            poll,
            clock,
            orders,
            to_loop,
            sockets: BySocket::default(),
            closing: Closing::default(),
            due: VecDeque::new(),
            unflushed: Vec::new(),
            batches: vec![Batch::new(), Batch::new()],
        }
    }

    /// Works until [`Order::Stop`].
    pub(super) fn work(mut self) {
        let _ends_the_server = EndsTheServer(self.to_loop.clone());
        let mut events = Events::with_capacity(EVENTS_MAX);
        let mut room = queue::room();
        loop {
            self.wait(&mut events);
            for event in &events {
                if event.token() != WAKER {
                    self.hear(event);
                }
            }
            let mut orders = self.orders.take(room);
            for order in orders.drain(..) {
                if self.carry_out(order).is_break() {
                    return;
                }
            }
            room = orders;
            // Reads go first, so that the loop decides while this thread writes. The next answers are
            // then ready before this thread would sleep, and the loop need not wake it.
            self.tell_news();
            for id in mem::take(&mut self.unflushed) {
                self.flush(id);
            }
        }
    }

    fn wait(&mut self, events: &mut Events) {
        let now = self.clock.now();
        let mut patience = self.closing.cut_late(now).map(|at| at.since(now));
        let can_read = !self.due.is_empty() && !self.batches.is_empty();
        if can_read || !self.orders.fall_asleep() {
            patience = Some(Duration::ZERO);
        }
        if let Err(error) = self.poll.poll(events, patience) {
            // A signal interrupts the wait, and causes one more turn.
            assert_eq!(error.kind(), io::ErrorKind::Interrupted, "{error}");
        }
    }

    fn hear(&mut self, event: &mio::event::Event) {
        let id = socket_of(event.token());
        let Some(socket) = self.sockets.get_mut(&id) else {
            self.closing.heard(self.clock.now(), id, event);
            return;
        };
        if socket.connection.heard(event) {
            socket.connection.writable();
            self.unflushed.push(id);
        }
        self.give_turn(id);
    }

    fn carry_out(&mut self, order: Order) -> ControlFlow<()> {
        match order {
            Order::Open(id, stream) => self.open(id, stream),
            Order::Send(id, bytes) => {
                if let Some(socket) = self.sockets.get_mut(&id) {
                    socket.connection.push(bytes);
                    self.unflushed.push(id);
                }
            }
            Order::SetReading(id, reading) => {
                if let Some(socket) = self.sockets.get_mut(&id) {
                    socket.connection.set_reading(reading);
                    self.give_turn(id);
                }
            }
            Order::Close(id) => {
                if let Some(socket) = self.sockets.remove(&id) {
                    self.closing.add(self.clock.now(), id, socket.connection);
                }
            }
            Order::Cut(id) => {
                if let Some(mut socket) = self.sockets.remove(&id) {
                    // A client that has shut its half down still gets the answers of its last batch.
                    let _ = socket.connection.flush();
                }
            }
            Order::Reuse(mut batch) => {
                batch.clear();
                self.batches.push(batch);
            }
            Order::Stop => return ControlFlow::Break(()),
        }
        ControlFlow::Continue(())
    }

    fn open(&mut self, id: SocketId, mut stream: Stream) {
        let is_broken = register(self.poll.registry(), id, &mut stream).is_err();
        let socket = Socket {
            connection: Connection::new(stream),
            unreported: Unreported { sent: 0, is_broken },
            is_due: false,
        };
        self.sockets.insert(id, socket);
        self.give_turn(id);
    }

    fn flush(&mut self, id: SocketId) {
        let Some(socket) = self.sockets.get_mut(&id) else {
            return;
        };
        let news = &mut socket.unreported;
        match socket.connection.flush() {
            Ok(bytes) => news.sent += bytes,
            Err(_) => news.is_broken = true,
        }
        if news.is_broken || news.sent >= SENT_BYTES_TOLD {
            self.give_turn(id);
        }
    }

    /// Has the loop told of a socket, once it is the socket's turn.
    fn give_turn(&mut self, id: SocketId) {
        if let Some(socket) = self.sockets.get_mut(&id)
            && !mem::replace(&mut socket.is_due, true)
        {
            self.due.push_back(id);
        }
    }

    /// Reads each socket that is due once, and hands all news to the loop.
    fn tell_news(&mut self) {
        if self.due.is_empty() {
            return;
        }
        let Some(mut batch) = self.batches.pop() else {
            return;
        };
        for _ in 0..self.due.len() {
            if batch.is_full() {
                break;
            }
            let id = self.due.pop_front().expect("as many are due");
            if let Some(socket) = self.sockets.get_mut(&id) {
                socket.is_due = false;
                batch.read(id, &mut socket.connection, &mut socket.unreported);
                if socket.connection.is_unread() {
                    self.give_turn(id);
                }
            }
        }
        if batch.is_empty() {
            self.batches.push(batch);
        } else {
            self.to_loop.send(Event::Clients(self.number, batch));
        }
    }
}

/// Ends the server when its I/O thread panics; whoever joins the thread hears of it.
struct EndsTheServer(Inbox);

impl Drop for EndsTheServer {
    fn drop(&mut self) {
        if thread::panicking() {
            self.0.send(Event::Stop);
        }
    }
}

pub(super) const WAKER: Token = Token(usize::MAX);
const EVENTS_MAX: usize = 1024;
