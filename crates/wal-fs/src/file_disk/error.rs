//! Failed file operations, with advice for the operator.

use crate::descriptor_advice;
use rustix::fs::statvfs;
use rustix::io::Errno;
use std::io;
use std::path::{Path, PathBuf};

/// A failed file operation: the action, the file, and the system's error.
#[derive(Debug, thiserror::Error)]
#[error("could not {action} {}: {source}; {}", path.display(), advice(path, source))]
pub struct DiskError {
    /// What was tried, as the verb of a sentence.
    pub action: &'static str,
    /// The file or directory.
    pub path: PathBuf,
    /// The system's error.
    pub source: io::Error,
}

impl DiskError {
    pub(crate) fn at(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> DiskError {
        move |source| DiskError {
            action,
            path: path.to_path_buf(),
            source,
        }
    }

    /// Whether the operation would succeed with more free space.
    pub fn is_lack_of_space(&self) -> bool {
        matches!(
            self.source.kind(),
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
        )
    }

    /// What the operator has to free or raise if [`DiskError::is_lack_of_space`], as a clause.
    pub fn remedy_for_space(&self) -> &'static str {
        if self.source.kind() == io::ErrorKind::QuotaExceeded {
            "raise this user's disk quota"
        } else if lacks_inodes(&self.path) {
            "the file system has no free inodes (df -i), so delete other programs' files"
        } else {
            "free up disk space"
        }
    }
}

/// The system reports this as a full disk. File systems that allocate inodes on demand count none.
fn lacks_inodes(path: &Path) -> bool {
    let system = path.ancestors().find_map(|path| statvfs(path).ok());
    system.is_some_and(|it| it.f_files > 0 && it.f_favail == 0 && it.f_bavail > 0)
}

/// What an operator can do about a failure at `path`.
pub(crate) fn advice(path: &Path, error: &io::Error) -> String {
    if let Some(advice) = descriptor_advice(error) {
        return format!("{advice}, then start the server again");
    }
    let advice = if error.kind() == io::ErrorKind::StorageFull && lacks_inodes(path) {
        "the file system has no free inodes (df -i): delete other programs' files, then start the \
         server again"
    } else if error.raw_os_error() == Some(Errno::IO.raw_os_error()) {
        "the disk reported an error: check it and the system log, then start the server again"
    } else {
        let known = ADVICE.iter().find(|(kind, _)| *kind == error.kind());
        known.map_or(ADVICE_OTHERWISE, |(_, advice)| advice)
    };
    advice.to_owned()
}

const ADVICE: [(io::ErrorKind, &str); 7] = [
    (
        io::ErrorKind::ResourceBusy,
        "a mount or a copy has changed it, or another process is using it: check the mounts, give each \
         server its own directory, then start the server again",
    ),
    (
        io::ErrorKind::StorageFull,
        "the disk is full: free some space, then start the server again",
    ),
    (
        io::ErrorKind::QuotaExceeded,
        "this user's disk quota is exhausted: raise it, then start the server again",
    ),
    (
        io::ErrorKind::FileTooLarge,
        "the file size limit (ulimit -f) is too low: raise it, then start the server again",
    ),
    (
        io::ErrorKind::ReadOnlyFilesystem,
        "the file system is read-only: check the disk for errors and remount it",
    ),
    (
        io::ErrorKind::PermissionDenied,
        "give this user read and write permission, then start the server again",
    ),
    (
        io::ErrorKind::NotFound,
        "it was deleted while the server was using it: put it back if it was only moved, then \
         start the server again, which says what it lacks",
    ),
];

const ADVICE_OTHERWISE: &str =
    "check the disk and the system log, then start the server again, which verifies its files";
