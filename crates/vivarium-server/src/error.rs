//! Why an ensemble does not start, or does not serve.

use replica::StartError;
use shell_std::{DirectoryError, ServerFailure, SpawnError};
use std::io;
use std::path::PathBuf;
use std::time::Duration;
use wal_fs::descriptor_advice;
use wal_fs::wal::RecoveryError;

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
    /// The process has no file descriptors left.
    #[error("too many open files; {advice}")]
    #[non_exhaustive]
    TooManyOpenFiles {
        /// The limit, and how to raise it.
        advice: String,
    },
}

impl EnsembleError {
    /// Any step of a start can be the one that finds no descriptor. Tests usually `unwrap` the
    /// result, so the advice has to be in the `Debug` output too.
    pub(crate) fn or_too_many_open_files(self) -> EnsembleError {
        let advice = if let EnsembleError::Spawn(SpawnError::Recovery(start)) = &self
            && let StartError::Recovery(RecoveryError::Disk { error, .. }) = start
        {
            descriptor_advice(error)
        } else {
            descriptor_advice(&self)
        };
        advice.map_or(self, |advice| EnsembleError::TooManyOpenFiles { advice })
    }
}
