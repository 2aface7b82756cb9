//! A buffered cursor over the frames (encoded records) of one log segment.

use super::RecoveryError;
use super::access::Access;
use crate::format::as_u64;
use crate::format::frame::{FRAME_ALIGNMENT, FRAME_HEADER_BYTES, Frame, Seed};
use crate::{Disk, File};
use alloc::vec::Vec;
use core::mem;
use zk_types::Zxid;

/// A remainder shorter than this is read again with the next piece, which is cheaper than joining
/// two buffers. Pieces are at least as long, so that each read brings new bytes.
const SHORT_BYTES: usize = 512;

/// The unused part of a segment is mostly zeros, which are skipped in blocks of this size.
static ZEROS: [u8; 4_096] = [0; _];

pub(super) struct Cursor {
    /// The segment's index in the list of segment files.
    pub(super) segment: usize,
    file: File,
    seed: Seed,
    /// The buffered part of the file, which begins at offset `start`.
    bytes: Vec<u8>,
    start: u64,
    /// Where the file ends.
    end: u64,
    /// The cursor's index into `bytes`.
    position: usize,
}

impl Cursor {
    /// A cursor at `offset` in a file of `end` bytes. Nothing is read yet.
    pub(super) fn new(segment: usize, file: File, seed: Seed, offset: u64, end: u64) -> Self {
        Cursor {
            segment,
            file,
            seed,
            bytes: Vec::new(),
            start: offset,
            end,
            position: 0,
        }
    }

    /// The cursor's offset in the file.
    pub(super) fn offset(&self) -> u64 {
        self.start + as_u64(self.position)
    }

    /// An upper bound on the number of frames of this length in the rest of the file.
    pub(super) fn frames_left_max(&self, bytes: u64) -> usize {
        let left = self.end.saturating_sub(self.offset());
        usize::try_from(left / bytes).map_or(1, |frames| frames + 1)
    }

    /// The buffered bytes from the cursor on.
    pub(super) fn ahead(&self) -> &[u8] {
        self.bytes.get(self.position..).unwrap_or(&[])
    }

    /// Reads until the buffer holds the whole frame at the cursor. If no frame starts there, a
    /// header's length or the rest of the file is enough.
    pub(super) fn fill_buffer<D: Disk>(
        &mut self,
        access: &mut Access<'_, D>,
    ) -> Result<(), RecoveryError<D::Error>> {
        loop {
            let remaining = self.end.saturating_sub(self.offset());
            let header = as_u64(FRAME_HEADER_BYTES).min(remaining);
            let stated = Frame::stated_bytes(self.ahead()).filter(|stated| *stated <= remaining);
            if as_u64(self.ahead().len()) >= stated.unwrap_or(0).max(header) {
                return Ok(());
            }
            let position = self.offset();
            let buffered = self.ahead().len();
            if buffered < SHORT_BYTES {
                access.take_back(mem::take(&mut self.bytes));
                let piece = access.read_piece(&self.file, position..self.end)?;
                if piece.len() <= buffered {
                    self.end = position + as_u64(piece.len());
                }
                (self.bytes, self.start, self.position) = (piece, position, 0);
                continue;
            }
            let more_at = position + as_u64(buffered);
            let more = access.read_piece(&self.file, more_at..self.end)?;
            if more.is_empty() {
                self.end = more_at;
            }
            self.bytes.drain(..self.position);
            self.bytes.extend_from_slice(&more);
            access.take_back(more);
            (self.start, self.position) = (position, 0);
        }
    }

    /// The valid frame at the cursor, if any.
    pub(super) fn frame(&self) -> Option<Frame<'_>> {
        Frame::read(self.ahead(), &self.seed)
    }

    /// See [`Frame::read_within`].
    pub(super) fn frame_within(&self, budget: &mut u64) -> Option<Frame<'_>> {
        Frame::read_within(self.ahead(), &self.seed, budget)
    }

    /// The frame at the cursor, if it was written after record `last` and since the log was last
    /// truncated or restarted (in the current *incarnation*). For `budget`, see
    /// [`Frame::read_within`].
    pub(super) fn later_frame(
        &self,
        current_incarnation: u32,
        last: Zxid,
        budget: &mut u64,
    ) -> Option<Frame<'_>> {
        // The header is enough to rule out stale frames, which saves computing their checksums.
        let (incarnation, zxid) = Frame::stated_position(self.ahead())?;
        if incarnation < current_incarnation || zxid <= last {
            return None;
        }
        self.frame_within(budget)
    }

    /// Moves past a frame.
    pub(super) fn advance(&mut self, bytes: u64) {
        self.position += usize::try_from(bytes).expect("a frame is in memory");
    }

    /// Moves to the next offset where a frame could start. Returns false at the end of the file.
    pub(super) fn skip(&mut self) -> bool {
        let next = (self.offset() + 1).next_multiple_of(as_u64(FRAME_ALIGNMENT));
        self.advance(next - self.offset());
        // Eight header bytes are enough to rule out most offsets.
        let is_start = |word: &[u8; FRAME_ALIGNMENT]| Frame::has_valid_kind(*word);
        let mut skipped = 0;
        for block in self.ahead().get(8..).unwrap_or(&[]).chunks(ZEROS.len()) {
            let (words, _) = block.as_chunks();
            if block != ZEROS
                && let Some(start) = words.iter().position(is_start)
            {
                skipped += start;
                break;
            }
            skipped += words.len();
        }
        self.position += skipped * FRAME_ALIGNMENT;
        self.offset() < self.end
    }
}
