//! Implements the log's [`Disk`] trait with real files in the log and snapshot directories.

mod error;
mod own_files;
mod scrub;

pub use error::DiskError;
pub(crate) use error::advice;

use crate::allocation::{LARGE_SYNC_BYTES, SyncSizes};
use crate::claim::Claim;
use crate::data_directory::{DataDirectories, DirectoryError};
use crate::descriptor_advice;
use crate::locked_directory::Place;
use crate::retry::pause;
use own_files::OwnFiles;
use rustix::fs::fstatvfs;
use rustix::io::{Errno, pwritev, retry_on_intr};
use std::fs;
use std::io::{self, IoSlice};
use std::mem;
use std::num::NonZeroU64;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;
use std::{panic, thread};
use wal::{Directory, Disk, DiskOp, File, FreeSpace, VectoredBytes};

/// Runs [`DiskOp`]s on the files of one server. Clones share the open files: each disk thread has a
/// clone.
///
/// It changes only files that it has created, or that the latest [`Disk::list`] returned. An
/// operation fails with [`io::ErrorKind::ResourceBusy`] if it would change another file, or if the
/// path of a directory now leads to other data.
#[derive(Clone, Debug)]
pub struct FileDisk {
    shared: Arc<Shared>,
    /// The buffer for the next read.
    buffer: Vec<u8>,
    /// The end of a large write to the log, until its sync.
    large_write_end: Option<NonZeroU64>,
}

#[derive(Debug)]
struct Shared {
    directories: DataDirectories,
    /// By [`DataDirectories::index`].
    files: [Mutex<OwnFiles>; 2],
    /// Every operation shares this lock. Listing, and copying a deleted file back, take it
    /// exclusively.
    operations: RwLock<()>,
    stopping: AtomicBool,
    log_syncs: SyncSizes,
    claim: Mutex<Option<Claim>>,
}

impl FileDisk {
    /// The disk in these directories.
    pub fn new(directories: DataDirectories) -> FileDisk {
        let shared = Shared {
            directories,
            files: Default::default(),
            operations: RwLock::default(),
            stopping: AtomicBool::new(false),
            log_syncs: SyncSizes::default(),
            claim: Mutex::default(),
        };
        FileDisk {
            shared: Arc::new(shared),
            buffer: Vec::new(),
            large_write_end: None,
        }
    }

    /// The disk of a server. Among the clones of `directories`, it is the only such disk until its
    /// last clone is dropped, or the threads from [`crate::DiskThreads::start`] have finished.
    ///
    /// # Errors
    /// If there is still another after a second, or the directories were opened read-only.
    pub fn exclusive(directories: DataDirectories) -> Result<FileDisk, DirectoryError> {
        let path = directories.data().to_path_buf();
        if !directories.is_writable {
            let source =
                io::Error::other("a server needs `DataDirectories::open`, not `open_read_only`");
            return Err(DirectoryError::Unusable { path, source });
        }
        let disk = FileDisk::new(directories);
        disk.claim()?;
        Ok(disk)
    }

    /// Makes this the only disk that runs tasks, unless it is already.
    pub(crate) fn claim(&self) -> Result<(), DirectoryError> {
        let (directories, mut claim) = (&self.shared.directories, locked(&self.shared.claim));
        if claim.is_none() {
            let in_use = || DirectoryError::InUse(directories.data().to_path_buf());
            *claim = Some(Claim::take(&directories.is_claimed).ok_or_else(in_use)?);
        }
        Ok(())
    }

    pub(crate) fn release_claim(&self) {
        *locked(&self.shared.claim) = None;
    }

    /// Makes long operations on any clone fail soon, because nothing waits for them any more.
    pub fn stop(&self) {
        self.shared.stopping.store(true, Ordering::Relaxed);
    }

    /// Whether [`FileDisk::stop`] was called on any clone.
    pub fn is_stopping(&self) -> bool {
        self.shared.stopping.load(Ordering::Relaxed)
    }

    /// The path of a file.
    pub fn path(&self, file: &File) -> PathBuf {
        self.directory(file.directory).join(&file.name)
    }

    /// The path of a file, for messages.
    pub fn display(&self, file: &File) -> String {
        self.path(file).display().to_string()
    }

    pub(crate) fn directory(&self, directory: Directory) -> &Path {
        match directory {
            Directory::Log => self.shared.directories.log(),
            Directory::Data => self.shared.directories.data(),
        }
    }

