//! Makes the scrub see what a restart would find: the file that has the name now, and its bytes on the device.

use super::{Create, FileDisk, locked};
use crate::data_directory::{FILE_MODE, create_durably};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Seek};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::sync::Arc;
use wal::{Directory, DiskOp, File};

/// Whether this is one of the small files, such as the identity or the manifest.
pub(super) fn is_metadata(file: &File) -> bool {
    !file.name.contains('.')
}

/// Closes all files but the metadata, unfinished snapshots, and the current and the next segment.
pub(super) fn retain_essential(open: &mut BTreeMap<File, Arc<fs::File>>) {
    let is_segment = |file: &File| file.name.starts_with("log.");
    let current = open.keys().filter(|it| is_segment(it)).nth_back(1).cloned();
    open.retain(|file, _| match file.name.rsplit_once('.') {
        None | Some((_, "tmp")) => true,
        Some(_) => is_segment(file) && Some(file) >= current.as_ref(),
    });
}

impl FileDisk {
    /// Prepares a read of the scrub. Returns false if another program had deleted or replaced its file.
    pub(crate) fn prepare_scrub(&self, read: &DiskOp) -> bool {
        let DiskOp::Read { file, offset, .. } = read else {
            return true;
        };
        if *offset == 0 {
            self.copy_back_lost_files();
            self.evict(file);
        }
        !locked(&self.shared.lost).remove(file)
    }

    /// An open file that has lost its name still accepts writes, but no restart would find them. This holds up the log, so it
    /// copies only the essential files. The scrub finds the others missing, and a new snapshot replaces them.
    pub(super) fn copy_back_lost_files(&self) {
        let directories = [Directory::Log, Directory::Data].map(|it| self.directory(it));
        let is_whole = directories.iter().all(|it| it.is_dir()) && self.nameless_files().is_empty();
        if is_whole || !self.shared.directories.is_writable {
            return;
        }
        let _exclusive = self.shared.operations.write();
        // After a failure, the scrub tries again with its next file.
        for directory in directories {
            let _ = create_durably(directory);
        }
        retain_essential(&mut self.open_files());
        for (file, handle) in self.nameless_files() {
            let _ = self.copy_back(&file, &handle);
            locked(&self.shared.lost).insert(file);
        }
    }

    fn nameless_files(&self) -> Vec<(File, Arc<fs::File>)> {
        let identity = |it: fs::Metadata| (it.dev(), it.ino());
        let open = self.open_files().clone().into_iter();
        open.filter(|(file, handle)| match fs::metadata(self.path(file)) {
            Ok(named) => handle
                .metadata()
                .is_ok_and(|it| identity(it) != identity(named)),
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        })
        .collect()
    }

    fn copy_back(&self, file: &File, mut handle: &fs::File) -> io::Result<()> {
        let directory = self.directory(file.directory);
        let temporary = directory.join("copy-in-progress");
        let mut options = fs::File::options();
        options
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .mode(FILE_MODE);
        let mut copy = self.open(|| options.open(&temporary))?;
        handle.rewind()?;
        let copied = io::copy(&mut handle, &mut copy).and_then(|_| copy.sync_all());
        copied.inspect_err(|_| drop(fs::remove_file(&temporary)))?;
        fs::rename(&temporary, self.path(file))?;
        self.cache_handle(file, copy);
        self.sync_directory(directory)
    }

    /// Drops the whole file from the page cache. Linux keeps a large cached piece that a shorter range covers only in part.
    fn evict(&self, file: &File) {
        let handle = self.handle(file, Create::No);
        // If the system ignores the advice, the scrub verifies the cached copy.
        #[cfg(target_os = "linux")]
        if let Ok(Some(handle)) = &handle {
            let _ = rustix::fs::fadvise(&**handle, 0, None, rustix::fs::Advice::DontNeed);
        }
        drop(handle);
    }
}
