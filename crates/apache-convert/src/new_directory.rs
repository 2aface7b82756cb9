//! A new directory that a failed command leaves empty.

use super::MoveError;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// A new directory. Unless [`NewDirectory::keep`] is called, dropping the value removes the
/// contents.
#[derive(Debug)]
pub(crate) struct NewDirectory {
    path: PathBuf,
    /// Whether the directory itself was made here.
    was_created: bool,
    is_kept: bool,
}

impl NewDirectory {
    /// Creates a directory, or uses an existing empty one.
    pub(crate) fn create(path: &Path) -> Result<NewDirectory, MoveError> {
        let was_created = match fs::read_dir(path) {
            Ok(entries) => {
                let mut names = entries.filter_map(|entry| Some(entry.ok()?.file_name()));
                // The root of an ext4 file system has `lost+found`.
                if names.any(|name| name != "lost+found") {
                    return Err(MoveError::NotEmpty(path.to_path_buf()));
                }
                false
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                create_directory(path)?;
                true
            }
            Err(error) => return Err(MoveError::file("read", path)(error)),
        };
        Ok(NewDirectory {
            path: path.to_path_buf(),
            was_created,
            is_kept: false,
        })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn write(&self, name: &str, text: &str) -> Result<(), MoveError> {
        let path = self.path.join(name);
        create_file(&path)
            .and_then(|mut file| {
                file.write_all(text.as_bytes())
                    .and_then(|()| file.sync_all())
            })
            .map_err(MoveError::file("write", &path))
    }

    pub(crate) fn keep(mut self) {
        self.is_kept = true;
    }
}

/// Creates a directory that only its owner and group can read.
pub(crate) fn create_directory(path: &Path) -> Result<(), MoveError> {
    let created = DirBuilder::new().recursive(true).mode(0o750).create(path);
    created.map_err(MoveError::file("create", path))
}

/// Creates a file that only its owner and group can read.
pub(crate) fn create_file(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.write(true).create_new(true).mode(0o640).open(path)
}

/// Makes the names in a directory durable.
pub(crate) fn sync_directory(path: &Path) -> Result<(), MoveError> {
    File::open(path)
        .and_then(|directory| directory.sync_all())
        .map_err(MoveError::file("sync", path))
}

/// Makes a directory and the way to it durable. An interrupted command may have created any part.
pub(crate) fn sync_with_parents(directory: &Path) -> Result<(), MoveError> {
    wal_fs::sync_parents(directory).map_err(MoveError::file("sync the parents of", directory))?;
    sync_directory(directory)
}

impl Drop for NewDirectory {
    fn drop(&mut self) {
        if self.is_kept {
            return;
        }
        // Ignore cleanup errors, so that the original failure is reported.
        for entry in fs::read_dir(&self.path).into_iter().flatten().flatten() {
            if entry.file_name() != "lost+found" {
                let path = entry.path();
                let _ = fs::remove_dir_all(&path).or_else(|_| fs::remove_file(&path));
            }
        }
        if self.was_created {
            let _ = fs::remove_dir(&self.path);
        }
    }
}
