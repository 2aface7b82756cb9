//! Ends a TLS record with each message to a client.
//!
//! kazoo and Apache's C client read one message each time that their socket is readable. A second
//! message in the same record would wait in their TLS library until more bytes arrive.

use std::io::{self, IoSlice, Write};
use tls::Session;

/// Follows the length prefixes of what is sent to one client.
///
/// The answer to a four-letter word has no prefix. Its first letters count as a large length, which
/// is harmless: a length only decides where a record ends.
#[derive(Default)]
pub(crate) struct MessageWriter {
    /// How many bytes of the current message's prefix have passed.
    prefix_seen: usize,
    /// What is left of its body, once the whole prefix has passed.
    body_left: usize,
}

impl MessageWriter {
    /// As [`Session::write`], with one write to the socket for all the messages that it accepts.
    pub(crate) fn write(
        &mut self,
        session: &mut Session,
        socket: &mut impl Write,
        slices: &[IoSlice<'_>],
    ) -> io::Result<usize> {
        session.flush(socket)?;
        let mut taken = 0;
        for slice in slices {
            let mut rest = &slice[..];
            while !rest.is_empty() && taken < BATCH_BYTES {
                let length = self.advance(&rest[..rest.len().min(PIECE_BYTES)]);
                session.encrypt(&rest[..length])?;
                rest = &rest[length..];
                taken += length;
            }
        }
        match session.flush(socket) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            _ => Ok(taken),
        }
    }

    /// Passes over those of `bytes` that belong to the current message, and returns their number.
    fn advance(&mut self, bytes: &[u8]) -> usize {
        let prefix = bytes.len().min(PREFIX_BYTES - self.prefix_seen);
        for byte in &bytes[..prefix] {
            self.body_left = self.body_left << 8 | usize::from(*byte);
        }
        self.prefix_seen += prefix;
        let body = (bytes.len() - prefix).min(self.body_left);
        self.body_left -= body;
        if self.prefix_seen == PREFIX_BYTES && self.body_left == 0 {
            self.prefix_seen = 0;
        }
        prefix + body
    }
}

const PREFIX_BYTES: usize = 4;
/// A write accepts nothing more once it has this much, which bounds the session's buffer.
const BATCH_BYTES: usize = 64 << 10;
/// A large message is accepted in pieces that fill a record.
const PIECE_BYTES: usize = 16 << 10;