    fn error_context(
        &self,
        action: &'static str,
        file: &File,
    ) -> impl FnOnce(io::Error) -> DiskError {
        move |source| DiskError {
            action,
            path: self.path(file),
            source,
        }
    }

    /// Opens a file. A burst of connections may use up the process's file descriptors for a few
    /// seconds, and that must not fail the log.
    fn open<T>(&self, mut try_once: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        for _ in 0..DESCRIPTOR_ATTEMPTS {
            match try_once() {
                Err(error) if descriptor_advice(&error).is_some() && !self.is_stopping() => {
                    pause(DESCRIPTOR_RETRY_INTERVAL);
                }
                opened => return opened,
            }
        }
        try_once()
    }

    /// Creates a file of zeros. One that would not fit is refused before it takes the remaining
    /// space.
    fn allocate(&self, file: &File, bytes: u64) -> io::Result<()> {
        let free = self.free_bytes(file.directory);
        if free.is_ok_and(|free| free < bytes) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let handle = self.open_empty(file)?;
        let method = self.shared.log_syncs.choose();
        let filled = method.apply(&handle, bytes, || self.is_stopping());
        if filled.is_err() {
            // A retry starts from an empty file.
            let _ = handle.set_len(0);
        }
        filled?;
        self.update(file, |own| own.length = Some(bytes));
        self.sync_directory(file.directory)
    }

    fn sync_directory(&self, directory: Directory) -> io::Result<()> {
        self.shared.directories.get(directory).handle.sync_all()
    }

