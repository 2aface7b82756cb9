//! The disks of an ensemble, which may be slow or hang.

use super::*;

impl Ensemble {
    /// Limits a server's disk to one background task per call of `advance`. Log writes are not
    /// delayed.
    pub(crate) fn set_slow(&mut self, slow: Option<usize>) {
        self.slow = slow;
    }

    /// Stops a server's disk from completing any task.
    pub(crate) fn set_hung(&mut self, hung: Option<usize>) {
        self.hung = hung;
    }

    /// Lets the hung disk complete its oldest task, and the servers react.
    pub(crate) fn complete_hung_task(&mut self) {
        let index = self.hung.take().expect("a disk hangs");
        assert!(self.next_task(index).is_some(), "it has no task");
        self.run_disk(index);
        self.hung = Some(index);
        self.run();
    }

    /// Lets the hung disk work until its server applies a record. That batch of inputs goes on.
    pub(crate) fn complete_hung_write(&mut self) {
        let (index, before) = (self.hung.take().expect("a disk hangs"), self.applied());
        while self.applied() == before {
            self.input(index, Input::BatchEnd);
            assert!(self.next_task(index).is_some(), "it has no task");
            self.run_disk(index);
        }
        self.hung = Some(index);
    }

    /// Copies a file into the directory of a server that may be running.
    pub(crate) fn put_file(&mut self, index: usize, file: wal::File, bytes: Vec<u8>) {
        self.servers[index].disk.files.insert(file, bytes);
    }

    /// A snapshot of a running server's volume.
    pub(crate) fn copy_of_disk(&self, index: usize) -> MemoryDisk {
        self.servers[index].disk.clone()
    }

    /// The disk of a server that does not run.
    pub(crate) fn disk(&mut self, index: usize) -> &mut MemoryDisk {
        let server = &mut self.servers[index];
        assert!(server.replica.is_none(), "a running server keeps its disk");
        &mut server.disk
    }

    pub(super) fn next_task(&self, index: usize) -> Option<usize> {
        if self.hung == Some(index) {
            return None;
        }
        let is_slow = self.slow == Some(index);
        let mut tasks = self.servers[index].tasks.iter();
        tasks.position(|task| !is_slow || task.lane == Lane::Log)
    }

    pub(super) fn run_disk(&mut self, index: usize) {
        let next = self.next_task(index);
        let server = &mut self.servers[index];
        let Some(task) = next.and_then(|next| server.tasks.remove(next)) else {
            return;
        };
        let Ok(bytes) = task.run(&mut server.disk);
        if let Some(id) = task.id {
            self.input(index, Input::DiskDone { id, bytes });
        }
    }
}
