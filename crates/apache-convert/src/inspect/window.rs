//! The part of a file that is being parsed, so that memory does not grow with the file.

use std::io::{self, Read};

const READ_BYTES: usize = 256 << 10;

/// A parser that needs more than this has probably met damage, and will need the rest of the file.
/// One allocation for that takes half the memory of repeated doubling.
const DOUBLED_BYTES_MAX: usize = 8 << 20;

pub(super) struct Window<'f> {
    file: Box<dyn Read + 'f>,
    bytes: Vec<u8>,
    is_last: bool,
}

impl<'f> Window<'f> {
    /// A window on the beginning of `file`.
    pub(super) fn new(file: Box<dyn Read + 'f>) -> io::Result<Self> {
        let mut window = Window {
            file,
            bytes: Vec::new(),
            is_last: false,
        };
        window.advance(0)?;
        Ok(window)
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Whether it reaches the end of the file.
    pub(super) fn is_last(&self) -> bool {
        self.is_last
    }

    /// Drops the first `consumed` bytes, and reads at least as many as are left. A parser that starts
    /// a long record again each time therefore takes linear time.
    pub(super) fn advance(&mut self, consumed: usize) -> io::Result<()> {
        self.bytes.drain(..consumed);
        if self.bytes.len() >= DOUBLED_BYTES_MAX {
            return self.extend_to_end();
        }
        let wanted = READ_BYTES.max(self.bytes.len());
        let read = self
            .file
            .by_ref()
            .take(wanted as u64)
            .read_to_end(&mut self.bytes)?;
        self.is_last = read < wanted;
        Ok(())
    }

    /// Extends it to the end of the file.
    pub(super) fn extend_to_end(&mut self) -> io::Result<()> {
        self.file.read_to_end(&mut self.bytes)?;
        self.is_last = true;
        Ok(())
    }

    /// Whether the rest of the file has only zeros. Stops at the first piece that has anything else.
    pub(super) fn has_only_zeros(&mut self) -> io::Result<bool> {
        while self.bytes.iter().all(|byte| *byte == 0) {
            if self.is_last {
                return Ok(true);
            }
            self.advance(self.bytes.len())?;
        }
        Ok(false)
    }
}
