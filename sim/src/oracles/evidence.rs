//! Input of the oracles, from simulated and real runs alike.

use serde::{Deserialize, Serialize};
pub(crate) use sim_core::internal::{ConnNumber, Micros, Port, Side};
use wal::File;

/// Who knows a session.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Locality {
    /// Every server.
    #[default]
    Global,
    /// The server that opened the session, until the session ends.
    Local,
    /// The server that opened it, until the session wants an ephemeral node.
    UntilEphemeral,
}

/// The outcome of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// Nothing was broken.
    Pass,
    /// A server broke a rule of the protocol, of durability, or panicked.
    Safety,
    /// A client saw an answer or an event that contradicts the history.
    History,
    /// Service did not come back after every fault had ended.
    Liveness,
    /// Something grew past its bound.
    Resource,
    /// The same seed gave another run.
    Nondeterminism,
    /// The simulator itself failed.
    Harness,
}

/// The znode that lists a server's extensions.
pub(crate) const FEATURES: &str = "/vivarium/features";

/// The znode that lists the supported features of ClickHouse Keeper.
pub(crate) const KEEPER_FLAGS: &str = "/keeper/feature_flags";

/// The contents of a disk after a power failure in which no unsynced write survives.
pub(crate) trait DurableDisk {
    /// Rises whenever what is durable changes.
    fn durable_version(&self) -> u64;

    /// Number of changes of durable bytes outside of disk operations and crashes.
    fn external_changes(&self) -> u64;

    /// Files and their bytes, sorted by name.
    fn durable_files(&self) -> impl Iterator<Item = (&File, &[u8])>;

    /// The bytes of one file.
    fn durable_file(&self, file: &File) -> Option<&[u8]>;
}
