//! Why an ensemble does not start, or does not serve.

use shell_std::{DirectoryError, ServerFailure, SpawnError};
use std::io;
use std::path::PathBuf;
use std::time::Duration;

/// Why an ensemble does not start, or does not serve.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EnsembleError {
    /// A server did not start.
    #[error(transparent)]
    Spawn(#[from] SpawnError),
    /// A data directory cannot be used.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The data directory belongs to an ensemble of another size.
    #[error(
        "{directory} belongs to an ensemble of {servers} servers; start that many, or use another directory",
        directory = directory.display()
    )]
    OtherSize {
        /// The data directory.
        directory: PathBuf,
        /// The number of servers that the ensemble has.
        servers: usize,
    },
    /// The servers elected no leader in time.
    #[error("the ensemble is still not serving after {} s", .0.as_secs())]
    NotServing(Duration),
    /// So many servers are killed, paused or cut off that the others cannot serve.
    #[error("no quorum: only {reachable} of {servers} servers are running and reachable")]
    NoMajority {
        /// The number of servers that run, and are neither paused nor cut off.
        reachable: usize,
        /// The number of servers that the ensemble has.
        servers: usize,
    },
    /// A server stopped by itself.
    #[error(transparent)]
    Failed(#[from] ServerFailure),
    /// A file, thread or socket could not be created.
    #[error("cannot create a file, thread or socket: {0}")]
    System(#[from] io::Error),
}
