//! The directories of one server: created if missing, and locked against a second process.

use crate::file_disk::{DiskError, advice, locked};
use crate::locked_directory::{LOCK, LockedDirectory, Place};
use crate::retry::retry_interrupted;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{self, Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use wal::Directory;

const DIRECTORY_MODE: u32 = 0o750;

/// The data directories of a server, locked against other servers.
///
/// The files are in the subdirectory [`DataDirectories::SUBDIRECTORY`] of each configured
/// directory. Apache's files are in `version-2`.
///
/// Clones share the lock, which lasts until the last is dropped. They admit one server at a time.
#[derive(Clone, Debug)]
#[must_use = "dropping it unlocks the directories"]
pub struct DataDirectories {
    log: PathBuf,
    data: PathBuf,
    configured: Arc<[PathBuf; 2]>,
    pub(crate) is_writable: bool,
    /// See [`crate::FileDisk::exclusive`].
    pub(crate) is_claimed: Arc<AtomicBool>,
    /// Of `data`, and then of `log` if that is another directory.
    locks: Arc<Mutex<Vec<Arc<LockedDirectory>>>>,
}

/// Why a server's directories cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// It does not exist and may not be created.
    #[error(
        "the directory {0} does not exist and is not created automatically; check that its disk is mounted, \
         or create it"
    )]
    Missing(PathBuf),
    /// The directory cannot be created, or its lock cannot be opened.
    #[error(
        "cannot use the directory {path}: {source}; {}",
        directory_advice(path, source)
    )]
    Unusable {
        /// The directory.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// Another server uses it.
    #[error(
        "the data directory {0} is in use by another server; stop that server first, or give this \
         server its own dataDir; if none runs, check that dataLogDir is not a second mount of dataDir"
    )]
    InUse(PathBuf),
    /// It holds Apache ZooKeeper's data, and none of Vivarium's.
    #[error(
        "{0} contains Apache ZooKeeper data, and none of Vivarium's; check the mounts and paths, or convert it with \
         vivarium import"
    )]
    HoldsApacheData(PathBuf),
}

fn directory_advice(path: &Path, error: &io::Error) -> String {
    use io::ErrorKind::{AlreadyExists, NotADirectory, NotFound};
    if matches!(error.kind(), NotFound | NotADirectory | AlreadyExists) {
        return "check that the path names a directory, and that its disk is mounted".to_owned();
    }
    advice(path, error)
}

/// Whether missing directories are created (`datadir.autocreate`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenMissing {
    /// Create them.
    Create,
    /// Refuse to start.
    Refuse,
}

impl DataDirectories {
    /// The subdirectory of each configured directory that holds the files.
    pub const SUBDIRECTORY: &'static str = "vivarium-1";

    /// Creates and locks the directories for logs (`dataLogDir`) and snapshots (`dataDir`), which
    /// may be the same.
    ///
    /// # Errors
    /// When a directory cannot be used, or another server uses it.
    pub fn open(
        data_dir: &Path,
        data_log_dir: &Path,
        when_missing: WhenMissing,
    ) -> Result<DataDirectories, DirectoryError> {
        let at_once = |_: &Path| Duration::ZERO;
        DataDirectories::open_patiently(data_dir, data_log_dir, when_missing, at_once)
    }

    /// As [`DataDirectories::open`], for a server whose predecessor may still be exiting. `timeout`
    /// returns how long to wait for a directory that another server uses.
    ///
    /// # Errors
    /// When a directory cannot be used, or another server still uses it after the timeout.
    pub fn open_patiently(
        data_dir: &Path,
        data_log_dir: &Path,
        when_missing: WhenMissing,
        mut timeout: impl FnMut(&Path) -> Duration,
    ) -> Result<DataDirectories, DirectoryError> {
        let data = prepare(data_dir, when_missing)?;
        let log = prepare(data_log_dir, when_missing)?;
        let lock = |path: &Path| LockedDirectory::exclusive(path, || timeout(path));
        DataDirectories::lock([data_dir, data_log_dir], data, log, true, lock)
    }

