//! The lanes of a disk: a thread each, running operations in order.

use crate::file_disk::{DiskError, FileDisk};
use std::collections::VecDeque;
use std::io;
use std::mem;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use wal::{Directory, Disk, DiskOp, DiskTask, FreeSpace, Lane, TaskId};

/// What a lane has to say.
#[derive(Debug)]
pub enum LaneReport {
    /// A task that has an id is done.
    Done {
        /// The task.
        id: TaskId,
        /// What the disk answered; or empty, but a buffer to be used for the next write.
        bytes: Vec<u8>,
    },
    /// A directory lacks space for a task. The lane retries the task, and reports every failure.
    Full(Directory, DiskError),
    /// A task failed; the lane has stopped, and so must the server.
    Failed(DiskError),
}

/// The threads of all lanes.
#[derive(Debug)]
pub struct Lanes {
    log: LaneThread,
    background: BackgroundLanes,
}

impl Lanes {
    /// Starts the threads. `report` is called on them, and may block for as long as the server
    /// does not wait for a lane.
    ///
    /// # Errors
    /// When the system has no thread left.
    pub fn start<R>(disk: &FileDisk, report: R) -> io::Result<Lanes>
    where
        R: Fn(LaneReport) + Clone + Send + 'static,
    {
        Ok(Lanes {
            log: LaneThread::start("disk-log", disk, report.clone())?,
            background: BackgroundLanes::start(disk, report)?,
        })
    }

    /// Appends a task to its lane. After a failure of the lane, which was reported, tasks are dropped.
    pub fn push(&self, task: DiskTask) {
        match task.lane {
            Lane::Log => self.log.push(task),
            Lane::Background(directory) => self.background.push(directory, task),
        }
    }

    /// Runs out what the lanes still hold, except for long work, and waits for their threads.
    pub fn finish(self) {
        self.background.finish();
        self.log.finish();
    }
}

/// The threads of the background lanes, by directory.
#[derive(Debug)]
pub struct BackgroundLanes {
    segments: LaneThread,
    snapshots: LaneThread,
}

impl BackgroundLanes {
    /// Starts the threads.
    pub fn start<R>(disk: &FileDisk, report: R) -> io::Result<BackgroundLanes>
    where
        R: Fn(LaneReport) + Clone + Send + 'static,
    {
        Ok(BackgroundLanes {
            segments: LaneThread::start("disk-segments", disk, report.clone())?,
            snapshots: LaneThread::start("disk-snapshots", disk, report)?,
        })
    }

    /// Queues a task.
    pub fn push(&self, directory: Directory, task: DiskTask) {
        match directory {
            Directory::Log => self.segments.push(task),
            Directory::Data => self.snapshots.push(task),
        }
    }

    /// Waits for the threads.
    pub fn finish(self) {
        self.snapshots.finish();
        self.segments.finish();
    }
}

/// The thread of one lane. The queue is unbounded, because a replica bounds its requests.
#[derive(Debug)]
pub(crate) struct LaneThread {
    disk: FileDisk,
    tasks: Sender<DiskTask>,
    thread: JoinHandle<()>,
}

impl LaneThread {
    pub(crate) fn start<R>(name: &str, disk: &FileDisk, report: R) -> io::Result<LaneThread>
    where
        R: Fn(LaneReport) + Send + 'static,
    {
        let (tasks, queue) = mpsc::channel();
        let runner = Runner {
            disk: disk.clone(),
            tasks: queue,
            waiting: VecDeque::new(),
            buffer: Vec::new(),
            report,
        };
        Ok(LaneThread {
            disk: disk.clone(),
            tasks,
            thread: thread::Builder::new()
                .name(name.to_owned())
                .spawn(move || runner.run())?,
        })
    }

    pub(crate) fn push(&self, task: DiskTask) {
        let _ = self.tasks.send(task);
    }

    pub(crate) fn finish(self) {
        self.disk.stop();
        drop(self.tasks);
        // A lane that panicked has nothing more to finish.
        let _ = self.thread.join();
    }
}

/// What is to be reported of a task that is done. `buffer` is what was written last, and goes back to
/// whoever writes next.
pub fn report_of(task: DiskTask, answer: Vec<u8>, buffer: &mut Vec<u8>) -> Option<LaneReport> {
    if let DiskOp::Write { bytes, .. } = task.op {
        *buffer = bytes;
        buffer.clear();
    }
    let id = task.id?;
    let bytes = if answer.is_empty() {
        mem::take(buffer)
    } else {
        answer
    };
    Some(LaneReport::Done { id, bytes })
}

