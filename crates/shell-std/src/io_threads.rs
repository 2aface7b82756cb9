//! I/O threads: each owns the sockets of some clients, reads, encrypts and writes them, and leaves
//! all decisions to the thread of the replica.
//!
//! Both sides hand over batches. An I/O thread fills one [`Batch`] while the loop takes another. It
//! reads nothing while the loop has both: a client that sends more than the server takes is stopped
//! by its own socket.

mod worker;

use crate::batch::Batch;
use crate::inbox::Inbox;
use crate::queue::Queue;
use crate::tokens::WAKER;
use mio::{Poll, Waker};
use replica::{ConnId, Reading};
use shell_core::{Clock, SocketId};
use shell_tls::Stream;
use std::io;
use std::mem;
use std::net::TcpStream;
use std::panic;
use std::thread::{self, JoinHandle};
use worker::Worker;

/// The I/O threads of a server; none if the loop serves all sockets itself.
#[derive(Debug, Default)]
pub(crate) struct IoThreads(Vec<IoThread>);

#[derive(Debug)]
struct IoThread {
    orders: Queue<Order>,
    thread: JoinHandle<()>,
}

/// What the loop asks of an I/O thread.
#[derive(Debug)]
pub(crate) enum Order {
    Open(SocketId, Stream<TcpStream>),
    Send(SocketId, Vec<u8>),
    SetReading(SocketId, Reading),
    /// Send what waits, then end the connection.
    Close(SocketId),
    /// End the connection now.
    Cut(SocketId),
    /// The loop is done with a batch.
    Reuse(Batch),
    Stop,
}

impl IoThreads {
    pub(crate) fn start(count: usize, clock: Clock, to_loop: &Inbox) -> io::Result<IoThreads> {
        let mut threads = IoThreads::default();
        for number in 0..count {
            match IoThread::start(number, clock, to_loop.clone()) {
                Ok(thread) => threads.0.push(thread),
                Err(error) => {
                    threads.stop();
                    return Err(error);
                }
            }
        }
        Ok(threads)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Gives a client's socket to one of the threads.
    pub(crate) fn open(&self, conn: ConnId, stream: Stream<TcpStream>) -> RemoteSocket {
        let number = usize::try_from(conn.0).expect("connection IDs fit into a usize");
        let orders = self.0[number % self.0.len()].orders.clone();
        let id = SocketId::Client(conn);
        orders.add(Order::Open(id, stream));
        RemoteSocket {
            id,
            orders,
            unsent: Vec::new(),
            last_order: Order::Cut,
        }
    }

    /// Gives a batch back to its thread.
    pub(crate) fn reuse(&self, number: usize, batch: Batch) {
        self.0[number].orders.add(Order::Reuse(batch));
    }

    /// Wakes the threads that have orders.
    pub(crate) fn wake(&self) {
        for thread in &self.0 {
            thread.orders.notify();
        }
    }

    /// Cuts all connections, and ends the threads.
    pub(crate) fn stop(&mut self) {
        for thread in &self.0 {
            thread.orders.send(Order::Stop);
        }
        for IoThread { thread, .. } in mem::take(&mut self.0) {
            if let Err(panic) = thread.join()
                && !thread::panicking()
            {
                panic::resume_unwind(panic);
            }
        }
    }
}

impl Drop for IoThreads {
    fn drop(&mut self) {
        self.stop();
    }
}

impl IoThread {
    fn start(number: usize, clock: Clock, to_loop: Inbox) -> io::Result<IoThread> {
        let poll = Poll::new()?;
        let orders = Queue::new(Waker::new(poll.registry(), WAKER)?);
        let worker = Worker::new(number, poll, clock, orders.clone(), to_loop);
        let name = format!("client i/o {number}");
        let thread = thread::Builder::new()
            .name(name)
            .spawn(move || worker.work())?;
        Ok(IoThread { orders, thread })
    }
}

/// The loop's end of a socket that an I/O thread owns.
#[derive(Debug)]
pub(crate) struct RemoteSocket {
    id: SocketId,
    orders: Queue<Order>,
    /// Bytes since the last flush.
    unsent: Vec<u8>,
    /// What the thread is told when this is dropped.
    last_order: fn(SocketId) -> Order,
}

impl RemoteSocket {
    /// Buffers bytes until [`RemoteSocket::hand_over`], and returns how many are buffered.
    pub(crate) fn push(&mut self, mut bytes: Vec<u8>) -> usize {
        if self.unsent.is_empty() {
            self.unsent = bytes;
        } else {
            self.unsent.append(&mut bytes);
        }
        self.unsent.len()
    }

    pub(crate) fn set_reading(&self, reading: Reading) {
        self.orders.add(Order::SetReading(self.id, reading));
    }

    /// Lets the thread send what waits, and end the connection.
    pub(crate) fn close(mut self) {
        self.hand_over();
        self.last_order = Order::Close;
    }

    pub(crate) fn hand_over(&mut self) {
        if !self.unsent.is_empty() {
            let bytes = mem::take(&mut self.unsent);
            self.orders.add(Order::Send(self.id, bytes));
        }
    }
}

impl Drop for RemoteSocket {
    fn drop(&mut self) {
        self.orders.add((self.last_order)(self.id));
    }
}