    fn write(
        &mut self,
        file: &File,
        mut offset: u64,
        mut slices: &mut [IoSlice<'_>],
    ) -> io::Result<()> {
        let handle = self.open_or_create(file)?;
        if file.directory == Directory::Log {
            let length = slices.iter().map(|slice| slice.len()).sum();
            self.shared.log_syncs.on_write(length);
            let length = length as u64;
            self.large_write_end =
                NonZeroU64::new(offset + length).filter(|_| length >= LARGE_SYNC_BYTES);
        }
        while slices.len() > 1 {
            let written = retry_on_intr(|| pwritev(&handle, slices, offset))?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            offset += written as u64;
            IoSlice::advance_slices(&mut slices, written);
        }
        slices
            .first()
            .map_or(Ok(()), |last| handle.write_all_at(last, offset))
    }

    fn sync(&mut self, file: &File) -> io::Result<()> {
        let handle = self.open_own(file)?;
        if file.directory == Directory::Log {
            self.shared.log_syncs.on_sync();
        }
        handle.sync_data()?;
        // Large values would fill the page cache with a log that only a restart reads, and each
        // write would pay for cold pages.
        if let Some(end) = self.large_write_end.take() {
            evict(&handle, Some(end));
        }
        Ok(())
    }

    /// Returns the file, which is not synced yet.
    fn truncate(&self, file: &File, bytes: u64) -> io::Result<Arc<fs::File>> {
        let handle = self.open_own(file)?;
        let mut length = handle.metadata()?.len();
        while length > bytes {
            // In steps, because a sync of the log waits until a file system has freed the blocks.
            length = length.saturating_sub(TRUNCATE_STEP_BYTES).max(bytes);
            handle.set_len(length)?;
        }
        Ok(handle)
    }

    fn rename(&self, from: &File, to: &File) -> io::Result<()> {
        let length = (self.own_files(from.directory).get(&from.name)).and_then(|own| own.length);
        let is_spare = [from, to].iter().any(|it| it.name.starts_with("spare."));
        match (self.rename_own(from, to), length) {
            // A spare segment has no contents, so one that was deleted is easy to replace.
            (Err(error), Some(bytes)) if is_spare && error.kind() == io::ErrorKind::NotFound => {
                self.allocate(to, bytes)?;
                self.remove(from)
            }
            (renamed, _) => renamed,
        }
    }

    fn recycle(&self, from: &File, to: &File) -> io::Result<()> {
        match self.stat_own(from)? {
            Some(named) if named.st_nlink <= 1 => self.rename(from, to),
            // It is missing, or a backup has a hard link to it.
            _ => self.remove(from),
        }
    }

    fn rename_error(&self, from: &File, to: &File, source: io::Error) -> DiskError {
        match self.stat_own(to) {
            Ok(_) => self.error_context("rename", from)(source),
            Err(_) => self.error_context("rename a file to", to)(source),
        }
    }

    /// The free space in a directory, encoded as an answer; empty if there is no limit.
    fn free_space(&self, directory: Directory) -> Vec<u8> {
        let held = self.shared.directories.get(directory);
        let volume = held.handle.metadata().map(|metadata| metadata.dev());
        match (volume, self.free_bytes(directory)) {
            (Ok(volume), Ok(bytes)) if bytes < u64::MAX => {
                FreeSpace::new(directory, volume, bytes).to_bytes()
            }
            _ => Vec::new(),
        }
    }

    fn free_bytes(&self, directory: Directory) -> io::Result<u64> {
        let system = fstatvfs(&self.shared.directories.get(directory).handle)?;
        if system.f_blocks == 0 {
            // A file system without a limit reports no size.
            return Ok(u64::MAX);
        }
        Ok(system.f_bavail.saturating_mul(system.f_frsize))
    }

    fn read(&mut self, file: &File, offset: u64, bytes_max: u32) -> io::Result<Vec<u8>> {
        let handle = match self.open_any(file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            opened => opened?.0,
        };
        let rest = handle.metadata()?.len().saturating_sub(offset);
        let length = u64::from(bytes_max).min(rest);
        let mut bytes = mem::take(&mut self.buffer);
        bytes.resize(usize::try_from(length).expect("a u32 fits in usize"), 0);
        let filled = read_precisely(&*handle, &mut bytes, offset)?;
        bytes.truncate(filled);
        Ok(bytes)
    }

    /// Puts back the lock, and then the files, if another program has deleted it.
    fn before_using_names(&self) -> Result<(), DiskError> {
        match self.shared.directories.lock_again()? {
            Place::Intact => Ok(()),
            Place::Unlocked | Place::Moved | Place::Deleted => self.copy_back_lost_files(),
        }
    }

    /// Runs `operation`, and again if its file was deleted. Stopping would lose the data in memory,
    /// which may be the last copy.
    fn attempt<T>(
        &mut self,
        mut operation: impl FnMut(&mut Self) -> Result<T, DiskError>,
    ) -> Result<T, DiskError> {
        let shared = Arc::clone(&self.shared);
        let mut once = |disk: &mut Self| {
            let _running = shared.operations.read();
            operation(disk)
        };
        match once(self) {
            Err(error) if error.source.kind() == io::ErrorKind::NotFound => {
                self.copy_back_lost_files()?;
                once(self)
            }
            outcome => outcome,
        }
    }

    fn run_once(&mut self, op: &DiskOp) -> Result<Vec<u8>, DiskError> {
        match op {
            DiskOp::Allocate { file, bytes } => {
                self.allocate(file, *bytes)
                    .map_err(self.error_context("allocate", file))?;
                return Ok(self.free_space(file.directory));
            }
            DiskOp::Write {
                file,
                offset,
                bytes,
            } => {
                self.write(file, *offset, &mut [IoSlice::new(bytes)])
                    .map_err(self.error_context("write to", file))?;
            }
            DiskOp::Sync { file } => self.sync(file).map_err(self.error_context("sync", file))?,
            DiskOp::Truncate { file, bytes } => {
                self.truncate(file, *bytes)
                    .map_err(self.error_context("truncate", file))?
                    .sync_data()
                    .map_err(self.error_context("sync", file))?;
            }
            DiskOp::Recycle { from, to } => {
                self.recycle(from, to)
                    .map_err(|source| self.rename_error(from, to, source))?;
            }
            DiskOp::Rename { from, to } => {
                self.rename(from, to)
                    .map_err(|source| self.rename_error(from, to, source))?;
            }
            DiskOp::Remove { file } => self
                .remove(file)
                .map_err(self.error_context("remove", file))?,
            DiskOp::SyncDirectory { directory } => {
                self.sync_directory(*directory).map_err(DiskError::at(
                    "sync the directory",
                    self.directory(*directory),
                ))?;
                return Ok(self.free_space(*directory));
            }
            DiskOp::Read {
                file,
                offset,
                bytes_max,
            } => {
                return self
                    .read(file, *offset, *bytes_max)
                    .map_err(self.error_context("read", file));
            }
        }
        Ok(Vec::new())
    }
}

/// Fills `bytes` up to the end of the file, and returns their number.
///
/// Linux reads ahead, and caches a file in pieces of up to megabytes, each of which fails as a
/// whole. So after an error this reads again in single pages, and a bad sector costs only its own.
fn read_precisely(file: &impl CachedFile, bytes: &mut [u8], offset: u64) -> io::Result<usize> {
    let (mut filled, mut has_failed) = (0, false);
    while filled < bytes.len() {
        match file.read_at(&mut bytes[filled..], offset + filled as u64) {
            Ok(0) => break,
            Ok(more) => filled += more,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) if is_bad_sector(&error) && !has_failed => {
                has_failed = true;
                file.cache_single_pages();
            }
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

/// Lets tests stand in for the system's cache.
trait CachedFile: FileExt {
    fn cache_single_pages(&self);
}

impl CachedFile for fs::File {
    fn cache_single_pages(&self) {
        evict(self, None);
        #[cfg(target_os = "linux")]
        let _ = rustix::fs::fadvise(self, 0, None, rustix::fs::Advice::Random);
    }
}

/// File systems with checksums report a mismatch as `EIO` or `EBADMSG`.
fn is_bad_sector(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::IO | Errno::BADMSG))
}

/// Advises the system to drop a file from the page cache, up to `end` or as a whole.
fn evict(file: &fs::File, end: Option<NonZeroU64>) {
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(file, 0, end, rustix::fs::Advice::DontNeed);
    #[cfg(not(target_os = "linux"))]
    let _ = (file, end);
}

impl Disk for FileDisk {
    type Error = DiskError;