/// Whether a failed task is tried again until the directory has space. Syncs are not: a failed sync may
/// have dropped pages, and a second one would not write them.
pub fn may_wait(op: &DiskOp, error: &DiskError) -> bool {
    let writes = matches!(op, DiskOp::Write { .. } | DiskOp::Allocate { .. });
    writes && error.is_lack_of_space()
}

/// The reports about a task that waits for space: the free space comes first, so that the server can
/// remove files.
pub fn reports_of_waiting<D: Disk<Error = DiskError>>(
    disk: &mut D,
    task: &DiskTask,
    error: DiskError,
) -> [LaneReport; 2] {
    let directory = task.op.directory();
    let answer = disk.run(&DiskOp::SyncDirectory { directory });
    let free = answer.ok().and_then(|answer| FreeSpace::read(&answer));
    let mut free = free.unwrap_or(FreeSpace::new(directory, 0, 0));
    if free.bytes >= bytes_of(&task.op) {
        // A quota, or the file system itself, gives less than the volume has.
        free.bytes = 0;
    }
    let free = match task.lane {
        Lane::Log => free.while_log_waits(),
        Lane::Background(_) => free,
    };
    let (id, bytes) = (FreeSpace::TASK, free.to_bytes());
    [
        LaneReport::Done { id, bytes },
        LaneReport::Full(directory, error),
    ]
}

/// What an operation takes on its volume, at most.
fn bytes_of(op: &DiskOp) -> u64 {
    match op {
        DiskOp::Allocate { bytes, .. } => *bytes,
        DiskOp::Write { bytes, .. } => bytes.len() as u64,
        DiskOp::Sync { .. }
        | DiskOp::Truncate { .. }
        | DiskOp::Rename { .. }
        | DiskOp::Recycle { .. }
        | DiskOp::Remove { .. }
        | DiskOp::SyncDirectory { .. }
        | DiskOp::Read { .. } => 0,
    }
}

struct Runner<R> {
    disk: FileDisk,
    tasks: Receiver<DiskTask>,
    /// What came in while a task waited for space.
    waiting: VecDeque<DiskTask>,
    /// What was written last.
    buffer: Vec<u8>,
    report: R,
}

impl<R: Fn(LaneReport)> Runner<R> {
    fn run(mut self) {
        while let Some(task) = self.next() {
            if task.lane != Lane::Log && self.disk.is_stopping() {
                return;
            }
            let outcome = self.run_when_there_is_space(&task);
            if !self.tell(task, outcome) {
                return;
            }
        }
    }

    fn next(&mut self) -> Option<DiskTask> {
        self.waiting.pop_front().or_else(|| self.tasks.recv().ok())
    }

    /// Reports what became of a task; false when the lane stops with it.
    fn tell(&mut self, task: DiskTask, outcome: Result<Vec<u8>, DiskError>) -> bool {
        let goes_on = outcome.is_ok();
        let report = match outcome {
            Ok(answer) => report_of(task, answer, &mut self.buffer),
            Err(error) => Some(LaneReport::Failed(error)),
        };
        if let Some(report) = report {
            (self.report)(report);
        }
        goes_on
    }

    fn run_when_there_is_space(&mut self, task: &DiskTask) -> Result<Vec<u8>, DiskError> {
        loop {
            match self.disk.run(&task.op) {
                Err(error) if may_wait(&task.op, &error) && !self.disk.is_stopping() => {
                    for report in reports_of_waiting(&mut self.disk, task, error) {
                        (self.report)(report);
                    }
                    match self.tasks.recv_timeout(SPACE_AGAIN) {
                        Ok(task) => self.waiting.push_back(task),
                        Err(RecvTimeoutError::Timeout) => {}
                        // The server is stopping: the next try is the last.
                        Err(RecvTimeoutError::Disconnected) => self.disk.stop(),
                    }
                    self.clear_up(&task.op)?;
                }
                outcome => return outcome,
            }
        }
    }

    /// Runs removals that may overtake an operation which waits for space.
    fn clear_up(&mut self, stopped: &DiskOp) -> Result<(), DiskError> {
        while let Some(task) = DiskTask::take_one_that_may_pass(stopped, &mut self.waiting) {
            match self.disk.run(&task.op) {
                // Some file systems need space for a removal.
                Err(error) if error.is_lack_of_space() => {
                    self.waiting.push_front(task);
                    break;
                }
                Err(error) => return Err(error),
                Ok(answer) => {
                    self.tell(task, Ok(answer));
                }
            }
        }
        Ok(())
    }
}

