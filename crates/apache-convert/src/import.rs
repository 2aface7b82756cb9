//! `vivarium import`: converts Apache ZooKeeper data to a Vivarium `dataDir`.

use super::directory::{ApacheFiles, data_dir_of};
use super::new_directory::{NewDirectory, create_directory, create_file, sync_directory};
use super::{MoveError, history};
use crate::arguments::ImportArguments;
use std::ffi::OsString;
use std::fs;
use std::io::{ErrorKind, Write};
use std::path::Path;
use vivarium_log::Log;
use wal::{DataIdentity, Wal};
use wal_fs::{DataDirectories, FileDisk, WhenMissing};
use zk_types::{ServerId, Zxid};

/// The name of the server's subdirectory until it has the import's marker.
const STAGED: &str = "vivarium-1.part";

/// Reads the old files to the end before it writes the first new file. If it is interrupted,
/// no server starts on the new directory, and the command can be repeated.
///
/// # Errors
/// When the old data is incomplete, or the new directory cannot be written.
pub fn import(arguments: &ImportArguments, log: Log) -> Result<(), MoveError> {
    let files = ApacheFiles::list(&arguments.from, arguments.log_dir.as_deref())?;
    if files.lacks_logs() {
        return Err(MoveError::NoLog(files.directory));
    }
    let server = match arguments.myid {
        Some(number) => ServerId(number),
        None => read_myid(data_dir_of(&arguments.from))?,
    };
    let state = history::read(&files, log)?;
    let last = state.tree.last_zxid();
    if last == Zxid::ZERO {
        return Err(MoveError::NoTransaction(files.directory));
    }
    let (nodes, sessions) = (state.tree.node_count(), state.sessions.len());

    let data = claim(&arguments.to)?;
    let log_path = arguments.to_log_dir.as_deref();
    let logs = log_path.map(claim).transpose()?.flatten();
    let log_path = log_path.unwrap_or(&arguments.to);
    // From here until the end of `found`, no server starts on these directories.
    create_marked(&arguments.to)?;
    let directories = DataDirectories::open(&arguments.to, log_path, WhenMissing::Create)?;
    let mut disk = FileDisk::new(directories);
    Wal::begin_import(&mut disk)?;
    write_myid(&arguments.to, server)?;
    sync_with_parents(&arguments.to)?;
    sync_with_parents(log_path)?;
    let identity = DataIdentity {
        server,
        storage_id: rand::random(),
    };
    // `found` bootstraps the new data directory from the imported state.
    state.found(&mut disk, identity, files.accepted)?;
    data.map(NewDirectory::keep).transpose()?;
    logs.map(NewDirectory::keep).transpose()?;
    log.info(format_args!(
        "{nodes} nodes and {sessions} sessions up to zxid {last} are in {}, for server {server}",
        arguments.to.display()
    ));
    Ok(())
}

/// Creates a target directory. `None` if an interrupted import has already created it.
fn claim(path: &Path) -> Result<Option<NewDirectory>, MoveError> {
    let entries = fs::read_dir(path.join(DataDirectories::SUBDIRECTORY));
    let was_interrupted = entries.is_ok_and(|entries| {
        let names = entries.flatten().map(|entry| entry.file_name());
        let names: Vec<_> = names.filter(|name| name != "lock").collect();
        let is_marker = |name: &OsString| name.to_string_lossy().starts_with(Wal::IMPORT_MARKER);
        names.is_empty() || names.iter().any(is_marker)
    });
    if was_interrupted || path.join(STAGED).exists() {
        return Ok(None);
    }
    NewDirectory::create(path).map(Some)
}

/// Creates the server's subdirectory together with the import's marker. After a power cut, an empty
/// one would pass for that of a new server.
fn create_marked(directory: &Path) -> Result<(), MoveError> {
    let target = directory.join(DataDirectories::SUBDIRECTORY);
    if target.exists() {
        return Ok(());
    }
    let staged = directory.join(STAGED);
    create_directory(&staged)?;
    let marker = staged.join(Wal::IMPORT_MARKER);
    // An interrupted import may have left it.
    let _ = fs::remove_file(&marker);
    let created = create_file(&marker).and_then(|file| file.sync_all());
    created.map_err(MoveError::file("write", &marker))?;
    sync_directory(&staged)?;
    fs::rename(&staged, &target).map_err(MoveError::file("create", &target))
}

/// Creates or replaces `myid`.
fn write_myid(directory: &Path, server: ServerId) -> Result<(), MoveError> {
    let path = directory.join("myid");
    // If the file is still there, creating it fails.
    let _ = fs::remove_file(&path);
    let written = create_file(&path).and_then(|mut file| {
        file.write_all(format!("{server}\n").as_bytes())?;
        file.sync_all()
    });
    written.map_err(MoveError::file("write", &path))
}

/// Makes a directory and the way to it durable. An interrupted import may have created any part.
fn sync_with_parents(directory: &Path) -> Result<(), MoveError> {
    wal_fs::sync_parents(directory).map_err(MoveError::file("sync the parents of", directory))?;
    sync_directory(directory)
}

/// The ID in `myid`, or 1: a standalone Apache server needs no `myid`.
fn read_myid(directory: &Path) -> Result<ServerId, MoveError> {
    let path = directory.join("myid");
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(ServerId(1)),
        Err(error) => return Err(MoveError::file("read", path)(error)),
    };
    let number = text.trim().parse().ok();
    number.map(ServerId).ok_or(MoveError::MyId(path))
}
