//! The TLS layer of one connection, over a caller-supplied socket.

use crate::certificate::Certificate;
use crate::names::HostNames;
use crate::refusal::explain;
use crate::subject::subject_of;
use rustls::Connection;
use std::io::{self, Read, Write};

/// The state of one encrypted connection. It owns no socket: each call borrows one.
pub struct Session {
    connection: Box<Connection>,
    /// The records of [`Session::encrypt`], which precede any that rustls holds. rustls keeps each
    /// record apart, and writes only 64 of them at a time.
    records: Vec<u8>,
    /// How much of `records` the socket has accepted.
    written: usize,
}

impl Session {
    pub(crate) fn new(connection: Connection) -> Session {
        Session {
            connection: Box::new(connection),
            records: Vec::new(),
            written: 0,
        }
    }

    /// Whether the handshake is in progress. No application data passes until it ends.
    pub fn is_handshaking(&self) -> bool {
        self.connection.is_handshaking()
    }

    /// Whether the two sides have agreed on a cipher. The costly part of a handshake is over then.
    pub fn has_begun(&self) -> bool {
        self.connection.negotiated_cipher_suite().is_some()
    }

    /// Advances the handshake until it completes or the socket would block.
    ///
    /// # Errors
    /// `WouldBlock` while waiting for the peer. Any other error ends the connection; the peer gets
    /// an alert if the socket is writable, and the message names the side at fault.
    pub fn shake_hands(&mut self, socket: &mut (impl Read + Write)) -> io::Result<()> {
        while self.is_handshaking() {
            let result = self.flush(socket).and_then(|()| {
                if self.is_handshaking() {
                    self.read_records(socket)?;
                }
                Ok(())
            });
            result.map_err(|error| self.explain_close(error))?;
        }
        self.flush(socket)
    }

    /// Reads plain bytes, as from a socket: 0 at the end of the stream, `WouldBlock` without new
    /// bytes.
    ///
    /// # Errors
    /// When the connection is broken, or the peer sends invalid TLS.
    pub fn read(
        &mut self,
        socket: &mut (impl Read + Write),
        buffer: &mut [u8],
    ) -> io::Result<usize> {
        loop {
            match self.connection.reader().read(buffer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    if !self.read_records(socket)? {
                        return Ok(0);
                    }
                }
                // Many clients close the socket without `close_notify`.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(0),
                read => return read,
            }
        }
    }

    /// Encrypts and writes bytes, and returns how many were accepted. Some may stay buffered until
    /// [`Session::flush`].
    ///
    /// # Errors
    /// `WouldBlock` when the socket is full, and when the connection is broken.
    pub fn write(&mut self, socket: &mut impl Write, bytes: &[u8]) -> io::Result<usize> {
        self.flush(socket)?;
        let taken = self.connection.writer().write(bytes)?;
        match self.flush(socket) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            _ => Ok(taken),
        }
    }

    /// Encrypts bytes as records that hold nothing else, and buffers them until [`Session::flush`].
    /// The caller limits how much is buffered.
    ///
    /// # Errors
    /// When the connection is broken.
    #[doc(hidden)]
    pub fn encrypt(&mut self, bytes: &[u8]) -> io::Result<()> {
        for content in bytes.chunks(RECORD_BYTES) {
            self.connection.writer().write_all(content)?;
            while self.connection.wants_write() {
                self.connection.write_tls(&mut self.records)?;
            }
        }
        Ok(())
    }

    /// Whether encrypted bytes are buffered.
    pub fn is_unsent(&self) -> bool {
        !self.records.is_empty() || self.connection.wants_write()
    }

    /// Writes the buffered encrypted bytes.
    ///
    /// # Errors
    /// `WouldBlock` when the socket is full, and when the connection is broken.
    pub fn flush(&mut self, socket: &mut impl Write) -> io::Result<()> {
        while self.written < self.records.len() {
            match socket.write(&self.records[self.written..])? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => self.written += written,
            }
        }
        // An idle connection keeps no buffer.
        (self.records, self.written) = (Vec::new(), 0);
        while self.connection.wants_write() {
            if self.connection.write_tls(socket)? == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
        }
        Ok(())
    }

    /// Sends `close_notify`, so that the peer can distinguish a complete stream from a truncated
    /// one.
    pub fn close(&mut self, socket: &mut impl Write) {
        self.connection.send_close_notify();
        // The peer may have disconnected already.
        let _ = self.flush(socket);
    }

    /// The subject of the peer's certificate by RFC 2253.
    pub fn peer(&self) -> Option<String> {
        subject_of(self.connection.peer_certificates()?.first()?)
    }

    /// The hosts that the peer's certificate names; `None` without a certificate.
    pub(crate) fn peer_names(&self) -> Option<HostNames> {
        let certificate = Certificate::parse(self.connection.peer_certificates()?.first()?);
        Some(certificate.map_or_else(|_| HostNames::default(), |it| HostNames::of(&it)))
    }

    /// Names the likely cause where the other side closed the connection in the handshake.
    fn explain_close(&self, error: io::Error) -> io::Error {
        use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
        let is_closed = matches!(
            error.kind(),
            BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof
        );
        if !is_closed {
            return error;
        }
        let why = match *self.connection {
            Connection::Client(_) => {
                "the server closed the connection in the TLS handshake: its port may be for plain text"
            }
            Connection::Server(_) => "the client closed the connection in the TLS handshake",
        };
        io::Error::new(error.kind(), why)
    }

    /// Reads and processes TLS records. Returns `false` at the end of the stream.
    fn read_records(&mut self, socket: &mut (impl Read + Write)) -> io::Result<bool> {
        if self.connection.read_tls(socket)? == 0 {
            if self.is_handshaking() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            return Ok(false);
        }
        if let Err(error) = self.connection.process_new_packets() {
            // Send the alert for this error.
            let _ = self.flush(socket);
            let other = match *self.connection {
                Connection::Client(_) => "server",
                Connection::Server(_) => "client",
            };
            let why = explain(&error, other);
            return Err(io::Error::new(io::ErrorKind::InvalidData, why));
        }
        Ok(true)
    }
}

/// Whether a connection that begins with this byte speaks TLS. In plain text a connection begins
/// with a length below 2^24, a letter, or a negative number.
pub fn is_tls(first: u8) -> bool {
    first == HANDSHAKE
}

/// Whether a server's first bytes are a TLS alert, which means that its port rejects plain text.
pub fn wants_tls(first: &[u8]) -> bool {
    first.starts_with(&[ALERT, MAJOR_VERSION])
}

/// The most plain text that one record holds.
const RECORD_BYTES: usize = 16 << 10;
const HANDSHAKE: u8 = 0x16;
const ALERT: u8 = 0x15;
const MAJOR_VERSION: u8 = 3;
