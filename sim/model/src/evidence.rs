//! The types through which the oracles read disks and connections, in both simulated and real runs.

use sim_environment::SimDisk;
pub use sim_environment::{ConnNumber, Micros, Port, Side};
use wal::File;

/// The znode that lists a server's extensions.
pub const FEATURES: &str = "/vivarium/features";

/// The virtual znode from which `vivarium top` reads the load.
pub const TOP: &str = "/zookeeper/vivarium/top";

/// The znode that lists the supported features of ClickHouse Keeper.
pub const KEEPER_FLAGS: &str = "/keeper/feature_flags";

/// The contents of a disk after a power failure in which no unsynced write survives.
pub trait DurableDisk {
    /// Rises whenever what is durable changes.
    fn durable_version(&self) -> u64;

    /// Number of changes of durable bytes outside of disk operations and crashes.
    fn external_changes(&self) -> u64;

    /// Whether a sector of a log segment cannot be read. A spare can bring one along.
    fn has_unreadable_segment(&self) -> bool {
        false
    }

    /// Files and their bytes, sorted by name.
    fn durable_files(&self) -> impl Iterator<Item = (&File, &[u8])>;

    fn durable_file(&self, file: &File) -> Option<&[u8]>;
}

impl DurableDisk for SimDisk {
    fn has_unreadable_segment(&self) -> bool {
        SimDisk::has_unreadable_segment(self)
    }

    fn durable_version(&self) -> u64 {
        SimDisk::durable_version(self)
    }

    fn external_changes(&self) -> u64 {
        SimDisk::external_changes(self)
    }

    fn durable_files(&self) -> impl Iterator<Item = (&File, &[u8])> {
        SimDisk::durable_files(self)
    }

    fn durable_file(&self, file: &File) -> Option<&[u8]> {
        SimDisk::durable_file(self, file)
    }
}
