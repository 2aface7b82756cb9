//! Runs the async tasks of one simulated process, in an order that the seed decides.

mod boundary;
mod killed;
mod runtime;

pub use self::boundary::{Boundary, ThreadWatch};
pub(crate) use self::killed::collecting_killed_tasks;
pub use self::runtime::{Dialler, TaskClock, TaskRuntime, true_wall_start};

use self::boundary::Wakes;
use self::runtime::Request;
use futures::channel::oneshot;
use futures::future::LocalBoxFuture;
use std::collections::BTreeMap;
use std::mem;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::time::{Duration, Instant};
use tokio::task::unconstrained;
use vivarium_runtime::{Runtime, scope};

/// Computing takes no simulated time, so an application that never waits would stop the clock.
const POLLS_PER_BATCH_MAX: u32 = 250_000;

tokio::task_local! {
    static MACHINE: (Machine, TaskRuntime);
}

/// Where a task runs.
#[derive(Clone, Debug)]
pub struct Machine {
    /// Its number in a [`Fault`](crate::Fault).
    pub number: usize,
    /// Its name in reports.
    pub name: Arc<str>,
}

/// The runtime of the calling task's machine, which tests wrap in other networks.
pub fn current_runtime() -> Arc<dyn Runtime> {
    Arc::new(MACHINE.get().1)
}

/// The calling task's machine and the simulated time, or `None` outside a task.
pub(crate) fn current_machine_and_time() -> Option<(Machine, Duration)> {
    let current = MACHINE.try_with(|(machine, runtime)| (machine.clone(), runtime.elapsed()));
    current.ok()
}

/// The tasks and timers of one process. Dropping it runs the tasks' destructors.
pub struct Executor {
    machine: Machine,
    runtime: TaskRuntime,
    boundary: Rc<Boundary>,
    tasks: BTreeMap<u64, (LocalBoxFuture<'static, ()>, Waker)>,
    /// The timers, each with the task that set it.
    timers: BTreeMap<(Instant, u64), (oneshot::Sender<()>, u64)>,
    /// The task that was polled last, and so has made the queued requests.
    polled: u64,
    /// The last ID given to a task or timer.
    last_id: u64,
}

impl Executor {
    /// An executor without tasks.
    pub fn new(machine: Machine, runtime: TaskRuntime, boundary: Rc<Boundary>) -> Executor {
        Executor {
            machine,
            runtime,
            boundary,
            tasks: BTreeMap::new(),
            timers: BTreeMap::new(),
            polled: 0,
            last_id: 0,
        }
    }

    /// The time that the tasks see.
    pub fn now(&self) -> Instant {
        self.runtime.now()
    }

    /// Adds a task, which is ready at once.
    pub fn spawn(&mut self, task: LocalBoxFuture<'static, ()>) {
        self.last_id += 1;
        let (runtime, id) = (self.runtime.clone(), self.last_id);
        let task = MACHINE.scope((self.machine.clone(), runtime.clone()), task);
        // Within `#[tokio::test]`, tokio's channels would use up the budget of the test's task,
        // which never yields.
        let task = unconstrained(scope(Arc::new(runtime.clone()), task));
        let waker = Waker::from(Arc::new(TaskWaker {
            runtime,
            id,
            machine: self.machine.number,
            wakes: self.boundary.wakes(),
        }));
        waker.wake_by_ref();
        self.tasks.insert(id, (Box::pin(task), waker));
    }

    /// Whether a task has not completed yet, including one that has not started.
    pub fn has_tasks(&self) -> bool {
        let is_spawn = |request: &Request| matches!(request, Request::Spawn(_));
        let mailbox = self.runtime.mailbox();
        !self.tasks.is_empty() || mailbox.requests.iter().flatten().any(is_spawn)
    }

    /// Whether a task is ready or a request is queued. A task on another machine may have caused
    /// that.
    pub fn has_work(&self) -> bool {
        let mailbox = self.runtime.mailbox();
        !mailbox.ready.is_empty() || mailbox.requests.as_ref().is_some_and(|it| !it.is_empty())
    }

    /// Whether a task waits for a timer.
    pub fn has_timer(&self, task: u64) -> bool {
        let mut timers = self.timers.values();
        timers.any(|(timer, owner)| *owner == task && !timer.is_canceled())
    }

    /// Ends the tasks without running a destructor, which could flush a buffer or release a lease.
    pub fn kill(mut self) {
        let requests = self.runtime.mailbox().requests.take();
        let spawned = requests.into_iter().flatten();
        let spawned = Vec::from_iter(spawned.filter(|it| matches!(it, Request::Spawn(_))));
        killed::keep(Box::new((mem::take(&mut self.tasks), spawned)));
    }

    /// Polls tasks until all are waiting, and returns the next deadline. `serve` comes before and
    /// after each poll, and gets the task that was polled last.
    ///
    /// # Panics
    /// If a task panics, never waits, or waits for something that is not simulated.
    pub fn run(&mut self, mut serve: impl FnMut(u64)) -> Option<Instant> {
        let now = self.now();
        for _ in 0..POLLS_PER_BATCH_MAX {
            serve(self.polled);
            self.serve_requests();
            let next_timer = self.fire_timers(now);
            let Some(id) = self.pick_ready_task() else {
                return next_timer;
            };
            self.polled = id;
            if let Some((task, waker)) = self.tasks.get_mut(&id)
                && self
                    .boundary
                    .poll(self.machine.number, || {
                        task.as_mut().poll(&mut Context::from_waker(waker))
                    })
                    .is_ready()
            {
                self.tasks.remove(&id);
            }
        }
        panic!(
            "the application on machine {} is in a busy loop: it was polled {POLLS_PER_BATCH_MAX} times without waiting for the network or \
             a timer; check for a loop that retries on an expired session or a stopped node",
            self.machine.number
        );
    }

    fn pick_ready_task(&self) -> Option<u64> {
        let mailbox = &mut *self.runtime.mailbox();
        let (first, last) = (*mailbox.ready.first()?, *mailbox.ready.last()?);
        let id = *mailbox
            .ready
            .range(mailbox.rng.range(first, last)..)
            .next()?;
        mailbox.ready.take(&id)
    }

    fn serve_requests(&mut self) {
        let requests = self.runtime.mailbox().requests.as_mut().map(mem::take);
        for request in requests.into_iter().flatten() {
            match request {
                Request::Spawn(task) => self.spawn(task),
                Request::Timer(deadline, sender) => {
                    self.last_id += 1;
                    self.timers
                        .insert((deadline, self.last_id), (sender, self.polled));
                }
            }
        }
    }

    /// Fires the timers that are due, and returns the next deadline that a task still waits for.
    fn fire_timers(&mut self, now: Instant) -> Option<Instant> {
        loop {
            let timer = self.timers.first_entry()?;
            let (deadline, _) = *timer.key();
            if deadline > now && !timer.get().0.is_canceled() {
                return Some(deadline);
            }
            let _ = timer.remove().0.send(());
        }
    }
}

impl Drop for Executor {
    /// Breaks a reference cycle: queued tasks refer to the mailbox that holds them.
    fn drop(&mut self) {
        let requests = self.runtime.mailbox().requests.take();
        drop(requests);
    }
}

struct TaskWaker {
    runtime: TaskRuntime,
    id: u64,
    machine: usize,
    wakes: Arc<Wakes>,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.wakes.record(self.machine);
        self.runtime.mailbox().ready.insert(self.id);
    }
}
