//! The format of the small metadata files (`identity`, `promise`, `manifest`): two checksummed
//! copies in separate blocks, called *slots*. It survives a torn write, or corruption of one copy.
//!
//! A value is written to the first copy, synced, written to the second, synced, and acknowledged
//! only then. After an acknowledgement both copies hold it, so one bad copy does no harm, and two
//! good copies that differ mean a write that was never acknowledged: the first one is newer.

use super::{as_u64, take, take_u32, take_u64};
use crate::{DiskOp, File};
use alloc::vec::Vec;
use zk_types::mutant;

/// The length of one copy, padded to a block.
pub(crate) const SLOT_BYTES: usize = 4096;

pub(crate) const FILE_BYTES: u64 = 8192;

const HEAD_BYTES: usize = 24;
const VERSION: u32 = 1;

/// The kind of a small file, and the storage id in its checksum.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SlotKind {
    /// The first eight bytes of each copy.
    pub(crate) magic: [u8; 8],
    /// Seeds the checksum, so that another server's file is rejected.
    pub(crate) storage_id: u64,
    /// How many of the payload's last bytes follow the checksum, with a checksum of their own.
    /// Earlier releases ignore this *trailer*, and erase it when they write. It then reads as zeros.
    pub(crate) trailer_bytes: usize,
}

/// The result of reading a small file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Slots {
    /// A value with its sequence number, and the stale copy, if any.
    Value {
        sequence: u64,
        payload: Vec<u8>,
        stale: Option<Stale>,
    },
    /// A newer program wrote it.
    UnknownVersion(u32),
    /// Neither copy is good.
    Lost,
}

/// The copy that does not hold the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stale {
    pub(crate) slot: usize,
    pub(crate) why: StaleReason,
}

/// Why a copy does not hold the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StaleReason {
    /// It is valid but outdated, because a write was interrupted.
    Behind,
    /// It is corrupt.
    Bad,
}

impl SlotKind {
    /// A copy, padded to the length of its block.
    pub(crate) fn encode(self, sequence: u64, payload: &[u8]) -> Vec<u8> {
        let (payload, trailer) = payload.split_at(payload.len() - self.trailer_bytes);
        let length = u32::try_from(payload.len()).expect("a block is shorter");
        let mut bytes = Vec::with_capacity(SLOT_BYTES);
        bytes.extend_from_slice(&self.magic);
        bytes.extend_from_slice(&VERSION.to_be_bytes());
        bytes.extend_from_slice(&length.to_be_bytes());
        bytes.extend_from_slice(&sequence.to_be_bytes());
        bytes.extend_from_slice(payload);
        let checksum = self.checksum(&bytes);
        bytes.extend_from_slice(&checksum.to_be_bytes());
        if trailer.iter().any(|byte| *byte != 0) {
            bytes.extend_from_slice(trailer);
            let checksum = self.checksum(&bytes);
            bytes.extend_from_slice(&checksum.to_be_bytes());
        }
        assert!(bytes.len() <= SLOT_BYTES, "the payload fits into a block");
        bytes.resize(SLOT_BYTES, 0);
        bytes
    }

    /// The operations that replace the value; it is durable when the last of them is done.
    pub(crate) fn replace(self, file: &File, sequence: u64, payload: &[u8]) -> Vec<DiskOp> {
        let copy = self.encode(sequence, payload);
        let mut ops = write_copy(file, 0, copy.clone());
        mutant!("copies-torn-together", ops.pop());
        mutant!("second-copy-not-written", return ops);
        ops.extend(write_copy(file, 1, copy));
        ops
    }

    /// Writes both copies at once. Safe only for a file that nothing depends on yet.
    pub(crate) fn create(self, file: &File, payload: &[u8]) -> Vec<DiskOp> {
        let mut bytes = self.encode(1, payload);
        bytes.extend_from_within(..);
        let write = DiskOp::Write {
            file: file.clone(),
            offset: 0,
            bytes,
        };
        alloc::vec![write, DiskOp::Sync { file: file.clone() }]
    }

