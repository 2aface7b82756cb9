//! A frame is the encoding of one record in a log segment. Its header has these fields, by byte
//! offset:
//!
//! ```text
//! 0 crc32 | 4 body length | 8 incarnation | 12 kind | 16 zxid | 24 committed_upto | 32 durable_upto | 40 chain
//! ```
//!
//! The *incarnation* counts the log's truncations and restarts. The *chain* is the hash of the log
//! up to this record.
//!
//! The checksum is seeded with the storage id, which no client knows, and with the segment's
//! generation. It therefore rejects frames from an earlier use of the file, frames from another
//! server, and client data that imitates a frame.

use super::{as_u64, take, take_u32, take_u64};
use zk_types::{Bytes, Chain, Record, RecordBody, VectoredBytes, Zxid, mutant};

/// Length of everything before the body.
pub(crate) const FRAME_HEADER_BYTES: usize = 48;

/// Frames start at multiples of this in a segment, so that a scan can find one again.
pub(crate) const FRAME_ALIGNMENT: usize = 8;
const KIND_MARKER: u8 = 1;
const KIND_TXN: u8 = 2;
const KIND_CONFIG: u8 = 3;

/// The start value of a segment's checksums.
#[derive(Clone, Debug)]
pub(crate) struct Seed(crc32fast::Hasher);

impl Seed {
    pub(crate) fn new(storage_id: u64, generation: u64) -> Self {
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(&storage_id.to_be_bytes());
        hasher.update(&generation.to_be_bytes());
        Seed(hasher)
    }

    fn checksum<const N: usize>(&self, parts: [&[u8]; N]) -> u32 {
        let mut hasher = self.0.clone();
        for part in parts {
            hasher.update(part);
        }
        hasher.finalize()
    }
}

/// Length of the frame of a body of the given length.
pub(crate) fn frame_bytes(body: usize) -> usize {
    (FRAME_HEADER_BYTES + body).next_multiple_of(FRAME_ALIGNMENT)
}

/// The body of a record, if it is written by reference.
pub(crate) fn shared_body(record: &Record) -> Option<&Bytes> {
    match &record.body {
        RecordBody::Txn(bytes) if bytes.len() >= Bytes::LARGE => Some(bytes),
        RecordBody::Txn(_) | RecordBody::Config(_) | RecordBody::Marker => None,
    }
}

/// Appends a record's frame to `out`.
pub(crate) fn push(
    out: &mut VectoredBytes,
    record: &Record,
    seed: &Seed,
    incarnation: u32,
    durable_upto: Zxid,
) {
    let (kind, body): (u8, &[u8]) = match &record.body {
        RecordBody::Marker => (KIND_MARKER, &[]),
        RecordBody::Txn(bytes) => (KIND_TXN, bytes),
        RecordBody::Config(bytes) => (KIND_CONFIG, bytes),
    };
    let length = u32::try_from(body.len()).expect("a record is shorter than 4 GiB");
    let mut header = [0; FRAME_HEADER_BYTES];
    header[4..8].copy_from_slice(&length.to_be_bytes());
    header[8..12].copy_from_slice(&incarnation.to_be_bytes());
    header[12] = kind;
    header[16..24].copy_from_slice(&record.zxid.0.to_be_bytes());
    header[24..32].copy_from_slice(&record.committed_upto.0.to_be_bytes());
    header[32..40].copy_from_slice(&durable_upto.0.to_be_bytes());
    header[40..].copy_from_slice(&record.chain.0.to_be_bytes());
    let padding =
        &[0; FRAME_ALIGNMENT][..frame_bytes(body.len()) - FRAME_HEADER_BYTES - body.len()];
    let start = out.buffer_mut().len();
    out.buffer_mut().extend_from_slice(&header);
    let checksum = if let Some(shared) = shared_body(record) {
        out.push_shared(shared.clone());
        out.buffer_mut().extend_from_slice(padding);
        seed.checksum([&header[4..], body, padding])
    } else {
        out.buffer_mut().extend_from_slice(body);
        out.buffer_mut().extend_from_slice(padding);
        seed.checksum([&out.buffer_mut()[start + 4..]])
    };
    out.buffer_mut()[start..start + 4].copy_from_slice(&checksum.to_be_bytes());
}

