//! The header of a log segment.

use super::{RecordId, take, take_u32, take_u64};
use alloc::vec::Vec;
use zk_types::{Chain, Zxid};

/// Length of the header; the first record follows at once.
pub(crate) const HEADER_BYTES: usize = 64;

const MAGIC: [u8; 8] = *b"VIVLOG\0\0";
const VERSION: u32 = 1;

/// The header of a segment: its generation, and the record before its first one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SegmentHeader {
    /// The manifest's incarnation, which counts truncations and restarts, when the header was
    /// written.
    pub(crate) incarnation: u32,
    /// The number of the segment, as in its name.
    pub(crate) generation: u64,
    /// The last record before the segment; durable when the header was written.
    pub(crate) previous: RecordId,
    /// Length of the file.
    pub(crate) bytes: u64,
    pub(crate) storage_id: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeaderRead {
    /// A header of this file.
    Good(SegmentHeader),
    /// A header of this file, written by a newer program.
    UnknownVersion(u32),
    /// Zeros, a header from an earlier use of the file, or a torn or corrupt header.
    None,
}

impl SegmentHeader {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HEADER_BYTES);
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&VERSION.to_be_bytes());
        bytes.extend_from_slice(&self.incarnation.to_be_bytes());
        bytes.extend_from_slice(&self.generation.to_be_bytes());
        bytes.extend_from_slice(&self.previous.zxid.0.to_be_bytes());
        bytes.extend_from_slice(&self.previous.chain.0.to_be_bytes());
        bytes.extend_from_slice(&self.bytes.to_be_bytes());
        bytes.extend_from_slice(&self.storage_id.to_be_bytes());
        bytes.extend_from_slice(&[0; 4]);
        let checksum = crc32fast::hash(&bytes);
        bytes.extend_from_slice(&checksum.to_be_bytes());
        assert_eq!(bytes.len(), HEADER_BYTES, "the fields add up");
        bytes
    }

    /// Reads the header of the segment with the given number.
    pub(crate) fn read(bytes: &[u8], generation: u64, storage_id: u64) -> HeaderRead {
        match try_read(bytes) {
            Some((version, header))
                if header.generation == generation && header.storage_id == storage_id =>
            {
                if version == VERSION {
                    HeaderRead::Good(header)
                } else {
                    HeaderRead::UnknownVersion(version)
                }
            }
            Some(_) | None => HeaderRead::None,
        }
    }
}

/// Reads a header without checking its generation or storage id.
pub(crate) fn read_any(bytes: &[u8]) -> HeaderRead {
    match try_read(bytes) {
        Some((VERSION, header)) => HeaderRead::Good(header),
        Some((version, _)) => HeaderRead::UnknownVersion(version),
        None => HeaderRead::None,
    }
}

fn try_read(bytes: &[u8]) -> Option<(u32, SegmentHeader)> {
    let block = bytes.get(..HEADER_BYTES)?;
    let mut rest = block;
    let magic: [u8; 8] = take(&mut rest)?;
    let version = take_u32(&mut rest)?;
    let incarnation = take_u32(&mut rest)?;
    let generation = take_u64(&mut rest)?;
    let previous = RecordId::new(Zxid(take_u64(&mut rest)?), Chain(take_u64(&mut rest)?));
    let bytes = take_u64(&mut rest)?;
    let storage_id = take_u64(&mut rest)?;
    take::<4>(&mut rest)?;
    let stated = take_u32(&mut rest)?;
    let is_valid = magic == MAGIC && stated == crc32fast::hash(&block[..HEADER_BYTES - 4]);
    is_valid.then_some((
        version,
        SegmentHeader {
            incarnation,
            generation,
            previous,
            bytes,
            storage_id,
        },
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::assert_matches;

    fn header() -> SegmentHeader {
        SegmentHeader {
            incarnation: 3,
            generation: 9,
            previous: RecordId::new(Zxid(5), Chain(6)),
            bytes: 4096,
            storage_id: 77,
        }
    }

    #[test]
    fn a_header_needs_the_matching_generation_and_storage_id() {
        let bytes = header().encode();
        let HeaderRead::Good(read) = SegmentHeader::read(&bytes, 9, 77) else {
            panic!("it was just written");
        };
        assert_eq!(read.encode(), bytes);
        for (generation, storage_id) in [(8, 77), (9, 78)] {
            let other = SegmentHeader::read(&bytes, generation, storage_id);
            assert_matches!(other, HeaderRead::None);
        }
    }

    #[test]
    fn a_wrong_magic_is_rejected_despite_a_valid_checksum() {
        for at in 0..8 {
            let mut bytes = header().encode();
            bytes[at] ^= 1;
            let sum = crc32fast::hash(&bytes[..HEADER_BYTES - 4]);
            bytes[HEADER_BYTES - 4..].copy_from_slice(&sum.to_be_bytes());
            let read = SegmentHeader::read(&bytes, 9, 77);
            assert_matches!(read, HeaderRead::None, "byte {at}");
        }
    }

    #[test]
    fn a_newer_version_is_not_reported_as_corruption() {
        let mut bytes = header().encode();
        bytes[8..12].copy_from_slice(&(VERSION + 1).to_be_bytes());
        let sum = crc32fast::hash(&bytes[..HEADER_BYTES - 4]);
        bytes[HEADER_BYTES - 4..].copy_from_slice(&sum.to_be_bytes());
        let read = SegmentHeader::read(&bytes, 9, 77);
        assert_matches!(read, HeaderRead::UnknownVersion(found) if found == VERSION + 1);
    }
}
