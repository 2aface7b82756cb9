//! A non-blocking socket that may be encrypted.

use crate::messages::MessageWriter;
use shell_core::{Listener, Socket};
use socket2::SockRef;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::fd::AsFd;
use std::time::Duration;
use tls::Session;

/// A socket, with its TLS session if it has one. It reads and writes plain text.
pub struct Stream<S> {
    socket: S,
    session: Option<Session>,
    /// Only a client's connection has one. On a link between servers, messages share records.
    messages: Option<MessageWriter>,
}

impl<S> Stream<S> {
    pub(crate) fn new(socket: S, session: Option<Session>) -> Stream<S> {
        Stream {
            socket,
            session,
            messages: None,
        }
    }

    pub(crate) fn accepted(which: Listener, socket: S, session: Option<Session>) -> Stream<S> {
        Stream {
            socket,
            session,
            messages: (which == Listener::Client).then(MessageWriter::default),
        }
    }

    /// Converts the socket, such as into a runtime's type.
    ///
    /// # Errors
    /// If `convert` fails.
    pub fn try_map<T>(self, convert: impl FnOnce(S) -> io::Result<T>) -> io::Result<Stream<T>> {
        Ok(Stream {
            socket: convert(self.socket)?,
            session: self.session,
            messages: self.messages,
        })
    }

    /// Whether it uses TLS.
    pub fn is_encrypted(&self) -> bool {
        self.session.is_some()
    }

    /// The subject of the peer's certificate.
    pub fn identity(&self) -> Option<String> {
        self.session.as_ref()?.peer()
    }
}

impl<S: Read + Write> Read for Stream<S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &mut self.session {
            None => self.socket.read(buffer),
            Some(session) => session.read(&mut ReadBudget::new(&mut self.socket), buffer),
        }
    }
}

/// Between servers, shorter slices are joined, because each would cost a TLS record and a system
/// call.
const JOINED_BYTES: usize = 64 << 10;

impl<S: Write> Write for Stream<S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match (&mut self.session, &mut self.messages) {
            (None, _) => self.socket.write(bytes),
            (Some(session), None) => session.write(&mut self.socket, bytes),
            (Some(session), Some(messages)) => {
                messages.write(session, &mut self.socket, &[io::IoSlice::new(bytes)])
            }
        }
    }

    fn write_vectored(&mut self, slices: &[io::IoSlice<'_>]) -> io::Result<usize> {
        let Some(session) = &mut self.session else {
            return self.socket.write_vectored(slices);
        };
        if let Some(messages) = &mut self.messages {
            return messages.write(session, &mut self.socket, slices);
        }
        if let Some(first) = slices.first().filter(|first| first.len() >= JOINED_BYTES) {
            return session.write(&mut self.socket, first);
        }
        let mut joined = Vec::with_capacity(JOINED_BYTES);
        for slice in slices {
            joined.extend_from_slice(&slice[..slice.len().min(JOINED_BYTES - joined.len())]);
        }
        session.write(&mut self.socket, &joined)
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.session {
            None => Ok(()),
            Some(session) => session.flush(&mut self.socket),
        }
    }
}

impl<S: Read + Write + AsFd> Socket for Stream<S> {
    fn end_sending(&mut self) -> io::Result<()> {
        if let Some(session) = &mut self.session {
            session.close(&mut self.socket);
        }
        SockRef::from(&self.socket).shutdown(Shutdown::Write)
    }

    fn reset_on_close(&mut self) {
        // This fails only if the connection has ended already.
        let _ = SockRef::from(&self.socket).set_linger(Some(Duration::ZERO));
    }

    fn has_unsent(&self) -> bool {
        self.session.as_ref().is_some_and(Session::is_unsent)
    }
}

/// Limits one turn of the loop to [`READ_BUDGET_BYTES`] from a socket. A session reads until it has
/// plain text, so a peer could otherwise occupy the loop with empty records.
struct ReadBudget<'s, S> {
    socket: &'s mut S,
    left: usize,
}

/// Several TLS records of the maximum size.
const READ_BUDGET_BYTES: usize = 64 << 10;

impl<'s, S> ReadBudget<'s, S> {
    fn new(socket: &'s mut S) -> Self {
        ReadBudget {
            socket,
            left: READ_BUDGET_BYTES,
        }
    }
}

impl<S: Read> Read for ReadBudget<'_, S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.left == 0 {
            // The socket may have more, so it counts as readable in the next turn, too.
            return Err(io::ErrorKind::Interrupted.into());
        }
        let most = buffer.len().min(self.left);
        let read = self.socket.read(&mut buffer[..most])?;
        self.left -= read;
        Ok(read)
    }
}

impl<S: Write> Write for ReadBudget<'_, S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.socket.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.socket.flush()
    }
}

impl<S> std::fmt::Debug for Stream<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let encryption = if self.is_encrypted() { "TLS" } else { "plain" };
        write!(f, "Stream({encryption})")
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
mod tests;
