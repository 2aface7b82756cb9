//! Imports beside Apache's data. It creates and removes only `vivarium-1`, and records there which
//! of Apache's files it has read.

use crate::directory::ApacheFiles;
use crate::new_directory::{create_directory, create_file, sync_directory, sync_with_parents};
use crate::{MoveError, owner};
use shell_core::apache_data::{RECORD, SEEN, has_changed, line, our_files, ours};
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use vivarium_log::Log;
use wal::Wal;
use wal_fs::{DataDirectories, FileDisk, WhenMissing};

/// Apache's files as the import has found them, one line each.
pub(crate) struct Source(String);

impl Source {
    /// Fails if a process has one of the files open.
    pub(crate) fn of(files: &ApacheFiles) -> Result<Source, MoveError> {
        if let Some((process, path)) = opened(files) {
            let sign = format!("process {process} has {} open", path.display());
            return Err(MoveError::StillRunning(sign));
        }
        let newest = files.paths().next_back();
        let mut lines = String::new();
        for path in files.paths() {
            lines += &line(path, Some(path) == newest).map_err(MoveError::file("read", path))?;
        }
        Ok(Source(lines))
    }

    pub(crate) fn check_unchanged(&self, files: &ApacheFiles) -> Result<(), MoveError> {
        let changed = files.paths().rfind(|path| has_changed(&self.0, path));
        changed.map_or(Ok(()), |path| {
            let sign = format!("{} has changed during the import", path.display());
            Err(MoveError::StillRunning(sign))
        })
    }
}

/// A process that has the newest log open, as far as the system shows. Apache takes no lock.
fn opened(files: &ApacheFiles) -> Option<(String, PathBuf)> {
    let log = files.logs.last()?.1.canonicalize().ok()?;
    let has_log = |process: &fs::DirEntry| {
        let descriptors = fs::read_dir(process.path().join("fd"));
        let mut descriptors = descriptors.into_iter().flatten().flatten();
        descriptors.any(|it| fs::read_link(it.path()).is_ok_and(|target| target == log))
    };
    let process = match fs::read_dir("/proc") {
        Ok(processes) => processes
            .flatten()
            .find(has_log)?
            .file_name()
            .display()
            .to_string(),
        Err(_) => listed_by_lsof(&log)?,
    };
    Some((process, log))
}

/// A process that has the file open. macOS has no `/proc`, but always has `lsof`.
fn listed_by_lsof(file: &Path) -> Option<String> {
    let listed = Command::new("lsof")
        .args(["-t", "--"])
        .arg(file)
        .output()
        .ok()?;
    let ids = String::from_utf8_lossy(&listed.stdout);
    ids.lines().next().map(str::to_owned)
}

/// Whether `vivarium-1` has other files than those of an interrupted import.
pub(crate) fn holds_our_data(directory: &Path) -> bool {
    let names = our_files(directory);
    !names.is_empty() && !names.iter().any(|name| is_marker(name))
}

fn is_marker(name: &str) -> bool {
    name.starts_with(Wal::IMPORT_MARKER)
}

/// Lets `found` fill `vivarium-1` in the data and the log directory, and removes both if that
/// fails. No server starts on what an interruption leaves: an empty `vivarium-1` beside Apache's
/// data, or one with the import's marker.
pub(crate) fn write(
    directories: [&Path; 2],
    source: &Source,
    log: Log,
    found: impl FnOnce(&mut FileDisk) -> Result<(), MoveError>,
) -> Result<(), MoveError> {
    let [data_dir, log_dir] = directories;
    let refuse_data = || match directories.into_iter().find(|it| holds_our_data(it)) {
        Some(directory) => Err(MoveError::HasData(ours(directory))),
        None => Ok(()),
    };
    refuse_data()?;
    let open = || {
        for directory in directories {
            create_directory(&ours(directory))?;
        }
        Ok(DataDirectories::open(
            data_dir,
            log_dir,
            WhenMissing::Create,
        )?)
    };
    let locked = open().inspect_err(|_: &MoveError| {
        // This removes only empty directories, and so none that a server has locked.
        directories
            .iter()
            .for_each(|it| _ = fs::remove_dir(ours(it)));
    })?;
    // Only now can no server start, and write what the clean-up would remove.
    refuse_data()?;
    let mut disk = FileDisk::new(locked);
    Wal::begin_import(&mut disk)
        .map_err(MoveError::from)
        .and_then(|()| write_record(data_dir, source))
        .and_then(|()| directories.into_iter().try_for_each(sync_with_parents))
        .and_then(|()| found(&mut disk))
        .and_then(|()| owner::hand_over(directories, None, log))
        .inspect_err(|_| directories.into_iter().rev().for_each(remove_ours))
}

fn write_record(data_dir: &Path, source: &Source) -> Result<(), MoveError> {
    let path = ours(data_dir).join(RECORD);
    // An interrupted import may have left it.
    let _ = fs::remove_file(&path);
    // It would describe the data before this import.
    let _ = fs::remove_file(ours(data_dir).join(SEEN));
    let written = create_file(&path).and_then(|mut file| {
        file.write_all(source.0.as_bytes())?;
        file.sync_all()
    });
    written.map_err(MoveError::file("write", &path))?;
    sync_directory(&ours(data_dir))
}

/// The marker goes last, in case this is interrupted too. Errors are ignored, so that the original
/// failure is reported.
fn remove_ours(directory: &Path) {
    let mut names = our_files(directory);
    names.sort_by_key(|name| is_marker(name));
    for name in names.iter().map(String::as_str).chain(["lock"]) {
        let _ = fs::remove_file(ours(directory).join(name));
    }
    let _ = fs::remove_dir(ours(directory));
}

#[cfg(test)]
mod tests;
