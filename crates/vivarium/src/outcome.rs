//! Why a server stops, and its exit code.

use apache_convert::StartRefusal;
use replica::PeerPort;
use shell_std::tls::TlsError;
use shell_std::{BindError, DirectoryError, DiskError, Listener, ServerFailure, SpawnError};
use std::io;
use std::path::PathBuf;
use vivarium_server::EnsembleError;
use wal::{RecoveryError, RefoundError};
use zoo_cfg::{ConfigError, LoadError, PropertiesError};

/// Why a server failed to start, or stopped.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The configuration file cannot be read.
    #[error("cannot read the configuration file {path}: {source}", path = path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// The configuration file is not a valid properties file.
    #[error("{path}: {source}", path = path.display())]
    Properties {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        source: PropertiesError,
    },
    /// The configuration breaks a rule.
    #[error("{path}: {source}")]
    Config {
        /// The file, or the arguments in its place.
        path: String,
        /// What is wrong.
        source: ConfigError,
    },
    /// A host name does not resolve; it may later.
    #[error("cannot resolve {host}: {why}; check the host name and DNS")]
    UnknownName {
        /// The name.
        host: String,
        /// The operating system's error.
        why: String,
    },
    /// Invalid arguments, described in a sentence.
    #[error("{0}")]
    Arguments(String),
    /// The data directories cannot be used.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The data cannot bootstrap an ensemble.
    #[error("{0}{hint}", hint = refound_hint(.0))]
    Refound(#[from] RefoundError<DiskError>),
    /// The server did not start.
    #[error(transparent)]
    Spawn(#[from] SpawnError),
    /// The server stopped by itself.
    #[error(transparent)]
    Failure(#[from] ServerFailure),
    /// Any other operating system error.
    #[error(transparent)]
    System(#[from] io::Error),
}

fn refound_hint(error: &RefoundError<DiskError>) -> &'static str {
    if let RefoundError::Unusable(RecoveryError::Damaged { .. }) = error {
        "; if there is no better copy, `vivarium backup --from` saves what is readable"
    } else {
        ""
    }
}

impl From<LoadError> for ServeError {
    fn from(error: LoadError) -> ServeError {
        match error {
            LoadError::Unreadable(path, source) => ServeError::Unreadable { path, source },
            LoadError::Properties(path, source) => ServeError::Properties { path, source },
            LoadError::Config(path, source) => ServeError::Config { path, source },
            LoadError::Arguments(why) => ServeError::Arguments(why),
        }
    }
}

/// Certificates belong to the configuration.
impl From<TlsError> for ServeError {
    fn from(error: TlsError) -> ServeError {
        ServeError::Arguments(error.to_string())
    }
}

/// Errors of `vivarium dev`.
impl From<EnsembleError> for ServeError {
    fn from(error: EnsembleError) -> ServeError {
        match error {
            EnsembleError::Spawn(error) => error.into(),
            EnsembleError::Directory(error) => error.into(),
            EnsembleError::Failed(failure) => failure.into(),
            EnsembleError::System(error) => error.into(),
            error @ EnsembleError::TooManyOpenFiles { .. } => io::Error::other(error).into(),
            EnsembleError::OtherSize { directory, servers } => ServeError::Arguments(format!(
                "{} was created with --servers {servers}; use the same value, or choose another --data-dir",
                directory.display()
            )),
            error @ (EnsembleError::NotServing(_) | _) => ServeError::Arguments(error.to_string()),
        }
    }
}

impl ServeError {
    /// The exit code of Apache ZooKeeper for the same error.
    pub fn exit_code(&self) -> u8 {
        match self {
            ServeError::Unreadable { .. }
            | ServeError::Properties { .. }
            | ServeError::Config { .. }
            | ServeError::Arguments(_) => 2,
            ServeError::Directory(_) => 3,
            ServeError::System(error)
                if error.get_ref().is_some_and(|it| it.is::<StartRefusal>()) =>
            {
                3
            }
            ServeError::Refound(_)
            | ServeError::Spawn(SpawnError::Recovery(_) | SpawnError::Damaged { .. })
            | ServeError::Failure(ServerFailure::Disk(_) | ServerFailure::FilesChanged) => 10,
            ServeError::Spawn(SpawnError::Bind(BindError {
                which: Listener::Peer(PeerPort::Election),
                ..
            })) => 14,
            ServeError::Spawn(SpawnError::Bind(_) | SpawnError::System(_))
            | ServeError::Failure(_)
            | ServeError::UnknownName { .. }
            | ServeError::System(_) => 1,
        }
    }
}
