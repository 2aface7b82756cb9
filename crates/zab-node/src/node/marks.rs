//! Small files beside the log, whose names say something about the directory.

use alloc::string::String;
use alloc::vec::Vec;
use wal::{Directory, Disk, DiskOp, File, RecoveryError};

const DIRECTORY: Directory = Directory::Log;
const SYNC_DIRECTORY: DiskOp = DiskOp::SyncDirectory {
    directory: DIRECTORY,
};

pub(super) fn file(name: String) -> File {
    let directory = DIRECTORY;
    File { directory, name }
}

/// `text` is for a person who finds the file.
pub(super) fn creation(file: &File, text: &str) -> [DiskOp; 3] {
    let write = DiskOp::Write {
        file: file.clone(),
        offset: 0,
        bytes: text.into(),
    };
    [write, DiskOp::Sync { file: file.clone() }, SYNC_DIRECTORY]
}

pub(super) fn removal(file: &File) -> [DiskOp; 2] {
    [DiskOp::Remove { file: file.clone() }, SYNC_DIRECTORY]
}

pub(super) fn run<D: Disk>(
    disk: &mut D,
    file: &File,
    ops: impl IntoIterator<Item = DiskOp>,
) -> Result<(), RecoveryError<D::Error>> {
    for op in ops {
        disk.run(&op).map_err(|error| RecoveryError::Disk {
            doing: "write",
            file: Some(file.clone()),
            error,
        })?;
    }
    Ok(())
}

pub(super) fn list<D: Disk>(disk: &mut D) -> Result<Vec<File>, RecoveryError<D::Error>> {
    let files = disk.list().map_err(|error| RecoveryError::Disk {
        doing: "list",
        file: None,
        error,
    })?;
    Ok(files.into_iter().map(|(file, _)| file).collect())
}