    /// Creates or replaces a file, durably, by way of the temporary name `from`.
    pub(crate) fn create_atomically(self, from: File, to: File, payload: &[u8]) -> Vec<DiskOp> {
        let directory = to.directory;
        let mut ops = alloc::vec![DiskOp::Remove { file: from.clone() }];
        ops.extend(self.create(&from, payload));
        ops.extend([
            DiskOp::Rename { from, to },
            DiskOp::SyncDirectory { directory },
        ]);
        ops
    }

    /// Decodes a file, preferring the newer valid copy.
    pub(crate) fn read(self, bytes: &[u8]) -> Slots {
        let second = bytes.get(SLOT_BYTES..).unwrap_or(&[]);
        match (self.read_copy(bytes), self.read_copy(second)) {
            (Slot::Good(a, first), Slot::Good(b, second)) => {
                let stale = match a.cmp(&b) {
                    core::cmp::Ordering::Less => Some(behind(0)),
                    core::cmp::Ordering::Equal if first == second => None,
                    core::cmp::Ordering::Equal | core::cmp::Ordering::Greater => Some(behind(1)),
                };
                let (sequence, payload) = if a < b { (b, second) } else { (a, first) };
                Slots::Value {
                    sequence,
                    payload,
                    stale,
                }
            }
            (Slot::UnknownVersion(version), _) | (_, Slot::UnknownVersion(version)) => {
                Slots::UnknownVersion(version)
            }
            (Slot::Good(sequence, payload), Slot::Bad) => Slots::Value {
                sequence,
                payload,
                stale: Some(bad(1)),
            },
            (Slot::Bad, Slot::Good(sequence, payload)) => Slots::Value {
                sequence,
                payload,
                stale: Some(bad(0)),
            },
            (Slot::Bad, Slot::Bad) => Slots::Lost,
        }
    }

    /// Whether a file says that its first value was replaced. This needs no storage id, and so
    /// cannot verify the checksum.
    pub(crate) fn was_replaced(self, bytes: &[u8]) -> bool {
        bytes.chunks(SLOT_BYTES).any(|copy| {
            let mut sequence = copy.get(HEAD_BYTES - 8..).unwrap_or(&[]);
            copy.starts_with(&self.magic) && take_u64(&mut sequence).is_some_and(|it| it > 1)
        })
    }

    fn read_copy(self, bytes: &[u8]) -> Slot {
        self.try_copy(bytes).unwrap_or(Slot::Bad)
    }

    fn try_copy(self, bytes: &[u8]) -> Option<Slot> {
        let block = bytes.get(..SLOT_BYTES)?;
        let mut rest = block;
        let magic: [u8; 8] = take(&mut rest)?;
        let version = take_u32(&mut rest)?;
        let length = usize::try_from(take_u32(&mut rest)?).ok()?;
        let sequence = take_u64(&mut rest)?;
        let payload = rest.get(..length)?;
        let mut tail = rest.get(length..)?;
        let stated = take_u32(&mut tail)?;
        let is_valid = stated == self.checksum(&block[..HEAD_BYTES + length]);
        if magic != self.magic || !is_valid {
            return None;
        }
        if version != VERSION {
            return Some(Slot::UnknownVersion(version));
        }
        let trailer = self.trailer(block, HEAD_BYTES + length + 4);
        let mut payload = [payload, trailer.unwrap_or_default()].concat();
        payload.resize(length + self.trailer_bytes, 0);
        Some(Slot::Good(sequence, payload))
    }

    /// The trailer at `start`. Its checksum covers the whole copy, so that a torn write cannot pair
    /// it with another value.
    fn trailer(self, block: &[u8], start: usize) -> Option<&[u8]> {
        let (covered, mut rest) = block.split_at_checked(start + self.trailer_bytes)?;
        (take_u32(&mut rest)? == self.checksum(covered)).then(|| &covered[start..])
    }

    fn checksum(self, bytes: &[u8]) -> u32 {
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(&self.storage_id.to_be_bytes());
        hasher.update(bytes);
        hasher.finalize()
    }
}

fn behind(slot: usize) -> Stale {
    Stale {
        slot,
        why: StaleReason::Behind,
    }
}

fn bad(slot: usize) -> Stale {
    Stale {
        slot,
        why: StaleReason::Bad,
    }
}