/// A frame with a valid checksum.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Frame<'a> {
    pub(crate) incarnation: u32,
    pub(crate) zxid: Zxid,
    pub(crate) committed_upto: Zxid,
    pub(crate) durable_upto: Zxid,
    pub(crate) chain: Chain,
    kind: u8,
    body: &'a [u8],
}

impl<'a> Frame<'a> {
    /// The frame at the start of `bytes`, if the bytes begin with a valid one.
    pub(crate) fn read(bytes: &'a [u8], seed: &Seed) -> Option<Self> {
        Frame::read_within(bytes, seed, &mut { u64::MAX })
    }

    /// The frame length according to the header at the start of `bytes`; `None` if the header is
    /// invalid or incomplete.
    pub(crate) fn stated_bytes(bytes: &[u8]) -> Option<u64> {
        let mut rest = bytes.get(4..)?;
        let length = u64::from(take_u32(&mut rest)?);
        let word = take(&mut rest)?;
        // This rejects most garbage without computing a checksum.
        if !Frame::has_valid_kind(word) || (word[4] == KIND_MARKER && length != 0) {
            return None;
        }
        Some((as_u64(FRAME_HEADER_BYTES) + length).next_multiple_of(as_u64(FRAME_ALIGNMENT)))
    }

    /// Whether these bytes, at offsets 8 to 16 of a header, hold a known kind and zero padding.
    pub(crate) fn has_valid_kind(word: [u8; 8]) -> bool {
        let [_, _, _, _, kind, reserved @ ..] = word;
        (KIND_MARKER..=KIND_CONFIG).contains(&kind) && reserved == [0; 3]
    }

    /// The incarnation and the zxid in the header at the start of `bytes`, unverified.
    pub(crate) fn stated_position(bytes: &[u8]) -> Option<(u32, Zxid)> {
        let mut rest = bytes.get(8..)?;
        let incarnation = take_u32(&mut rest)?;
        let _kind = take_u32(&mut rest)?;
        Some((incarnation, Zxid(take_u64(&mut rest)?)))
    }

    /// Like [`Frame::read`], but deducts the checksummed bytes from `budget`, and fails if it is
    /// too small. Old client data could otherwise stall a scan by imitating the headers of many
    /// long frames.
    pub(crate) fn read_within(bytes: &'a [u8], seed: &Seed, budget: &mut u64) -> Option<Self> {
        let padded = Frame::stated_bytes(bytes)?;
        let frame = bytes.get(..usize::try_from(padded).ok()?)?;
        *budget = budget.checked_sub(padded)?;
        let mut rest = frame;
        let stated = take_u32(&mut rest)?;
        let length = usize::try_from(take_u32(&mut rest)?).ok()?;
        let incarnation = take_u32(&mut rest)?;
        let [kind, ..] = take::<4>(&mut rest)?;
        let is_torn = stated != seed.checksum([&frame[4..]]);
        mutant!("torn-record-accepted", is_torn = false);
        if is_torn {
            return None;
        }
        Some(Frame {
            incarnation,
            zxid: Zxid(take_u64(&mut rest)?),
            committed_upto: Zxid(take_u64(&mut rest)?),
            durable_upto: Zxid(take_u64(&mut rest)?),
            chain: Chain(take_u64(&mut rest)?),
            kind,
            body: &frame[FRAME_HEADER_BYTES..][..length],
        })
    }

    /// Whether `bytes` start with the header of the frame after `last`, which may be torn.
    pub(crate) fn starts_successor(bytes: &[u8], incarnation: u32, last: Zxid) -> bool {
        Frame::stated_position(bytes)
            .is_some_and(|(number, zxid)| number == incarnation && last.is_followed_by(zxid))
    }

