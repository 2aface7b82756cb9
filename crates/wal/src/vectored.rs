//! Disk tasks that write large records by reference.

use crate::{Disk, DiskOp, DiskTask, Lane, TaskId};
use alloc::boxed::Box;
use alloc::vec::Vec;
use zk_types::VectoredBytes;

/// A [`DiskTask`] whose write may be vectored.
#[derive(Clone, Debug)]
pub struct VectoredTask {
    pub(crate) task: DiskTask,
    /// If set, `task` is a write without bytes.
    pub(crate) bytes: Option<Box<VectoredBytes>>,
}

impl VectoredTask {
    /// See [`DiskTask::lane`].
    pub fn lane(&self) -> Lane {
        self.task.lane
    }

    /// See [`DiskTask::id`].
    pub fn id(&self) -> Option<TaskId> {
        self.task.id
    }

    /// Whether the operation is a [`DiskOp::Sync`].
    pub fn is_sync(&self) -> bool {
        matches!(self.task.op, DiskOp::Sync { .. })
    }

    /// Whether the operation is a [`DiskOp::Read`].
    #[doc(hidden)]
    pub fn is_read(&self) -> bool {
        matches!(self.task.op, DiskOp::Read { .. })
    }

    /// Whether [`VectoredTask::into_task`] needs no copy.
    pub fn is_contiguous(&self) -> bool {
        self.bytes.is_none()
    }

    /// The number of bytes, if the operation is a [`DiskOp::Write`].
    pub fn write_length(&self) -> Option<usize> {
        match (&self.bytes, &self.task.op) {
            (Some(bytes), _) => Some(bytes.len()),
            (None, DiskOp::Write { bytes, .. }) => Some(bytes.len()),
            (None, _) => None,
        }
    }

    /// The same task, with its bytes in one buffer.
    #[inline]
    pub fn into_task(mut self) -> DiskTask {
        if let (Some(all), DiskOp::Write { bytes, .. }) = (self.bytes, &mut self.task.op) {
            *bytes = all.into_vec();
        }
        self.task
    }

    /// As [`DiskTask::run`].
    ///
    /// # Errors
    /// Those of the disk.
    pub fn run<D: Disk>(&self, disk: &mut D) -> Result<Vec<u8>, D::Error> {
        match (&self.bytes, &self.task.op) {
            (Some(bytes), DiskOp::Write { file, offset, .. }) => disk
                .write_vectored(file, *offset, bytes)
                .map(|()| Vec::new()),
            _ => self.task.run(disk),
        }
    }
}

impl From<DiskTask> for VectoredTask {
    fn from(task: DiskTask) -> Self {
        VectoredTask { task, bytes: None }
    }
}
