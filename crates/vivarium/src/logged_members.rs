//! Looks for a member list in a server's data, before a start creates or changes any file.

use crate::outcome::ServeError;
use replica::{StartError, StoredState};
use shell_std::{DataDirectories, DirectoryError, FileDisk, SpawnError, WhenMissing};
use std::path::Path;
use std::time::Duration;
use zoo_cfg::ServerConfig;

pub(crate) fn allows_sole_voter_file(
    config: &ServerConfig,
    lock_timeout: impl Fn(&Path) -> Duration,
) -> Result<bool, ServeError> {
    // If one directory is missing, the other may have the list. Recovery judges the loss.
    let mut used = [&config.data_dir, &config.data_log_dir]
        .into_iter()
        .filter(|it| {
            it.join(DataDirectories::SUBDIRECTORY)
                .try_exists()
                .unwrap_or(true)
        });
    let Some(data_dir) = used.next() else {
        return Ok(false);
    };
    let log_dir = used.next().unwrap_or(data_dir);
    let directories = match DataDirectories::open_read_only(data_dir, log_dir) {
        Err(DirectoryError::InUse(_)) => {
            DataDirectories::open_patiently(data_dir, log_dir, WhenMissing::Refuse, lock_timeout)
        }
        opened => opened,
    };
    let mut disk = FileDisk::new(directories?);
    StoredState::allows_sole_voter_file(&mut disk, config.replica.me).map_err(|error| {
        let error = error.with_paths(&|file| disk.display(file));
        SpawnError::from(StartError::Recovery(error)).into()
    })
}
