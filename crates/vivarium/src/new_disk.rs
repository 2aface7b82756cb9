//! The `initialize` file in `dataDir`, which declares a disk to be new. A majority of servers with
//! this file can bootstrap an ensemble; without it, all servers are needed. `vivarium init` creates
//! it, like Apache's `zkServer-initialize.sh`, and the server removes it once it serves clients.

use crate::cli::InitArguments;
use crate::outcome::ServeError;
use shell_std::{DataDirectories, FileDisk, WhenMissing};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use vivarium_log::Log;
use wal::{RefoundError, Wal};
use zoo_cfg::dynamic_config::sync_directory_of;

/// The path of a data directory's `initialize` file.
#[derive(Clone, Debug)]
pub struct Mark(PathBuf);

impl Mark {
    /// The `initialize` file of `data_dir`, which need not exist.
    pub fn of(data_dir: &Path) -> Mark {
        Mark(data_dir.join("initialize"))
    }

    /// Whether the file exists.
    pub fn is_there(&self) -> bool {
        self.0.exists()
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

/// `vivarium init`: marks the data directory of a server as new.
///
/// # Errors
/// When the directory has data, or cannot be written.
pub fn init(arguments: &InitArguments, log: Log) -> Result<(), ServeError> {
    let configured = zoo_cfg::load(std::slice::from_ref(&arguments.file), &arguments.defines)?;
    let config = configured.server;
    for warning in configured.warnings {
        log.line(warning.level(), warning.text);
    }
    let me = config.replica.me;
    let (data, log_data) = (&config.data_dir, &config.data_log_dir);
    let was_started = |directory: &PathBuf| {
        let files = fs::read_dir(directory.join(DataDirectories::SUBDIRECTORY));
        files.is_ok_and(|mut files| files.next().is_some())
    };
    // A server that waits for the others of a new ensemble has files, and no transaction.
    if [data, log_data].into_iter().any(was_started) {
        let directories = DataDirectories::open(data, log_data, WhenMissing::Refuse)?;
        let mut disk = FileDisk::new(directories);
        let is_new = Wal::is_new(&mut disk, me);
        let is_new = is_new.map_err(|error| error.with_paths(&|file| disk.display(file)));
        if !is_new.map_err(RefoundError::from)? {
            return Err(ServeError::Arguments(format!(
                "{} is not new: it has the data of server {me}",
                data.display()
            )));
        }
    }
    let Mark(file) = Mark::of(data);
    let created = (fs::DirBuilder::new()
        .recursive(true)
        .mode(0o750)
        .create(data))
    .and_then(|()| File::create(&file)?.sync_all())
    .and_then(|()| sync_directory_of(&file));
    created.map_err(|why| {
        io::Error::new(
            why.kind(),
            format!("cannot create {}: {why}", file.display()),
        )
    })?;
    log.info(format_args!(
        "the disk of server {me} is marked as new: a majority of the servers, all marked, begins a new ensemble"
    ));
    Ok(())
}
