//! One open and locked directory, and what has become of its path.

use crate::data_directory::create_durably;
use crate::retry::{pause, retry_interrupted};
use rustix::fs::{AtFlags, Dir, Mode, OFlags, Stat, fstat, openat, stat, statat};
use rustix::io::{Errno, retry_on_intr};
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::ops::Deref;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The name of the lock file.
pub(crate) const LOCK: &str = "lock";
/// The mode of new files. Znodes hold secrets, and reading the files bypasses their ACLs.
const FILE_MODE: Mode = Mode::RUSR.union(Mode::WUSR).union(Mode::RGRP);
/// The time between two attempts to take a lock.
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Files are opened, renamed and removed relative to `handle`. If they went by path:
///
/// 1. A server starts on an empty mount point.
/// 2. The volume is mounted.
/// 3. The server writes its empty log over the volume's.
#[derive(Debug)]
pub(crate) struct LockedDirectory {
    pub(crate) handle: Arc<LockHandle>,
    path: PathBuf,
    lock_path: PathBuf,
    /// `None` for a read-only copy that has no lock file.
    lock: Option<(LockHandle, Stat)>,
}

/// A file that is unlocked when it is dropped. Closing it is not enough:
///
/// 1. Another thread starts a program, which shares all open files until its `exec`.
/// 2. This thread closes the file, but the child still holds the lock.
/// 3. This thread opens the directory again, and finds it in use.
#[derive(Debug)]
pub(crate) struct LockHandle(File);

impl Drop for LockHandle {
    fn drop(&mut self) {
        // If this fails, closing the file still releases the lock.
        let _ = self.0.unlock();
    }
}

impl Deref for LockHandle {
    type Target = File;

    fn deref(&self) -> &File {
        &self.0
    }
}

impl AsFd for LockHandle {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// Where a locked directory is now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Place {
    /// At its path.
    Intact,
    /// At its path, without its lock file.
    Unlocked,
    /// It was moved or unmounted, and nothing is at its path. It still has all the data, so it
    /// stays in use.
    Moved,
    /// Its files are gone, and there are none at its path.
    Deleted,
}

impl LockedDirectory {
    /// Fails with [`ErrorKind::ResourceBusy`] if the directory is still in use after `timeout`.
    pub(crate) fn exclusive(
        path: &Path,
        mut timeout: impl FnMut() -> Duration,
    ) -> io::Result<LockedDirectory> {
        let mut time_left = None;
        loop {
            match Self::lock(path, OFlags::WRONLY | OFlags::CREATE, File::try_lock) {
                Err(error) if error.kind() == ErrorKind::ResourceBusy => {
                    let time_left = time_left.get_or_insert_with(&mut timeout);
                    if time_left.is_zero() {
                        return Err(error);
                    }
                    pause(LOCK_RETRY_INTERVAL);
                    *time_left = time_left.saturating_sub(LOCK_RETRY_INTERVAL);
                }
                locked => return locked,
            }
        }
    }

    /// Excludes writers, and creates nothing.
    pub(crate) fn shared(path: &Path) -> io::Result<LockedDirectory> {
        Self::lock(path, OFlags::RDONLY, File::try_lock_shared)
    }

    fn lock(path: &Path, flags: OFlags, try_lock: TryLock) -> io::Result<LockedDirectory> {
        let handle = Arc::new(LockHandle(File::open(path)?));
        // This lock still holds if the lock file is deleted. Some file systems cannot lock a
        // directory, and releases up to 0.1.4 lock only the file, so both are needed.
        if let Err(TryLockError::WouldBlock) = try_lock(&handle) {
            return Err(ErrorKind::ResourceBusy.into());
        }
        let lock = match lock_file(&handle, flags, try_lock) {
            Err(error) if error.kind() == ErrorKind::NotFound && flags == OFlags::RDONLY => None,
            locked => Some(locked?),
        };
        Ok(LockedDirectory {
            handle,
            path: path.to_path_buf(),
            lock_path: path.join(LOCK),
            lock,
        })
    }

    /// Whether the path leads to the lock file. It takes one system call, so every sync can ask.
    pub(crate) fn is_lock_in_place(&self) -> bool {
        stat(&self.lock_path).is_ok_and(|named| self.is_lock(&named))
    }

    fn is_lock(&self, named: &Stat) -> bool {
        (self.lock.as_ref()).is_some_and(|(_, held)| is_same(held, named))
    }

