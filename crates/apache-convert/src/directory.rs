//! Lists an Apache ZooKeeper server's data files.

use super::{MoveError, is_vivarium_backup};
use apache_files::{FileName, read_epoch};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use text_file::read_file;
use zk_types::{Epoch, Zxid};

/// The files in `dataDir` and `dataLogDir`.
#[derive(Debug)]
pub(crate) struct ApacheFiles {
    pub(crate) directory: PathBuf,
    /// The snapshots by their zxid, the oldest first.
    pub(crate) snapshots: Vec<(Zxid, PathBuf)>,
    /// The logs by their first zxid, the oldest first.
    pub(crate) logs: Vec<(Zxid, PathBuf)>,
    /// The highest epoch that the server accepted.
    pub(crate) accepted: Epoch,
    /// Whether `--log-dir` named the snapshot directory itself, which confirms that there are no
    /// logs elsewhere.
    pub(crate) has_all_logs: bool,
}

pub(crate) const VERSION_2: &str = "version-2";

impl ApacheFiles {
    /// Looks for the files. Either directory may be given as `version-2` itself.
    pub(crate) fn list(data_dir: &Path, log_dir: Option<&Path>) -> Result<Self, MoveError> {
        let directory = version_dir(data_dir);
        let mut files = ApacheFiles::empty(directory.clone());
        files.scan(&directory)?;
        match log_dir.map(version_dir) {
            Some(log_dir) if is_same_directory(&log_dir, &directory) => files.has_all_logs = true,
            Some(log_dir) => files.scan(&log_dir)?,
            None => {}
        }
        files.snapshots.sort();
        files.logs.sort();
        Ok(files)
    }

    /// The files in the `version-2` of a server's two directories, as far as they can be listed.
    pub(crate) fn beside(data_dir: &Path, log_dir: &Path) -> Self {
        let mut files = ApacheFiles::empty(data_dir.join(VERSION_2));
        // A server does not need to read them, and they may be gone.
        let _ = files.scan(&data_dir.join(VERSION_2));
        if !is_same_directory(data_dir, log_dir) {
            let _ = files.scan(&log_dir.join(VERSION_2));
        }
        files.snapshots.sort();
        files.logs.sort();
        files
    }

    fn empty(directory: PathBuf) -> Self {
        ApacheFiles {
            directory,
            snapshots: Vec::new(),
            logs: Vec::new(),
            accepted: Epoch(0),
            has_all_logs: false,
        }
    }

    /// The snapshots, and then the logs.
    pub(crate) fn paths(&self) -> impl DoubleEndedIterator<Item = &Path> {
        let all = self.snapshots.iter().chain(&self.logs);
        all.map(|(_, path)| path.as_path())
    }

    /// Fails if a snapshot is a Vivarium backup. Scripts for Apache restore one by putting it here.
    pub(crate) fn refuse_backup(&self) -> Result<(), MoveError> {
        let mut paths = self.snapshots.iter().map(|(_, path)| path);
        let backup = paths.find(|path| fs::File::open(path).is_ok_and(is_vivarium_backup));
        backup.map_or(Ok(()), |path| Err(MoveError::VivariumBackup(path.clone())))
    }

    /// Whether the logs must be in another directory: there are several snapshots but no log,
    /// although Apache never purges a log that is newer than the oldest snapshot.
    pub(crate) fn lacks_logs(&self) -> bool {
        let zxids = || self.snapshots.iter().map(|(zxid, _)| zxid);
        self.logs.is_empty() && !self.has_all_logs && zxids().min() != zxids().max()
    }

    /// Whether the logs after zxid `logged` must be in another directory. A server that is given a
    /// `dataLogDir` leaves its earlier logs in place; since 3.4.12 and 3.5.4 it refuses to start
    /// until they are moved.
    pub(crate) fn lacks_logs_after(&self, logged: Zxid) -> bool {
        let zxids = self.snapshots.iter().map(|(zxid, _)| *zxid);
        let mut later = zxids.skip_while(|zxid| *zxid < logged);
        let Some(first) = later.next() else {
            return false;
        };
        // A snapshot at the start of an epoch does not imply a missing transaction.
        !self.has_all_logs && later.any(|zxid| zxid > first && !zxid.is_marker())
    }

    fn scan(&mut self, directory: &Path) -> Result<(), MoveError> {
        let failed = || MoveError::file("read", directory);
        for entry in fs::read_dir(directory).map_err(failed())? {
            let path = entry.map_err(failed())?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            match FileName::parse(&name) {
                Some(FileName::Snapshot(zxid, _)) => self.snapshots.push((zxid, path)),
                Some(FileName::Log(zxid)) => self.logs.push((zxid, path)),
                None if name == "currentEpoch" || name == "acceptedEpoch" => {
                    let text = read_file(&path).map_err(MoveError::file("read", &path))?;
                    self.accepted = self.accepted.max(read_epoch(&text).unwrap_or_default());
                }
                None => {}
            }
        }
        Ok(())
    }
}

fn version_dir(directory: &Path) -> PathBuf {
    let inner = directory.join(VERSION_2);
    if inner.is_dir() {
        inner
    } else {
        directory.to_path_buf()
    }
}

/// The directory with `myid`.
pub(crate) fn data_dir_of(directory: &Path) -> &Path {
    let is_inner = directory.file_name().is_some_and(|name| name == VERSION_2);
    directory.parent().filter(|_| is_inner).unwrap_or(directory)
}

pub(crate) fn is_same_directory(a: &Path, b: &Path) -> bool {
    let inode = |path| fs::metadata(path).ok().map(|it| (it.dev(), it.ino()));
    a == b || inode(a).is_some() && inode(a) == inode(b)
}
