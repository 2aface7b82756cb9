//! I/O threads. Each reads, encrypts and writes some of the client sockets, and leaves request
//! processing to the server thread.
//!
//! Each thread has two [`Batch`]es, and fills one while the loop processes the other. It stops
//! reading while the loop has both, so TCP backpressure slows a client that sends too fast.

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
    commands: Queue<Command>,
    thread: JoinHandle<()>,
}

/// A command from the server loop to an I/O thread.
#[derive(Debug)]
pub(crate) enum Command {
    Open(SocketId, Stream<TcpStream>),
    Send(SocketId, Vec<u8>),
    SetReading(SocketId, Reading),
    /// Send the buffered bytes, then close the connection.
    Close(SocketId),
    /// Close the connection without waiting for buffered bytes to be sent.
    Abort(SocketId),
    /// Make the close that follows a TCP reset.
    ResetOnClose(SocketId),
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
        let commands = self.0[number % self.0.len()].commands.clone();
        let id = SocketId::Client(conn);
        commands.add(Command::Open(id, stream));
        RemoteSocket {
            id,
            commands,
            unsent: Vec::new(),
            on_drop: Command::Abort,
        }
    }

    /// Gives a batch back to its thread.
    pub(crate) fn reuse(&self, number: usize, batch: Batch) {
        self.0[number].commands.add(Command::Reuse(batch));
    }

    /// Wakes the threads that have queued commands.
    pub(crate) fn wake(&self) {
        for thread in &self.0 {
            thread.commands.notify();
        }
    }

    /// Cuts all connections, and ends the threads.
    pub(crate) fn stop(&mut self) {
        for thread in &self.0 {
            thread.commands.send(Command::Stop);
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
        let commands = Queue::new(Waker::new(poll.registry(), WAKER)?);
        let worker = Worker::new(number, poll, clock, commands.clone(), to_loop);
        let name = format!("client i/o {number}");
        let thread = thread::Builder::new()
            .name(name)
            .spawn(move || worker.work())?;
        Ok(IoThread { commands, thread })
    }
}

/// The loop's end of a socket that an I/O thread owns.
#[derive(Debug)]
pub(crate) struct RemoteSocket {
    id: SocketId,
    commands: Queue<Command>,
    /// Bytes since the last flush.
    unsent: Vec<u8>,
    on_drop: fn(SocketId) -> Command,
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
        self.commands.add(Command::SetReading(self.id, reading));
    }

    pub(crate) fn reset_on_close(&self) {
        self.commands.add(Command::ResetOnClose(self.id));
    }

    /// Has the thread send the buffered bytes and close the connection.
    pub(crate) fn close(mut self) {
        self.hand_over();
        self.on_drop = Command::Close;
    }

    pub(crate) fn hand_over(&mut self) {
        if !self.unsent.is_empty() {
            let bytes = mem::take(&mut self.unsent);
            self.commands.add(Command::Send(self.id, bytes));
        }
    }
}

impl Drop for RemoteSocket {
    fn drop(&mut self) {
        self.commands.add((self.on_drop)(self.id));
    }
}
