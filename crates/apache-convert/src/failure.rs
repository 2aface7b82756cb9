//! Import and export errors.

use apache_files::{Damage, Gap};
use replica::ReadStateError;
use std::io;
use std::path::{Path, PathBuf};
use wal::FoundError;
use wal_fs::{DirectoryError, DiskError};
use zk_types::Zxid;
use znode_tree::Misfit;

/// Why an import or an export failed. Everything that it wrote has been removed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MoveError {
    /// A file or directory cannot be read or written.
    #[error("cannot {action} {path}: {source}", path = path.display())]
    File {
        /// The failed action, as a verb.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The old directory has neither a snapshot nor a log.
    #[error(
        "{0} holds no Apache ZooKeeper data; pass a server's dataDir, which contains version-2, \
         and its dataLogDir with --log-dir"
    )]
    NoSnapshot(PathBuf),
    /// The old directory has snapshots, and the log between them lies elsewhere.
    #[error(
        "{0} holds several snapshots, but the transaction log is missing or ends before them, so the latest writes \
         would be lost; nothing was written; pass the old dataLogDir with --log-dir, or pass {0} itself if \
         there is no other log"
    )]
    NoLog(PathBuf),
    /// The snapshot has writes that no log has, so it may be inconsistent.
    #[error(
        "the snapshot ends at zxid {end}, but no transaction log has the writes after {replayed}; if clients wrote \
         while Apache took the snapshot, it may hold part of a multi, or a write without an earlier one; nothing was \
         written; import a stopped server's snapshots and logs, with any dataLogDir in the config file or in \
         --log-dir, or pass --accept-fuzzy-snapshot"
    )]
    FuzzySnapshot {
        /// The last write of which the snapshot may hold a part.
        end: Zxid,
        /// The last write that is known to be whole.
        replayed: Zxid,
    },
    /// The old server never had a write, or its log lies elsewhere.
    #[error(
        "{0} holds no transactions; pass the old dataLogDir with --log-dir; if the old server never had a write, \
         start vivarium with an empty dataDir instead"
    )]
    NoTransaction(PathBuf),
    /// The Vivarium server has no data yet.
    #[error(
        "{0} holds no transactions, so nothing was written; during a live migration a server keeps its \
         data in memory only; export another server's data"
    )]
    NothingToExport(PathBuf),
    /// A file cannot be used.
    #[error(
        "{path}: {why}; nothing was written; use another server's data or a backup",
        path = path.display()
    )]
    Unusable {
        /// The file.
        path: PathBuf,
        /// The problem and its position.
        why: Unusable,
    },
    /// The target directory is not empty.
    #[error(
        "{0} is not empty; choose a new directory, or empty it if it is from an earlier attempt"
    )]
    NotEmpty(PathBuf),
    /// An import beside Apache's data would replace a server's data.
    #[error(
        "{0} already holds Vivarium's data, and nothing was changed; to replace it with Apache's, stop all \
         servers, move vivarium-1 out of dataDir and dataLogDir on every server, and import again"
    )]
    HasData(PathBuf),
    /// There is this sign that Apache still runs.
    #[error("{0}, so Apache ZooKeeper may still be running; stop it, and import again")]
    StillRunning(String),
    /// The `myid` file does not contain a number.
    #[error("{0} does not contain a server id; correct it, or pass --myid")]
    MyId(PathBuf),
    /// The Vivarium directories cannot be used.
    #[error("{}", explain(.0))]
    Directory(#[from] DirectoryError),
    /// The new data directory cannot be bootstrapped from the imported state.
    #[error(transparent)]
    Found(#[from] FoundError<DiskError>),
    /// The Vivarium data cannot be read.
    #[error("{path}: {source}", path = path.display())]
    Ours {
        /// The directory.
        path: PathBuf,
        /// The cause.
        source: ReadStateError<DiskError>,
    },
    /// The Vivarium server's log is not in this directory.
    #[error("{0} has no transaction log; pass the server's dataLogDir with --log-dir")]
    LogElsewhere(PathBuf),
    /// A Vivarium backup has the name of an Apache snapshot.
    #[error(
        "{0} is a Vivarium backup, not an Apache ZooKeeper snapshot; move it out of that directory, start the \
         servers, and run `vivarium restore -s HOST:ADMIN_PORT --password-file PASSWORD_FILE BACKUP`"
    )]
    VivariumBackup(PathBuf),
}

/// A starting server is told to create a missing directory, which would not help an export.
fn explain(error: &DirectoryError) -> String {
    if let DirectoryError::Missing(path) = error {
        return format!(
            "{} does not exist; pass a server's dataDir, and its dataLogDir with --log-dir",
            path.display()
        );
    }
    error.to_string()
}

/// Why an Apache ZooKeeper file cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Unusable {
    /// The bytes of the file are damaged.
    #[error(transparent)]
    Damaged(#[from] Damage),
    /// The file is compressed, and damaged.
    #[error("it cannot be decompressed ({0})")]
    Compressed(#[from] io::Error),
    /// Transactions before the first transaction of the log are missing.
    #[error(transparent)]
    Gap(#[from] Gap),
    /// The newest snapshot is damaged, and the log does not reach it.
    #[error("this snapshot is damaged, and the log ends before it, at zxid {0}")]
    NotReached(Zxid),
    /// A znode or transaction is inconsistent with the records before it.
    #[error("{misfit}, near byte {offset}")]
    Misfit {
        /// Where the record begins.
        offset: u64,
        /// The inconsistency.
        misfit: Misfit,
    },
}

impl Unusable {
    /// Returns a function that adds the file's path to the error, for `map_err`.
    pub(crate) fn of(path: &Path) -> impl Fn(Unusable) -> MoveError {
        |why| MoveError::Unusable {
            path: path.to_path_buf(),
            why,
        }
    }
}

impl MoveError {
    /// Wraps an I/O error from `action` on `path`.
    pub(crate) fn file(
        action: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(io::Error) -> MoveError {
        let path = path.into();
        move |source| MoveError::File {
            action,
            path,
            source,
        }
    }

    /// The exit code, with the same meanings as for `serve`.
    pub fn exit_code(&self) -> u8 {
        match self {
            MoveError::NotEmpty(_)
            | MoveError::HasData(_)
            | MoveError::MyId(_)
            | MoveError::NoLog(_)
            | MoveError::FuzzySnapshot { .. }
            | MoveError::VivariumBackup(_)
            | MoveError::NoTransaction(_)
            | MoveError::NothingToExport(_) => 2,
            MoveError::NoSnapshot(_) | MoveError::Directory(_) | MoveError::StillRunning(_) => 3,
            MoveError::File { .. }
            | MoveError::Unusable { .. }
            | MoveError::Found(_)
            | MoveError::LogElsewhere(_)
            | MoveError::Ours { .. } => 10,
        }
    }
}
