//! Makes the scrub see what a restart would find: the file that has the name now, and its bytes on the device.

use super::{Create, FileDisk};
use crate::data_directory::FILE_MODE;
use std::fs;
use std::io::{self, Seek};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::sync::{Arc, PoisonError};
use wal::{DiskOp, File};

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
        let mut lost = self
            .shared
            .lost
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        !lost.remove(file)
    }

    /// An open file that has lost its name still accepts writes, but no restart would find them.
    fn copy_back_lost_files(&self) {
        if self.nameless_files().is_empty() {
            return;
        }
        let _exclusive = self.shared.operations.write();
        for (file, handle) in self.nameless_files() {
            // The file is reported either way, and the scrub tries again with its next file.
            let _ = self.copy_back(&file, &handle);
            let mut lost = self
                .shared
                .lost
                .lock()
                .unwrap_or_else(PoisonError::into_inner);
            lost.insert(file);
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
