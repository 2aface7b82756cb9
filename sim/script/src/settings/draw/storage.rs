//! Draws the volumes, and how servers use them.

use super::substream::Substream;
use sim_core::internal::Volume;

/// The smallest has room for the largest state twice, and some log.
const VOLUME_BYTES: (u64, u64) = (1 << 20, 4 << 20);

pub(super) fn volume(seed: u64) -> Volume {
    let rng = &mut Substream::Volumes.rng(seed);
    let is_small = rng.percent(12);
    let bytes = rng.range(VOLUME_BYTES.0, VOLUME_BYTES.1);
    Volume {
        bytes: is_small.then_some(bytes),
        copies_on_write: rng.percent(12),
    }
}

/// In a few runs servers wait for their own disks, as those of earlier releases do.
pub(super) fn applies_ahead(seed: u64) -> bool {
    Substream::AppliesAhead.rng(seed).percent(90)
}

/// Low, so that it delays the snapshots of small trees too.
pub(super) fn snapshot_nodes_per_txn(seed: u64) -> u32 {
    let rng = &mut Substream::LargeTrees.rng(seed);
    [0, 2, 3, 8][rng.index(4)]
}
