//! Runs one thread per *lane*, which is an ordered queue of disk tasks: one for log writes, two for
//! background work.

use crate::file_disk::{DiskError, FileDisk};
use crate::runner::{Attempt, DiskReport, SPACE_RETRY_INTERVAL, TaskRunner};
use std::collections::VecDeque;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use wal::{Directory, Disk, DiskTask, Lane};

/// The threads that run a server's disk tasks by the rules on [`DiskTask`]. Their queues are
/// unbounded, because the log bounds its tasks.
#[derive(Debug)]
pub struct DiskThreads {
    disk: FileDisk,
    threads: Vec<(Lane, Sender<DiskTask>, JoinHandle<()>)>,
    finishes_on_drop: bool,
}

impl DiskThreads {
    /// Starts a thread for each lane. `report` is called on these threads. It may block, except
    /// during [`DiskThreads::finish`].
    ///
    /// # Errors
    /// If a thread cannot be started, or another disk runs tasks in the same directories.
    pub fn start<R>(disk: &FileDisk, report: R) -> io::Result<DiskThreads>
    where
        R: Fn(DiskReport) + Clone + Send + 'static,
    {
        let mut threads = DiskThreads::start_background(disk, report.clone())?;
        threads.add(Lane::Log, "disk-log", Box::new(report))?;
        Ok(threads)
    }

    /// As [`DiskThreads::start`], for a caller that runs [`Lane::Log`] itself with a
    /// [`TaskRunner`].
    ///
    /// # Errors
    /// If a thread cannot be started, or another disk runs tasks in the same directories.
    pub fn start_background<R>(disk: &FileDisk, report: R) -> io::Result<DiskThreads>
    where
        R: Fn(DiskReport) + Clone + Send + 'static,
    {
        // Clones of the directories share their lock, so two disks could otherwise write one log.
        (disk.claim()).map_err(|error| io::Error::new(io::ErrorKind::ResourceBusy, error))?;
        let mut threads = DiskThreads {
            disk: disk.clone(),
            threads: Vec::new(),
            finishes_on_drop: false,
        };
        let [segments, snapshots] = [Directory::Log, Directory::Data].map(Lane::Background);
        threads.add(segments, "disk-segments", Box::new(report.clone()))?;
        threads.add(snapshots, "disk-snapshots", Box::new(report))?;
        Ok(threads)
    }

    fn add(&mut self, lane: Lane, name: &str, report: Report) -> io::Result<()> {
        let (sender, tasks) = mpsc::channel();
        let worker = Worker {
            runner: TaskRunner::new(self.disk.clone(), report),
            tasks,
            waiting: VecDeque::new(),
        };
        let thread = thread::Builder::new().name(name.to_owned());
        let thread = thread.spawn(move || worker.run_or_report(lane))?;
        self.threads.push((lane, sender, thread));
        Ok(())
    }

    /// Appends a task to its lane. Once a lane has reported a failure, its tasks are dropped.
    ///
    /// # Panics
    /// If the task's lane has no thread; see [`DiskThreads::start_background`].
    pub fn push(&self, task: DiskTask) {
        let thread = self.threads.iter().find(|(lane, ..)| *lane == task.lane);
        let (_, tasks, _) = thread.expect("the lane has a thread");
        let _ = tasks.send(task);
    }

    /// Runs the log's remaining tasks, abandons background work, and waits for the threads.
    pub fn finish(self) {
        drop(self.finish_on_drop());
    }

    /// Makes a drop block like [`DiskThreads::finish`], so that a panic cannot skip that. Otherwise
    /// the threads run their queues after a drop, and keep the directories locked meanwhile.
    #[must_use]
    pub fn finish_on_drop(mut self) -> DiskThreads {
        self.finishes_on_drop = true;
        self
    }
}

impl Drop for DiskThreads {
    fn drop(&mut self) {
        if !self.finishes_on_drop {
            return;
        }
        self.disk.stop();
        let has_all_lanes = self.threads.iter().any(|(lane, ..)| *lane == Lane::Log);
        for (_, tasks, thread) in self.threads.drain(..) {
            drop(tasks);
            // A thread that panicked has nothing left to finish.
            let _ = thread.join();
        }
        if has_all_lanes {
            self.disk.release_claim();
        }
    }
}

