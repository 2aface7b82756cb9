//! Durable changes to small files. The binary's crates share this module; it is no stable API.

use std::fs::{self, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Replaces a file atomically and durably.
pub fn replace(path: &Path, bytes: &[u8], permissions: &Permissions) -> io::Result<()> {
    let temporary = temporary_of(path);
    // What a crash has left may be read-only. If it cannot be removed, opening it says why.
    let _ = fs::remove_file(&temporary);
    let mut options = OpenOptions::new();
    let options = options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(&temporary)?;
    file.write_all(bytes)?;
    file.set_permissions(permissions.clone())?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    sync_directory_of(path)
}

/// The file that [`replace`] writes before it renames it to `path`.
pub fn temporary_of(path: &Path) -> PathBuf {
    path.with_added_extension("tmp")
}

/// Whether the name exists as a link, pipe, device or directory. A rename would replace the name
/// itself, and nothing would arrive where it leads.
pub fn is_special(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|found| !found.is_file())
}

/// Makes the creation, renaming or removal of a file durable.
pub fn sync_directory_of(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    fs::File::open(path.parent().unwrap_or(&path))?.sync_all()
}
