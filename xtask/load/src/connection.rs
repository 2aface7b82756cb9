//! A non-blocking connection with send and receive buffers, and optional TLS.

use anyhow::{Context, Result, ensure};
use mio::net::TcpStream;
use mio::{Interest, Registry, Token};
use std::io::{ErrorKind, Read, Write};
use std::net::SocketAddr;
use std::path::Path;
use tls::{Connector, Session, Store, TlsOptions};
use xtask::codec::Reader;

/// The initial receive buffer size of a busy connection.
pub(crate) const BUFFER_BYTES: usize = 64 * 1024;

/// A TLS connector that trusts the CA in this file; `None` without a file.
pub(crate) fn connector(authority: Option<&Path>) -> Result<Option<Connector>> {
    let Some(path) = authority else {
        return Ok(None);
    };
    let mut options = TlsOptions::read(|_| None)?;
    options.trust_store = Some(Store::new(path));
    Ok(Some(Connector::new(&options)?))
}

/// Either end of a connection.
pub(crate) struct Connection {
    stream: TcpStream,
    session: Option<Session>,
    pub(crate) to_send: Vec<u8>,
    send_offset: usize,
    /// `received[read_start..read_end]` holds the bytes that have not been parsed yet.
    received: Vec<u8>,
    read_start: usize,
    read_end: usize,
}

impl Connection {
    pub(crate) fn dial(
        address: SocketAddr,
        tls: Option<&Connector>,
        capacity: usize,
        registry: &Registry,
        token: Token,
    ) -> Result<Self> {
        // The dial blocks, because a running server answers at once.
        let mut stream = std::net::TcpStream::connect(address)
            .with_context(|| format!("cannot connect to {address}"))?;
        let host = address.ip().to_string();
        let mut session = tls.map(|tls| tls.session(&host)).transpose()?;
        if let Some(session) = &mut session {
            session.shake_hands(&mut stream)?;
        }
        stream.set_nonblocking(true)?;
        let mut connection =
            Connection::from_stream(TcpStream::from_std(stream), capacity, registry, token)?;
        connection.session = session;
        Ok(connection)
    }

    pub(crate) fn from_stream(
        mut stream: TcpStream,
        capacity: usize,
        registry: &Registry,
        token: Token,
    ) -> Result<Self> {
        stream.set_nodelay(true)?;
        registry.register(&mut stream, token, Interest::READABLE | Interest::WRITABLE)?;
        Ok(Connection {
            stream,
            session: None,
            to_send: Vec::new(),
            send_offset: 0,
            received: vec![0; capacity],
            read_start: 0,
            read_end: 0,
        })
    }

    /// Grows the receive buffer to `capacity`, if it holds no unread bytes.
    pub(crate) fn grow_buffer(&mut self, capacity: usize) {
        if self.received.len() < capacity && self.read_start == self.read_end {
            self.received = vec![0; capacity];
        }
    }

    /// Sends until the socket would block.
    pub(crate) fn flush(&mut self) -> Result<()> {
        while self.send_offset < self.to_send.len() {
            let unsent = &self.to_send[self.send_offset..];
            let written = match &mut self.session {
                None => self.stream.write(unsent),
                Some(session) => session.write(&mut self.stream, unsent),
            };
            match written {
                Ok(count) => self.send_offset += count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.to_send.clear();
        self.send_offset = 0;
        match &mut self.session {
            Some(session) if session.is_unsent() => match session.flush(&mut self.stream) {
                Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error.into()),
                _ => Ok(()),
            },
            Some(_) | None => Ok(()),
        }
    }

    /// Reads from the socket once; returns whether more bytes may be waiting.
    pub(crate) fn fill(&mut self) -> Result<bool> {
        if self.read_start == self.read_end {
            (self.read_start, self.read_end) = (0, 0);
        } else if self.received.len() - self.read_end < self.received.len() / 4 {
            self.received.copy_within(self.read_start..self.read_end, 0);
            self.read_end -= self.read_start;
            self.read_start = 0;
            if self.received.len() - self.read_end < self.received.len() / 2 {
                self.received.resize(self.received.len() * 2, 0);
            }
        }
        loop {
            let free = &mut self.received[self.read_end..];
            let length = free.len();
            let read = match &mut self.session {
                None => self.stream.read(free),
                Some(session) => session.read(&mut self.stream, free),
            };
            match read {
                Ok(0) => {
                    ensure!(length == 0, "the other side closed the connection");
                    return Ok(true);
                }
                Ok(count) => {
                    self.read_end += count;
                    // A TLS read returns one record, even if the socket has more.
                    return Ok(count == length || self.session.is_some());
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// The body of the next whole frame.
    pub(crate) fn next_frame(&mut self) -> Option<&[u8]> {
        let body = Reader(&self.received[self.read_start..self.read_end]).buffer()??;
        let start = self.read_start + 4;
        let end = start + body.len();
        self.read_start = end;
        Some(&self.received[start..end])
    }
}
