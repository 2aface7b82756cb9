//! Disk operations as plain data. The log does no I/O itself: its caller runs them on real or
//! simulated files.

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use zk_types::VectoredBytes;

/// Which of the two directories a file lives in. They may be the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Directory {
    /// Log segments and metadata, such as the *promise* (the accepted epoch).
    Log,
    /// Snapshots.
    Data,
}

/// A file of this server, by directory and plain name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct File {
    /// Where it lives.
    pub directory: Directory,
    /// Its name, without a path separator. Messages for operators may replace it with the full
    /// path.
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
    /// Create or replace the file with `bytes` zeros, and sync it and its directory. The disk may
    /// return the remaining [`crate::FreeSpace`].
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
    /// Shorten the file to `bytes` if it is longer, then sync its contents and length.
    Truncate {
        /// The file.
        file: File,
        /// Its length.
        bytes: u64,
    },
    /// Rename the file within its directory, replacing any file with the new name.
    Rename {
        /// The file.
        from: File,
        /// Its new name.
        to: File,
    },
    /// Rename an obsolete file within its directory, so that its blocks are written again, or
    /// remove the file. Does nothing when the file is missing.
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
    /// Make creations, renames and removals in the directory durable. The disk may return the
    /// remaining [`crate::FreeSpace`].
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
        /// The maximum length.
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

/// A disk queue. Each lane runs its operations in order; different lanes run in parallel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lane {
    /// Writes that acknowledgements wait for: the log and the promise.
    Log,
    /// Large or deferrable work: segment preallocation, snapshots and removals. Each directory has
    /// its own lane, because one disk may be full while the other is not.
    Background(Directory),
}

/// Identifies a task whose completion must be reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TaskId(pub u64);

/// The bit that is set in the task IDs of the *scrub*, which rereads files in the background to
/// detect corruption.
pub(crate) const SCRUB_TASK: u64 = 1 << 62;

/// The ID of a task that repeats recovery's verdict.
pub(crate) const VERDICT_TASK: TaskId = TaskId(1 << 61);

/// One operation for a lane. These rules hold whether the task comes from a [`crate::Wal`], a
/// `zab_node::Node` or a `replica::Replica`.
///
/// 1. **Order.** Run the tasks of each [`Lane`] one after the other. Lanes may run in parallel.
/// 2. **Running.** Call [`DiskTask::run`]. If your storage cannot block, carry out
///    [`op`](Self::op) yourself; see below for the difference.
/// 3. **Answers.** If the task has an [`id`](Self::id), report it with the bytes that it returned.
///    An ID needs all 64 bits.
/// 4. **A failed read** is answered without bytes, and is [no reason to stop](Self::may_fail).
/// 5. **A full disk.** Keep the task at the head of its lane, and retry it. Report the
///    [`FreeSpace`](crate::FreeSpace) after each attempt, and run the tasks that
///    [may overtake it](Self::take_one_that_may_pass), because they free space. To stop instead is
///    safe too.
/// 6. **Any other failure** is not reported: run no further task, stop, and recover. Never retry a
///    failed sync, because it may then succeed without the data.
/// 7. **Ownership.** Keep others out of the directories until the last task has ended. If a volume
///    is mounted over one of them after the first write, do not write to that volume.
///
/// `wal_fs::DiskThreads` follows these rules on real files.
///
/// # Files that return
///
/// A log that started without some of its files (see [`crate::Wal::defect`]) looks for them from
/// time to time, and once more before it first writes. No [`DiskOp`] can list a directory, so it
/// issues a read of zero bytes for which [`DiskTask::is_verdict`] is true.
///
/// - [`DiskTask::run`] then checks all files as recovery did, and returns a hash of the result.
/// - If you carry out the read, the answer is empty. The log then uses ordinary reads to check its
///   metadata, the files that it missed, and the names that it is about to write. So it overwrites
///   no file that has returned, but only a restart notices a segment or a snapshot that was
///   repaired in place. A file that cannot be read looks missing, so stop if access is denied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskTask {
    /// The lane.
    pub lane: Lane,
    /// What to do.
    pub op: DiskOp,
    /// If set, report completion to [`crate::Wal::try_on_done`] with this ID.
    pub id: Option<TaskId>,
}

impl DiskTask {
    /// Whether this task looks for [files that have returned](DiskTask#files-that-return).
    pub fn is_verdict(&self) -> bool {
        self.id == Some(VERDICT_TASK)
    }

    /// Whether this is a read of [`crate::Wal::scrub`]. It should bypass caches.
    pub fn is_scrub(&self) -> bool {
        matches!(self.op, DiskOp::Read { .. }) && self.id.is_some_and(|id| id.0 & SCRUB_TASK != 0)
    }

