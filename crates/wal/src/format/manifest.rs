//! The manifest lists the valid log segments and snapshots. It also records the last *cut*: the
//! point at which a truncation, a snapshot install or recovery ended the log.
//!
//! Recovery ignores files that the manifest excludes, whatever they contain. Records that a
//! truncation or an install removed therefore cannot reappear from a stale file or stale bytes.

use super::slots::SlotKind;
use super::{RecordId, take_u32, take_u64};
use crate::WalConfig;
use alloc::vec::Vec;
use zk_types::{Chain, SnapshotId, Zxid};

/// A segment's *generation* (the number in its file name, which is never reused) and its length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SegmentId {
    pub(crate) generation: u64,
    pub(crate) bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Manifest {
    /// Segments of older generations are dead.
    pub(crate) floor_generation: u64,
    /// The first unused generation.
    pub(crate) next_generation: u64,
    /// Incremented whenever the log is cut: by a truncation, an install or recovery.
    pub(crate) incarnation: u32,
    /// The last record that the latest cut kept. Later records are valid only if they have the
    /// current incarnation.
    pub(crate) cut: RecordId,
    /// A record that was durable when the manifest was written.
    pub(crate) durable_upto: Zxid,
    /// The segment that receives appends.
    pub(crate) current: Option<SegmentId>,
    /// The segment prepared to follow the current one.
    pub(crate) next: Option<SegmentId>,
    /// The snapshots, oldest first.
    pub(crate) snapshots: Vec<SnapshotId>,
    /// A record up to `durable_upto` that is committed, or zero. It is the file's trailer, because
    /// releases up to 0.1.12 take a longer payload for a lost manifest.
    pub(crate) committed: Zxid,
}

/// This bit of the sequence number says that `history` exists. Earlier releases carry it along.
const HAS_HISTORY: u64 = 1 << 48;

/// The sequence number of the next manifest. It only grows, so the bit is cleared by a carry.
pub(crate) fn next_sequence(sequence: u64, has_history: bool) -> u64 {
    let flips = lists_history(sequence) != has_history;
    sequence + 1 + if flips { HAS_HISTORY } else { 0 }
}

pub(crate) fn lists_history(sequence: u64) -> bool {
    sequence & HAS_HISTORY != 0
}

impl Manifest {
    /// The manifest of an empty log.
    pub(crate) fn first() -> Self {
        Manifest {
            floor_generation: 1,
            next_generation: 1,
            incarnation: 1,
            cut: RecordId::ZERO,
            durable_upto: Zxid::ZERO,
            current: None,
            next: None,
            snapshots: Vec::new(),
            committed: Zxid::ZERO,
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        assert!(
            self.snapshots.len() <= snapshots_max(),
            "retention bounds the snapshots"
        );
        let mut bytes = Vec::new();
        bytes.extend_from_slice(&self.floor_generation.to_be_bytes());
        bytes.extend_from_slice(&self.next_generation.to_be_bytes());
        bytes.extend_from_slice(&self.incarnation.to_be_bytes());
        bytes.extend_from_slice(&self.cut.zxid.0.to_be_bytes());
        bytes.extend_from_slice(&self.cut.chain.0.to_be_bytes());
        bytes.extend_from_slice(&self.durable_upto.0.to_be_bytes());
        for id in [self.current, self.next] {
            // Generation 0 stands for no segment.
            let (generation, length) = id.map_or((0, 0), |id| (id.generation, id.bytes));
            bytes.extend_from_slice(&generation.to_be_bytes());
            bytes.extend_from_slice(&length.to_be_bytes());
        }
        let count = u32::try_from(self.snapshots.len()).expect("bounded above");
        bytes.extend_from_slice(&count.to_be_bytes());
        for id in &self.snapshots {
            bytes.extend_from_slice(&id.zxid.0.to_be_bytes());
            bytes.extend_from_slice(&id.bytes.to_be_bytes());
            bytes.extend_from_slice(&id.checksum.to_be_bytes());
        }
        bytes.extend_from_slice(&self.committed.0.to_be_bytes());
        bytes
    }

    pub(crate) fn decode(mut bytes: &[u8]) -> Option<Self> {
        let from = &mut bytes;
        let floor_generation = take_u64(from)?;
        let next_generation = take_u64(from)?;
        let incarnation = take_u32(from)?;
        let cut = RecordId::new(Zxid(take_u64(from)?), Chain(take_u64(from)?));
        let durable_upto = Zxid(take_u64(from)?);
        let current = take_segment_id(from)?;
        let next = take_segment_id(from)?;
        let count = usize::try_from(take_u32(from)?).ok()?;
        if count > snapshots_max() {
            return None;
        }
        let mut snapshots = Vec::with_capacity(count);
        for _ in 0..count {
            let zxid = Zxid(take_u64(from)?);
            let bytes = take_u64(from)?;
            let checksum = take_u64(from)?;
            snapshots.push(SnapshotId {
                zxid,
                bytes,
                checksum,
            });
        }
        let committed = Zxid(take_u64(from)?);
        from.is_empty().then_some(Manifest {
            floor_generation,
            next_generation,
            incarnation,
            cut,
            durable_upto,
            current,
            next,
            snapshots,
            committed,
        })
    }
}

pub(crate) fn kind(storage_id: u64) -> SlotKind {
    SlotKind {
        magic: *b"VIVMANIF",
        storage_id,
        trailer_bytes: size_of::<u64>(),
    }
}

fn snapshots_max() -> usize {
    usize::try_from(WalConfig::SNAPSHOTS_KEPT_MAX).expect("a small number")
}

fn take_segment_id(bytes: &mut &[u8]) -> Option<Option<SegmentId>> {
    let generation = take_u64(bytes)?;
    let length = take_u64(bytes)?;
    Some((generation != 0).then_some(SegmentId {
        generation,
        bytes: length,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_reads_back_and_its_longest_form_fits_a_block() {
        let id = SnapshotId {
            zxid: Zxid(9),
            bytes: 100,
            checksum: 3,
        };
        let manifest = Manifest {
            floor_generation: 2,
            next_generation: 9,
            incarnation: 4,
            cut: RecordId::new(Zxid(8), Chain(5)),
            durable_upto: Zxid(11),
            current: Some(SegmentId {
                generation: 7,
                bytes: 4096,
            }),
            next: None,
            snapshots: alloc::vec![id; 64],
            committed: Zxid(10),
        };
        let bytes = manifest.encode();
        assert!(bytes.len() < 4000);
        assert_eq!(Manifest::decode(&bytes), Some(manifest));
        for length in 0..bytes.len() {
            assert_eq!(Manifest::decode(&bytes[..length]), None);
        }
    }
}
