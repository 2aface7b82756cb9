//! A process's disk tasks. Each queue runs its tasks in order, and the queues run concurrently.

use super::{Environment, Event, Machine, Step, Waiting};
use crate::disk::{DiskError, SimDisk, is_sync};
use std::collections::VecDeque;
use wal::{Directory, DiskOp, DiskTask, Lane};

/// One queue for each [`Lane`].
#[derive(Default)]
pub(super) struct DiskQueues([DiskQueue; 3]);

#[derive(Default)]
struct DiskQueue {
    waiting: VecDeque<DiskTask>,
    running: Option<Running>,
}

struct Running {
    task: DiskTask,
    /// The last write that a sync covers.
    last_write: u64,
    failure: Option<DiskError>,
    /// Whether it would have completed if the disk were not stalled.
    is_overdue: bool,
}

impl DiskQueues {
    pub(super) fn has_failed(&self) -> bool {
        let mut running = self.0.iter().filter_map(|queue| queue.running.as_ref());
        running.any(|running| running.failure.is_some_and(|it| it != DiskError::Full))
    }

    /// The operations that a crash interrupts.
    pub(super) fn interrupted(self) -> Vec<DiskOp> {
        let running = self.0.into_iter().filter_map(|queue| queue.running);
        let working = running.filter(|running| running.failure.is_none());
        working.map(|running| running.task.op).collect()
    }
}

impl Environment {
    /// A machine's disk, for recovery.
    pub fn disk(&mut self, machine: usize) -> &mut SimDisk {
        &mut self.machines[machine].disk
    }

    /// Queues a task. [`Event::DiskDone`] follows if it has an id, and [`Event::Stop`] if it fails.
    /// On a full disk it waits, and causes [`Event::DiskFull`].
    pub fn submit_disk(&mut self, machine: usize, task: DiskTask) {
        let queue = match task.lane {
            Lane::Log => 0,
            Lane::Background(Directory::Data) => 1,
            Lane::Background(Directory::Log) => 2,
        };
        if let Some(process) = self.process(machine) {
            process.disk_queues.0[queue].waiting.push_back(task);
            self.begin_disk_task(machine, queue);
        }
    }

    fn begin_disk_task(&mut self, machine: usize, index: usize) {
        let Machine {
            disk,
            process: Some(process),
            ..
        } = &mut self.machines[machine]
        else {
            return;
        };
        let queue = &mut process.disk_queues.0[index];
        let Some(task) = queue.waiting.pop_front_if(|_| queue.running.is_none()) else {
            return;
        };
        let failure = disk.begin_task(&task).err();
        let typical = if failure == Some(DiskError::Full) {
            RETRY_DELAY
        } else if is_sync(&task.op) {
            self.sync_latency
        } else {
            CACHED_LATENCY
        };
        queue.running = Some(Running {
            failure,
            last_write: disk.last_write(),
            is_overdue: false,
            task,
        });
        let done = self.now() + self.rng.range(typical / 2, typical * 2);
        self.schedule(machine, done, Step::Disk(index));
    }

    pub(super) fn complete_disk_task(&mut self, machine: usize, index: usize) {
        let Machine {
            disk,
            is_disk_stalled,
            process: Some(process),
            ..
        } = &mut self.machines[machine]
        else {
            return;
        };
        let slot = &mut process.disk_queues.0[index].running;
        let running = slot.as_mut().expect("a task completes once");
        running.is_overdue = *is_disk_stalled;
        if running.is_overdue {
            return;
        }
        match running.failure {
            Some(DiskError::Full) => return self.retry_disk_task(machine, index),
            Some(_) => return self.crash(machine),
            None => {}
        }
        let bytes = disk.finish_task(&running.task, running.last_write);
        if let Some(id) = slot.take().and_then(|running| running.task.id) {
            self.deliver(machine, Waiting::Event(Event::DiskDone { id, bytes }));
        }
        self.begin_disk_task(machine, index);
    }

    fn retry_disk_task(&mut self, machine: usize, index: usize) {
        let queue = &mut self.process(machine).expect("it runs").disk_queues.0[index];
        let task = queue.running.take().expect("a task has failed").task;
        let (directory, is_log) = (task.op.directory(), task.lane == Lane::Log);
        queue.waiting.push_front(task);
        self.begin_disk_task(machine, index);
        let queue = &self.process(machine).expect("it runs").disk_queues.0[index];
        if queue
            .running
            .as_ref()
            .is_some_and(|it| it.failure == Some(DiskError::Full))
        {
            let mut free = self.disk(machine).free_space_while_full(directory);
            free.log_waits = is_log;
            self.deliver(machine, Waiting::Event(Event::DiskFull(free)));
        }
    }

    /// Ends the stall of a machine's disk. Returns whether there was one.
    pub fn resume_disk(&mut self, machine: usize) -> bool {
        let was_stalled = std::mem::take(&mut self.machines[machine].is_disk_stalled);
        let queues = self.process(machine).map(|process| &process.disk_queues.0);
        let overdue: Vec<usize> = (queues.into_iter().flatten().enumerate())
            .filter(|(_, queue)| queue.running.as_ref().is_some_and(|it| it.is_overdue))
            .map(|(index, _)| index)
            .collect();
        for index in overdue {
            self.complete_disk_task(machine, index);
        }
        was_stalled
    }
}

/// The typical duration of an operation that only touches the page cache, in microseconds.
const CACHED_LATENCY: u64 = 50;

/// The typical pause before a write on a full disk is tried again, in microseconds.
const RETRY_DELAY: u64 = 100_000;
