//! Why a server does not start, or stops by itself.

use crate::listening::BindError;
use std::io;
use wal_fs::DiskError;

/// Why a server did not start.
#[derive(Debug, thiserror::Error)]
pub enum SpawnError {
    /// A port is not to be had.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// A thread or a socket is not to be had.
    #[error("the system refuses a thread or a socket ({0}): raise its limits for this user")]
    System(#[from] io::Error),
    /// What the disk holds cannot be started from.
    #[error(transparent)]
    Recovery(#[from] replica::StartError<DiskError>),
    /// A standalone server has damaged data, and no other server has a copy.
    #[error(
        "acknowledged data in {directory} is damaged{what}, and a server that stands alone has no \
         other copy: restore that directory from a backup, or move it away to start empty"
    )]
    Damaged {
        /// The directory of the log.
        directory: String,
        /// What was found, in brackets; empty when it was found at an earlier start.
        what: String,
    },
}

/// Why a running server stopped by itself.
#[derive(Debug, thiserror::Error)]
pub enum ServerFailure {
    /// A file operation failed; what is on the disk decides at the next start.
    #[error("{0}")]
    Disk(#[from] DiskError),
    /// A bug: the message of the panic was printed when it happened.
    #[error(
        "the server stopped because of a bug, to keep its data safe: start it again, and report \
         the message above"
    )]
    Panicked,
}
