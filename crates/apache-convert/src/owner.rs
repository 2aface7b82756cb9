//! Gives the files that root has written to the owner of their directory, who runs the server.

use crate::MoveError;
use crate::directory::is_same_directory;
use nix::unistd::{Uid, User};
use rustix::fs::{Dir, Mode, OFlags, openat};
use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;
use vivarium_log::Log;
use wal_fs::DataDirectories;

/// Hands over `vivarium-1` in the data and the log directory, and one more file in the former.
/// Does nothing for any other user than root.
pub(crate) fn hand_over(
    [data_dir, log_dir]: [&Path; 2],
    more: Option<&str>,
    log: Log,
) -> Result<(), MoveError> {
    if !Uid::effective().is_root() {
        return Ok(());
    }
    let log_dir = (!is_same_directory(data_dir, log_dir)).then_some((log_dir, None));
    for (directory, more) in [(data_dir, more)].into_iter().chain(log_dir) {
        let failed = MoveError::file("change the owner of the new files in", directory);
        let owner = Uid::from_raw(hand_over_in(directory, more).map_err(failed)?);
        let name = User::from_uid(owner).ok().flatten().map(|user| user.name);
        log.info(format_args!(
            "the new files in {} belong to its owner, user {}; run the server as that user, or chown the directory",
            directory.display(),
            name.unwrap_or_else(|| owner.to_string())
        ));
    }
    Ok(())
}

/// Returns the owner. That user can replace any name below, so this follows no link, and changes
/// only files that have no other name.
fn hand_over_in(directory: &Path, more: Option<&str>) -> io::Result<u32> {
    let directory = File::open(directory)?;
    let owner = directory.metadata()?;
    if owner.uid() == 0 {
        return Ok(0);
    }
    let open = |parent: &File, name: &OsStr| {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        io::Result::Ok(File::from(openat(parent, name, flags, Mode::empty())?))
    };
    let give = |file: &File| {
        fchown(file, Some(owner.uid()), Some(owner.gid()))?;
        file.sync_all()
    };
    let give_file = |parent: &File, name: &OsStr| {
        let file = open(parent, name)?;
        let metadata = file.metadata()?;
        if metadata.is_file() && metadata.nlink() == 1 {
            give(&file)?;
        }
        io::Result::Ok(())
    };
    let ours = open(&directory, DataDirectories::SUBDIRECTORY.as_ref())?;
    for entry in Dir::read_from(&ours)? {
        give_file(&ours, OsStr::from_bytes(entry?.file_name().to_bytes()))?;
    }
    if let Some(name) = more {
        give_file(&directory, name.as_ref())?;
    }
    give(&ours)?;
    Ok(owner.uid())
}
