//! Durable changes to small files. The binary's crates share this module; it is no stable API.

use std::fs::{self, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Replaces a file atomically and durably.
pub fn replace(path: &Path, bytes: &[u8], permissions: &Permissions) -> io::Result<()> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".tmp");
    let mut options = OpenOptions::new();
    let options = options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(&temporary)?;
    file.write_all(bytes)?;
    file.set_permissions(permissions.clone())?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    sync_directory_of(path)
}

/// Makes the creation, renaming or removal of a file durable.
pub fn sync_directory_of(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    fs::File::open(path.parent().unwrap_or(&path))?.sync_all()
}
