//! The client's [`Runtime`] under simulation. It only queues requests, which the executor in
//! `process.rs` carries out.

use crate::addresses::client_address;
use futures::channel::{mpsc, oneshot};
use futures::future::{self, BoxFuture, FutureExt};
use futures::io::{AsyncRead, AsyncWrite};
use futures::stream::{IntoAsyncRead, TryStreamExt};
use sim_core::internal::{Rng, SECOND, START_WALL_MS, SocketId};
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use vivarium_client::runtime::{Runtime, Socket};

/// The simulated time, shared by all applications.
pub(crate) struct Clock {
    /// An `Instant` can only be made from the real clock. Differences between instants do not
    /// depend on it.
    origin: Instant,
    micros: AtomicU64,
    /// How often it was read since it was last set.
    readings: AtomicU64,
}

/// A loop around a future that is always ready never returns to the executor. The client reads the
/// clock in each such future, so that the loop ends here.
const READINGS_MAX: u64 = 3_000_000;

impl Clock {
    #[expect(
        clippy::disallowed_methods,
        reason = "only differences from this instant matter"
    )]
    pub(crate) fn new() -> Clock {
        Clock {
            origin: Instant::now(),
            micros: AtomicU64::new(0),
            readings: AtomicU64::new(0),
        }
    }

    pub(crate) fn set(&self, micros: u64) {
        self.readings.store(0, Ordering::Relaxed);
        self.micros.store(micros, Ordering::Relaxed);
    }

    pub(crate) fn elapsed(&self) -> Duration {
        // Only once, because destructors read the clock too.
        assert!(
            self.readings.fetch_add(1, Ordering::Relaxed) != READINGS_MAX,
            "an application is in a busy loop: it used the client or the clock {READINGS_MAX} times without waiting; check for a loop \
             over a stream that has ended, or one that retries on an expired session"
        );
        Duration::from_micros(self.micros.load(Ordering::Relaxed))
    }

    pub(crate) fn now(&self) -> Instant {
        self.origin + self.elapsed()
    }
}

/// What an application's wall clock shows when the simulation starts: the true time, give or take 1
/// ms to 10 s.
pub(crate) fn skewed_wall_start(rng: &mut Rng) -> SystemTime {
    let skew = Duration::from_micros(rng.log_uniform(1_000, 10 * SECOND));
    if rng.percent(50) {
        true_wall_start() + skew
    } else {
        true_wall_start() - skew
    }
}

pub(crate) fn true_wall_start() -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(START_WALL_MS.unsigned_abs())
}

/// An operation that a task needs the executor to carry out.
pub(crate) enum Request {
    Spawn(BoxFuture<'static, ()>),
    Timer(Instant, oneshot::Sender<()>),
    Dial {
        id: SocketId,
        server: usize,
        end: SocketEnd,
    },
    Send(SocketId, Vec<u8>),
    Close(SocketId),
}

/// The process's side of a socket. Dropping it fails the dial, or ends the stream.
pub(crate) struct SocketEnd {
    pub(crate) connected: Option<oneshot::Sender<()>>,
    pub(crate) incoming: mpsc::UnboundedSender<io::Result<Vec<u8>>>,
}

/// The state that an executor shares with its tasks.
pub(crate) struct Mailbox {
    /// `None` once the process is gone.
    pub(crate) requests: Option<Vec<Request>>,
    /// The tasks that were woken. A set, because tokio's channels wake their waiters in a random
    /// order.
    pub(crate) ready: BTreeSet<u64>,
    pub(crate) rng: Rng,
    sockets: u64,
}

#[derive(Clone)]
pub(crate) struct SimRuntime {
    clock: Arc<Clock>,
    /// What the machine's wall clock showed when the simulation started.
    wall_start: SystemTime,
    servers: usize,
    mailbox: Arc<Mutex<Mailbox>>,
}

impl SimRuntime {
    pub(crate) fn new(
        clock: Arc<Clock>,
        wall_start: SystemTime,
        servers: usize,
        rng: Rng,
    ) -> SimRuntime {
        let mailbox = Arc::new(Mutex::new(Mailbox {
            requests: Some(Vec::new()),
            ready: BTreeSet::new(),
            rng,
            sockets: 0,
        }));
        SimRuntime {
            clock,
            wall_start,
            servers,
            mailbox,
        }
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.clock.elapsed()
    }

    /// Do not drop a task or a channel while holding the guard: their destructors and wakers need
    /// it.
    pub(crate) fn mailbox(&self) -> MutexGuard<'_, Mailbox> {
        self.mailbox.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn request(&self, request: Request) {
        if let Some(requests) = &mut self.mailbox().requests {
            requests.push(request);
        }
    }
}

impl Runtime for SimRuntime {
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
        let Some(server) = (0..self.servers).find(|server| client_address(*server) == address)
        else {
            let why = "no simulated server has this address; use Simulation::connect_string";
            return future::err(io::Error::other(why)).boxed();
        };
        let id = {
            let mut mailbox = self.mailbox();
            mailbox.sockets += 1;
            SocketId::Client(mailbox.sockets)
        };
        let (connected, is_connected) = oneshot::channel();
        let (incoming, bytes) = mpsc::unbounded();
        let end = SocketEnd {
            connected: Some(connected),
            incoming,
        };
        self.request(Request::Dial { id, server, end });
        let socket = SimSocket {
            id,
            bytes: bytes.into_async_read(),
            runtime: self.clone(),
        };
        Box::pin(async move {
            match is_connected.await {
                Ok(()) => Ok(Box::new(socket) as Box<dyn Socket>),
                Err(_) => Err(io::ErrorKind::ConnectionRefused.into()),
            }
        })
    }

    fn now(&self) -> Instant {
        self.clock.now()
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

/// A connection to a server's client port. Writes never block.
struct SimSocket {
    id: SocketId,
    bytes: IntoAsyncRead<mpsc::UnboundedReceiver<io::Result<Vec<u8>>>>,
    runtime: SimRuntime,
}

impl AsyncRead for SimSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.bytes).poll_read(cx, buffer)
    }
}

impl AsyncWrite for SimSocket {
    fn poll_write(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.runtime.request(Request::Send(self.id, bytes.to_vec()));
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.runtime.request(Request::Close(self.id));
        Poll::Ready(Ok(()))
    }
}

impl Drop for SimSocket {
    fn drop(&mut self) {
        self.runtime.request(Request::Close(self.id));
    }
}