/// Time between two tries of an operation that waits for space.
pub const SPACE_AGAIN: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data_directory::{DataDirectories, WhenMissing};
    use wal::File;

    #[test]
    fn a_lane_keeps_its_order_and_stops_at_the_first_failure() {
        let home = tempfile::tempdir().unwrap();
        let directories =
            DataDirectories::open(home.path(), home.path(), WhenMissing::Create).unwrap();
        let (reports, reported) = mpsc::channel();
        let report = move |report| reports.send(report).unwrap();
        let lanes = Lanes::start(&FileDisk::new(directories), report).unwrap();
        let file = File {
            directory: Directory::Log,
            name: "segment".to_owned(),
        };
        let missing = File {
            directory: Directory::Log,
            name: "missing".to_owned(),
        };
        let bytes = b"abc".to_vec();
        let push = |id, op| {
            let lane = Lane::Log;
            lanes.push(DiskTask { lane, op, id });
        };
        push(
            None,
            DiskOp::Write {
                file: file.clone(),
                offset: 0,
                bytes,
            },
        );
        push(
            Some(TaskId(1)),
            DiskOp::Read {
                file: file.clone(),
                offset: 1,
                bytes_max: 9,
            },
        );
        push(Some(TaskId(2)), DiskOp::Sync { file: file.clone() });
        push(Some(TaskId(3)), DiskOp::Sync { file: missing });
        push(Some(TaskId(4)), DiskOp::Sync { file });
        lanes.finish();
        let reports: Vec<LaneReport> = reported.iter().collect();
        match reports.as_slice() {
            [
                LaneReport::Done {
                    id: TaskId(1),
                    bytes,
                },
                LaneReport::Done { id: TaskId(2), .. },
                LaneReport::Failed(error),
            ] => {
                assert_eq!(bytes, b"bc");
                assert!(error.path.ends_with("missing"));
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn every_lane_waits_for_space_and_what_gives_some_passes_in_the_background() {
        let home = tempfile::tempdir().unwrap();
        let directories =
            DataDirectories::open(home.path(), home.path(), WhenMissing::Create).unwrap();
        let directory = directories.log().to_path_buf();
        let (reports, reported) = mpsc::channel();
        let report = move |report| drop(reports.send(report));
        let lanes = Lanes::start(&FileDisk::new(directories), report).unwrap();
        let file = |name: &str| File {
            directory: Directory::Log,
            name: name.to_owned(),
        };
        for (lane, name) in [
            (Lane::Background(Directory::Log), "segment"),
            (Lane::Log, "other"),
        ] {
            let path = directory.join(name);
            std::os::unix::fs::symlink("/dev/full", &path).unwrap();
            let op = DiskOp::Allocate {
                file: file(name),
                bytes: 10,
            };
            let id = Some(TaskId(1));
            lanes.push(DiskTask { lane, op, id });
            for _ in 0..2 {
                let free = reported.recv().unwrap();
                let is_told = |id, bytes: &[u8]| {
                    let free = FreeSpace::read(bytes).unwrap();
                    let is_none = free.bytes == 0;
                    id == FreeSpace::TASK && is_none && free.log_waits == (lane == Lane::Log)
                };
                assert!(matches!(&free, LaneReport::Done { id, bytes } if is_told(*id, bytes)));
                let full = reported.recv().unwrap();
                assert!(
                    matches!(&full, LaneReport::Full(Directory::Log, error) if error.is_lack_of_space())
                );
            }
            let old = directory.join("old");
            std::fs::write(&old, b"old").unwrap();
            let op = DiskOp::Remove { file: file("old") };
            lanes.push(DiskTask { lane, op, id: None });
            let removed = reported.iter().take(8).any(|_| !old.exists());
            assert_eq!(removed, lane != Lane::Log, "the log keeps its order");
            std::fs::remove_file(&path).unwrap();
            let done = |report: &LaneReport| matches!(report, LaneReport::Done { id, .. } if *id == TaskId(1));
            assert!(reported.iter().any(|report| done(&report)));
            assert_eq!(std::fs::metadata(&path).unwrap().len(), 10);
        }
        lanes.finish();
    }
}
