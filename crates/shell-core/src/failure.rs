//! Startup and runtime errors of a server.

use crate::ports::BindError;
use std::io;
use wal_fs::{DataDirectories, DiskError};

/// Why a server did not start.
#[derive(Debug, thiserror::Error)]
pub enum SpawnError {
    /// A port cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// A thread or a socket cannot be created.
    #[error("cannot create a thread or a socket ({0}); raise this user's limits")]
    System(#[from] io::Error),
    /// The data on the disk cannot be recovered.
    #[error(transparent)]
    Recovery(#[from] replica::StartError<DiskError>),
    /// A standalone server has damaged data, and no other server has a copy.
    #[error(
        "acknowledged data in {directory} is damaged{what}, and a server that stands alone has no \
         other copy: if it was a member of an ensemble, list the members again; otherwise put back a copy \
         of its directories, or move all files out of the log and snapshot directories to a safe place \
         and restore a backup"
    )]
    Damaged {
        /// The log directory.
        directory: String,
        /// Recovery's findings, in parentheses. Empty if an earlier start found the damage.
        what: String,
    },
}

/// Why a running server stopped by itself.
#[derive(Debug, thiserror::Error)]
pub enum ServerFailure {
    /// A file operation failed; the next start recovers from what is on the disk.
    #[error("{0}")]
    Disk(#[from] DiskError),
    /// The server panicked. The panic message has already been printed.
    #[error(
        "the server stopped because of a bug, to keep its data safe: start it again, and report \
         the message above"
    )]
    Panicked,
}

impl ServerFailure {
    /// Whether the server should be started again at once: its files were not whole, and have
    /// changed.
    pub fn asks_for_restart(&self) -> bool {
        match self {
            ServerFailure::Disk(error) => error
                .source
                .get_ref()
                .is_some_and(|it| it.is::<FilesChanged>()),
            ServerFailure::Panicked => false,
        }
    }

    pub(crate) fn restart() -> ServerFailure {
        ServerFailure::Disk(DiskError {
            action: "go on without",
            path: DataDirectories::SUBDIRECTORY.into(),
            source: io::Error::other(FilesChanged),
        })
    }

    pub(crate) fn unreadable(snapshot: String) -> ServerFailure {
        ServerFailure::Disk(DiskError {
            action: "load",
            path: snapshot.into(),
            source: io::ErrorKind::InvalidData.into(),
        })
    }
}

#[derive(Debug, thiserror::Error)]
#[error("its files were not whole at the start, and have changed since")]
struct FilesChanged;
