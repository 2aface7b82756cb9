//! Disk tasks that write large records by reference.

use crate::{Disk, DiskOp, DiskTask};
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
    /// The task, without the bytes of a vectored write. Use it for scheduling only: running it would lose the records.
    pub fn header(&self) -> &DiskTask {
        &self.task
    }

    /// Whether [`VectoredTask::into_task`] needs no copy.
    pub fn is_contiguous(&self) -> bool {
        self.bytes.is_none()
    }

    /// The number of bytes that the task writes.
    pub fn write_length(&self) -> usize {
        match (&self.bytes, &self.task.op) {
            (Some(bytes), _) => bytes.len(),
            (None, DiskOp::Write { bytes, .. }) => bytes.len(),
            (None, _) => 0,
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

    /// Runs the operation, as [`Disk::run`] does.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn run<D: Disk>(&self, disk: &mut D) -> Result<Vec<u8>, D::Error> {
        match (&self.bytes, &self.task.op) {
            (Some(bytes), DiskOp::Write { file, offset, .. }) => disk
                .write_vectored(file, *offset, bytes)
                .map(|()| Vec::new()),
            (_, op) => disk.run(op),
        }
    }
}

impl From<DiskTask> for VectoredTask {
    fn from(task: DiskTask) -> Self {
        VectoredTask { task, bytes: None }
    }
}
