//! A socket's send buffer, as a queue of chunks.

use std::collections::VecDeque;
use std::io;
use std::mem;

/// The unsent bytes of one socket.
#[derive(Debug, Default)]
pub struct Unsent {
    /// The chunk that is being written. It is empty only if the whole buffer is.
    current: Vec<u8>,
    /// How much of `current` the socket has accepted.
    written: usize,
    /// The chunks that follow. Small ones are joined to save system calls; large ones are not, to save copies.
    queued: VecDeque<Vec<u8>>,
    /// The number of unsent bytes in all chunks.
    length: usize,
    is_blocked: bool,
}

impl Unsent {
    /// Adds bytes; returns how many wait now.
    pub fn push(&mut self, mut bytes: Vec<u8>) -> usize {
        self.length += bytes.len();
        let last = self.queued.back_mut().unwrap_or(&mut self.current);
        if last.is_empty() {
            *last = bytes;
        } else if last.len() + bytes.len() <= SMALL_BYTES {
            last.append(&mut bytes);
        } else if !bytes.is_empty() {
            self.queued.push_back(bytes);
        }
        self.length
    }

    /// Whether nothing waits.
    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// Whether the socket was full at the last attempt. Nothing is written before
    /// [`Unsent::writable`].
    pub fn is_blocked(&self) -> bool {
        self.is_blocked
    }

    /// Call this when the socket becomes writable again.
    pub fn writable(&mut self) {
        self.is_blocked = false;
    }

    /// Drops the waiting bytes, and returns how many there were.
    pub fn discard(&mut self) -> usize {
        mem::take(self).length
    }

    /// Marks the socket as full although it accepted all bytes, which happens because TLS has its own buffer.
    pub(crate) fn mark_blocked(&mut self) {
        self.is_blocked = true;
    }

    /// Offers bytes to `write`, until it has all or would block; returns how many it accepted.
    ///
    /// # Errors
    /// If `write` fails or accepts nothing.
    pub fn write(
        &mut self,
        mut write: impl FnMut(&[u8]) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let before = self.length;
        while !self.is_blocked && !self.is_empty() {
            match write(&self.current[self.written..]) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(bytes) => self.advance(bytes),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.is_blocked = true,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        if self.written > SMALL_BYTES.max(self.current.len() / 2) {
            // Free the sent part of the chunk, because the server's memory limit counts only unsent bytes.
            self.current = self.current.split_off(mem::take(&mut self.written));
        }
        Ok(before - self.length)
    }

    fn advance(&mut self, bytes: usize) {
        self.written += bytes;
        self.length -= bytes;
        if self.written == self.current.len() {
            self.current = self.queued.pop_front().unwrap_or_default();
            self.written = 0;
        }
    }
}

const SMALL_BYTES: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::{Cell, RefCell};

    #[test]
    fn all_bytes_leave_once_and_in_order_through_a_socket_that_is_often_full() {
        let all: Vec<u8> = (0..300_000_u32).flat_map(u32::to_be_bytes).collect();
        let (sent, room) = (RefCell::new(Vec::<u8>::new()), Cell::new(0));
        let mut unsent = Unsent::default();
        let mut rest = &all[..];
        let mut lengths = [50_000, 0, 7, 200_000, 0, 1, 30_000].into_iter().cycle();
        while sent.borrow().len() < all.len() {
            let piece;
            (piece, rest) = rest.split_at(rest.len().min(lengths.next().unwrap()));
            let waiting = all.len() - rest.len() - sent.borrow().len();
            assert_eq!(unsent.push(piece.to_vec()), waiting);
            room.set(30_000);
            unsent.writable();
            let written = unsent.write(|bytes| {
                let written = bytes.len().min(room.get()).min(20_000);
                if written == 0 {
                    return Err(io::ErrorKind::WouldBlock.into());
                }
                room.set(room.get() - written);
                sent.borrow_mut().extend(&bytes[..written]);
                Ok(written)
            });
            assert_eq!(written.unwrap(), waiting.min(30_000));
        }
        assert!(unsent.is_empty() && *sent.borrow() == all);
    }
}
