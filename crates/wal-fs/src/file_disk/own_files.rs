//! Opens, renames and removes files by name, but only those that this disk has created or listed.
//! Otherwise:
//!
//! 1. A server starts while its files are still being copied, and finds no `log.7`.
//! 2. The copy brings `log.7`.
//! 3. The server's log reaches that name, and overwrites the file.

use super::{FileDisk, locked, scrub};
use crate::locked_directory::{LOCK, other_data};
use rustix::fs::{AtFlags, FileType, OFlags, Stat, unlinkat};
use rustix::io::{Errno, retry_on_intr};
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::sync::{Arc, MutexGuard};
use std::{fs, io};
use wal::{Directory, File};

/// The size of the open file cache; more than a server ever uses at once.
const OPEN_FILES_MAX: usize = 64;

/// The files of one directory, by name.
pub(super) type OwnFiles = BTreeMap<String, OwnFile>;

#[derive(Debug, Default)]
pub(super) struct OwnFile {
    inode: u64,
    /// The length when the file was last listed or closed.
    closed_length: Option<u64>,
    /// The length, if the file was listed or allocated.
    pub(super) length: Option<u64>,
    pub(super) handle: Option<Arc<fs::File>>,
    /// Whether the file was copied back, until the scrub has reported it.
    pub(super) was_lost: bool,
}

impl OwnFile {
    pub(super) fn close(&mut self) {
        if let Some(handle) = self.handle.take() {
            self.closed_length = handle.metadata().map(|it| it.len()).ok();
        }
    }

    /// Only an open file is sure to keep its inode number: sshfs forgets it, and overlayfs may
    /// change it at the first write. So a replacement of equal length passes for a closed file.
    fn matches(&self, inode: u64, length: u64) -> bool {
        self.inode == inode || self.handle.is_none() && self.closed_length == Some(length)
    }
}

