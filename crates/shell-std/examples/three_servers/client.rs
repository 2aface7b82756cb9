//! A minimal client: one socket, one request at a time, no thread.

use client_core::{
    Client, ClientConfig, ClientError, ClientRequest, ConnectionState, Input, Output, Response,
    Ticket,
};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use shell_std::Clock;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::Duration;

/// A client whose calls block.
pub(crate) struct BlockingClient {
    core: Client,
    clock: Clock,
    servers: Vec<SocketAddr>,
    socket: Option<TcpStream>,
    requests: u64,
    reply: Option<(Ticket, Result<Response, ClientError>)>,
}

impl BlockingClient {
    /// Connects to one of the servers and begins a session.
    pub(crate) fn connect(servers: Vec<SocketAddr>, seed: u8) -> BlockingClient {
        let core = Client::new(
            ClientConfig::new(servers.len()),
            ChaCha8Rng::from_seed([seed; 32]),
        );
        let clock = Clock::start();
        let mut client = BlockingClient {
            core,
            clock,
            servers,
            socket: None,
            requests: 0,
            reply: None,
        };
        while client.core.state() != ConnectionState::Connected {
            client.step();
        }
        client
    }

    /// Sends a request, and waits for the reply.
    pub(crate) fn request(&mut self, request: ClientRequest) -> Result<Response, ClientError> {
        self.requests += 1;
        let ticket = Ticket(self.requests);
        self.handle(Input::Request { ticket, request });
        loop {
            match self.reply.take() {
                Some((of, result)) if of == ticket => return result,
                Some(_) | None => self.step(),
            }
        }
    }

    /// The address of the connected server.
    pub(crate) fn server(&self) -> Option<SocketAddr> {
        self.core.server().map(|index| self.servers[index])
    }

    /// Ends the session.
    pub(crate) fn close(mut self) {
        self.handle(Input::Close);
        while !matches!(self.core.state(), ConnectionState::Over(_)) {
            self.step();
        }
    }

    /// Waits for bytes or the next deadline, and passes the event to the core.
    fn step(&mut self) {
        let deadline = self
            .core
            .next_deadline()
            .expect("a live client has a deadline");
        let timeout = self.clock.until(deadline);
        let Some(socket) = &mut self.socket else {
            thread::park_timeout(timeout);
            return self.handle(Input::Timeout);
        };
        if timeout.is_zero() {
            return self.handle(Input::Timeout);
        }
        let mut buffer = [0; 4096];
        let read = socket
            .set_read_timeout(Some(timeout))
            .and_then(|()| socket.read(&mut buffer));
        match read {
            Ok(0) => self.on_disconnect(),
            Ok(length) => self.handle(Input::Bytes(&buffer[..length])),
            Err(error) if is_timeout(&error) => self.handle(Input::Timeout),
            Err(_) => self.on_disconnect(),
        }
    }

    fn on_disconnect(&mut self) {
        self.socket = None;
        self.handle(Input::Closed);
    }

    fn handle(&mut self, input: Input<'_>) {
        self.core.handle(self.clock.now(), input);
        let mut dial = None;
        while let Some(output) = self.core.poll_output() {
            match output {
                Output::Connect { server } => dial = Some(self.servers[server]),
                Output::Send(bytes) => {
                    if let Some(socket) = &mut self.socket {
                        // The next read detects a broken connection.
                        let _ = socket.write_all(&bytes);
                    }
                }
                Output::Disconnect => self.socket = None,
                Output::Reply { ticket, result, .. } => self.reply = Some((ticket, result)),
                Output::Event { .. }
                | Output::WatchEnded { .. }
                | Output::State(_)
                | Output::ConnectionLost { .. } => {}
            }
        }
        if let Some(server) = dial {
            self.dial(server);
        }
    }

    fn dial(&mut self, server: SocketAddr) {
        self.socket = TcpStream::connect_timeout(&server, Duration::from_secs(1)).ok();
        let connected = self.socket.is_some();
        self.handle(if connected {
            Input::Connected
        } else {
            Input::ConnectFailed
        });
    }
}

fn is_timeout(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut | io::ErrorKind::Interrupted
    )
}