/// Where a copy is in the file.
pub(crate) fn offset(slot: usize) -> u64 {
    as_u64(slot * SLOT_BYTES)
}

/// Writes one copy and makes it durable.
pub(crate) fn write_copy(file: &File, slot: usize, bytes: Vec<u8>) -> Vec<DiskOp> {
    let offset = offset(slot);
    let write = DiskOp::Write {
        file: file.clone(),
        offset,
        bytes,
    };
    alloc::vec![write, DiskOp::Sync { file: file.clone() }]
}

enum Slot {
    Good(u64, Vec<u8>),
    UnknownVersion(u32),
    Bad,
}

#[cfg(test)]
mod tests {
    use super::*;

    const KIND: SlotKind = SlotKind {
        magic: *b"VIVTEST\0",
        storage_id: 77,
        trailer_bytes: 0,
    };

    fn file(first: (u64, &[u8]), second: (u64, &[u8])) -> Vec<u8> {
        let mut bytes = KIND.encode(first.0, first.1);
        bytes.extend(KIND.encode(second.0, second.1));
        bytes
    }

    fn value(bytes: &[u8]) -> Option<(u64, Vec<u8>, Option<Stale>)> {
        match KIND.read(bytes) {
            Slots::Value {
                sequence,
                payload,
                stale,
            } => Some((sequence, payload, stale)),
            Slots::UnknownVersion(_) | Slots::Lost => None,
        }
    }

    #[test]
    fn a_trailer_is_invisible_to_earlier_releases_and_zero_unless_intact() {
        let later = SlotKind {
            trailer_bytes: 2,
            ..KIND
        };
        let read = |kind: SlotKind, copy: &[u8]| match kind.read_copy(copy) {
            Slot::Good(_, payload) => payload,
            Slot::UnknownVersion(_) | Slot::Bad => panic!("the copy is valid"),
        };
        let copy = later.encode(5, b"abcd");
        assert_eq!(read(later, &copy), b"abcd");
        assert_eq!(read(KIND, &copy), b"ab");
        assert_eq!(read(later, &KIND.encode(5, b"ab")), b"ab\0\0");
        let start = HEAD_BYTES + 2 + 4;
        let mut torn = later.encode(6, b"xyzw");
        torn[start..].copy_from_slice(&copy[start..]);
        assert_eq!(read(later, &torn), b"xy\0\0");
    }

    #[test]
    fn the_newer_of_two_good_copies_wins() {
        assert_eq!(
            value(&file((5, b"b"), (4, b"a"))),
            Some((5, b"b".to_vec(), Some(behind(1))))
        );
        assert_eq!(
            value(&file((4, b"a"), (5, b"b"))),
            Some((5, b"b".to_vec(), Some(behind(0))))
        );
        assert_eq!(
            value(&file((5, b"b"), (5, b"b"))),
            Some((5, b"b".to_vec(), None))
        );
        assert_eq!(
            value(&file((5, b"b"), (5, b"c"))),
            Some((5, b"b".to_vec(), Some(behind(1)))),
            "the first copy wins if the sequence numbers are equal"
        );
    }

    #[test]
    fn the_value_survives_any_single_corrupt_byte() {
        let good = file((5, b"value"), (5, b"value"));
        for at in 0..good.len() {
            let mut bytes = good.clone();
            bytes[at] ^= 0x10;
            let (sequence, payload, _) = value(&bytes).expect("the other copy is good");
            assert_eq!((sequence, payload.as_slice()), (5, b"value".as_slice()));
        }
    }

    #[test]
    fn a_file_of_another_server_or_a_short_one_is_lost() {
        let good = file((5, b"value"), (5, b"value"));
        let other = SlotKind {
            storage_id: 78,
            ..KIND
        };
        assert_eq!(other.read(&good), Slots::Lost);
        assert_eq!(KIND.read(&good[..4095]), Slots::Lost);
        assert_eq!(
            value(&good[..5000]),
            Some((5, b"value".to_vec(), Some(bad(1))))
        );
        assert_eq!(KIND.read(&[]), Slots::Lost);
    }
}
