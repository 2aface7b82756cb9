//! An output buffer that refers to large values instead of copying them.

use crate::Bytes;
use alloc::vec::Vec;

/// The bytes of a vectored write: a buffer, with shared values inserted at some of its offsets.
#[derive(Clone, Debug, Default)]
pub struct VectoredBytes {
    buffer: Vec<u8>,
    shared: Vec<(usize, Bytes)>,
    shared_bytes: usize,
}

impl VectoredBytes {
    /// The buffer, for appending. It must not be shortened.
    pub fn buffer_mut(&mut self) -> &mut Vec<u8> {
        &mut self.buffer
    }

    /// Appends a value by reference.
    pub fn push_shared(&mut self, bytes: Bytes) {
        self.shared_bytes += bytes.len();
        self.shared.push((self.buffer.len(), bytes));
    }

    /// The total length.
    pub fn len(&self) -> usize {
        self.buffer.len() + self.shared_bytes
    }

    /// Whether there are no bytes.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether [`VectoredBytes::into_vec`] needs no copy.
    pub fn is_contiguous(&self) -> bool {
        self.shared.is_empty()
    }

    /// All bytes in order: each part of the buffer, with the shared value that follows it.
    pub fn parts(&self) -> impl Iterator<Item = (&[u8], Option<&Bytes>)> {
        let ends = self.shared.iter().map(|(end, bytes)| (*end, Some(bytes)));
        let mut start = 0;
        ends.chain([(self.buffer.len(), None)])
            .map(move |(end, bytes)| {
                (
                    &self.buffer[core::mem::replace(&mut start, end)..end],
                    bytes,
                )
            })
    }

    /// All bytes in order, as slices that are not empty.
    pub fn slices(&self) -> impl Iterator<Item = &[u8]> {
        self.parts()
            .flat_map(|(own, shared)| [own, shared.map_or(&[][..], |bytes| bytes)])
            .filter(|slice| !slice.is_empty())
    }

    /// Copies the shared values into the buffer, and returns it.
    #[inline]
    pub fn into_vec(mut self) -> Vec<u8> {
        if self.is_contiguous() {
            return self.buffer;
        }
        // The result keeps the allocation, which the log reuses for its next write.
        let copy = self.buffer.clone();
        let mut all = core::mem::replace(&mut self.buffer, copy);
        all.clear();
        all.reserve_exact(self.len());
        self.slices().for_each(|slice| all.extend_from_slice(slice));
        all
    }
}

impl From<Vec<u8>> for VectoredBytes {
    #[inline]
    fn from(buffer: Vec<u8>) -> Self {
        VectoredBytes {
            buffer,
            shared: Vec::new(),
            shared_bytes: 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn shared_and_copied_parts_stay_in_order(parts: Vec<(bool, Vec<u8>)>) {
            let (mut bytes, mut all) = (VectoredBytes::default(), Vec::new());
            for (is_shared, part) in parts {
                all.extend_from_slice(&part);
                match is_shared {
                    true => bytes.push_shared(part.into()),
                    false => bytes.buffer_mut().extend(part),
                }
            }
            prop_assert_eq!(bytes.len(), all.len());
            prop_assert_eq!(bytes.into_vec(), all);
        }
    }
}
