//! Startup and runtime errors of a server.

use crate::ports::BindError;
use std::io;
use wal_fs::DiskError;

/// Why a server did not start.
#[derive(Debug, thiserror::Error)]
pub enum SpawnError {
    /// A port cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// A thread or a socket cannot be created, or the start is refused for the reason that the
    /// error wraps, such as [`wal_fs::DirectoryError::InUse`] or a [`replica::SettingsError`].
    #[error("{}", explain_system(.0))]
    System(#[from] io::Error),
    /// The data on the disk cannot be recovered, or the seed is all zeros.
    #[error(transparent)]
    Recovery(#[from] replica::StartError<DiskError>),
    /// A standalone server has damaged data, and no other server has a copy.
    #[error(
        "acknowledged data in {directory} is damaged{what}, and a server that stands alone has no \
         other copy: if it was a member of an ensemble, list the members again; otherwise put back a copy \
         of its directories, or move all files out of the log and snapshot directories to a safe place \
         and restore a backup; to continue with what is left, run `vivarium refound --accept-data-loss zoo.cfg`"
    )]
    Damaged {
        /// The log directory.
        directory: String,
        /// Recovery's findings, in parentheses. Empty if an earlier start found the damage.
        what: String,
    },
}

fn explain_system(error: &io::Error) -> String {
    if let Some(reason) = error.get_ref() {
        return reason.to_string();
    }
    let advice = wal_fs::descriptor_advice(error);
    let advice = advice.as_deref().unwrap_or("raise this user's limits");
    format!("cannot create a thread or a socket ({error}); {advice}")
}

/// Why a running server stopped by itself.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServerFailure {
    /// A file operation failed; the next start recovers from what is on the disk.
    #[error("{0}")]
    Disk(#[from] DiskError),
    /// The server's files were not whole at the start, and have changed since. See
    /// [`ServerFailure::asks_for_restart`].
    #[error(
        "the server's files were not whole at the start, and have changed since; start it again"
    )]
    FilesChanged,
    /// The server ended only because its async runtime shut down.
    #[error("the server stopped because its runtime shut down; acknowledged writes are safe")]
    RuntimeGone,
    /// The server panicked. The panic message has already been printed.
    #[error(
        "the server stopped because of a bug, to keep its data safe: start it again, and report \
         the message above"
    )]
    Panicked,
}

impl ServerFailure {
    /// Whether the server should be started again at once: its files were not whole, and have
    /// changed. Open the directories again for that, because a volume may have been mounted.
    pub fn asks_for_restart(&self) -> bool {
        matches!(self, ServerFailure::FilesChanged)
    }

    pub(crate) fn unreadable(snapshot: String) -> ServerFailure {
        ServerFailure::Disk(DiskError {
            action: "load",
            path: snapshot.into(),
            source: io::ErrorKind::InvalidData.into(),
        })
    }
}

/// A clone has the kind and the text of the system's error.
impl Clone for ServerFailure {
    fn clone(&self) -> ServerFailure {
        let error = match self {
            ServerFailure::Disk(error) => error,
            ServerFailure::FilesChanged => return ServerFailure::FilesChanged,
            ServerFailure::RuntimeGone => return ServerFailure::RuntimeGone,
            ServerFailure::Panicked => return ServerFailure::Panicked,
        };
        let source = match error.source.raw_os_error() {
            Some(code) => io::Error::from_raw_os_error(code),
            None => io::Error::new(error.source.kind(), error.source.to_string()),
        };
        let (action, path) = (error.action, error.path.clone());
        ServerFailure::Disk(DiskError {
            action,
            path,
            source,
        })
    }
}
