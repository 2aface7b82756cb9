//! A batch of socket updates, which an I/O thread passes to the server loop.

use shell_core::{Connection, Received, SocketId};
use std::mem;

/// The bytes received from many clients, concatenated, with an update for each socket.
#[derive(Debug)]
pub(crate) struct Batch {
    buffer: Vec<u8>,
    filled: usize,
    updates: Vec<Update>,
}

/// What happened to one socket.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Update {
    pub(crate) id: SocketId,
    bytes_read: usize,
    /// How many bytes were sent since the last update.
    pub(crate) sent: usize,
    /// Whether the connection was closed or has failed.
    pub(crate) ended: bool,
}

/// What happened to a socket since its last update.
#[derive(Debug, Default)]
pub(crate) struct Unreported {
    pub(crate) sent: usize,
    /// Whether the connection cannot be written to any more.
    pub(crate) is_broken: bool,
    has_reported_sent: bool,
}

impl Unreported {
    /// Whether the sent bytes justify an update of their own. The first do, because the server warns
    /// about a shell that seems never to report any.
    pub(crate) fn is_due(&self) -> bool {
        self.sent
            >= if self.has_reported_sent {
                SENT_BYTES_REPORTED
            } else {
                1
            }
    }
}

impl Batch {
    pub(crate) fn new() -> Batch {
        Batch {
            buffer: vec![0; BATCH_BYTES],
            filled: 0,
            updates: Vec::new(),
        }
    }

    /// Each update, with its received bytes.
    pub(crate) fn updates(&self) -> impl Iterator<Item = (Update, &[u8])> {
        let mut at = 0;
        self.updates.iter().map(move |update| {
            let bytes = &self.buffer[at..at + update.bytes_read];
            at += update.bytes_read;
            (*update, bytes)
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.updates.is_empty()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.buffer.len() - self.filled < READ_BYTES_MIN
    }

    pub(crate) fn clear(&mut self) {
        self.filled = 0;
        self.updates.clear();
    }

    /// Reads a socket once, and adds an update if there is enough to report.
    pub(crate) fn read(
        &mut self,
        id: SocketId,
        from: &mut impl Connection,
        unreported: &mut Unreported,
    ) {
        let end = self.buffer.len().min(self.filled + READ_BYTES_MAX);
        let (bytes_read, ended) = match from.receive(&mut self.buffer[self.filled..end]) {
            Received::Nothing => (0, unreported.is_broken),
            Received::Bytes(length) => (length, unreported.is_broken),
            Received::End | _ => (0, true),
        };
        if bytes_read == 0 && !ended && !unreported.is_due() {
            return;
        }
        unreported.has_reported_sent |= unreported.sent > 0;
        self.filled += bytes_read;
        self.updates.push(Update {
            id,
            bytes_read,
            sent: mem::take(&mut unreported.sent),
            ended,
        });
    }
}

const BATCH_BYTES: usize = 256 * 1024;
const READ_BYTES_MAX: usize = 64 * 1024;
const READ_BYTES_MIN: usize = 16 * 1024;
/// Fewer sent bytes than this do not justify an update of their own, and are reported with the next
/// received bytes. The delay is harmless, because the server allows each client megabytes of unsent
/// replies.
const SENT_BYTES_REPORTED: usize = 16 * 1024;
