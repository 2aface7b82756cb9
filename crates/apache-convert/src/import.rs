//! `vivarium import`: converts Apache ZooKeeper data to a Vivarium `dataDir`.

use super::directory::{ApacheFiles, data_dir_of};
use super::new_directory::NewDirectory;
use super::{MoveError, history};
use crate::arguments::ImportArguments;
use std::fs;
use std::path::Path;
use vivarium_log::Log;
use wal::DataIdentity;
use wal_fs::{DataDirectories, FileDisk, WhenMissing};
use zk_types::{ServerId, Zxid};

/// Reads the old files to the end before it writes the first new file.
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

    let data = NewDirectory::create(&arguments.to)?;
    let logs = arguments.to_log_dir.as_deref();
    let logs = logs.map(NewDirectory::create).transpose()?;
    data.write("myid", &format!("{server}\n"))?;
    let log_path = logs.as_ref().map_or(data.path(), NewDirectory::path);
    let directories = DataDirectories::open(data.path(), log_path, WhenMissing::Create)?;
    let identity = DataIdentity {
        server,
        storage_id: rand::random(),
    };
    // `found` bootstraps the new data directory from the imported state.
    state.found(&mut FileDisk::new(directories), identity, files.accepted)?;
    data.keep()?;
    logs.map(NewDirectory::keep).transpose()?;
    log.info(format_args!(
        "{nodes} nodes and {sessions} sessions up to zxid {last} are in {}, for server {server}",
        arguments.to.display()
    ));
    Ok(())
}

/// The ID in `myid`, or 1: a standalone Apache server needs no `myid`.
fn read_myid(directory: &Path) -> Result<ServerId, MoveError> {
    let path = directory.join("myid");
    let Ok(text) = fs::read_to_string(&path) else {
        return Ok(ServerId(1));
    };
    let number = text.trim().parse().ok();
    number.map(ServerId).ok_or(MoveError::MyId(path))
}
