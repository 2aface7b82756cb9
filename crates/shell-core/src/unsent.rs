//! Bytes that wait for room in a socket.

use std::collections::VecDeque;
use std::io;
use std::mem;

/// The unsent bytes of one socket.
#[derive(Debug, Default)]
pub struct Unsent {
    /// The piece that is being written; empty only if nothing waits.
    bytes: Vec<u8>,
    /// How many of `bytes` the socket has accepted.
    taken: usize,
    /// The pieces that follow. Small ones are joined to save system calls; large ones are not, to save copies.
    later: VecDeque<Vec<u8>>,
    /// The bytes that wait, in all pieces.
    length: usize,
    /// Whether the socket was full at the last attempt.
    full: bool,
}

impl Unsent {
    /// Adds bytes; returns how many wait now.
    pub fn push(&mut self, mut bytes: Vec<u8>) -> usize {
        self.length += bytes.len();
        let last = self.later.back_mut().unwrap_or(&mut self.bytes);
        if last.is_empty() {
            *last = bytes;
        } else if last.len() + bytes.len() <= SMALL_BYTES {
            last.append(&mut bytes);
        } else if !bytes.is_empty() {
            self.later.push_back(bytes);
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
        self.full
    }

    /// The socket accepts bytes again.
    pub fn writable(&mut self) {
        self.full = false;
    }

    /// Drops the waiting bytes, and returns how many there were.
    pub fn discard(&mut self) -> usize {
        mem::take(self).length
    }

    /// The socket is full although it accepted all bytes, because TLS has a buffer of its own.
    pub(crate) fn blocked(&mut self) {
        self.full = true;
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
        while !self.full && !self.is_empty() {
            match write(&self.bytes[self.taken..]) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(bytes) => self.advance(bytes),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.full = true,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        if self.taken > SMALL_BYTES.max(self.bytes.len() / 2) {
            // A new buffer, because the memory limit counts only the bytes that wait.
            self.bytes = self.bytes.split_off(mem::take(&mut self.taken));
        }
        Ok(before - self.length)
    }

    fn advance(&mut self, bytes: usize) {
        self.taken += bytes;
        self.length -= bytes;
        if self.taken == self.bytes.len() {
            self.bytes = self.later.pop_front().unwrap_or_default();
            self.taken = 0;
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
            let taken = unsent.write(|bytes| {
                let taken = bytes.len().min(room.get()).min(20_000);
                if taken == 0 {
                    return Err(io::ErrorKind::WouldBlock.into());
                }
                room.set(room.get() - taken);
                sent.borrow_mut().extend(&bytes[..taken]);
                Ok(taken)
            });
            assert_eq!(taken.unwrap(), waiting.min(30_000));
        }
        assert!(unsent.is_empty() && *sent.borrow() == all);
    }
}
