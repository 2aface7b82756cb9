//! The [`Runtime`] of simulated tasks. It only queues requests, which the executor carries out.

use futures::channel::oneshot;
use futures::future::{self, BoxFuture, FutureExt};
use sim_environment::{Micros, Rng, START_WALL_MS};
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use vivarium_runtime::{Runtime, Socket};

/// The simulated time, shared by all tasks.
pub struct TaskClock {
    /// An `Instant` can only be made from the real clock. Differences between instants do not
    /// depend on it.
    origin: Instant,
    micros: AtomicU64,
    /// How often it was read since it was last set.
    readings: AtomicU64,
}

/// A loop around a future that is always ready never returns to the executor. The client and the
/// driver read the clock in each such future, so that the loop ends here.
const READINGS_MAX: u64 = 3_000_000;

impl Default for TaskClock {
    #[expect(
        clippy::disallowed_methods,
        reason = "only differences from this instant matter"
    )]
    fn default() -> TaskClock {
        TaskClock {
            origin: Instant::now(),
            micros: AtomicU64::new(0),
            readings: AtomicU64::new(0),
        }
    }
}

impl TaskClock {
    /// Call this before tasks run.
    pub fn set(&self, micros: Micros) {
        self.readings.store(0, Ordering::Relaxed);
        self.micros.store(micros, Ordering::Relaxed);
    }

    fn elapsed(&self) -> Duration {
        // Only once, because destructors read the clock too.
        assert!(
            self.readings.fetch_add(1, Ordering::Relaxed) != READINGS_MAX,
            "an application is in a busy loop: it used the client or the clock {READINGS_MAX} times without waiting; check for a loop \
             over a stream that has ended, or one that retries on an expired session or a stopped node"
        );
        Duration::from_micros(self.micros.load(Ordering::Relaxed))
    }
}

/// What an exact wall clock shows when a simulation starts.
pub fn true_wall_start() -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(START_WALL_MS.unsigned_abs())
}

/// Opens a process's connections, as [`Runtime::connect`] does.
pub type Dialler =
    Arc<dyn Fn(SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> + Send + Sync>;

/// An operation that a task needs the executor to carry out.
pub(super) enum Request {
    Spawn(BoxFuture<'static, ()>),
    Timer(Instant, oneshot::Sender<()>),
}

/// The state that an executor shares with its tasks.
pub(super) struct Mailbox {
    /// `None` once the process is gone.
    pub(super) requests: Option<Vec<Request>>,
    /// The tasks that were woken. A set, because tokio's channels wake their waiters in a random
    /// order.
    pub(super) ready: BTreeSet<u64>,
    pub(super) rng: Rng,
}

/// What the tasks of one process see of their machine.
#[derive(Clone)]
pub struct TaskRuntime {
    clock: Arc<TaskClock>,
    wall_start: SystemTime,
    dialler: Dialler,
    mailbox: Arc<Mutex<Mailbox>>,
}

impl TaskRuntime {
    /// `wall_start` is what the machine's wall clock showed when the simulation started.
    pub fn new(clock: Arc<TaskClock>, wall_start: SystemTime, dialler: Dialler, rng: Rng) -> Self {
        let mailbox = Arc::new(Mutex::new(Mailbox {
            requests: Some(Vec::new()),
            ready: BTreeSet::new(),
            rng,
        }));
        TaskRuntime {
            clock,
            wall_start,
            dialler,
            mailbox,
        }
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.clock.elapsed()
    }

    /// Do not drop a task or a channel while holding the guard: their destructors and wakers need
    /// it.
    pub(super) fn mailbox(&self) -> MutexGuard<'_, Mailbox> {
        self.mailbox.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn request(&self, request: Request) {
        if let Some(requests) = &mut self.mailbox().requests {
            requests.push(request);
        }
    }
}

impl Runtime for TaskRuntime {
    fn spawn(&self, task: BoxFuture<'static, ()>) {
        self.request(Request::Spawn(task));
    }

    fn sleep_until(&self, deadline: Instant) -> BoxFuture<'static, ()> {
        let (sender, fired) = oneshot::channel();
        self.request(Request::Timer(deadline, sender));
        Box::pin(async {
            if fired.await.is_err() {
                // The timers of a dead process never fire.
                future::pending::<()>().await;
            }
        })
    }

    fn resolve(&self, server: String) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        let unknown =
            |_| io::Error::other("a simulation has no DNS; use Simulation::connect_string");
        future::ready(server.parse().map(|address| vec![address]).map_err(unknown)).boxed()
    }

    fn connect(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        (self.dialler)(address)
    }

    fn now(&self) -> Instant {
        self.clock.origin + self.clock.elapsed()
    }

    fn time_suspended(&self) -> Duration {
        Duration::ZERO
    }

    fn system_time(&self) -> SystemTime {
        self.wall_start + self.clock.elapsed()
    }

    fn random_seed(&self) -> [u8; 32] {
        let mut seed = [0; 32];
        self.mailbox().rng.fill(&mut seed);
        seed
    }
}
