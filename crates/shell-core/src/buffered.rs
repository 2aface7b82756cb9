//! A non-blocking socket with its send buffer and its readiness.

use crate::io::{Connection, Readiness, Received};
use crate::unsent::Unsent;
use replica::Reading;
use std::io::{self, Read, Write};
use zk_types::VectoredBytes;

/// A non-blocking socket. After `WouldBlock`, the event loop must report when the socket is ready
/// again.
///
/// Without [`Write::write_vectored`], each large record costs two system calls.
pub trait Socket: Read + Write {
    /// Shuts the sending half down.
    ///
    /// # Errors
    /// If the connection is broken.
    fn end_sending(&mut self) -> io::Result<()>;

    /// Makes dropping the socket a TCP reset, by setting `SO_LINGER` to zero. Without this method,
    /// a lock holder whose packets are lost may stay connected after its session has expired.
    fn reset_on_close(&mut self) {}

    /// Whether bytes wait in a buffer of the socket's own, until [`Write::flush`].
    fn has_unsent(&self) -> bool {
        false
    }
}

/// The [`Connection`] for a socket that the loop reads and writes.
#[derive(Debug)]
pub struct BufferedSocket<S> {
    socket: S,
    send_buffer: Unsent,
    must_drain: bool,
    is_paused: bool,
    is_readable: bool,
    /// The peer has shut its sending half down. Earlier bytes may still be unread.
    peer_closed: bool,
    /// A write failed because the peer reset the connection. The peer's earlier bytes have yet to
    /// be read.
    is_reset: bool,
}

impl<S: Socket> BufferedSocket<S> {
    /// With `must_drain`, the socket is read until `WouldBlock`. Without it, a short read counts as
    /// an empty socket, which saves a system call. That is safe only for plain text with
    /// edge-triggered events.
    pub fn new(socket: S, must_drain: bool) -> BufferedSocket<S> {
        BufferedSocket {
            socket,
            send_buffer: Unsent::default(),
            must_drain,
            is_paused: false,
            is_readable: must_drain,
            peer_closed: false,
            is_reset: false,
        }
    }

    /// Implements [`crate::Io::set_reading`].
    pub fn set_reading(&mut self, reading: Reading) {
        self.is_paused = reading == Reading::Paused;
    }

    pub(crate) fn is_flushed(&self) -> bool {
        self.is_reset || self.send_buffer.is_empty() && !self.socket.has_unsent()
    }

    pub(crate) fn end_sending(&mut self) -> io::Result<()> {
        self.socket.end_sending()
    }

    fn send(&mut self) -> io::Result<usize> {
        let sent = self.send_buffer.write_vectored(|slices| match slices {
            [bytes] => self.socket.write(bytes),
            _ => self.socket.write_vectored(slices),
        })?;
        match self.socket.flush() {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                self.send_buffer.mark_blocked();
            }
            flushed => flushed?,
        }
        Ok(sent)
    }

    fn will_be_read_to_its_end(&self) -> bool {
        !self.is_paused && (self.is_readable || !self.peer_closed)
    }
}

impl<S: Socket> Connection for BufferedSocket<S> {
    fn push(&mut self, bytes: Vec<u8>) -> usize {
        self.send_buffer.push(bytes)
    }

    fn push_vectored(&mut self, bytes: VectoredBytes) -> usize {
        self.send_buffer.push_vectored(&bytes)
    }

    /// A client that resets its connection may have closed its session just before. So the
    /// connection fails only once it has been read to its end.
    fn flush(&mut self) -> io::Result<usize> {
        use io::ErrorKind::{BrokenPipe, ConnectionReset};
        if !self.is_reset {
            match self.send() {
                Err(error)
                    if matches!(error.kind(), BrokenPipe | ConnectionReset)
                        && self.will_be_read_to_its_end() =>
                {
                    self.is_reset = true;
                }
                sent => return sent,
            }
        }
        Ok(self.send_buffer.discard())
    }

    fn writable(&mut self) {
        self.send_buffer.writable();
    }

    fn reset_on_close(&mut self) {
        self.socket.reset_on_close();
    }

    fn set_ready(&mut self, readiness: Readiness) -> bool {
        self.peer_closed |= readiness.closed;
        self.is_readable |= readiness.readable || self.peer_closed;
        readiness.writable && self.send_buffer.is_blocked()
    }

    fn is_unread(&self) -> bool {
        self.is_readable && !self.is_paused
    }

    fn is_ending(&self) -> bool {
        self.peer_closed && self.is_unread()
    }

    fn receive(&mut self, buffer: &mut [u8]) -> Received {
        if !self.is_unread() {
            return Received::Nothing;
        }
        let (received, is_readable) = match self.socket.read(buffer) {
            Ok(0) => (Received::End, false),
            Ok(length) => {
                let may_have_more = length == buffer.len() || self.peer_closed || self.must_drain;
                (Received::Bytes(length), may_have_more)
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => (Received::Nothing, true),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => (Received::Nothing, false),
            Err(_) => (Received::End, false),
        };
        self.is_readable = is_readable;
        received
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{Shutdown, TcpListener, TcpStream};

    impl Socket for TcpStream {
        fn end_sending(&mut self) -> io::Result<()> {
            self.shutdown(Shutdown::Write)
        }
    }

    #[test]
    fn the_last_bytes_of_a_client_are_read_although_it_has_reset_the_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (server, _) = listener.accept().unwrap();
        let mut connection = BufferedSocket::new(server, true);
        connection.push(vec![7; 3]);
        assert_eq!(connection.flush().unwrap(), 3);
        // Closing a socket with unread bytes resets the connection.
        client.peek(&mut [0]).unwrap();
        client.write_all(b"end").unwrap();
        drop(client);

        while !connection.is_reset {
            connection.push(vec![7; 3]);
            assert_eq!(connection.flush().unwrap(), 3);
        }
        let mut buffer = [0; 8];
        assert_eq!(connection.receive(&mut buffer), Received::Bytes(3));
        assert_eq!(&buffer[..3], b"end");
        assert_eq!(connection.receive(&mut buffer), Received::End);
    }
}