type Report = Box<dyn Fn(DiskReport) + Send>;

struct Worker {
    runner: TaskRunner<FileDisk, Report>,
    tasks: Receiver<DiskTask>,
    /// A task that waits for space, and those that have arrived since.
    waiting: VecDeque<DiskTask>,
}

impl Worker {
    /// After an unreported panic, the server would wait for this lane for ever.
    fn run_or_report(mut self, lane: Lane) {
        if catch_unwind(AssertUnwindSafe(|| self.run())).is_err() {
            let directory = match lane {
                Lane::Log => Directory::Log,
                Lane::Background(directory) => directory,
            };
            let failed = DiskError::at("use", self.runner.disk.directory(directory));
            let error = failed(io::Error::other("a disk thread panicked"));
            (self.runner.report)(DiskReport::Failed(error));
        }
    }

    fn run(&mut self) {
        while let Some(task) = self.waiting.pop_front().or_else(|| self.tasks.recv().ok()) {
            let is_stopping = self.runner.disk.is_stopping();
            if is_stopping && task.lane != Lane::Log {
                return;
            }
            let is_readable = match task.is_scrub() {
                true => self.runner.disk.prepare_scrub(&task.op),
                false => Ok(true),
            };
            let attempt = match is_readable {
                Ok(true) => self.runner.run(task, !is_stopping),
                lost => self.runner.complete(task, lost.map(|_| Vec::new())),
            };
            let may_continue = match attempt {
                Attempt::Done => true,
                Attempt::Failed => false,
                Attempt::Retry(task) => self.wait_for_space(task),
            };
            if !may_continue {
                return;
            }
        }
    }

