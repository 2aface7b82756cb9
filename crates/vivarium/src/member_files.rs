//! The auxiliary files that a server updates: its config files, the address history (which lets it
//! detect edited `server.N` addresses), and the `initialize` file (a [`Mark`], which declares the
//! disk new).

use crate::new_disk::Mark;
use replica::FileUpdate;
use shell_std::ServerSettings;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use zk_types::ServerId;
use zoo_cfg::dynamic_config::{replace, sync_directory_of, write_members};

/// The name of the address history in `dataDir`.
const ADDRESS_HISTORY: &str = "vivarium-addresses";

pub(crate) struct MemberFiles {
    /// `None` for a server that is configured by arguments.
    config: Option<PathBuf>,
    history: PathBuf,
    /// What the history held when this process last read or wrote it.
    known_history: Mutex<Vec<u8>>,
    initialize: Mark,
    me: ServerId,
}

impl MemberFiles {
    pub(crate) fn new(config: Option<PathBuf>, data_dir: &Path, me: ServerId) -> MemberFiles {
        MemberFiles {
            config,
            history: data_dir.join(ADDRESS_HISTORY),
            known_history: Mutex::default(),
            initialize: Mark::of(data_dir),
            me,
        }
    }

    /// Reads the files into the settings, and lets the server update them.
    pub(crate) fn attach(mut self, settings: &mut ServerSettings) {
        settings.replica.is_new = self.initialize.is_there();
        // The server copes without a history, and reports it if it cannot write a new one.
        settings.replica.address_history = fs::read(&self.history).unwrap_or_default();
        self.known_history = Mutex::new(settings.replica.address_history.clone());
        let directories = settings.directories.clone();
        settings.file_writer = Some(Arc::new(move |update| {
            // These files go by path, which may lead to a volume that was mounted after the start.
            directories.check_paths().map_err(io::Error::other)?;
            self.update(update)
        }));
    }

    fn replace_history(&self, bytes: &[u8]) -> io::Result<()> {
        let mut known = (self.known_history.lock()).unwrap_or_else(PoisonError::into_inner);
        if fs::read(&self.history).is_ok_and(|found| found != *known) {
            return Err(io::Error::other(
                "another program has replaced it, and it stays until the server restarts",
            ));
        }
        let replaced = replace(&self.history, bytes, &Permissions::from_mode(0o640));
        // A failure may come before or after the rename.
        *known = fs::read(&self.history).unwrap_or_else(|_| bytes.to_vec());
        replaced
    }

    fn update(&self, update: &FileUpdate) -> io::Result<()> {
        let (path, result) = match (update, &self.config) {
            (FileUpdate::Members { members, is_member }, Some(config)) => (
                &**config,
                write_members(config, self.me, members, *is_member),
            ),
            (FileUpdate::AddressHistory(bytes), _) => (&*self.history, self.replace_history(bytes)),
            (FileUpdate::RemoveInitialize, _) => {
                (self.initialize.path(), remove(self.initialize.path()))
            }
            _ => return Ok(()),
        };
        result.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
    }
}

/// Removes a file durably, if it exists.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => sync_directory_of(path),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use shell_std::{DataDirectories, FileWriter, WhenMissing};

    fn writer_in(data: &Path) -> FileWriter {
        let directories = DataDirectories::open(data, data, WhenMissing::Create).unwrap();
        let mut settings = ServerSettings::new(replica::Settings::new(ServerId(1)), directories);
        MemberFiles::new(None, data, ServerId(1)).attach(&mut settings);
        settings.file_writer.unwrap()
    }

    #[test]
    fn the_files_of_a_volume_that_arrives_later_stay() {
        let home = tempfile::tempdir().unwrap();
        let data = home.path().join("data");
        let write = writer_in(&data);
        fs::rename(&data, home.path().join("hidden")).unwrap();
        fs::create_dir_all(data.join(DataDirectories::SUBDIRECTORY)).unwrap();
        fs::write(Mark::of(&data).path(), b"").unwrap();
        assert!(write(&FileUpdate::RemoveInitialize).is_err());
        assert!(write(&FileUpdate::AddressHistory(vec![1])).is_err());
        assert!(Mark::of(&data).is_there() && !data.join(ADDRESS_HISTORY).exists());
    }

    #[test]
    fn an_address_history_that_arrives_later_stays() {
        let home = tempfile::tempdir().unwrap();
        let (write, history) = (writer_in(home.path()), home.path().join(ADDRESS_HISTORY));
        for byte in [1, 2] {
            write(&FileUpdate::AddressHistory(vec![byte])).unwrap();
        }
        fs::write(&history, b"copied").unwrap();
        assert!(write(&FileUpdate::AddressHistory(vec![3])).is_err());
        assert_eq!(fs::read(history).unwrap(), b"copied");
    }
}