    /// Opens the directories of a stopped server, or a copy of them, and changes nothing in them.
    /// Either may be given as its [`DataDirectories::SUBDIRECTORY`]. No server can start on them
    /// while they are open.
    ///
    /// # Errors
    /// When a directory cannot be read, or a server uses it.
    pub fn open_read_only(
        data_dir: &Path,
        data_log_dir: &Path,
    ) -> Result<DataDirectories, DirectoryError> {
        let (data, log) = (locate(data_dir)?, locate(data_log_dir)?);
        DataDirectories::lock(
            [data_dir, data_log_dir],
            data,
            log,
            false,
            LockedDirectory::shared,
        )
    }

    fn lock(
        configured: [&Path; 2],
        data: PathBuf,
        log: PathBuf,
        is_writable: bool,
        mut lock: impl FnMut(&Path) -> io::Result<LockedDirectory>,
    ) -> Result<DataDirectories, DirectoryError> {
        let mut locks = Vec::new();
        for path in [&data].into_iter().chain((log != data).then_some(&log)) {
            let path = path.clone();
            match lock(&path) {
                Ok(directory) => locks.push(Arc::new(directory)),
                Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {
                    return Err(DirectoryError::InUse(path));
                }
                Err(source) => return Err(DirectoryError::Unusable { path, source }),
            }
        }
        let absolute = |path: &Path| path::absolute(path).unwrap_or_else(|_| path.to_path_buf());
        Ok(DataDirectories {
            log,
            data,
            configured: Arc::new(configured.map(absolute)),
            is_writable,
            is_claimed: Arc::default(),
            locks: Arc::new(Mutex::new(locks)),
        })
    }

    /// Checks that the paths still lead to the directories that were locked. Call it before you
    /// write to a file in or beside them by its path.
    ///
    /// # Errors
    /// When a directory was moved or unmounted, or its path leads to other data.
    pub fn check_paths(&self) -> Result<(), DiskError> {
        self.visit(|held| match held.place()? {
            Place::Moved => Err(io::Error::new(
                io::ErrorKind::ResourceBusy,
                "it was moved or unmounted while it was in use",
            )),
            place @ (Place::Intact | Place::Unlocked | Place::Deleted) => Ok(place),
        })
        .map(drop)
    }

    /// Fails if a path leads to other data. It takes one system call for each intact directory.
    pub(crate) fn check_locks(&self) -> Result<(), DiskError> {
        self.visit(|held| match held.is_lock_in_place() {
            true => Ok(Place::Intact),
            false => held.place(),
        })
        .map(drop)
    }

    /// Puts back the directories and locks that another program has deleted, and returns the worst
    /// that it found. Fails if a path leads to other data.
    pub(crate) fn lock_again(&self) -> Result<Place, DiskError> {
        self.visit(|held| {
            let place = held.place()?;
            let again = match place {
                Place::Intact | Place::Moved => return Ok(place),
                Place::Unlocked => held.with_new_lock(),
                Place::Deleted => held.recreated(),
            };
            match again {
                Ok(again) => *held = Arc::new(again),
                Err(error) if error.kind() == io::ErrorKind::ResourceBusy => return Err(error),
                // The next call tries again.
                Err(_) => {}
            }
            Ok(place)
        })
    }

    fn visit(
        &self,
        visit: impl Fn(&mut Arc<LockedDirectory>) -> io::Result<Place>,
    ) -> Result<Place, DiskError> {
        let mut worst = Place::Intact;
        if self.is_writable {
            for (held, path) in locked(&self.locks).iter_mut().zip([&self.data, &self.log]) {
                worst = worst.max(visit(held).map_err(DiskError::at("use", path))?);
            }
        }
        Ok(worst)
    }