impl FileDisk {
    pub(super) fn own_files(&self, directory: Directory) -> MutexGuard<'_, OwnFiles> {
        locked(&self.shared.files[self.shared.directories.index(directory)])
    }

    pub(super) fn update(&self, file: &File, change: impl FnOnce(&mut OwnFile)) {
        self.own_files(file.directory)
            .get_mut(&file.name)
            .map(change);
    }

    /// `None` for a missing file. Fails if the name leads to another program's file.
    pub(super) fn stat_own(&self, file: &File) -> io::Result<Option<Stat>> {
        let directory = self.shared.directories.get(file.directory);
        let named = directory.stat(&file.name)?;
        let is_own = |named: &Stat| {
            let files = self.own_files(file.directory);
            (files.get(&file.name))
                .is_some_and(|own| own.matches(named.st_ino, named.st_size.unsigned_abs()))
        };
        match named {
            Some(named) if !is_own(&named) => Err(other_data()),
            named => Ok(named),
        }
    }

    /// The file that has the name, and whether it is this disk's own. Only those are kept open.
    pub(super) fn open_any(&self, file: &File) -> io::Result<(Arc<fs::File>, bool)> {
        let cached =
            (self.own_files(file.directory).get(&file.name)).and_then(|own| own.handle.clone());
        if let Some(handle) = cached {
            return Ok((handle, true));
        }
        let (handle, found) = self.open_by_name(file, OFlags::empty())?;
        let mut files = self.own_files(file.directory);
        limit_open_files(&mut files);
        let is_own = (files.get_mut(&file.name))
            .filter(|own| own.matches(found.ino(), found.len()))
            .map(|own| (own.inode, own.handle) = (found.ino(), Some(Arc::clone(&handle))))
            .is_some();
        Ok((handle, is_own))
    }

    pub(super) fn open_own(&self, file: &File) -> io::Result<Arc<fs::File>> {
        let (handle, is_own) = self.open_any(file)?;
        is_own.then_some(handle).ok_or_else(other_data)
    }

    pub(super) fn open_or_create(&self, file: &File) -> io::Result<Arc<fs::File>> {
        match self.open_own(file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            opened => return opened,
        }
        let (handle, created) = self.open_by_name(file, OFlags::CREATE | OFlags::EXCL)?;
        let mut files = self.own_files(file.directory);
        limit_open_files(&mut files);
        let own = files.entry(file.name.clone()).or_default();
        (own.inode, own.handle) = (created.ino(), Some(Arc::clone(&handle)));
        Ok(handle)
    }

    /// Creates the file, or empties it.
    pub(super) fn open_empty(&self, file: &File) -> io::Result<Arc<fs::File>> {
        // An open file may have lost its name.
        self.stat_own(file)?;
        self.update(file, OwnFile::close);
        let handle = self.open_or_create(file)?;
        if handle.metadata()?.len() > 0 {
            handle.set_len(0)?;
        }
        Ok(handle)
    }

    fn open_by_name(
        &self,
        file: &File,
        flags: OFlags,
    ) -> io::Result<(Arc<fs::File>, fs::Metadata)> {
        let directories = &self.shared.directories;
        let access = match directories.is_writable {
            true => OFlags::RDWR,
            false => OFlags::RDONLY,
        };
        let handle = self.open(|| {
            directories
                .get(file.directory)
                .open(&file.name, flags | access)
        })?;
        let metadata = handle.metadata()?;
        Ok((Arc::new(handle), metadata))
    }

    pub(super) fn rename_own(&self, from: &File, to: &File) -> io::Result<()> {
        self.stat_own(from)?.ok_or(Errno::NOENT)?;
        let replaces = self.stat_own(to)?.is_some();
        let directory = self.shared.directories.get(to.directory);
        directory.rename(&from.name, &to.name, replaces)?;
        let mut files = self.own_files(to.directory);
        if let Some(mut own) = files.remove(&from.name) {
            // The operator may delete files that were set aside, and expects their space back.
            if !scrub::is_metadata(&to.name) {
                own.close();
            }
            own.was_lost = false;
            files.insert(to.name.clone(), own);
        }
        Ok(())
    }

    pub(super) fn remove(&self, file: &File) -> io::Result<()> {
        if self.stat_own(file)?.is_some() {
            self.update(file, OwnFile::close);
            let directory = self.shared.directories.get(file.directory);
            match retry_on_intr(|| unlinkat(&directory.handle, &file.name, AtFlags::empty())) {
                Ok(()) | Err(Errno::NOENT) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
        self.own_files(file.directory).remove(&file.name);
        Ok(())
    }

    /// Lists a directory for recovery. Its files are this disk's own from now on, and no others.
    pub(super) fn adopt_files(&self, directory: Directory) -> io::Result<Vec<(File, u64)>> {
        let held = self.shared.directories.get(directory);
        let (mut listed, mut files) = (Vec::new(), OwnFiles::new());
        for name in self.open(|| held.names())? {
            let named = held.stat_with(&name, AtFlags::SYMLINK_NOFOLLOW)?;
            let is_data = |it: &Stat| FileType::from_raw_mode(it.st_mode).is_file() && name != LOCK;
            let Some(named) = named.filter(is_data) else {
                continue;
            };
            let (inode, length) = (named.st_ino, named.st_size.unsigned_abs());
            let known = self.own_files(directory).remove(&name);
            let mut own = known.filter(|own| own.inode == inode).unwrap_or_default();
            (own.inode, own.length, own.closed_length) = (inode, Some(length), Some(length));
            files.insert(name.clone(), own);
            listed.push((File { directory, name }, length));
        }
        *self.own_files(directory) = files;
        Ok(listed)
    }

    /// Adopts what a listing would skip, such as a link to a device.
    #[cfg(test)]
    #[cfg(target_os = "linux")]
    pub(crate) fn adopt(&self, file: &File) {
        let mut files = self.own_files(file.directory);
        files.entry(file.name.clone()).or_default().inode =
            fs::metadata(self.path(file)).unwrap().ino();
    }
}

fn limit_open_files(files: &mut OwnFiles) {
    if files.values().filter(|own| own.handle.is_some()).count() >= OPEN_FILES_MAX {
        scrub::close_inessential(files);
    }
}
