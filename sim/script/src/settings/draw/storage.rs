//! Chooses a run's random storage settings: disk capacity, and when servers apply records and take
//! snapshots.

use super::substream::Substream;
use sim_environment::Volume;

/// Enough for two copies of the largest tree, and some log.
const VOLUME_BYTES_MIN: u64 = 1 << 20;
const VOLUME_BYTES_MAX: u64 = 4 << 20;

pub(super) fn volume(seed: u64) -> Volume {
    let rng = &mut Substream::Volumes.rng(seed);
    let is_small = rng.percent(12);
    let bytes = rng.range(VOLUME_BYTES_MIN, VOLUME_BYTES_MAX);
    Volume {
        bytes: is_small.then_some(bytes),
        copies_on_write: rng.percent(35),
    }
}

/// Whether servers apply committed records before syncing them locally. A program that embeds
/// a server can turn that off.
pub(super) fn applies_ahead(seed: u64) -> bool {
    Substream::AppliesAhead.rng(seed).percent(90)
}

/// Larger trees are snapshotted less often. These ratios are low, so that the small simulated trees
/// are affected too.
pub(super) fn snapshot_nodes_per_txn(seed: u64) -> u32 {
    let rng = &mut Substream::LargeTrees.rng(seed);
    [0, 2, 3, 8][rng.index(4)]
}