    fn is_unreadable(error: &DiskError) -> bool {
        is_bad_sector(&error.source)
    }

    fn list(&mut self) -> Result<Vec<(File, u64)>, DiskError> {
        let _exclusive = self.shared.operations.write();
        self.shared.directories.lock_again()?;
        self.shared.directories.check_paths()?;
        let mut files = Vec::new();
        for directory in [Directory::Log, Directory::Data] {
            let failed = DiskError::at("list the directory", self.directory(directory));
            files.extend(self.adopt_files(directory).map_err(failed)?);
        }
        files.sort_by(|(a, _), (b, _)| a.name.cmp(&b.name).then(a.cmp(b)));
        Ok(files)
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, DiskError> {
        match op {
            DiskOp::Read { .. } | DiskOp::Write { offset: 1.., .. } => {}
            // A sync leads to an acknowledgement, but no restart would find these files if the
            // path leads to others.
            DiskOp::Sync { .. } => self.shared.directories.check_locks()?,
            DiskOp::Allocate { .. }
            | DiskOp::Write { .. }
            | DiskOp::Truncate { .. }
            | DiskOp::Rename { .. }
            | DiskOp::Recycle { .. }
            | DiskOp::Remove { .. }
            | DiskOp::SyncDirectory { .. } => self.before_using_names()?,
        }
        self.attempt(|disk| disk.run_once(op))
    }

    fn write_vectored(
        &mut self,
        file: &File,
        offset: u64,
        bytes: &VectoredBytes,
    ) -> Result<(), DiskError> {
        if offset == 0 {
            self.before_using_names()?;
        }
        self.attempt(|disk| {
            let mut slices: Vec<_> = bytes.slices().map(IoSlice::new).collect();
            disk.write(file, offset, &mut slices)
                .map_err(disk.error_context("write to", file))
        })
    }

    fn take_back(&mut self, bytes: Vec<u8>) {
        self.buffer = bytes;
    }

    fn both<A, B: Send>(
        &mut self,
        one: impl FnOnce(&mut Self) -> A,
        other: impl FnOnce(&mut Self) -> B + Send,
    ) -> (A, B) {
        let mut disk = self.clone();
        // A failed spawn drops its closure, so `other` is kept outside it and can still run on this
        // thread.
        let other = Mutex::new(Some(other));
        let run_other = |disk: &mut Self| {
            let mut other = other.lock().unwrap_or_else(PoisonError::into_inner);
            let other = other.take().expect("it is run once");
            other(disk)
        };
        thread::scope(|scope| {
            let builder = thread::Builder::new().name("recovery".to_owned());
            let spawned = builder.spawn_scoped(scope, || run_other(&mut disk));
            let one = one(self);
            let other = match spawned {
                Ok(thread) => thread
                    .join()
                    .unwrap_or_else(|panic| panic::resume_unwind(panic)),
                // No thread could be started.
                Err(_) => run_other(self),
            };
            (one, other)
        })
    }
}

/// A panic cannot leave any of the collections inconsistent.
pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The attempts to open a file while there is no descriptor, and the time between them. Listeners
/// retry less often, so that the file gets the next free descriptor.
const DESCRIPTOR_ATTEMPTS: u32 = 3_000;
const DESCRIPTOR_RETRY_INTERVAL: Duration = Duration::from_millis(10);
/// How much of a file is freed at once.
const TRUNCATE_STEP_BYTES: u64 = 8 << 20;

#[cfg(test)]
mod tests;
