//! A [`MemoryDisk`] that tests can look into, corrupt and stop.

use super::rng::Rng;
use std::cell::RefCell;
use wal::{Directory, Disk, DiskOp, File, MemoryDisk};

/// The fate of unsynced writes in a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Crash {
    /// All are lost.
    PowerLost,
    /// All stay visible, but are still not durable.
    ProcessKilled,
    /// All stay visible, but some never reach the disk: syncs failed, and the process stopped.
    SyncsFailed,
    /// A random subset of sectors, partial sectors and directory changes survives.
    Torn,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct MemDisk {
    disk: RefCell<MemoryDisk>,
    /// Operations until the disk fails for good; `None` for a disk that never fails.
    pub(crate) ops_left: Option<u64>,
    /// Whether the log and the snapshots have one directory.
    pub(crate) is_one_directory: bool,
}

/// The error once `ops_left` reaches zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stopped;

impl Disk for MemDisk {
    type Error = Stopped;

    fn list(&mut self) -> Result<Vec<(File, u64)>, Stopped> {
        let mut files = self.disk.get_mut().list().unwrap();
        if self.is_one_directory {
            files.extend(files.clone().into_iter().map(|(mut file, bytes)| {
                file.directory = Directory::Data;
                (file, bytes)
            }));
        }
        Ok(files)
    }

    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, Stopped> {
        match &mut self.ops_left {
            Some(0) => return Err(Stopped),
            Some(left) if !matches!(op, DiskOp::Read { .. }) => *left -= 1,
            _ => {}
        }
        Ok(match self.is_one_directory {
            true => self.apply(&in_log_directory(op.clone())),
            false => self.apply(op),
        })
    }
}

impl MemDisk {
    fn apply(&self, op: &DiskOp) -> Vec<u8> {
        self.disk.borrow_mut().run(op).unwrap()
    }

    /// The disk as it is found after a crash; `unfinished` is an operation that had just begun.
    pub(crate) fn crash(&self, how: Crash, rng: &mut Rng, unfinished: Option<&DiskOp>) -> MemDisk {
        let mut crashed = self.clone();
        crashed.ops_left = None;
        let disk = crashed.disk.get_mut();
        let mut fail = |op: &DiskOp| {
            disk.fail_after(0, rng.next());
            disk.run(op).unwrap_err();
        };
        match how {
            Crash::PowerLost => disk.cut_power(),
            Crash::ProcessKilled => {}
            Crash::SyncsFailed => {
                let syncs = self.files().into_iter().map(|file| DiskOp::Sync { file });
                syncs.for_each(|sync| fail(&sync));
            }
            Crash::Torn => {
                let change = unfinished.filter(|op| !matches!(op, DiskOp::Read { .. }));
                change.into_iter().for_each(fail);
                disk.cut_power_and_tear(rng.next());
            }
        }
        crashed
    }

    /// A file's visible contents, including unsynced writes.
    pub(crate) fn contents(&self, file: &File) -> Option<Vec<u8>> {
        let bytes = self.apply(&DiskOp::Read {
            file: file.clone(),
            offset: 0,
            bytes_max: u32::MAX,
        });
        (!bytes.is_empty() || self.files().contains(file)).then_some(bytes)
    }

    /// Replaces a file durably, to inject corruption.
    pub(crate) fn replace(&mut self, file: &File, bytes: Vec<u8>) {
        self.apply(&DiskOp::Allocate {
            file: file.clone(),
            bytes: 0,
        });
        self.write_durably(file.clone(), bytes);
    }

    fn write_durably(&self, file: File, bytes: Vec<u8>) {
        self.apply(&DiskOp::Write {
            file: file.clone(),
            offset: 0,
            bytes,
        });
        self.apply(&DiskOp::Sync { file });
    }

    /// Undoes all directory syncs: every entry stays visible, but none is durable.
    pub(crate) fn forget_directory_syncs(&mut self) {
        let old = std::mem::take(self);
        for file in old.files() {
            self.write_durably(file.clone(), old.contents(&file).unwrap());
        }
    }

    /// Removes a file, durably.
    pub(crate) fn lose(&mut self, file: &File) {
        let directory = file.directory;
        self.apply(&DiskOp::Remove { file: file.clone() });
        self.apply(&DiskOp::SyncDirectory { directory });
    }

    /// The snapshot files, including temporary ones.
    pub(crate) fn snapshots(&self) -> Vec<File> {
        let mut files = self.files();
        files.retain(|file| file.directory == Directory::Data && file.name != "log-identity");
        files
    }

    pub(crate) fn files(&self) -> Vec<File> {
        let listed = self.disk.borrow_mut().list().unwrap();
        let mut files: Vec<File> = listed.into_iter().map(|(file, _)| file).collect();
        files.sort();
        files
    }
}

/// Redirects an operation to the log directory.
fn in_log_directory(mut op: DiskOp) -> DiskOp {
    match &mut op {
        DiskOp::Rename { from, to } | DiskOp::Recycle { from, to } => {
            (from.directory, to.directory) = (Directory::Log, Directory::Log);
        }
        DiskOp::SyncDirectory { directory } => *directory = Directory::Log,
        DiskOp::Allocate { file, .. }
        | DiskOp::Write { file, .. }
        | DiskOp::Sync { file }
        | DiskOp::Truncate { file, .. }
        | DiskOp::Remove { file }
        | DiskOp::Read { file, .. } => file.directory = Directory::Log,
    }
    op
}