    /// Fails only with [`other_data`]: if another directory or another lock file has the name.
    pub(crate) fn place(&self) -> io::Result<Place> {
        let lock = self.stat(LOCK);
        if matches!(&lock, Ok(Some(named)) if !self.is_lock(named)) {
            return Err(other_data());
        }
        let is_gone = || match self.names() {
            Ok(names) => names.is_empty(),
            Err(error) => {
                [ErrorKind::NotFound, ErrorKind::StaleNetworkFileHandle].contains(&error.kind())
            }
        };
        let is_ours = |named| match fstat(&self.handle) {
            Ok(held) => is_same(&held, named),
            // NFS has no metadata for a directory that another machine has deleted.
            Err(errno) => errno != Errno::STALE,
        };
        match &retry_on_intr(|| stat(&self.path)) {
            Err(Errno::NOENT) if is_gone() => Ok(Place::Deleted),
            Err(Errno::NOENT) => Ok(Place::Moved),
            Ok(named) if !is_ours(named) => {
                let is_empty = fs::read_dir(&self.path).is_ok_and(|mut it| it.next().is_none());
                (is_empty && is_gone())
                    .then_some(Place::Deleted)
                    .ok_or_else(other_data)
            }
            _ if matches!(lock, Ok(None)) => Ok(Place::Unlocked),
            _ => Ok(Place::Intact),
        }
    }

    /// Creates the lock file again.
    pub(crate) fn with_new_lock(&self) -> io::Result<LockedDirectory> {
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL;
        Ok(LockedDirectory {
            handle: Arc::clone(&self.handle),
            path: self.path.clone(),
            lock_path: self.lock_path.clone(),
            lock: Some(lock_file(&self.handle, flags, File::try_lock)?),
        })
    }

    /// Creates the directory again.
    pub(crate) fn recreated(&self) -> io::Result<LockedDirectory> {
        create_durably(&self.path)?;
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL;
        Self::lock(&self.path, flags, File::try_lock)
    }

    pub(crate) fn open(&self, name: &str, flags: OFlags) -> io::Result<File> {
        open_in(&self.handle, name, flags)
    }

    /// `None` for a missing file.
    pub(crate) fn stat(&self, name: &str) -> io::Result<Option<Stat>> {
        self.stat_with(name, AtFlags::empty())
    }

    pub(crate) fn stat_with(&self, name: &str, flags: AtFlags) -> io::Result<Option<Stat>> {
        match retry_on_intr(|| statat(&self.handle, name, flags)) {
            Err(Errno::NOENT) => Ok(None),
            named => Ok(Some(named?)),
        }
    }

    /// The names of all entries, except those that are not UTF-8.
    pub(crate) fn names(&self) -> io::Result<Vec<String>> {
        retry_interrupted(|| {
            let mut names = Vec::new();
            for entry in Dir::read_from(&self.handle)? {
                names.extend(entry?.file_name().to_str().map(str::to_owned));
            }
            names.retain(|name| name != "." && name != "..");
            Ok(names)
        })
    }

    /// Without `replaces`, the caller has found no file named `to`. If one has arrived since, this
    /// fails, where the file system can tell.
    pub(crate) fn rename(&self, from: &str, to: &str, replaces: bool) -> io::Result<()> {
        let at = &self.handle;
        #[cfg(any(target_os = "linux", target_os = "macos"))]
        if !replaces {
            let flags = rustix::fs::RenameFlags::NOREPLACE;
            match retry_on_intr(|| rustix::fs::renameat_with(at, from, at, to, flags)) {
                Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP | Errno::PERM) => {}
                Err(Errno::EXIST) => return Err(other_data()),
                renamed => return Ok(renamed?),
            }
        }
        Ok(retry_on_intr(|| rustix::fs::renameat(at, from, at, to))?)
    }
}

type TryLock = fn(&File) -> Result<(), TryLockError>;

fn lock_file(directory: &File, flags: OFlags, try_lock: TryLock) -> io::Result<(LockHandle, Stat)> {
    let file = LockHandle(open_in(directory, LOCK, flags)?);
    match try_lock(&file) {
        Ok(()) => Ok(fstat(&file).map(|held| (file, held))?),
        Err(TryLockError::WouldBlock) => Err(ErrorKind::ResourceBusy.into()),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

fn open_in(directory: &File, name: &str, flags: OFlags) -> io::Result<File> {
    match retry_on_intr(|| openat(directory, name, flags | OFlags::CLOEXEC, FILE_MODE)) {
        Err(Errno::EXIST) => Err(other_data()),
        opened => Ok(opened?.into()),
    }
}

fn is_same(a: &Stat, b: &Stat) -> bool {
    (a.st_dev, a.st_ino) == (b.st_dev, b.st_ino)
}

/// The error for a name that leads to something that this process did not create or recover.
pub(crate) fn other_data() -> io::Error {
    let reason = "the path now leads to other data, which was left unchanged";
    io::Error::new(ErrorKind::ResourceBusy, reason)
}