    /// Waits until the next attempt, and runs the removals that may overtake the task. Returns
    /// false if one fails.
    fn wait_for_space(&mut self, stalled: DiskTask) -> bool {
        match self.tasks.recv_timeout(SPACE_RETRY_INTERVAL) {
            Ok(task) => self.waiting.push_back(task),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => self.runner.disk.stop(),
        }
        while let Some(task) = DiskTask::take_one_that_may_pass(&stalled.op, &mut self.waiting) {
            let result = self.runner.disk.run(&task.op);
            // Some file systems need space for a removal.
            if result.as_ref().is_err_and(|error| error.is_lack_of_space()) {
                self.waiting.push_front(task);
                break;
            }
            if let Attempt::Failed = self.runner.complete(task, result) {
                return false;
            }
        }
        self.waiting.push_front(stalled);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data_directory::{DataDirectories, WhenMissing};
    use std::assert_matches;
    use wal::{DiskOp, File, TaskId};

    fn log_file(name: &str) -> File {
        let (directory, name) = (Directory::Log, name.to_owned());
        File { directory, name }
    }

    #[test]
    fn clones_admit_the_next_server_once_the_threads_have_finished() {
        let home = tempfile::tempdir().unwrap();
        let kept = DataDirectories::open(home.path(), home.path(), WhenMissing::Create).unwrap();
        let disk = FileDisk::exclusive(kept.clone()).unwrap();
        DiskThreads::start(&disk, drop).unwrap().finish();
        let next = FileDisk::exclusive(kept.clone()).unwrap();
        drop(disk);
        // Its owner may still be writing the log.
        DiskThreads::start_background(&next, drop).unwrap().finish();
        assert!(FileDisk::exclusive(kept.clone()).is_err());
        drop(next);
        FileDisk::exclusive(kept).unwrap();

        let shared = DataDirectories::open_read_only(home.path(), home.path()).unwrap();
        assert!(FileDisk::exclusive(shared).is_err());
    }

    #[test]
    fn two_disks_in_the_same_directories_do_not_both_get_threads() {
        let home = tempfile::tempdir().unwrap();
        let directories =
            DataDirectories::open(home.path(), home.path(), WhenMissing::Create).unwrap();
        let start = || DiskThreads::start(&FileDisk::new(directories.clone()), drop);
        let first = start().unwrap();
        assert_eq!(start().unwrap_err().kind(), io::ErrorKind::ResourceBusy);
        first.finish();
        start().unwrap().finish();
    }

    #[test]
    fn a_thread_that_panics_reports_a_failure() {
        let home = tempfile::tempdir().unwrap();
        let directories =
            DataDirectories::open(home.path(), home.path(), WhenMissing::Create).unwrap();
        let (reports, reported) = mpsc::channel();
        let report = move |report| {
            assert!(!matches!(report, DiskReport::Done { .. }), "on purpose");
            reports.send(report).unwrap();
        };
        let threads = DiskThreads::start(&FileDisk::new(directories), report).unwrap();
        let (lane, directory, id) = (Lane::Log, Directory::Log, Some(TaskId(1)));
        let op = DiskOp::SyncDirectory { directory };
        threads.push(DiskTask { lane, op, id });
        threads.finish();
        assert_matches!(reported.recv(), Ok(DiskReport::Failed(_)));
    }

    #[test]
    fn a_file_that_the_scrub_cannot_read_is_corrupt_and_stops_nothing() {
        let home = tempfile::tempdir().unwrap();
        let directories =
            DataDirectories::open(home.path(), home.path(), WhenMissing::Create).unwrap();
        let mut disk = FileDisk::new(directories);
        let (zxid, chain, segments) = Default::default();
        let config = wal::WalConfig::with_repair(zk_types::ServerId(1), wal::Repair::Nobody);
        let (mut wal, _) = wal::Wal::recover(config, &mut disk, 1, &mut wal::Unread).unwrap();
        wal.try_begin_snapshot(zk_types::SnapshotMeta {
            zxid,
            chain,
            segments,
        })
        .unwrap();
        wal.try_finish_snapshot().unwrap();
        while let Some(task) = wal.poll_task() {
            let bytes = disk.run(&task.op).unwrap();
            if let Some(id) = task.id {
                wal.try_on_done(id, bytes).unwrap();
            }
        }
        let file = wal::snapshot_file(wal.newest_snapshot().unwrap().0);
        std::fs::remove_file(disk.path(&file)).unwrap();
        std::fs::create_dir(disk.path(&file)).unwrap();

        let (reports, reported) = mpsc::channel();
        let threads =
            DiskThreads::start(&disk, move |report| reports.send(report).unwrap()).unwrap();
        wal.scrub(zxid);
        threads.push(wal.poll_task().unwrap());
        match reported.recv().unwrap() {
            DiskReport::Done { id, bytes } => wal.try_on_done(id, bytes).unwrap(),
            other @ (DiskReport::FreeSpace(_) | DiskReport::Full(..) | DiskReport::Failed(_)) => {
                panic!("{other:?}")
            }
        }
        assert_eq!(wal.poll_scrubbed(), Some(wal::Scrubbed::Corrupt(file)));
        threads.finish();
    }

    #[test]
    fn a_repeated_verdict_sees_a_file_that_has_returned() {
        let home = tempfile::tempdir().unwrap();
        let directories =
            DataDirectories::open(home.path(), home.path(), WhenMissing::Create).unwrap();
        let (manifest, hidden) = (
            directories.log().join("manifest"),
            home.path().join("hidden"),
        );
        let recover = |disk: &mut FileDisk| {
            let config = wal::WalConfig::with_repair(zk_types::ServerId(1), wal::Repair::Peers);
            wal::Wal::recover(config, disk, 1, &mut wal::Unread)
                .unwrap()
                .0
        };
        recover(&mut FileDisk::new(directories.clone()));
        std::fs::rename(&manifest, &hidden).unwrap();
        let mut disk = FileDisk::new(directories);
        let mut wal = recover(&mut disk);
        assert!(wal.defect().is_some());

        let (reports, reported) = mpsc::channel();
        let threads =
            DiskThreads::start(&disk, move |report| reports.send(report).unwrap()).unwrap();
        let mut verdict = || {
            wal.repeat_verdict();
            threads.push(wal.poll_task().unwrap());
            match reported.recv().unwrap() {
                DiskReport::Done { id, bytes } => wal.try_on_done(id, bytes).unwrap(),
                other @ (DiskReport::FreeSpace(_)
                | DiskReport::Full(..)
                | DiskReport::Failed(_)) => panic!("{other:?}"),
            }
            wal.poll_replacement()
        };
        assert_eq!(verdict(), None);
        std::fs::rename(hidden, manifest).unwrap();
        assert_eq!(verdict(), Some(wal::Replacement::Outdated));
        threads.finish();
    }

    #[test]
    fn a_lane_keeps_its_order_and_stops_at_the_first_failure() {
        let home = tempfile::tempdir().unwrap();
        let directories =
            DataDirectories::open(home.path(), home.path(), WhenMissing::Create).unwrap();
        let (reports, reported) = mpsc::channel();
        let report = move |report| reports.send(report).unwrap();
        let threads = DiskThreads::start(&FileDisk::new(directories), report).unwrap();
        let (file, missing) = (log_file("segment"), log_file("missing"));
        let bytes = b"abc".to_vec();
        let push = |id, op| {
            let lane = Lane::Log;
            threads.push(DiskTask { lane, op, id });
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
        threads.finish();
        let reports: Vec<DiskReport> = reported.iter().collect();
        match reports.as_slice() {
            [
                DiskReport::Done {
                    id: TaskId(1),
                    bytes,
                },
                DiskReport::Done { id: TaskId(2), .. },
                DiskReport::Failed(error),
            ] => {
                assert_eq!(bytes, b"bc");
                assert!(error.path.ends_with("missing"));
            }
            other => panic!("{other:?}"),
        }
    }

    // It needs `/dev/full`.
    #[test]
    #[cfg(target_os = "linux")]
    fn every_lane_waits_for_space_and_removals_overtake_in_the_background() {
        let home = tempfile::tempdir().unwrap();
        let directories =
            DataDirectories::open(home.path(), home.path(), WhenMissing::Create).unwrap();
        let directory = directories.log().to_path_buf();
        let (reports, reported) = mpsc::channel();
        let report = move |report| drop(reports.send(report));
        let disk = FileDisk::new(directories);
        let threads = DiskThreads::start(&disk, report).unwrap();
        for (lane, name) in [
            (Lane::Background(Directory::Log), "segment"),
            (Lane::Log, "other"),
        ] {
            let path = directory.join(name);
            std::os::unix::fs::symlink("/dev/full", &path).unwrap();
            disk.adopt(&log_file(name));
            let op = DiskOp::Allocate {
                file: log_file(name),
                bytes: 10,
            };
            let id = Some(TaskId(1));
            threads.push(DiskTask { lane, op, id });
            for _ in 0..2 {
                let free = reported.recv().unwrap();
                let DiskReport::FreeSpace(free) = free else {
                    panic!("{free:?}");
                };
                assert_eq!((free.bytes, free.log_waits), (0, lane == Lane::Log));
                let full = reported.recv().unwrap();
                assert_matches!(&full, DiskReport::Full(Directory::Log, error) if error.is_lack_of_space());
            }
            let old = directory.join("old");
            std::fs::write(&old, b"old").unwrap();
            disk.adopt(&log_file("old"));
            let op = DiskOp::Remove {
                file: log_file("old"),
            };
            threads.push(DiskTask { lane, op, id: None });
            let removed = reported.iter().take(8).any(|_| !old.exists());
            assert_eq!(removed, lane != Lane::Log, "the log keeps its order");
            std::fs::remove_file(&path).unwrap();
            let done = |report: &DiskReport| matches!(report, DiskReport::Done { id, .. } if *id == TaskId(1));
            assert!(reported.iter().any(|report| done(&report)));
            assert_eq!(std::fs::metadata(&path).unwrap().len(), 10);
        }
        threads.finish();
    }
}
