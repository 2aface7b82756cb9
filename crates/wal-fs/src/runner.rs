//! Runs the tasks of one *lane* (an ordered disk queue) on the calling thread, and reports their
//! results.

use crate::file_disk::DiskError;
use std::mem;
use std::time::Duration;
use wal::{Directory, Disk, DiskOp, DiskTask, FreeSpace, Lane, TaskId, VectoredTask};

/// The result of a disk task.
#[derive(Debug)]
pub enum DiskReport {
    /// A task that has an ID is done.
    Done {
        /// The task.
        id: TaskId,
        /// The disk's answer. If there is none, an empty buffer that the next write may reuse.
        bytes: Vec<u8>,
    },
    /// The free space that a task has found too little, before each [`DiskReport::Full`]. Pass it
    /// on, so that the log can remove files: as `Input::DiskFull`, or to [`wal::Wal::on_free_space`].
    FreeSpace(FreeSpace),
    /// A directory has no space for a task. The task is retried, and every failure is reported.
    Full(Directory, DiskError),
    /// A task failed. Its lane has stopped, and the server must stop too.
    Failed(DiskError),
}

/// Runs the tasks of one lane by the rules on [`DiskTask`], for a program that schedules them
/// itself. Others use [`crate::DiskThreads`].
#[derive(Debug)]
pub struct TaskRunner<D, R> {
    pub(crate) disk: D,
    /// The buffer of the last write, which is handed back for reuse.
    buffer: Vec<u8>,
    pub(crate) report: R,
}

/// How an attempt to run a task ended. It has been reported.
#[derive(Debug)]
#[must_use]
#[non_exhaustive]
pub enum Attempt {
    /// The next task may run.
    Done,
    /// No further task of this lane may run.
    Failed,
    /// The disk is full. Run this task again after [`SPACE_RETRY_INTERVAL`].
    Retry(DiskTask),
}

/// The time between two attempts to write to a full disk.
pub const SPACE_RETRY_INTERVAL: Duration = Duration::from_millis(250);

impl<D: Disk<Error = DiskError>, R: Fn(DiskReport)> TaskRunner<D, R> {
    /// A runner that passes all results to `report`.
    pub fn new(disk: D, report: R) -> Self {
        TaskRunner {
            disk,
            buffer: Vec::new(),
            report,
        }
    }

    /// Runs a task once. Without `may_retry`, a full disk is a failure.
    pub fn run(&mut self, task: DiskTask, may_retry: bool) -> Attempt {
        let result = task.run(&mut self.disk);
        self.on_result(task, result, may_retry)
    }

    /// As [`TaskRunner::run`]. Large records are copied only if the write fails.
    pub fn run_vectored(&mut self, task: VectoredTask, may_retry: bool) -> Attempt {
        let result = task.run(&mut self.disk);
        if result.is_ok() && !task.is_contiguous() {
            return self.report_done(task.id(), Vec::new());
        }
        self.on_result(task.into_task(), result, may_retry)
    }

    fn on_result(
        &mut self,
        task: DiskTask,
        result: Result<Vec<u8>, DiskError>,
        may_retry: bool,
    ) -> Attempt {
        match (result, space_needed(&task.op)) {
            (Err(_), _) if task.may_fail() => self.complete(task, Ok(Vec::new())),
            (Err(error), Some(needed)) if may_retry && error.is_lack_of_space() => {
                self.report_full(&task, needed, error);
                Attempt::Retry(task)
            }
            (result, _) => self.complete(task, result),
        }
    }

    /// Reports a task's result. A write's buffer goes back to the log with a later report that has
    /// no data.
    pub(crate) fn complete(
        &mut self,
        task: DiskTask,
        result: Result<Vec<u8>, DiskError>,
    ) -> Attempt {
        let bytes = match result {
            Ok(answer) => answer,
            Err(error) => {
                (self.report)(DiskReport::Failed(error));
                return Attempt::Failed;
            }
        };
        if let DiskOp::Write { bytes: written, .. } = task.op {
            self.buffer = written;
            self.buffer.clear();
        }
        self.report_done(task.id, bytes)
    }

    fn report_done(&mut self, id: Option<TaskId>, mut bytes: Vec<u8>) -> Attempt {
        if let Some(id) = id {
            if bytes.is_empty() {
                bytes = mem::take(&mut self.buffer);
            }
            (self.report)(DiskReport::Done { id, bytes });
        }
        Attempt::Done
    }

    /// Reports the free space first, so that the server can remove files.
    fn report_full(&mut self, task: &DiskTask, needed: u64, error: DiskError) {
        let directory = task.op.directory();
        let answer = self.disk.run(&DiskOp::SyncDirectory { directory });
        let free = answer.ok().and_then(|answer| FreeSpace::read(&answer));
        let mut free = free.unwrap_or(FreeSpace::new(directory, 0, 0));
        if free.bytes >= needed {
            // A quota, or the file system itself, allows less than the volume has.
            free.bytes = 0;
        }
        if task.lane == Lane::Log {
            free = free.while_log_waits();
        }
        (self.report)(DiskReport::FreeSpace(free));
        (self.report)(DiskReport::Full(directory, error));
    }
}

/// The most space that an operation needs, or `None` if it must not be retried. For example, a
/// failed sync may have dropped dirty pages, which a second sync would not write.
fn space_needed(op: &DiskOp) -> Option<u64> {
    match op {
        DiskOp::Allocate { bytes, .. } => Some(*bytes),
        DiskOp::Write { bytes, .. } => Some(bytes.len() as u64),
        DiskOp::Sync { .. }
        | DiskOp::Truncate { .. }
        | DiskOp::Rename { .. }
        | DiskOp::Recycle { .. }
        | DiskOp::Remove { .. }
        | DiskOp::SyncDirectory { .. }
        | DiskOp::Read { .. } => None,
    }
}
