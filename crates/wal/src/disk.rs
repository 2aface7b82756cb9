//! What is asked of a disk, as data. Operations are data: a shell or the simulator runs them.

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

/// Which of the two directories a file lives in. They may be the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Directory {
    /// Log segments and the promise.
    Log,
    /// Snapshots.
    Data,
}

/// A file of this server, by directory and plain name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct File {
    /// Where it lives.
    pub directory: Directory,
    /// Its name, without any separator; in what is said to people it may be the whole path.
    pub name: String,
}

/// The name and its directory.
impl fmt::Display for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let directory = match self.directory {
            Directory::Log => "log",
            Directory::Data => "snapshot",
        };
        write!(f, "`{}` in the {directory} directory", self.name)
    }
}

impl fmt::Debug for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.name.contains('/') {
            return f.write_str(&self.name);
        }
        write!(f, "{:?}/{}", self.directory, self.name)
    }
}

/// One operation on a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskOp {
    /// Create or replace the file with `bytes` zeros, and sync it and its directory. A disk may answer
    /// with what is free then, see [`crate::FreeSpace`].
    Allocate {
        /// The file.
        file: File,
        /// Its length.
        bytes: u64,
    },
    /// Write at an offset; creates the file when there is none. Not durable yet.
    Write {
        /// The file.
        file: File,
        /// Where the bytes go.
        offset: u64,
        /// The bytes.
        bytes: Vec<u8>,
    },
    /// Make everything written to the file, and its length, durable.
    Sync {
        /// The file.
        file: File,
    },
    /// End the file at `bytes`, if it is longer, and make everything written to it, and its length,
    /// durable.
    Truncate {
        /// The file.
        file: File,
        /// Its length.
        bytes: u64,
    },
    /// Give the file another name in the same directory, replacing what has it.
    Rename {
        /// The file.
        from: File,
        /// Its new name.
        to: File,
    },
    /// Rename an obsolete file within its directory, so that its blocks are written again, or remove
    /// the file. Does nothing when the file is missing.
    Recycle {
        /// The file.
        from: File,
        /// Its new name.
        to: File,
    },
    /// Remove the file. Does nothing when the file is missing.
    Remove {
        /// The file.
        file: File,
    },
    /// Make creations, renames and removals in the directory durable. A disk may answer with what is
    /// free then, see [`crate::FreeSpace`].
    SyncDirectory {
        /// The directory.
        directory: Directory,
    },
    /// Read up to `bytes_max` bytes; the completion carries them, empty when the file is gone.
    Read {
        /// The file.
        file: File,
        /// Where to start.
        offset: u64,
        /// How much at most.
        bytes_max: u32,
    },
}

impl DiskOp {
    /// The directory of the operation's files.
    pub fn directory(&self) -> Directory {
        match self {
            DiskOp::Allocate { file, .. }
            | DiskOp::Write { file, .. }
            | DiskOp::Sync { file }
            | DiskOp::Truncate { file, .. }
            | DiskOp::Remove { file }
            | DiskOp::Rename { to: file, .. }
            | DiskOp::Recycle { to: file, .. }
            | DiskOp::Read { file, .. } => file.directory,
            DiskOp::SyncDirectory { directory } => *directory,
        }
    }
}

/// A lane runs its operations in order; different lanes run in parallel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lane {
    /// What an acknowledgement waits for: the log and the promise.
    Log,
    /// What is large or can wait in a directory: segments ahead of need and removals in that of the
    /// log, snapshots in the other. Each directory has a lane, because only one of the two disks may be
    /// full.
    Background(Directory),
}

/// Names a task whose completion is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TaskId(pub u64);

/// The bit that is set in the IDs of a scrub's reads.
pub(crate) const SCRUB_TASK: u64 = 1 << 62;

/// One operation for a lane. A failed one is not reported back: the server stops, and recovery
/// decides. The exception is [`DiskTask::is_scrub`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskTask {
    /// The lane.
    pub lane: Lane,
    /// What to do.
    pub op: DiskOp,
    /// Whether, and as what, completion is reported.
    pub id: Option<TaskId>,
}