    /// 0 or 1. It is the same for both if they are one directory.
    pub(crate) fn index(&self, directory: Directory) -> usize {
        usize::from(directory == Directory::Log && self.log.as_os_str() != self.data.as_os_str())
    }

    pub(crate) fn get(&self, directory: Directory) -> Arc<LockedDirectory> {
        Arc::clone(&locked(&self.locks)[self.index(directory)])
    }

    /// The `dataDir` and `dataLogDir` that were given, as absolute paths.
    pub fn configured(&self) -> [&Path; 2] {
        self.configured.each_ref().map(PathBuf::as_path)
    }

    /// The directory of the log and its metadata.
    pub fn log(&self) -> &Path {
        &self.log
    }

    /// The snapshot directory.
    pub fn data(&self) -> &Path {
        &self.data
    }
}

/// The subdirectory of `configured`, in canonical form: two names of one directory become equal.
fn prepare(configured: &Path, when_missing: WhenMissing) -> Result<PathBuf, DirectoryError> {
    let subdirectory = configured.join(DataDirectories::SUBDIRECTORY);
    let unusable = |source| DirectoryError::Unusable {
        path: configured.to_path_buf(),
        source,
    };
    if !subdirectory.try_exists().map_err(unusable)? {
        refuse_apache_data(&configured.join("version-2"))?;
        // The mount point of an unmounted disk is an empty directory.
        if when_missing == WhenMissing::Refuse {
            return Err(DirectoryError::Missing(subdirectory));
        }
    }
    // The lock file appears only after this step has succeeded. If an existing directory counted
    // as durable instead:
    // 1. A first start creates the directory, and fails before it syncs the parent.
    // 2. The next start finds the directory, and acknowledges writes in it.
    // 3. The power fails, and takes the directory's name with all its files.
    if !subdirectory.join(LOCK).exists() {
        create_durably(&subdirectory).map_err(unusable)?;
    }
    deny_others(&subdirectory);
    let files = fs::read_dir(&subdirectory).into_iter().flatten().flatten();
    files.for_each(|file| deny_others(&file.path()));
    subdirectory.canonicalize().map_err(unusable)
}

/// Creates a directory and its parents, unless they exist, and makes their names durable.
pub(crate) fn create_durably(directory: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    builder.recursive(true).mode(DIRECTORY_MODE);
    retry_interrupted(|| builder.create(directory))?;
    sync_parents(directory)
}

/// Makes the path of a directory durable, as far as it is on the directory's file system. Any part
/// of it may be new, even if this process did not create it.
///
/// # Errors
/// When the directory does not exist, or a sync fails.
pub fn sync_parents(directory: &Path) -> io::Result<()> {
    let directory = directory.canonicalize()?;
    let device = fs::metadata(&directory)?.dev();
    for parent in directory.ancestors().skip(1) {
        if fs::metadata(parent)?.dev() != device {
            break;
        }
        match File::open(parent).and_then(|parent| parent.sync_all()) {
            // An administrator's directory, or a read-only mount above this one.
            Err(error) if CANNOT_SYNC.contains(&error.kind()) => {}
            synced => synced?,
        }
    }
    Ok(())
}

const CANNOT_SYNC: [io::ErrorKind; 3] = [
    io::ErrorKind::PermissionDenied,
    io::ErrorKind::ReadOnlyFilesystem,
    io::ErrorKind::InvalidInput,
];

/// The directory with a server's files: the subdirectory of `given`, or `given` itself.
fn locate(given: &Path) -> Result<PathBuf, DirectoryError> {
    let subdirectory = given.join(DataDirectories::SUBDIRECTORY);
    if given.join("identity").exists() || given.join("log-identity").exists() {
        return Ok(given.to_path_buf());
    }
    match fs::metadata(&subdirectory) {
        Ok(_) => Ok(subdirectory),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            refuse_apache_data(&given.join("version-2"))?;
            Err(DirectoryError::Missing(subdirectory))
        }
        Err(source) => Err(DirectoryError::Unusable {
            path: subdirectory,
            source,
        }),
    }
}

