//! `vivarium import`: converts Apache ZooKeeper data to a Vivarium `dataDir`.

use super::directory::{ApacheFiles, data_dir_of, is_same_directory};
use super::new_directory::{
    NewDirectory, create_directory, create_file, sync_directory, sync_with_parents,
};
use super::{MoveError, beside, history, owner};
use crate::arguments::ImportArguments;
use replica::StoredState;
use std::fs;
use std::io::{self, ErrorKind, Write};
use std::path::Path;
use text_file::{check_line, decode, read_file, trim};
use vivarium_log::Log;
use wal::{DataIdentity, Wal};
use wal_fs::{DataDirectories, FileDisk, WhenMissing};
use zk_types::{Epoch, ServerId, Zxid};

/// The name of the server's subdirectory until it has the import's marker.
const STAGED: &str = "vivarium-1.part";

/// Reads the old files to the end before it writes the first new file. If it is interrupted,
/// no server starts on a part of the data, and the command can be repeated. If the new directory is
/// the old one, it converts beside Apache's data.
///
/// # Errors
/// When the old data is incomplete, or the new directory cannot be written.
pub fn import(arguments: &ImportArguments, log: Log) -> Result<(), MoveError> {
    let files = ApacheFiles::list(&arguments.from, arguments.log_dir.as_deref())?;
    files.refuse_backup()?;
    if files.lacks_logs() {
        return Err(MoveError::NoLog(files.directory));
    }
    let old = data_dir_of(&arguments.from);
    let identity = DataIdentity {
        server: match arguments.myid {
            Some(number) => ServerId(number),
            None => read_myid(old)?,
        },
        storage_id: rand::random(),
    };
    let is_beside = is_same_directory(old, &arguments.to);
    let source = is_beside.then(|| beside::Source::of(&files)).transpose()?;
    let state = history::read(&files, arguments.accept_fuzzy_snapshot, log)?;
    let last = state.tree.last_zxid();
    if last == Zxid::ZERO {
        return Err(MoveError::NoTransaction(files.directory));
    }
    for parent in state.tree.high_sequences() {
        log.warn(parent);
    }
    let (nodes, sessions) = (state.tree.node_count(), state.sessions.len());

    let (data_dir, log_dir) = (arguments.to.as_path(), arguments.to_log_dir.as_deref());
    let log_dir = log_dir.unwrap_or(data_dir);
    match source {
        Some(source) => {
            let again = ApacheFiles::list(&arguments.from, arguments.log_dir.as_deref())?;
            source.check_unchanged(&again)?;
            beside::write([data_dir, log_dir], &source, log, |disk| {
                Ok(state.found(disk, identity, files.accepted)?)
            })?;
        }
        None => write_new(arguments, state, identity, files.accepted, log)?,
    }
    log.info(format_args!(
        "{nodes} nodes and {sessions} sessions up to zxid {last} are in {}, for server {}",
        data_dir.display(),
        identity.server
    ));
    Ok(())
}

fn write_new(
    arguments: &ImportArguments,
    state: StoredState,
    identity: DataIdentity,
    accepted: Epoch,
    log: Log,
) -> Result<(), MoveError> {
    let log_path = arguments.to_log_dir.as_deref().unwrap_or(&arguments.to);
    // A failure removes both directories or neither, because one alone can be neither started nor
    // imported into. One that an interrupted import has left is never removed.
    let claimed = claim(&arguments.to)?.zip(claim(log_path)?);
    // From here until the end of `found`, no server starts on these directories.
    create_marked(&arguments.to)?;
    let directories = DataDirectories::open(&arguments.to, log_path, WhenMissing::Create)?;
    let mut disk = FileDisk::new(directories);
    Wal::begin_import(&mut disk)?;
    write_myid(&arguments.to, identity.server)?;
    sync_with_parents(&arguments.to)?;
    sync_with_parents(log_path)?;
    // `found` bootstraps the new data directory from the imported state.
    state.found(&mut disk, identity, accepted)?;
    owner::hand_over([&arguments.to, log_path], Some("myid"), log)?;
    sync_with_parents(&arguments.to)?;
    sync_with_parents(log_path)?;
    if let Some((data, logs)) = claimed {
        data.keep();
        logs.keep();
    }
    Ok(())
}

/// Creates a target directory. `None` if an interrupted import has already created it.
fn claim(path: &Path) -> Result<Option<NewDirectory>, MoveError> {
    let was_interrupted =
        path.join(DataDirectories::SUBDIRECTORY).is_dir() && !beside::holds_our_data(path);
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

/// The contents of a `myid` file, if it exists.
pub(crate) fn myid_text(path: &Path) -> Result<Option<String>, MoveError> {
    let text = read_file(path).and_then(|bytes| {
        let text = decode(&bytes);
        let checked = check_line(1, text.lines().next().unwrap_or(""));
        checked.map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
        Ok(text)
    });
    match text {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        text => text.map(Some).map_err(MoveError::file("read", path)),
    }
}

/// The ID on the first line of `myid`, or 1: a standalone Apache server needs no `myid`.
fn read_myid(directory: &Path) -> Result<ServerId, MoveError> {
    let path = directory.join("myid");
    let Some(text) = myid_text(&path)? else {
        return Ok(ServerId(1));
    };
    let number = trim(text.lines().next().unwrap_or("")).parse().ok();
    number.map(ServerId).ok_or(MoveError::MyId(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn myid_is_read_as_a_server_reads_it() {
        let home = tempfile::tempdir().unwrap();
        let read = |bytes: &[u8]| {
            fs::write(home.path().join("myid"), bytes).unwrap();
            read_myid(home.path()).map_err(|error| error.to_string())
        };
        for bytes in [&b"\xef\xbb\xbf7\r\n"[..], b"\xff\xfe7\0", b"7\n# \xe9"] {
            assert_eq!(read(bytes), Ok(ServerId(7)));
        }
        let error = read(b"7\0").unwrap_err();
        assert!(error.contains("line 1: the text has a NUL"), "{error}");
    }
}
