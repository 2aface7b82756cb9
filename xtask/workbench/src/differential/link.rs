//! A blocking connection that sends raw bytes and reads frames.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// How long to wait for a reply or an expected close.
const TIMEOUT: Duration = Duration::from_secs(20);
const CHUNK_BYTES: usize = 64 << 10;
/// No script causes a larger reply.
const FRAME_BYTES_MAX: usize = 64 << 20;

pub(super) struct Link {
    stream: TcpStream,
    /// The receive buffer, whose first `consumed` bytes have been returned already.
    bytes: Vec<u8>,
    consumed: usize,
}

pub(super) enum Read {
    Frame(Vec<u8>),
    Closed,
    TimedOut,
}

impl Link {
    pub(super) fn connect(address: SocketAddr) -> io::Result<Link> {
        let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        Ok(Link {
            stream,
            bytes: Vec::new(),
            consumed: 0,
        })
    }

    /// Sends bytes. Errors are ignored, because the next read detects a closed connection.
    pub(super) fn send(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes);
    }

    pub(super) fn read(&mut self) -> Read {
        loop {
            if let Some(frame) = self.take_frame() {
                return Read::Frame(frame);
            }
            if let Err(end) = self.fill() {
                return end;
            }
        }
    }

    /// The remaining bytes, and whether the connection ended.
    pub(super) fn read_to_end(&mut self) -> (Vec<u8>, bool) {
        let closed = loop {
            match self.fill() {
                Ok(()) => {}
                Err(Read::TimedOut) => break false,
                Err(Read::Closed | Read::Frame(_)) => break true,
            }
        };
        (self.bytes.split_off(self.consumed), closed)
    }

    fn take_frame(&mut self) -> Option<Vec<u8>> {
        let rest = &self.bytes[self.consumed..];
        let length = rest.first_chunk::<4>()?;
        let length = usize::try_from(i32::from_be_bytes(*length)).unwrap_or(usize::MAX);
        assert!(
            length <= FRAME_BYTES_MAX,
            "a server announced a frame of {length} bytes"
        );
        let frame = rest.get(4..4 + length)?.to_vec();
        self.consumed += 4 + length;
        if self.consumed == self.bytes.len() {
            self.bytes.clear();
            self.consumed = 0;
        }
        Some(frame)
    }

    fn fill(&mut self) -> Result<(), Read> {
        let mut chunk = [0; CHUNK_BYTES];
        match self.stream.read(&mut chunk) {
            Ok(0) => Err(Read::Closed),
            Ok(count) => {
                self.bytes.extend_from_slice(&chunk[..count]);
                Ok(())
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => Ok(()),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                Err(Read::TimedOut)
            }
            Err(_) => Err(Read::Closed),
        }
    }
}
