//! A server's two main threads. One runs the event loop. The other, the standby, writes the log, and takes over the
//! loop if the first thread blocks.
//!
//! On a fast disk, a small fsync takes less time than two thread wake-ups, so the loop thread syncs small batches
//! inline. Requests that arrive meanwhile form the next batch. An unusually slow fsync blocks the loop for at most two
//! [intervals](WATCH_INTERVAL).
//!
//! A server with I/O threads has cores to spare: there the loop never waits for the disk.

use crate::inbox::{Event, Inbox};
use crate::reactor::Reactor;
use shell_core::{Clock, Mailbox, ServerFailure};
use std::collections::VecDeque;
use std::mem;
use std::ops::ControlFlow;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;
use wal::{Disk, DiskOp, DiskTask};
use wal_fs::DiskError;
use wal_fs::{Attempt, SPACE_RETRY_INTERVAL, TaskRunner};

/// The state of a server's two threads.
pub(crate) struct LoopThreads<D> {
    reactor: Mutex<Reactor>,
    inbox: Inbox,
    mailbox: Mailbox,
    clock: Clock,
    disk: D,
    /// Whether the loop thread may write the log itself.
    may_sync_inline: bool,
    log: Mutex<Log>,
    wake: Condvar,
}

/// The state that the two threads share.
struct Log {
    /// Tasks queued for the standby thread.
    tasks: Vec<DiskTask>,
    standby: Standby,
    /// The number of batches that the loop thread has started to write inline.
    inline_batches: u64,
    /// Whether the loop thread is writing a batch.
    is_syncing: bool,
    /// How long a batch takes, in microseconds: a moving average with a weight of an eighth for each
    /// new batch.
    average_micros: u64,
    /// A task failed. Nothing may be written after it.
    failed: bool,
    is_stopped: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standby {
    /// Checks periodically whether the other thread is blocked.
    Watching,
    /// Waits until it is woken.
    Asleep,
    /// Writes the log or runs the loop, or is about to.
    Busy,
}

impl<D: Disk<Error = DiskError> + Clone> LoopThreads<D> {
    pub(crate) fn new(mut reactor: Reactor, inbox: Inbox, disk: D) -> LoopThreads<D> {
        let log = Log {
            tasks: Vec::new(),
            standby: Standby::Busy,
            inline_batches: 0,
            is_syncing: false,
            average_micros: 0,
            failed: false,
            is_stopped: false,
        };
        LoopThreads {
            may_sync_inline: reactor.io().io_threads.is_empty(),
            clock: reactor.io().clock,
            reactor: Mutex::new(reactor),
            mailbox: inbox.mailbox(),
            inbox,
            disk,
            log: Mutex::new(log),
            wake: Condvar::new(),
        }
    }

    /// Alternates between running the loop and standing by, until the server stops. Exactly one of the two threads
    /// returns the server's result.
    pub(crate) fn work(&self) -> Option<Result<(), ServerFailure>> {
        let _stop_on_panic = StopOnPanic(self);
        loop {
            if let Some(reactor) = self.take_loop() {
                let end = self.run_loop(reactor);
                if end.is_some() {
                    return end;
                }
            }
            if !self.stand_by() {
                return None;
            }
        }
    }

    /// As [`LoopThreads::work`], for the second thread: it stands by first, so that the loop begins on the first thread. With
    /// I/O threads the loop stays there, and operators find it by the name of that thread.
    pub(crate) fn work_as_standby(&self) -> Option<Result<(), ServerFailure>> {
        let _stop_on_panic = StopOnPanic(self);
        self.stand_by().then(|| self.work()).flatten()
    }

    /// The server, once both threads are done.
    pub(crate) fn into_reactor(self) -> Reactor {
        self.reactor
            .into_inner()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs the loop until the server ends, or until the other thread has taken it over.
    fn run_loop<'a>(
        &'a self,
        mut reactor: MutexGuard<'a, Reactor>,
    ) -> Option<Result<(), ServerFailure>> {
        loop {
            if let ControlFlow::Break(end) = reactor.turn() {
                // The other thread may still hang in a sync, and clients must not wait for that.
                reactor.hang_up();
                self.log().tasks.append(&mut reactor.io().log_tasks);
                self.end();
                return Some(end);
            }
            let tasks = mem::take(&mut reactor.io().log_tasks);
            if tasks.is_empty() {
                continue;
            }
            let Some(tasks) = self.hand_over(tasks) else {
                continue;
            };
            drop(reactor);
            self.run(tasks);
            self.log().is_syncing = false;
            reactor = self.take_loop()?;
        }
    }

