//! A server's two main threads. One runs the event loop. The other, the standby, writes the log,
//! and takes over the loop if the first thread blocks.
//!
//! On a fast disk, a small fsync takes less time than two thread wake-ups, so the loop thread syncs
//! small batches inline. Requests that arrive meanwhile form the next batch. An unusually slow
//! fsync blocks the loop for at most two [intervals](WATCH_INTERVAL).
//!
//! A server with I/O threads has cores to spare: there the loop never waits for the disk.

use crate::inbox::{Event, Inbox};
use crate::reactor::Reactor;
use shell_core::{Clock, Mailbox, ServerFailure};
use std::collections::VecDeque;
use std::mem;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;
use wal::{Disk, VectoredTask};
use wal_fs::DiskError;
use wal_fs::{Attempt, SPACE_RETRY_INTERVAL, TaskRunner};

pub(crate) struct LoopThreads<D> {
    /// Declared first, because dropping the reactor tells the owner that the directories are free.
    disk: D,
    reactor: Mutex<Reactor>,
    inbox: Inbox,
    mailbox: Mailbox,
    clock: Clock,
    /// Whether the loop thread may write the log itself.
    may_sync_inline: bool,
    shared: Mutex<Shared>,
    wake: Condvar,
}

/// The state that the two threads share.
struct Shared {
    /// Tasks queued for the standby thread.
    tasks: Vec<VectoredTask>,
    standby: Standby,
    /// The number of batches that the loop thread has started to write inline.
    inline_batches: u64,
    /// Whether the loop thread is writing a batch.
    is_syncing: bool,
    /// An exponential moving average of the time to write a batch. Each new batch has a weight of
    /// 1/8.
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
        let shared = Shared {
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
            shared: Mutex::new(shared),
            wake: Condvar::new(),
        }
    }

    /// Alternates between running the loop and standing by, until the server stops. Exactly one of
    /// the two threads returns the server's result.
    pub(crate) fn work(&self) -> Option<Result<(), ServerFailure>> {
        let _stop_on_panic = StopOnPanic(self);
        loop {
            if let Some(reactor) = self.try_lock_reactor() {
                let outcome = self.run_loop(reactor);
                if outcome.is_some() {
                    return outcome;
                }
            }
            if !self.stand_by() {
                return None;
            }
        }
    }

    /// As [`LoopThreads::work`], for the second thread: it stands by first, so that the loop begins
    /// on the first thread. With I/O threads the loop stays there, and operators find it by the
    /// name of that thread.
    pub(crate) fn work_as_standby(&self) -> Option<Result<(), ServerFailure>> {
        let _stop_on_panic = StopOnPanic(self);
        self.stand_by().then(|| self.work()).flatten()
    }

    /// Runs the loop until the server ends, or until the other thread has taken it over.
    fn run_loop<'a>(
        &'a self,
        mut reactor: MutexGuard<'a, Reactor>,
    ) -> Option<Result<(), ServerFailure>> {
        loop {
            let turn = catch_unwind(AssertUnwindSafe(|| reactor.turn()));
            if !matches!(turn, Ok(ControlFlow::Continue(()))) {
                // The other thread may still hang in a sync, and clients must not wait for that.
                reactor.hang_up();
            }
            if let ControlFlow::Break(outcome) = turn.unwrap_or_else(|panic| resume_unwind(panic)) {
                self.shared().tasks.append(&mut reactor.io().log_tasks);
                self.stop();
                return Some(outcome);
            }
            let tasks = mem::take(&mut reactor.io().log_tasks);
            if tasks.is_empty() {
                continue;
            }
            let Some(tasks) = self.hand_over(tasks) else {
                continue;
            };
            drop(reactor);
            self.write_log(tasks);
            self.shared().is_syncing = false;
            reactor = self.try_lock_reactor()?;
        }
    }

    /// Locks the reactor, unless the other thread holds it or has stopped the server.
    fn try_lock_reactor(&self) -> Option<MutexGuard<'_, Reactor>> {
        let reactor = self.reactor.try_lock().ok()?;
        (!self.shared().is_stopped).then_some(reactor)
    }

    /// Hands the tasks of a batch to the other thread, or returns them if this thread should run
    /// them.
    fn hand_over(&self, tasks: Vec<VectoredTask>) -> Option<Vec<VectoredTask>> {
        let mut shared = self.shared();
        let is_log_idle = shared.standby == Standby::Watching && shared.tasks.is_empty();
        if self.may_sync_inline
            && is_log_idle
            && shared.average_micros <= INLINE_MICROS_MAX
            && is_small(&tasks)
        {
            shared.inline_batches += 1;
            shared.is_syncing = true;
            return Some(tasks);
        }
        shared.tasks.extend(tasks);
        if shared.standby != Standby::Busy {
            shared.standby = Standby::Busy;
            self.wake.notify_one();
        }
        None
    }

    /// Writes the log. Returns true when the loop thread is blocked, and false when the server
    /// stops.
    fn stand_by(&self) -> bool {
        let mut shared = self.shared();
        loop {
            if !shared.tasks.is_empty() {
                let tasks = mem::take(&mut shared.tasks);
                shared.standby = Standby::Busy;
                drop(shared);
                self.write_log(tasks);
                shared = self.shared();
                continue;
            }
            if shared.is_stopped {
                return false;
            }
            let batches_before = shared.inline_batches;
            shared.standby = Standby::Watching;
            let waited = self.wake.wait_timeout(shared, WATCH_INTERVAL);
            let (woken, wait) = waited.unwrap_or_else(PoisonError::into_inner);
            shared = woken;
            if !wait.timed_out()
                || !shared.tasks.is_empty()
                || shared.inline_batches != batches_before
            {
                continue;
            }
            // A whole interval has passed without a new batch. The loop thread is either stuck in a
            // sync, or idle.
            if shared.is_syncing {
                shared.standby = Standby::Busy;
                return true;
            }
            shared.standby = Standby::Asleep;
            let is_idle = |shared: &mut Shared| shared.tasks.is_empty() && !shared.is_stopped;
            let woken = self.wake.wait_while(shared, is_idle);
            shared = woken.unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// Runs log tasks in order, and reports their results to the loop.
    fn write_log(&self, tasks: Vec<VectoredTask>) {
        let mut runner = TaskRunner::new(self.disk.clone(), self.mailbox.disk_reporter());
        let started = self.clock.now();
        let mut tasks = VecDeque::from(tasks);
        while let Some(task) = tasks.pop_front() {
            let may_retry = match &*self.shared() {
                Shared { failed: true, .. } => return,
                shared => !shared.is_stopped,
            };
            match runner.run_vectored(task, may_retry) {
                Attempt::Done => {}
                Attempt::Retry(task) => {
                    tasks.push_front(task.into());
                    let (wake, shared) = (&self.wake, self.shared());
                    drop(
                        wake.wait_timeout_while(shared, SPACE_RETRY_INTERVAL, |shared| {
                            !shared.is_stopped
                        }),
                    );
                }
                Attempt::Failed | _ => self.shared().failed = true,
            }
        }
        let took = self.clock.now().since(started).as_micros();
        let took = u64::try_from(took).unwrap_or(u64::MAX / 8);
        let mut shared = self.shared();
        shared.average_micros = (shared.average_micros * 7 + took) / 8;
    }

    fn stop(&self) {
        self.shared().is_stopped = true;
        self.wake.notify_all();
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Ends the work of both threads when one of them panics.
struct StopOnPanic<'a, D: Disk<Error = DiskError> + Clone>(&'a LoopThreads<D>);

impl<D: Disk<Error = DiskError> + Clone> Drop for StopOnPanic<'_, D> {
    fn drop(&mut self) {
        if thread::panicking() {
            self.0.stop();
            self.0.inbox.send(Event::Stop);
        }
    }
}

/// Whether the write is too small to be worth overlapping with the next batch.
fn is_small(tasks: &[VectoredTask]) -> bool {
    let length = |task: &VectoredTask| task.write_length().or(task.is_sync().then_some(0));
    tasks
        .iter()
        .map(length)
        .sum::<Option<usize>>()
        .is_some_and(|bytes| bytes <= INLINE_BYTES_MAX)
}

/// A blocked loop is noticed after one to two of these.
const WATCH_INTERVAL: Duration = Duration::from_millis(2);
/// The loop never syncs inline if the average batch takes longer than this.
const INLINE_MICROS_MAX: u64 = 300;
const INLINE_BYTES_MAX: usize = 16 * 1024;

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
mod tests;