/// Removes the permissions of other users, which earlier versions granted.
fn deny_others(path: &Path) {
    let mode = fs::metadata(path).map_or(0, |metadata| metadata.permissions().mode());
    if mode & 0o007 != 0 {
        // Only the owner may do this, and some file systems have no modes. Neither must stop the
        // server.
        let _ = fs::set_permissions(path, Permissions::from_mode(mode & 0o7770));
    }
}

fn refuse_apache_data(version_2: &Path) -> Result<(), DirectoryError> {
    let Ok(entries) = fs::read_dir(version_2) else {
        return Ok(());
    };
    let holds_data = entries.filter_map(Result::ok).any(|entry| {
        let name = entry.file_name();
        let name = name.to_string_lossy();
        name.starts_with("log.") || name.starts_with("snapshot.")
    });
    if holds_data {
        return Err(DirectoryError::HoldsApacheData(version_2.to_path_buf()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn a_deleted_lock_is_taken_again_unless_another_server_was_faster() {
        let root = tempfile::tempdir().unwrap();
        let open = || DataDirectories::open(root.path(), root.path(), WhenMissing::Create);
        let first = open().unwrap();
        fs::remove_dir_all(first.log()).unwrap();
        assert_eq!(first.lock_again().unwrap(), Place::Deleted);
        fs::remove_file(first.log().join(LOCK)).unwrap();
        assert_eq!(first.lock_again().unwrap(), Place::Unlocked);
        assert_eq!(first.lock_again().unwrap(), Place::Intact);
        assert_matches!(open(), Err(DirectoryError::InUse(_)));

        fs::remove_dir_all(first.log()).unwrap();
        let _second = open().unwrap();
        assert!(first.check_locks().is_err() && first.lock_again().is_err());
    }

    #[test]
    fn deleting_the_lock_file_admits_nobody() {
        let root = tempfile::tempdir().unwrap();
        let open = || DataDirectories::open(root.path(), root.path(), WhenMissing::Create);
        let first = open().unwrap();
        for _ in 0..2 {
            fs::remove_file(first.log().join(LOCK)).unwrap();
            assert_matches!(open(), Err(DirectoryError::InUse(_)));
            let reader = DataDirectories::open_read_only(root.path(), root.path());
            assert_matches!(reader, Err(DirectoryError::InUse(_)));
            first.lock_again().unwrap();
        }
    }

    #[test]
    fn a_release_that_locks_only_the_file_excludes_and_is_excluded() {
        let root = tempfile::tempdir().unwrap();
        let open = || DataDirectories::open(root.path(), root.path(), WhenMissing::Create);
        let first = open().unwrap();
        let path = first.log().join(LOCK);
        let old = File::open(&path).unwrap();
        assert!(old.try_lock_shared().is_err());
        drop(first);
        old.try_lock().unwrap();
        assert_matches!(open(), Err(DirectoryError::InUse(_)));
        drop(old);

        // It starts after the lock file was deleted, and may have changed any file.
        let second = open().unwrap();
        fs::remove_file(&path).unwrap();
        File::create(&path).unwrap();
        assert!(second.check_locks().is_err());
    }

    #[test]
    fn a_second_server_on_the_same_directory_is_refused_until_the_first_is_gone() {
        let root = tempfile::tempdir().unwrap();
        let open = || DataDirectories::open(root.path(), root.path(), WhenMissing::Create);
        let first = open().unwrap();
        let refused = open().unwrap_err();
        assert_matches!(refused, DirectoryError::InUse(_), "{refused}");
        drop(first);
        drop(open().unwrap());
    }

    #[test]
    fn a_server_waits_for_the_lock_of_an_exiting_server() {
        let root = tempfile::tempdir().unwrap();
        let open = || DataDirectories::open(root.path(), root.path(), WhenMissing::Create);
        let mut first = Some(open().unwrap());
        let mut asked = 0;
        let timeout = |_: &Path| {
            asked += 1;
            first = None;
            Duration::from_secs(60)
        };
        let when_missing = WhenMissing::Create;
        drop(
            DataDirectories::open_patiently(root.path(), root.path(), when_missing, timeout)
                .unwrap(),
        );
        assert_eq!(asked, 1);
    }

    #[test]
    fn other_users_cannot_read_new_data_or_that_of_earlier_versions() {
        let root = tempfile::tempdir().unwrap();
        let data = root.path().join("data");
        let open = || DataDirectories::open(&data, &data, WhenMissing::Create).unwrap();
        let others = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o007;
        let mut disk = crate::FileDisk::new(open());
        let file = |name: &str| wal::File {
            directory: wal::Directory::Log,
            name: name.to_owned(),
        };
        let allocate = wal::DiskOp::Allocate {
            file: file("log"),
            bytes: 1,
        };
        let write = wal::DiskOp::Write {
            file: file("snapshot"),
            offset: 0,
            bytes: vec![1],
        };
        for op in [allocate, write] {
            wal::Disk::run(&mut disk, &op).unwrap();
        }
        drop(disk);
        let subdirectory = data.join(DataDirectories::SUBDIRECTORY);
        let paths = ["", "log", "snapshot", "lock"].map(|name| subdirectory.join(name));
        assert_eq!(others(&data), 0);
        for path in &paths {
            assert_eq!(others(path), 0, "{}", path.display());
            fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
        }
        drop(open());
        assert_eq!(paths.map(|path| others(&path)), [0; 4]);
    }

    #[test]
    fn each_failure_of_a_directory_has_its_own_advice() {
        use rustix::io::Errno;
        for (errno, cause) in [
            (Errno::ROFS, "is read-only"),
            (Errno::NOSPC, "the disk is full"),
            (Errno::DQUOT, "quota is exhausted"),
            (Errno::IO, "the disk reported an error"),
            (Errno::ACCESS, "write permission"),
            (Errno::NOTDIR, "names a directory"),
        ] {
            let (path, source) = (PathBuf::from("data"), errno.into());
            let message = DirectoryError::Unusable { path, source }.to_string();
            assert!(message.contains(cause), "{message}");
        }
    }

    #[test]
    fn a_directory_that_cannot_be_examined_is_not_called_missing() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let refused = DataDirectories::open(file.path(), file.path(), WhenMissing::Refuse);
        assert_matches!(refused, Err(DirectoryError::Unusable { .. }));
    }

    #[test]
    fn a_directory_with_apache_data_is_refused() {
        let root = tempfile::tempdir().unwrap();
        let version_2 = root.path().join("version-2");
        fs::create_dir(&version_2).unwrap();
        fs::write(version_2.join("snapshot.0"), b"ZKSN").unwrap();
        let refused = DataDirectories::open(root.path(), root.path(), WhenMissing::Create);
        assert_matches!(refused, Err(DirectoryError::HoldsApacheData(_)));
    }

    #[test]
    fn a_missing_directory_is_not_made_when_that_is_forbidden() {
        let root = tempfile::tempdir().unwrap();
        let missing = root.path().join("not-mounted");
        let refused = DataDirectories::open(&missing, &missing, WhenMissing::Refuse);
        assert_matches!(refused, Err(DirectoryError::Missing(_)));
        assert!(!missing.exists());
        // The mount point of an unmounted disk.
        fs::create_dir(&missing).unwrap();
        let refused = DataDirectories::open(&missing, &missing, WhenMissing::Refuse);
        assert_matches!(refused, Err(DirectoryError::Missing(_)));
        fs::create_dir(missing.join(DataDirectories::SUBDIRECTORY)).unwrap();
        assert!(DataDirectories::open(&missing, &missing, WhenMissing::Refuse).is_ok());
    }
}
