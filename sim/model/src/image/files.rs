//! Parses the files of a data directory, as `docs/formats` describes them. A log segment is
//! numbered by its *generation*. A [`LogPoint`] is a zxid and the hash (*chain*) of the log up to
//! it.

use super::{DurablePromise, LogPoint, VoterState};
use crate::bytes::{Bytes, Malformed};
use crate::chain::chain_after;

pub(super) const SLOT_BYTES: usize = 4096;
const SLOT_HEAD_BYTES: usize = 24;
pub(super) const SEGMENT_HEADER_BYTES: usize = 64;
const FRAME_HEADER_BYTES: usize = 48;

#[derive(Clone, Debug)]
pub(super) struct Manifest {
    /// Segments of lower generations are obsolete.
    pub(super) floor_generation: u64,
    /// How often the log was truncated. `cut` is the last record that the latest truncation kept.
    pub(super) incarnation: u32,
    pub(super) cut: LogPoint,
    pub(super) durable_upto: u64,
    /// The generations of the segment in use and of its successor; 0 for none.
    pub(super) current: u64,
    pub(super) next: u64,
    /// Zxid, length and checksum; oldest first.
    pub(super) snapshots: Vec<(u64, u64, u64)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct SegmentHeader {
    pub(super) incarnation: u32,
    pub(super) previous: LogPoint,
}

/// The payload of the newest valid copy, in a file that stores two checksummed copies (*slots*).
pub fn newest_slot(bytes: &[u8], magic: &[u8; 8], storage_id: u64) -> Result<Vec<u8>, Malformed> {
    newest_copy(bytes, magic, storage_id).map(|(payload, _)| payload)
}

/// As [`newest_slot`], with the commit point that follows the checksum in a manifest, or 0.
pub(super) fn newest_copy(
    bytes: &[u8],
    magic: &[u8; 8],
    storage_id: u64,
) -> Result<(Vec<u8>, u64), Malformed> {
    let copy = |block: Option<&[u8]>| -> Result<(u64, (Vec<u8>, u64)), Malformed> {
        let block = block.ok_or(Malformed)?;
        let mut bytes = Bytes(block);
        if bytes.take(8)? != magic {
            return Err(Malformed);
        }
        bytes.int()?;
        let length = usize::try_from(bytes.int()?).map_err(|_| Malformed)?;
        let sequence = bytes.long()?.cast_unsigned();
        let payload = bytes.take(length)?.to_vec();
        let stated = bytes.int()?.cast_unsigned();
        let checksum = |length: usize| {
            let mut hasher = crc32fast::Hasher::new();
            hasher.update(&storage_id.to_be_bytes());
            hasher.update(&block[..SLOT_HEAD_BYTES + length]);
            hasher.finalize()
        };
        if checksum(length) != stated {
            return Err(Malformed);
        }
        let committed = match (bytes.long(), bytes.int()) {
            (Ok(zxid), Ok(stated)) if checksum(length + 12) == stated.cast_unsigned() => zxid,
            _ => 0,
        };
        Ok((sequence, (payload, committed.cast_unsigned())))
    };
    let first = copy(bytes.get(..SLOT_BYTES));
    let second = copy(bytes.get(SLOT_BYTES..2 * SLOT_BYTES));
    match (first, second) {
        (Ok(first), Ok(second)) if second.0 > first.0 => Ok(second.1),
        (Ok((_, payload)), _) | (Err(_), Ok((_, payload))) => Ok(payload),
        (Err(_), Err(_)) => Err(Malformed),
    }
}

pub(super) fn promise_of(payload: &[u8]) -> Result<DurablePromise, Malformed> {
    let mut bytes = Bytes(payload);
    let accepted = bytes.int()?.cast_unsigned();
    // A standalone server writes 17 and 18.
    let standing = match bytes.byte()? {
        1 | 17 => VoterState::Fresh,
        2 | 18 => VoterState::Member,
        3 => VoterState::Damaged,
        4 => VoterState::Amnesiac,
        _ => return Err(Malformed),
    };
    Ok(DurablePromise { accepted, standing })
}

pub(super) fn manifest_of(payload: &[u8]) -> Result<Manifest, Malformed> {
    let mut bytes = Bytes(payload);
    let long = |bytes: &mut Bytes<'_>| bytes.long().map(i64::cast_unsigned);
    let floor_generation = long(&mut bytes)?;
    long(&mut bytes)?;
    let incarnation = bytes.int()?.cast_unsigned();
    let cut = (long(&mut bytes)?, long(&mut bytes)?);
    let durable_upto = long(&mut bytes)?;
    let (current, _length) = (long(&mut bytes)?, long(&mut bytes)?);
    let (next, _length) = (long(&mut bytes)?, long(&mut bytes)?);
    let snapshots = bytes.list(|bytes| Ok((long(bytes)?, long(bytes)?, long(bytes)?)))?;
    Ok(Manifest {
        floor_generation,
        incarnation,
        cut,
        durable_upto,
        current,
        next,
        snapshots,
    })
}

pub(super) fn segment_header(
    bytes: &[u8],
    generation: u64,
    storage_id: u64,
) -> Result<SegmentHeader, Malformed> {
    let block = bytes.get(..SEGMENT_HEADER_BYTES).ok_or(Malformed)?;
    let (head, stated) = block.split_at(SEGMENT_HEADER_BYTES - 4);
    if crc32fast::hash(head).to_be_bytes() != *stated {
        return Err(Malformed);
    }
    let mut bytes = Bytes(block);
    bytes.take(12)?;
    let incarnation = bytes.int()?.cast_unsigned();
    let has_generation = bytes.long()?.cast_unsigned() == generation;
    let previous = (bytes.long()?.cast_unsigned(), bytes.long()?.cast_unsigned());
    bytes.long()?;
    if has_generation && bytes.long()?.cast_unsigned() == storage_id {
        Ok(SegmentHeader {
            incarnation,
            previous,
        })
    } else {
        Err(Malformed)
    }
}

/// Parses the first record in `bytes`, which must follow `last`. Returns its position, the zxids
/// that it states to be durable and committed, and its length. `seed` is the storage id and the
/// generation, which the checksum covers.
pub(super) fn parse_record(
    bytes: &[u8],
    last: LogPoint,
    seed: (u64, u64),
    manifest: &Manifest,
) -> Result<(LogPoint, (u64, u64), usize), Malformed> {
    let (_, incarnation, padded) = sealed(bytes, seed)?;
    let mut rest = Bytes(bytes);
    rest.int()?;
    let length = usize::try_from(rest.int()?).map_err(|_| Malformed)?;
    rest.int()?;
    let kind = u64::from(rest.byte()?);
    rest.take(3)?;
    let zxid = rest.long()?.cast_unsigned();
    let committed = rest.long()?.cast_unsigned();
    let durable_upto = rest.long()?.cast_unsigned();
    let chain = rest.long()?.cast_unsigned();
    let body = rest.take(length)?;
    let belongs = if last.0 < manifest.cut.0 {
        incarnation <= manifest.incarnation
    } else {
        incarnation == manifest.incarnation
    };
    if !belongs {
        return Err(Malformed);
    }
    if chain_after(last.1, (zxid, committed), kind - 1, body) != chain {
        return Err(Malformed);
    }
    Ok(((zxid, chain), (durable_upto, committed), padded))
}

/// Verifies only the checksum of the first record in `bytes`. Returns its zxid, incarnation and
/// padded length.
pub fn sealed(
    bytes: &[u8],
    (storage_id, generation): (u64, u64),
) -> Result<(u64, u32, usize), Malformed> {
    let mut rest = Bytes(bytes);
    let checksum = rest.int()?.cast_unsigned();
    let length = usize::try_from(rest.int()?).map_err(|_| Malformed)?;
    let incarnation = rest.int()?.cast_unsigned();
    if !(1..=3).contains(&rest.byte()?) || rest.take(3)? != [0; 3] {
        return Err(Malformed);
    }
    let zxid = rest.long()?.cast_unsigned();
    let padded = (FRAME_HEADER_BYTES + length).next_multiple_of(8);
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&storage_id.to_be_bytes());
    hasher.update(&generation.to_be_bytes());
    hasher.update(bytes.get(4..padded).ok_or(Malformed)?);
    if hasher.finalize() == checksum {
        Ok((zxid, incarnation, padded))
    } else {
        Err(Malformed)
    }
}

pub(super) fn snapshot_point(bytes: &[u8]) -> Result<LogPoint, Malformed> {
    let mut rest = Bytes(bytes);
    rest.take(12)?;
    let length = usize::try_from(rest.int()?).map_err(|_| Malformed)?;
    let point = (rest.long()?.cast_unsigned(), rest.long()?.cast_unsigned());
    let head = bytes.get(..16 + length).ok_or(Malformed)?;
    let stated = bytes.get(16 + length..20 + length).ok_or(Malformed)?;
    if crc32fast::hash(head).to_be_bytes() == *stated {
        Ok(point)
    } else {
        Err(Malformed)
    }
}