    /// Whether a failure of this task is no reason to stop: complete it without bytes, and its file
    /// counts as corrupt or gone. That holds for every read. Otherwise:
    ///
    /// 1. A follower has a new disk, and so no vote. It asks the leader for a snapshot.
    /// 2. One sector of that file is unreadable, and the leader stops.
    /// 3. The third server alone is no quorum, although the leader could write a new snapshot.
    pub fn may_fail(&self) -> bool {
        matches!(self.op, DiskOp::Read { .. })
    }

    /// Whether the task may overtake `before`, an earlier operation of its lane that waits for
    /// space. Removals and renames of other files may: they need no space and can free some. A
    /// removal also overtakes any read. The order of [`Lane::Log`] is never changed.
    pub fn may_pass(&self, before: &DiskOp) -> bool {
        let is_untouched = |file: &File| match before {
            DiskOp::Rename { from, to } | DiskOp::Recycle { from, to } => {
                from != file && to != file
            }
            DiskOp::Allocate { file: used, .. }
            | DiskOp::Write { file: used, .. }
            | DiskOp::Sync { file: used }
            | DiskOp::Truncate { file: used, .. }
            | DiskOp::Remove { file: used }
            | DiskOp::Read { file: used, .. } => used != file,
            DiskOp::SyncDirectory { .. } => true,
        };
        if self.lane == Lane::Log {
            return false;
        }
        match &self.op {
            // A reader copes with a file that is gone, and must not keep it from making room.
            DiskOp::Remove { file } => matches!(before, DiskOp::Read { .. }) || is_untouched(file),
            DiskOp::Rename { from, to } => is_untouched(from) && is_untouched(to),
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

    /// Takes the first task out of `waiting` that may overtake `stopped` and the tasks queued
    /// earlier.
    pub fn take_one_that_may_pass(
        stopped: &DiskOp,
        waiting: &mut VecDeque<DiskTask>,
    ) -> Option<DiskTask> {
        let at = (0..waiting.len()).find(|at| {
            let task = &waiting[*at];
            // An earlier sync of the directory already covers the renames before it, so ignore
            // those. Otherwise the rename of a snapshot that waits for space would block the
            // removals that free space.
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

/// A disk with blocking operations, used by recovery and by the threads that run the lanes.
pub trait Disk {
    /// Why an operation failed.
    type Error: Send;

    /// All files of both directories, with their lengths, sorted by name.
    ///
    /// # Errors
    /// When a directory cannot be read.
    fn list(&mut self) -> Result<Vec<(File, u64)>, Self::Error>;

    /// Runs one operation. Returns the data of a [`DiskOp::Read`], an encoded [`crate::FreeSpace`],
    /// or no bytes.
    ///
    /// # Errors
    /// When the operation fails; what it changed by then is unknown.
    fn run(&mut self, op: &DiskOp) -> Result<Vec<u8>, Self::Error>;

    /// As [`DiskOp::Write`]. Without this method, the bytes are copied into one buffer.
    ///
    /// # Errors
    /// Those of [`Disk::run`].
    fn write_vectored(
        &mut self,
        file: &File,
        offset: u64,
        bytes: &VectoredBytes,
    ) -> Result<(), Self::Error> {
        let file = file.clone();
        let bytes = bytes.clone().into_vec();
        self.run(&DiskOp::Write {
            file,
            offset,
            bytes,
        })
        .map(drop)
    }

    /// Whether a read that failed with `error` hit an unreadable sector (`EIO`). Recovery treats
    /// that as corruption, and stops at any other error.
    fn is_unreadable(_error: &Self::Error) -> bool
    where
        Self: Sized,
    {
        false
    }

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_overtakes_a_read_of_its_file_but_not_a_write() {
        let file = |name: &str| File {
            directory: Directory::Data,
            name: name.into(),
        };
        let write = |name| DiskOp::Write {
            file: file(name),
            offset: 0,
            bytes: alloc::vec![1],
        };
        let read = DiskOp::Read {
            file: file("old"),
            offset: 0,
            bytes_max: 1,
        };
        let task = |op| DiskTask {
            lane: Lane::Background(Directory::Data),
            op,
            id: None,
        };
        let removal = task(DiskOp::Remove { file: file("old") });
        for (before, may_pass) in [(read, true), (write("old"), false)] {
            let mut waiting = VecDeque::from([task(before), removal.clone()]);
            let taken = DiskTask::take_one_that_may_pass(&write("new"), &mut waiting);
            assert_eq!(taken, may_pass.then(|| removal.clone()));
        }
    }
}
