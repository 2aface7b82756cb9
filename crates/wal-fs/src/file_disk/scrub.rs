//! Makes the scrub see what a restart would find: the file that has the name now, and its bytes on
//! the device.

use super::own_files::OwnFiles;
use super::{DiskError, FileDisk, evict};
use crate::locked_directory::Place;
use std::io::{self, Seek};
use std::sync::Arc;
use std::{fs, mem};
use wal::{Directory, DiskOp, File};

/// Whether this is one of the small files, such as the identity or the manifest.
pub(super) fn is_metadata(name: &str) -> bool {
    !name.contains('.')
}

/// Closes all files but the metadata, unfinished snapshots, and the current and the next segment.
pub(super) fn close_inessential(files: &mut OwnFiles) {
    let mut segments = 0;
    for (name, own) in files
        .iter_mut()
        .rev()
        .filter(|(_, own)| own.handle.is_some())
    {
        let is_segment = name.starts_with("log.");
        segments += usize::from(is_segment);
        let is_unfinished = matches!(name.rsplit_once('.'), Some((_, "tmp")));
        if !(is_metadata(name) || is_unfinished || is_segment && segments <= 2) {
            own.close();
        }
    }
}

impl FileDisk {
    /// Prepares a read of the scrub. Returns false if another program had deleted its file, or has
    /// moved its directory. Fails if a name leads to other data.
    pub(crate) fn prepare_scrub(&self, read: &DiskOp) -> Result<bool, DiskError> {
        let DiskOp::Read { file, offset, .. } = read else {
            return Ok(true);
        };
        let mut was_lost = false;
        if *offset == 0 {
            self.copy_back_lost_files()?;
            was_lost =
                self.shared.directories.get(file.directory).place().ok() == Some(Place::Moved);
            // All of it: Linux keeps a large cached piece that a shorter range covers only in part.
            if let Ok(handle) = self.open_own(file) {
                evict(&handle, None);
            }
        }
        self.update(file, |own| was_lost |= mem::take(&mut own.was_lost));
        Ok(!was_lost)
    }

    /// An open file that has lost its name still accepts writes, but no restart would find them.
    /// This holds up the log, so it copies only the essential files. The scrub finds the others
    /// missing, and a new snapshot replaces them. Fails if a name leads to other data.
    pub(super) fn copy_back_lost_files(&self) -> Result<(), DiskError> {
        let directories = &self.shared.directories;
        directories.lock_again()?;
        // Another lane may be renaming a file, so only the second look counts.
        if !directories.is_writable || self.nameless_files().is_ok_and(|it| it.is_empty()) {
            return Ok(());
        }
        let _exclusive = self.shared.operations.write();
        self.nameless_files()?;
        for directory in [Directory::Log, Directory::Data] {
            close_inessential(&mut self.own_files(directory));
        }
        for (file, handle) in self.nameless_files()? {
            // After a failure, the scrub tries again with its next file.
            let _ = self.copy_back(&file, &handle);
            self.update(&file, |own| own.was_lost = true);
        }
        Ok(())
    }

    /// The open files that were deleted. Fails if one was replaced.
    fn nameless_files(&self) -> Result<Vec<(File, Arc<fs::File>)>, DiskError> {
        let count = self.shared.directories.index(Directory::Log) + 1;
        let mut open = Vec::new();
        for directory in [Directory::Log, Directory::Data].into_iter().take(count) {
            for (name, own) in self.own_files(directory).iter() {
                let file = || File {
                    directory,
                    name: name.clone(),
                };
                open.extend(own.handle.clone().map(|handle| (file(), handle)));
            }
        }
        let mut nameless = Vec::new();
        for (file, handle) in open {
            match self.stat_own(&file) {
                Ok(None) => nameless.push((file, handle)),
                Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {
                    return Err(self.error_context("use", &file)(error));
                }
                Ok(Some(_)) | Err(_) => {}
            }
        }
        Ok(nameless)
    }

    fn copy_back(&self, file: &File, mut handle: &fs::File) -> io::Result<()> {
        let (directory, name) = (file.directory, "copy-in-progress".to_owned());
        let temporary = File { directory, name };
        let copy = self.open_empty(&temporary)?;
        let copied = (handle.rewind())
            .and_then(|()| io::copy(&mut handle, &mut &*copy))
            .and_then(|length| copy.sync_all().map(|()| length))
            .and_then(|length| self.rename_own(&temporary, file).map(|()| length));
        let length = copied.inspect_err(|_| drop(self.remove(&temporary)))?;
        self.update(file, |own| {
            (own.handle, own.length) = (Some(copy), Some(length));
        });
        self.sync_directory(directory)
    }
}