    /// Length of the frame.
    pub(crate) fn bytes(&self) -> u64 {
        as_u64(frame_bytes(self.body.len()))
    }

    /// The record, whose chain is not checked yet.
    pub(crate) fn record(&self) -> Record {
        let body = match self.kind {
            KIND_MARKER => RecordBody::Marker,
            KIND_TXN => RecordBody::Txn(Bytes::from(self.body)),
            _ => RecordBody::Config(Bytes::from(self.body)),
        };
        Record {
            zxid: self.zxid,
            committed_upto: self.committed_upto,
            body,
            chain: self.chain,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use proptest::prelude::*;

    fn sealed(record: &Record, seed: &Seed) -> Vec<u8> {
        let mut bytes = VectoredBytes::default();
        push(&mut bytes, record, seed, 7, Zxid(40));
        bytes.into_vec()
    }

    fn txn(body: &[u8]) -> Record {
        Record::new(
            Chain(3),
            Zxid(41),
            Zxid(39),
            RecordBody::Txn(Bytes::from(body)),
        )
    }

    proptest! {
        #[test]
        fn a_record_reads_back(body in proptest::collection::vec(any::<u8>(), 0..200), is_long: bool) {
            let body = body.repeat(if is_long { 101 } else { 1 });
            let seed = Seed::new(1, 2);
            let bytes = sealed(&txn(&body), &seed);
            let frame = Frame::read(&bytes, &seed).expect("it was just written");
            prop_assert_eq!(frame.record(), txn(&body));
            prop_assert_eq!((frame.incarnation, frame.durable_upto), (7, Zxid(40)));
            prop_assert_eq!(frame.bytes(), as_u64(bytes.len()));
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = Frame::read(&bytes, &Seed::new(1, 2));
        }
    }

    #[test]
    fn one_wrong_bit_anywhere_is_found() {
        let seed = Seed::new(1, 2);
        let good = sealed(&txn(b"twelve bytes"), &seed);
        for at in 0..good.len() * 8 {
            let mut bytes = good.clone();
            bytes[at / 8] ^= 1 << (at % 8);
            assert!(Frame::read(&bytes, &seed).is_none(), "bit {at}");
        }
    }

    #[test]
    fn an_invalid_kind_is_rejected_despite_a_valid_checksum() {
        let seed = Seed::new(1, 2);
        let good = sealed(&txn(b"x"), &seed);
        // A marker has no body, and the three bytes after the kind must be zero.
        for (at, byte) in [(12, 0), (12, 1), (12, 4), (13, 1), (14, 1), (15, 1)] {
            let mut bytes = good.clone();
            bytes[at] = byte;
            let checksum = seed.checksum([&bytes[4..]]);
            bytes[..4].copy_from_slice(&checksum.to_be_bytes());
            assert!(Frame::read(&bytes, &seed).is_none(), "{byte} at {at}");
        }
    }

    #[test]
    fn a_torn_frame_needs_the_current_incarnation_and_the_next_zxid() {
        let good = sealed(&txn(b"x"), &Seed::new(1, 2));
        let begun =
            |bytes: &[u8], incarnation, last| Frame::starts_successor(bytes, incarnation, last);
        assert!(begun(&good[..24], 7, Zxid(40)));
        assert!(!begun(&good[..23], 7, Zxid(40)));
        assert!(!begun(&good, 8, Zxid(40)));
        assert!(!begun(&good, 7, Zxid(41)));
        assert!(!begun(&[], 7, Zxid(40)));
    }

    #[test]
    fn a_frame_from_another_segment_or_server_is_rejected() {
        let bytes = sealed(&txn(b"x"), &Seed::new(1, 2));
        assert!(Frame::read(&bytes, &Seed::new(1, 3)).is_none());
        assert!(Frame::read(&bytes, &Seed::new(2, 2)).is_none());
    }
}
