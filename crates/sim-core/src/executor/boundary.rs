//! Fails the test if an application waits for something outside the simulation. Such a task would
//! never run again, or at a time that the seed does not decide, and the test would pass without
//! having tested it.
//!
//! A waiting task does not reveal what it waits for, and a shared channel looks just like a real
//! socket. So this module watches the ways out instead: tokio's runtime, new threads, and wake-ups
//! from other threads.

mod threads;

pub use self::threads::ThreadWatch;
use std::any::Any;
use std::panic::{self, AssertUnwindSafe};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Wake, Waker};
use std::thread::{self, ThreadId};
use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};
use tokio::task::{LocalSet, yield_now};

// In these messages, `RUNTIME` stands for `Boundary::module`.
const TIMER: &str = "used a tokio timer, which does not follow simulated time; call RUNTIME::sleep \
    or runtime::timeout instead";
const SOCKET: &str = "used a tokio socket or other real I/O, which is not simulated; use only the simulation's own \
    clients or handles, and replace other services with in-memory stand-ins";
const TASK: &str =
    "spawned a tokio task, which the simulation cannot run; call RUNTIME::spawn instead";
const BLOCKING: &str = "used tokio's blocking threads (spawn_blocking, tokio::fs or a DNS lookup), which are not \
    simulated; do the work in the task, and model its duration with RUNTIME::sleep";
const YIELD: &str = "called tokio::task::yield_now, which waits for the test's tokio runtime; call \
    RUNTIME::sleep instead";
const ENTERED: &str = "kept a tokio runtime entered across an await, but the simulation cannot run its tasks or \
    timers; call RUNTIME::spawn and runtime::sleep instead";
const THREAD: &str = "waited for another thread, whose timing the seed does not decide; call RUNTIME::spawn and \
    runtime::sleep instead of using threads or another runtime";

/// Polls tasks within a tokio runtime that has no drivers and never runs, and which hides the
/// test's own runtime.
pub struct Boundary {
    module: &'static str,
    /// `None` only while it is dropped.
    runtime: Option<Runtime>,
    local_set: LocalSet,
    has_local_task: Arc<Flag>,
    has_blocking_task: Arc<Flag>,
    /// A waker of our own, for [`Boundary::defer_probe`].
    probe: Arc<Flag>,
    wakes: Arc<Wakes>,
}

impl Boundary {
    /// `module` is the path by which the user's code reaches `vivarium_runtime`.
    pub fn new(module: &'static str) -> Boundary {
        let (has_local_task, has_blocking_task) = (Arc::<Flag>::default(), Arc::<Flag>::default());
        let flag = Arc::clone(&has_blocking_task);
        // Tokio asks for a name just before it starts a thread, so unwinding here keeps the work
        // from running.
        let runtime = Builder::new_current_thread()
            .thread_name_fn(move || {
                flag.wake_by_ref();
                panic::resume_unwind(Box::new(BLOCKING))
            })
            .build();
        // A set that has been polled wakes its waker when it gets a task.
        let mut local_set = LocalSet::new();
        let waker = Waker::from(Arc::clone(&has_local_task));
        let _ = Pin::new(&mut local_set).poll(&mut Context::from_waker(&waker));
        Boundary {
            module,
            runtime: Some(runtime.expect("a runtime without drivers needs no resources")),
            local_set,
            has_local_task,
            has_blocking_task,
            probe: Arc::default(),
            wakes: Arc::new(Wakes {
                home: thread::current().id(),
                woken_from_outside: Mutex::new(None),
            }),
        }
    }

    pub(super) fn wakes(&self) -> Arc<Wakes> {
        Arc::clone(&self.wakes)
    }

    /// Calls `poll`, which polls one task of `machine`.
    ///
    /// # Panics
    /// If the task panics, or uses tokio's runtime.
    pub(super) fn poll<T>(&self, machine: usize, poll: impl FnOnce() -> T) -> T {
        let runtime = self.runtime.as_ref().expect("it has not been dropped");
        // The task may have a handle of the test's runtime. One with worker threads gains tasks at
        // any time.
        let outer = Handle::try_current().ok();
        let outer = outer.filter(|it| it.runtime_flavor() == RuntimeFlavor::CurrentThread);
        let outer_tasks = || outer.as_ref().map(|it| it.metrics().num_alive_tasks());
        let outer_tasks_before = outer_tasks();
        let probes = self.defer_probe();
        let is_probe_reliable = self.defer_probe() == probes;

        let outcome = panic::catch_unwind(AssertUnwindSafe(|| {
            let _entered = (runtime.enter(), self.local_set.enter());
            poll()
        }));

        let escape = if self.has_blocking_task.is_set() {
            Some(BLOCKING)
        } else if runtime.metrics().num_alive_tasks() > 0
            || self.has_local_task.is_set()
            || outer_tasks() > outer_tasks_before
        {
            Some(TASK)
        } else if let Err(payload) = &outcome {
            explain(&**payload)
        } else {
            (is_probe_reliable && self.defer_probe() > probes).then_some(YIELD)
        };
        if let Some(escape) = escape {
            self.fail(machine, escape);
        }
        outcome.unwrap_or_else(|payload| panic::resume_unwind(payload))
    }

    /// # Panics
    /// If another thread has woken a task since the last call.
    pub fn check_wakes(&self) {
        let machine = self.wakes.woken_from_outside.lock();
        let machine = { machine.unwrap_or_else(PoisonError::into_inner) }.take();
        if let Some(machine) = machine {
            self.fail(machine, THREAD);
        }
    }

    fn fail(&self, machine: usize, escape: &str) -> ! {
        let escape = escape.replace("RUNTIME", self.module);
        panic!("the application on machine {machine} {escape}");
    }

    /// Yields with the probe's waker, and returns how many references to it exist.
    ///
    /// Within `#[tokio::test]`, `yield_now` hands its waker to the test's scheduler, whichever
    /// runtime is entered. The scheduler skips a waker that is already the last in its list, so the
    /// count grows only if a task yielded too.
    fn defer_probe(&self) -> usize {
        let waker = Waker::from(Arc::clone(&self.probe));
        let _ = pin!(yield_now()).poll(&mut Context::from_waker(&waker));
        Arc::strong_count(&self.probe)
    }
}

impl Drop for Boundary {
    fn drop(&mut self) {
        // A plain drop panics within `#[tokio::test]`.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Records wake-ups from other threads. A panic in the waker would only end the thread that called
/// it.
pub(super) struct Wakes {
    home: ThreadId,
    woken_from_outside: Mutex<Option<usize>>,
}

impl Wakes {
    pub(super) fn record(&self, machine: usize) {
        if thread::current().id() != self.home {
            let first = self.woken_from_outside.lock();
            first
                .unwrap_or_else(PoisonError::into_inner)
                .get_or_insert(machine);
        }
    }
}

#[derive(Default)]
struct Flag(AtomicBool);

impl Flag {
    fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Replaces tokio's advice, which is to enable its drivers. If tokio rewords a message, the test
/// still fails with it.
fn explain(payload: &dyn Any) -> Option<&'static str> {
    let message = payload.downcast_ref::<String>().map(String::as_str);
    let message = message.or_else(|| payload.downcast_ref::<&str>().copied())?;
    let known = [
        ("context was found, but timers are disabled", TIMER),
        ("context was found, but IO is disabled", SOCKET),
        ("there is no signal driver running", SOCKET),
        ("`EnterGuard` values dropped out of order", ENTERED),
    ];
    let found = known.into_iter().find(|(text, _)| message.contains(text));
    found.map(|(_, escape)| escape)
}
