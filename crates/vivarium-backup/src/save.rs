//! Writes a backup's file, so that its name always refers to a whole backup.

use crate::error::{BackupError, file_error};
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use vivarium_log::Log;
use zk_types::SnapshotId;
use zoo_cfg::dynamic_config::{is_special, sync_directory_of};

/// Refuses a name that [`save`] must not replace.
pub(crate) fn check_name(path: &Path) -> Result<(), BackupError> {
    let why = "it is not a regular file; name one, or pass `-` and redirect standard output";
    let special = [path.to_owned(), temporary_name(path)]
        .into_iter()
        .find(|name| is_special(name));
    match special.filter(|_| path != Path::new("-")) {
        Some(name) => Err(file_error("replace", &name)(io::Error::other(why))),
        None => Ok(()),
    }
}

fn temporary_name(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".part");
    name.into()
}

/// Calls `write` on a temporary file and renames that to `path`. For `-`, it writes to standard
/// output. The second argument of `write` is the path to use in error messages.
pub(crate) fn save(
    path: &Path,
    log: Log,
    write: impl FnOnce(&mut dyn Write, &Path) -> Result<SnapshotId, BackupError>,
) -> Result<SnapshotId, BackupError> {
    if path == Path::new("-") {
        let mut out = io::stdout().lock();
        let id = write(&mut out, path)?;
        out.flush().map_err(file_error("write", path))?;
        sync_redirection(&out).map_err(file_error("sync", path))?;
        return Ok(id);
    }
    let temporary = temporary_name(path);
    let mut file = create_private(&temporary, log).map_err(file_error("write", &temporary))?;
    let saved = write(&mut file, &temporary).and_then(|id| {
        file.sync_all().map_err(file_error("sync", &temporary))?;
        fs::rename(&temporary, path).map_err(file_error("write", path))?;
        Ok(id)
    });
    let id = saved.inspect_err(|_| {
        // Ignore a cleanup error, so that the original failure is reported.
        let _ = fs::remove_file(&temporary);
    })?;
    // Without this sync, a power cut can undo the rename. The name then refers to the previous
    // backup, and the next run removes the new one as a leftover.
    match sync_directory_of(path) {
        // A directory that may only be written, or a file system such as SMB.
        Err(error) if CANNOT_SYNC.contains(&error.kind()) => log.warn(format_args!(
            "cannot sync the directory of {}: {error}; run `sync` before you rely on the backup",
            path.display()
        )),
        synced => synced.map_err(file_error("sync the directory of", path))?,
    }
    Ok(id)
}

const CANNOT_SYNC: [ErrorKind; 3] = [
    ErrorKind::PermissionDenied,
    ErrorKind::InvalidInput,
    ErrorKind::Unsupported,
];

/// Syncs standard output if it is a file.
fn sync_redirection(out: &impl AsFd) -> io::Result<()> {
    let file = File::from(out.as_fd().try_clone_to_owned()?);
    if file.metadata()?.is_file() {
        file.sync_all()?;
    }
    Ok(())
}

/// A backup holds all data regardless of ACLs, so other users must not read it.
///
/// The file is locked while it is open. Otherwise a second run would replace it, and the first
/// would rename that unfinished file and report success.
fn create_private(path: &Path, log: Log) -> io::Result<File> {
    if let Ok(leftover) = File::open(path) {
        refuse_locked(&leftover.try_lock_shared())?;
        log.warn(format_args!(
            "an earlier backup was interrupted; replacing its unfinished file {}",
            path.display()
        ));
    }
    // A leftover file would keep its permissions. If it cannot be removed, `create_new` fails
    // below.
    let _ = fs::remove_file(path);
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(0o640);
    let file = options.open(path)?;
    refuse_locked(&file.try_lock())?;
    Ok(file)
}

/// A file system without locks is no reason to go without a backup.
fn refuse_locked(attempt: &Result<(), TryLockError>) -> io::Result<()> {
    match attempt {
        Ok(()) | Err(TryLockError::Error(_)) => Ok(()),
        Err(TryLockError::WouldBlock) => Err(io::Error::new(
            ErrorKind::ResourceBusy,
            "another backup is writing it; wait for that one, or choose another name",
        )),
    }
}