impl DiskTask {
    /// Whether this is a read of [`crate::Wal::scrub`]. It should bypass caches. If it fails, complete it without bytes:
    /// the file is then treated as corrupt, and the server keeps running.
    pub fn is_scrub(&self) -> bool {
        matches!(self.op, DiskOp::Read { .. }) && self.id.is_some_and(|id| id.0 & SCRUB_TASK != 0)
    }

    /// Whether the task may overtake `before`, an earlier operation of its lane that waits for space.
    /// Removals and renames of other files may: they need no space and can free some. The order of
    /// [`Lane::Log`] is never changed.
    pub fn may_pass(&self, before: &DiskOp) -> bool {
        let is_free = |file: &File| match before {
            DiskOp::Rename { from, to } | DiskOp::Recycle { from, to } => {
                from != file && to != file
            }
            DiskOp::Allocate { file: one, .. }
            | DiskOp::Write { file: one, .. }
            | DiskOp::Sync { file: one }
            | DiskOp::Truncate { file: one, .. }
            | DiskOp::Remove { file: one }
            | DiskOp::Read { file: one, .. } => one != file,
            DiskOp::SyncDirectory { .. } => true,
        };
        if self.lane == Lane::Log {
            return false;
        }
        match &self.op {
            DiskOp::Remove { file } => is_free(file),
            DiskOp::Rename { from, to } => is_free(from) && is_free(to),
            // A sync also covers the names that were changed earlier in the lane.
            DiskOp::SyncDirectory { .. } => !matches!(
                before,
                DiskOp::Rename { .. } | DiskOp::Recycle { .. } | DiskOp::Remove { .. }
            ),
            DiskOp::Allocate { .. }
            | DiskOp::Write { .. }
            | DiskOp::Sync { .. }
            | DiskOp::Truncate { .. }
            | DiskOp::Recycle { .. }
            | DiskOp::Read { .. } => false,
        }
    }

    /// Takes the first task out of `waiting` that may overtake `stopped` and the tasks queued earlier.
    pub fn take_one_that_may_pass(
        stopped: &DiskOp,
        waiting: &mut VecDeque<DiskTask>,
    ) -> Option<DiskTask> {
        let at = (0..waiting.len()).find(|at| {
            let task = &waiting[*at];
            // Names that were changed before an earlier sync of the directory are left to that sync. Else the
            // rename of a snapshot that waits for space would hold up the removals that make space.
            let is_same_sync = |before: &DiskTask| {
                matches!(task.op, DiskOp::SyncDirectory { .. }) && before.op == task.op
            };
            let before = waiting.iter().take(*at).rev();
            let mut before = before
                .take_while(|before| !is_same_sync(before))
                .map(|task| &task.op);
            task.may_pass(stopped) && before.all(|before| task.may_pass(before))
        })?;
        waiting.remove(at)
    }
}

/// A disk that runs operations at once: recovery uses it, and so do the lanes of a shell.
pub trait Disk {
    /// Why an operation failed.
    type Error: Send;

    /// All files of both directories, with their lengths, sorted by name.
    ///
    /// # Errors
    /// When a directory cannot be read.
    fn list(&mut self) -> Result<Vec<(File, u64)>, Self::Error>;

    /// Runs one operation; the bytes are those of a [`DiskOp::Read`], or say what is free, see
    /// [`crate::FreeSpace`], and are empty otherwise.
    ///
    /// # Errors
    /// When the operation fails; what it changed by then is unknown.
    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, Self::Error>;

    /// Takes back the buffer of an earlier read, so that the next read may use its memory.
    fn take_back(&mut self, _bytes: Vec<u8>) {}

    /// Runs two independent readers: in parallel where the disk has threads, else in turn.
    fn both<A, B: Send>(
        &mut self,
        one: impl FnOnce(&mut Self) -> A,
        other: impl FnOnce(&mut Self) -> B + Send,
    ) -> (A, B)
    where
        Self: Sized,
    {
        (one(self), other(self))
    }
}
