//! Names a place in a blocking log, and decides which record comes next.

use xxhash_rust::xxh3::xxh3_64_with_seed;
use zk_types::{Chain, Epoch, Record, RecordBody, Zxid};

/// A place in a log: after one entry, and before the next. Later places in a log compare as
/// greater. A position stays the same when the log is opened again.
///
/// It contains a hash of the log's ID and of all entries up to it. So a log can reject another
/// log's position, and that of an entry that a crash lost, even if a different entry follows in its
/// place. Comparing such a position with the log's own means nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct Position {
    pub(super) zxid: Zxid,
    hash: u64,
}

impl Position {
    /// The place after a record.
    pub(super) fn new(storage_id: u64, zxid: Zxid, chain: Chain) -> Position {
        // The start of a log keeps its position when the first epoch marker is written.
        if zxid == Zxid::ZERO {
            let marker = next_record(zxid, chain, RecordBody::Marker);
            return Position::new(storage_id, marker.zxid, marker.chain);
        }
        // Callers store positions, so this formula must never change.
        let hash = xxh3_64_with_seed(&chain.0.to_be_bytes(), storage_id);
        Position { zxid, hash }
    }

    /// The position as bytes that you can store. They sort as the positions do.
    pub fn to_bytes(self) -> [u8; 16] {
        (u128::from(self.zxid.0) << 64 | u128::from(self.hash)).to_be_bytes()
    }

    /// Reads the result of [`Position::to_bytes`]. Other bytes give a position that no log knows.
    #[expect(clippy::cast_possible_truncation, reason = "it splits the halves")]
    pub fn from_bytes(bytes: [u8; 16]) -> Position {
        let both = u128::from_be_bytes(bytes);
        let zxid = Zxid((both >> 64) as u64);
        let hash = both as u64;
        Position { zxid, hash }
    }
}

/// Whether the record after `last` must be an epoch marker.
pub(super) fn needs_marker(last: Zxid) -> bool {
    last == Zxid::ZERO || last.successor().is_none()
}

/// The record after the one with `last` and `chain`.
pub(super) fn next_record(last: Zxid, chain: Chain, body: RecordBody) -> Record {
    let zxid = match body {
        RecordBody::Marker => last.epoch().0.checked_add(1).map(Epoch).map(Zxid::marker),
        RecordBody::Txn(_) | RecordBody::Config(_) => last.successor(),
    };
    let zxid = zxid.expect("no log has 2^64 entries, and a marker follows a full epoch");
    Record::new(chain, zxid, zxid, body)
}
