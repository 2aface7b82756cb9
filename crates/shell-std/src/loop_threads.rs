//! The two threads of a server. One runs the loop. The other stands by: it writes the log, and takes
//! the loop over when its thread is blocked.
//!
//! Two wake-ups of a sleeping thread take longer than a small sync of a quick disk, so the loop's
//! thread syncs a small batch itself. Requests that arrive meanwhile become the next batch. A sync that
//! lasts longer than usual blocks the loop for at most two [intervals](WATCH_INTERVAL).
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
    /// Whether the thread of the loop may write the log.
    may_wait: bool,
    log: Mutex<Log>,
    wake: Condvar,
}

/// The state that the two threads share.
struct Log {
    /// For the thread that stands by.
    tasks: Vec<DiskTask>,
    standby: Standby,
    /// How many batches the thread of the loop has run itself, or is running.
    own_batches: u64,
    /// Whether it is running one.
    is_syncing: bool,
    /// How long a batch takes, in microseconds: a moving average with a weight of an eighth for each
    /// new batch.
    usual_micros: u64,
    /// A task failed. Nothing may be written after it.
    failed: bool,
    over: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standby {
    /// Checks periodically whether the other thread is blocked.
    Watching,
    /// Waits until it is woken.
    Asleep,
    /// Has something to do.
    Away,
}

impl<D: Disk<Error = DiskError> + Clone> LoopThreads<D> {
    pub(crate) fn new(mut reactor: Reactor, inbox: Inbox, disk: D) -> LoopThreads<D> {
        let log = Log {
            tasks: Vec::new(),
            standby: Standby::Away,
            own_batches: 0,
            is_syncing: false,
            usual_micros: 0,
            failed: false,
            over: false,
        };
        LoopThreads {
            may_wait: reactor.io().io_threads.is_empty(),
            clock: reactor.io().clock,
            reactor: Mutex::new(reactor),
            mailbox: inbox.mailbox(),
            inbox,
            disk,
            log: Mutex::new(log),
            wake: Condvar::new(),
        }
    }

    /// What both threads do until the server is over. One of the threads returns the result of the
    /// server.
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
    pub(crate) fn assist(&self) -> Option<Result<(), ServerFailure>> {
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

    /// The loop, unless the other thread runs the loop or has ended the server.
    fn take_loop(&self) -> Option<MutexGuard<'_, Reactor>> {
        let reactor = self.reactor.try_lock().ok()?;
        (!self.log().over).then_some(reactor)
    }

    /// Hands the tasks of a batch to the other thread, or returns them if this thread should run them.
    fn hand_over(&self, tasks: Vec<DiskTask>) -> Option<Vec<DiskTask>> {
        let mut log = self.log();
        let none_before = log.standby == Standby::Watching && log.tasks.is_empty();
        if self.may_wait && none_before && log.usual_micros <= QUICK_MICROS && is_small(&tasks) {
            log.own_batches += 1;
            log.is_syncing = true;
            return Some(tasks);
        }
        log.tasks.extend(tasks);
        if log.standby != Standby::Away {
            log.standby = Standby::Away;
            self.wake.notify_one();
        }
        None
    }

    /// Writes the log until the other thread is blocked; returns false when the server is over.
    fn stand_by(&self) -> bool {
        let mut log = self.log();
        loop {
            if !log.tasks.is_empty() {
                let tasks = mem::take(&mut log.tasks);
                log.standby = Standby::Away;
                drop(log);
                self.run(tasks);
                log = self.log();
                continue;
            }
            if log.over {
                return false;
            }
            let seen = log.own_batches;
            log.standby = Standby::Watching;
            let waited = self.wake.wait_timeout(log, WATCH_INTERVAL);
            let (woken, late) = waited.unwrap_or_else(PoisonError::into_inner);
            log = woken;
            if !late.timed_out() || !log.tasks.is_empty() || log.own_batches != seen {
                continue;
            }
            if log.is_syncing {
                log.standby = Standby::Away;
                return true;
            }
            log.standby = Standby::Asleep;
            let nothing = |log: &mut Log| log.tasks.is_empty() && !log.over;
            let woken = self.wake.wait_while(log, nothing);
            log = woken.unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// Runs tasks of the log, in order, and reports them to the loop.
    fn run(&self, tasks: Vec<DiskTask>) {
        let mut runner = TaskRunner::new(self.disk.clone(), self.mailbox.disk_reporter());
        let started = self.clock.now();
        let mut tasks = VecDeque::from(tasks);
        while let Some(task) = tasks.pop_front() {
            let may_retry = match &*self.log() {
                Log { failed: true, .. } => return,
                log => !log.over,
            };
            match runner.run(task, may_retry) {
                Attempt::Done => {}
                Attempt::Retry(task) => {
                    tasks.push_front(task);
                    let (wake, log) = (&self.wake, self.log());
                    drop(wake.wait_timeout_while(log, SPACE_RETRY_INTERVAL, |log| !log.over));
                }
                Attempt::Failed | _ => self.log().failed = true,
            }
        }
        let took = self.clock.now().since(started).as_micros();
        let took = u64::try_from(took).unwrap_or(u64::MAX / 8);
        let mut log = self.log();
        log.usual_micros = (log.usual_micros * 7 + took) / 8;
    }

    fn end(&self) {
        self.log().over = true;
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

/// Whether these are so few that little is gained by making the next batch while they are written.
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
/// A disk that usually takes longer is never waited for by the loop.
const QUICK_MICROS: u64 = 300;
const SMALL_BYTES: usize = 16 * 1024;

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
mod tests;
