//! The operator's files that a server updates: its config files, and the `initialize` file (a
//! [`Mark`], which declares the disk new).

use crate::new_disk::Mark;
use replica::FileUpdate;
use shell_std::ServerSettings;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use vivarium_log::Log;
use zoo_cfg::NextStart;
use zoo_cfg::dynamic_config::{replace, sync_directory_of, write_members};

/// Reads the `initialize` file into the settings, and lets the server update the files. `config` is
/// `None` for a server that is configured by arguments.
pub(crate) fn attach(settings: &mut ServerSettings, config: Option<PathBuf>, log: Log) {
    let [data_dir, _] = settings.directories.configured();
    let (initialize, me) = (Mark::of(data_dir), settings.replica.config.me);
    // A server that lists only itself starts without `myid`, but needs it once it lists others.
    let missing_id = Some(data_dir.join("myid")).filter(|file| !file.exists());
    settings.replica.is_new = initialize.is_there();
    settings.file_writer = Some(Arc::new(move |update| {
        let (path, result) = match (update, &config) {
            (FileUpdate::Members { members, is_member }, Some(config)) => {
                let before = NextStart::read(config, me);
                let (id, mode) = (format!("{me}\n"), fs::Permissions::from_mode(0o644));
                let written = (missing_id.iter())
                    .try_for_each(|file| replace(file, id.as_bytes(), &mode))
                    .and_then(|()| write_members(config, me, members, *is_member));
                // Even a failed write may have replaced a file.
                if let Some((before, after)) = before.zip(NextStart::read(config, me)) {
                    for warning in after.warnings_since(&before) {
                        log.warn(format_args!("server {me}: {warning}"));
                    }
                }
                (&**config, written)
            }
            (FileUpdate::RemoveInitialize, _) => (initialize.path(), remove(initialize.path())),
            _ => return Ok(()),
        };
        result.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
    }));
}

/// Removes a file durably, if it exists.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => sync_directory_of(path),
    }
}
