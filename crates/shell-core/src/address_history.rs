//! The address history in `dataDir`. It lets a server tell that its data was copied to other
//! addresses; without it, the copy could join the original ensemble.

use crate::durable::replace;
use crate::file_updates::FileWriter;
use replica::FileUpdate;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use wal_fs::DataDirectories;

/// A server copes without a history, and reports it if it cannot write a new one.
pub(crate) fn read(directories: &DataDirectories) -> Vec<u8> {
    fs::read(path_in(directories)).unwrap_or_default()
}

/// A writer that passes all updates to `custom`, and stores the history. `known` is from [`read`].
pub(crate) fn writer(
    directories: DataDirectories,
    known: Vec<u8>,
    custom: Option<FileWriter>,
) -> FileWriter {
    let (path, known) = (path_in(&directories), Mutex::new(known));
    Arc::new(move |update| {
        // These files go by path, which may lead to a volume that was mounted after the start.
        directories.check_paths().map_err(io::Error::other)?;
        custom.as_ref().map_or(Ok(()), |write| write(update))?;
        let FileUpdate::AddressHistory(bytes) = update else {
            return Ok(());
        };
        let mut known = known.lock().unwrap_or_else(PoisonError::into_inner);
        store(&path, &mut known, bytes)
            .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
    })
}

/// `known` is what the file held when this server last read or wrote it.
fn store(path: &Path, known: &mut Vec<u8>, bytes: &[u8]) -> io::Result<()> {
    // A custom writer may keep the same file.
    if fs::read(path).is_ok_and(|found| found != *known && found != bytes) {
        return Err(io::Error::other(
            "another program has replaced it, and it stays until the server restarts",
        ));
    }
    let replaced = replace(path, bytes, &Permissions::from_mode(0o640));
    // A failure may come before or after the rename.
    *known = fs::read(path).unwrap_or_else(|_| bytes.to_vec());
    replaced
}

fn path_in(directories: &DataDirectories) -> PathBuf {
    let [data_dir, _] = directories.configured();
    data_dir.join(NAME)
}

const NAME: &str = "vivarium-addresses";

#[cfg(test)]
mod tests {
    use super::*;
    use wal_fs::WhenMissing;

    fn writer_in(data: &Path, custom: Option<FileWriter>) -> FileWriter {
        let directories = DataDirectories::open(data, data, WhenMissing::Create).unwrap();
        writer(directories, Vec::new(), custom)
    }

    #[test]
    fn the_files_of_a_volume_that_arrives_later_stay() {
        let home = tempfile::tempdir().unwrap();
        let data = home.path().join("data");
        let write = writer_in(&data, Some(Arc::new(|_| panic!("it must not write"))));
        fs::rename(&data, home.path().join("hidden")).unwrap();
        fs::create_dir_all(data.join(DataDirectories::SUBDIRECTORY)).unwrap();
        assert!(write(&FileUpdate::RemoveInitialize).is_err());
        assert!(write(&FileUpdate::AddressHistory(vec![1])).is_err());
        assert!(!data.join(NAME).exists());
    }

    #[test]
    fn an_address_history_that_arrives_later_stays() {
        let home = tempfile::tempdir().unwrap();
        let (write, history) = (writer_in(home.path(), None), home.path().join(NAME));
        for byte in [1, 2] {
            write(&FileUpdate::AddressHistory(vec![byte])).unwrap();
        }
        fs::write(&history, b"copied").unwrap();
        assert!(write(&FileUpdate::AddressHistory(vec![3])).is_err());
        assert_eq!(fs::read(history).unwrap(), b"copied");
    }

    #[test]
    fn a_custom_writer_may_keep_the_same_file() {
        let home = tempfile::tempdir().unwrap();
        let history = home.path().join(NAME);
        let write = writer_in(
            home.path(),
            Some(Arc::new(move |_| fs::write(&history, [1]))),
        );
        assert!(write(&FileUpdate::AddressHistory(vec![1])).is_ok());
    }
}