    /// Locks the reactor, unless the other thread holds it or has stopped the server.
    fn take_loop(&self) -> Option<MutexGuard<'_, Reactor>> {
        let reactor = self.reactor.try_lock().ok()?;
        (!self.log().is_stopped).then_some(reactor)
    }

    /// Hands the tasks of a batch to the other thread, or returns them if this thread should run them.
    fn hand_over(&self, tasks: Vec<DiskTask>) -> Option<Vec<DiskTask>> {
        let mut log = self.log();
        let is_log_idle = log.standby == Standby::Watching && log.tasks.is_empty();
        if self.may_sync_inline
            && is_log_idle
            && log.average_micros <= QUICK_MICROS
            && is_small(&tasks)
        {
            log.inline_batches += 1;
            log.is_syncing = true;
            return Some(tasks);
        }
        log.tasks.extend(tasks);
        if log.standby != Standby::Busy {
            log.standby = Standby::Busy;
            self.wake.notify_one();
        }
        None
    }

    /// Writes the log. Returns true when the loop thread is blocked, and false when the server stops.
    fn stand_by(&self) -> bool {
        let mut log = self.log();
        loop {
            if !log.tasks.is_empty() {
                let tasks = mem::take(&mut log.tasks);
                log.standby = Standby::Busy;
                drop(log);
                self.run(tasks);
                log = self.log();
                continue;
            }
            if log.is_stopped {
                return false;
            }
            let seen = log.inline_batches;
            log.standby = Standby::Watching;
            let waited = self.wake.wait_timeout(log, WATCH_INTERVAL);
            let (woken, late) = waited.unwrap_or_else(PoisonError::into_inner);
            log = woken;
            if !late.timed_out() || !log.tasks.is_empty() || log.inline_batches != seen {
                continue;
            }
            if log.is_syncing {
                log.standby = Standby::Busy;
                return true;
            }
            log.standby = Standby::Asleep;
            let is_idle = |log: &mut Log| log.tasks.is_empty() && !log.is_stopped;
            let woken = self.wake.wait_while(log, is_idle);
            log = woken.unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// Runs log tasks in order, and reports their results to the loop.
    fn run(&self, tasks: Vec<DiskTask>) {
        let mut runner = TaskRunner::new(self.disk.clone(), self.mailbox.disk_reporter());
        let started = self.clock.now();
        let mut tasks = VecDeque::from(tasks);
        while let Some(task) = tasks.pop_front() {
            let may_retry = match &*self.log() {
                Log { failed: true, .. } => return,
                log => !log.is_stopped,
            };
            match runner.run(task, may_retry) {
                Attempt::Done => {}
                Attempt::Retry(task) => {
                    tasks.push_front(task);
                    let (wake, log) = (&self.wake, self.log());
                    drop(wake.wait_timeout_while(log, SPACE_RETRY_INTERVAL, |log| !log.is_stopped));
                }
                Attempt::Failed | _ => self.log().failed = true,
            }
        }
        let took = self.clock.now().since(started).as_micros();
        let took = u64::try_from(took).unwrap_or(u64::MAX / 8);
        let mut log = self.log();
        log.average_micros = (log.average_micros * 7 + took) / 8;
    }

    fn end(&self) {
        self.log().is_stopped = true;
        self.wake.notify_all();
    }

    fn log(&self) -> MutexGuard<'_, Log> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Ends the work of both threads when one of them panics.
struct StopOnPanic<'a, D: Disk<Error = DiskError> + Clone>(&'a LoopThreads<D>);

impl<D: Disk<Error = DiskError> + Clone> Drop for StopOnPanic<'_, D> {
    fn drop(&mut self) {
        if thread::panicking() {
            self.0.end();
            self.0.inbox.send(Event::Stop);
        }
    }
}

/// Whether the write is too small to be worth overlapping with the next batch.
fn is_small(tasks: &[DiskTask]) -> bool {
    let bytes = tasks.iter().map(|task| match &task.op {
        DiskOp::Write { bytes, .. } => Some(bytes.len()),
        DiskOp::Sync { .. } => Some(0),
        DiskOp::Allocate { .. }
        | DiskOp::Truncate { .. }
        | DiskOp::Rename { .. }
        | DiskOp::Recycle { .. }
        | DiskOp::Remove { .. }
        | DiskOp::SyncDirectory { .. }
        | DiskOp::Read { .. } => None,
    });
    bytes
        .sum::<Option<usize>>()
        .is_some_and(|bytes| bytes <= SMALL_BYTES)
}

/// A blocked loop is noticed after one to two of these.
const WATCH_INTERVAL: Duration = Duration::from_millis(2);
/// The loop never syncs inline if the average batch takes longer than this.
const QUICK_MICROS: u64 = 300;
const SMALL_BYTES: usize = 16 * 1024;

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
mod tests;
