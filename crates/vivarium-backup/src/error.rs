//! Why a command fails.

use std::io;
use std::path::{Path, PathBuf};

/// Why there is no backup, or why it was not restored.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// A file cannot be read or written.
    #[error("cannot {action} {path}: {source}", path = path.display())]
    File {
        /// The failed action, as a verb.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// There is no HTTP response.
    #[error(
        "no response from the admin port {server}: {source}; check that the server is running with \
         admin.enableServer=true, and that this is its admin.serverPort"
    )]
    NoAnswer {
        /// The address.
        server: String,
        /// The I/O error.
        source: io::Error,
    },
    /// The connection ended after the whole backup was sent.
    #[error(
        "lost the connection to {server} during the restore: {source}; the tree may be partly \
         restored, so run the restore again"
    )]
    Interrupted {
        /// The address.
        server: String,
        /// The I/O error.
        source: io::Error,
    },
    /// The server did not respond within the timeout.
    #[error(
        "{server} has not finished within the timeout, and may still be working; check its log for a full disk"
    )]
    Late {
        /// The address.
        server: String,
    },
    /// A certificate cannot be used.
    #[error("{0}")]
    Tls(String),
    /// The password file cannot be used.
    #[error("{0}")]
    Password(String),
    /// The credentials are not the super user's.
    #[error(
        "{server} allows this command only for the super user: pass its password with \
         --password-file (and its name with --user), or its certificate with --cert and --key"
    )]
    NotSuper {
        /// The address.
        server: String,
    },
    /// The server rejected the request.
    #[error("{server}: {why}")]
    Refused {
        /// The address.
        server: String,
        /// The server's error message.
        why: String,
    },
    /// The received snapshot is damaged.
    #[error("{server} sent a damaged snapshot ({why}), which was not kept: try again")]
    Damaged {
        /// The address.
        server: String,
        /// The kind of the damage.
        why: String,
    },
    /// The data directory cannot be read.
    #[error("{0}")]
    Directory(String),
    /// The log does not cover the requested point in time.
    #[error("{moment} is out of reach; {available}")]
    OutOfReach {
        /// The requested point in time.
        moment: String,
        /// A description of the available range.
        available: String,
    },
    /// The user did not confirm the restore.
    #[error("the restore was cancelled, and nothing was changed")]
    Cancelled,
}

pub(crate) fn no_answer(server: &str, source: io::Error) -> BackupError {
    let server = server.to_owned();
    // `WouldBlock` is a response timeout; a connect timeout is `TimedOut`.
    if source.kind() == io::ErrorKind::WouldBlock {
        return BackupError::Late { server };
    }
    BackupError::NoAnswer { server, source }
}

pub(crate) fn file_error(
    action: &'static str,
    path: &Path,
) -> impl FnOnce(io::Error) -> BackupError + use<> {
    let path = path.to_path_buf();
    move |source| BackupError::File {
        action,
        path,
        source,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_and_connect_timeouts_have_different_advice() {
        let message = |kind: io::ErrorKind| no_answer("zoo1:8080", kind.into()).to_string();
        assert!(message(io::ErrorKind::WouldBlock).contains("within the timeout"));
        assert!(message(io::ErrorKind::TimedOut).contains("admin.enableServer=true"));
    }
}
