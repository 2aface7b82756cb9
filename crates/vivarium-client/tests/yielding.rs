//! Loops over streams and waits that are always ready. Each must yield, and go on in every turn.

use crate::builder;
use futures::future::{self, BoxFuture};
use futures::{FutureExt, StreamExt, executor};
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::{Duration, Instant};
use tokio::runtime::Builder;
use tokio::task::coop::consume_budget;
use vivarium_client::recipes::{CachedTree, Lock, LockGuard};
use vivarium_client::runtime::{self, Runtime, Socket};
use vivarium_client::{
    Acl, AddWatchMode, BlockingClient, Client, ConnectSettings, Events, MultiOp, SessionLease,
    Watch,
};
use vivarium_server::Ensemble;

/// Tokio's budget for one turn of a task.
const BUDGET: usize = 128;
const TURN: Duration = Duration::from_millis(10);
/// The work on one result at which two cost a unit of the budget.
const BRIEF: Duration = Duration::from_micros(40);

/// A clock that only the test advances.
struct Clock(Mutex<Instant>);

impl Clock {
    fn new() -> Arc<Clock> {
        Arc::new(Clock(Mutex::new(runtime::now())))
    }

    fn advance(&self, work: Duration) {
        *self.0.lock().unwrap() += work;
    }
}

impl Runtime for Clock {
    fn spawn(&self, _: BoxFuture<'static, ()>) {
        unreachable!("the session has its own runtime")
    }

    fn sleep_until(&self, _: Instant) -> BoxFuture<'static, ()> {
        unreachable!("the session has its own runtime")
    }

    fn resolve(&self, _: String) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        unreachable!("the session has its own runtime")
    }

    fn connect(&self, _: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        unreachable!("the session has its own runtime")
    }

    fn now(&self) -> Instant {
        *self.0.lock().unwrap()
    }
}

enum Source {
    Watch(Watch),
    Events(Events),
    Lost(LockGuard),
    Revoked(LockGuard),
    Lease(SessionLease),
    Changed(CachedTree),
    Request(Client),
}

impl Source {
    const NAMES: [&str; 7] = [
        "watch", "events", "lost", "revoked", "lease", "changed", "request",
    ];

    async fn new(name: &str, client: &Client, guard: &LockGuard) -> Source {
        match name {
            "watch" => {
                let watch = client.add_watch("/a", AddWatchMode::Persistent).await;
                Source::Watch(watch.unwrap())
            }
            "events" => Source::Events(client.events().await),
            "lost" => Source::Lost(guard.clone()),
            "revoked" => Source::Revoked(guard.clone()),
            "lease" => Source::Lease(client.lease().await.unwrap()),
            "changed" => Source::Changed(CachedTree::node(client, "/b").await.unwrap()),
            _ => Source::Request(client.clone()),
        }
    }

    async fn wait(&mut self) {
        match self {
            Source::Watch(watch) => drop(watch.next().await),
            Source::Events(events) => drop(events.next().await),
            Source::Lost(guard) => guard.lost().await,
            Source::Revoked(guard) => guard.revoked().await,
            Source::Lease(lease) => lease.lost().await,
            Source::Changed(cache) => drop(cache.changed().await),
            Source::Request(client) => drop(client.exists("/").await),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Shape {
    Alone,
    Biased,
    Unbiased,
    /// Unlike `select!`, this does not yield when tokio's budget is used up.
    Combinator,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Executor {
    CurrentThread,
    Worker,
    /// As `main` on the multi-threaded runtime.
    BlockOn,
    WithoutTokio,
}

impl Executor {
    fn run<F: Future<Output = ()> + Send + 'static>(self, task: impl FnOnce(Arc<Clock>) -> F) {
        let clock = Clock::new();
        let task = runtime::scope(clock.clone(), task(clock));
        let runtime = match self {
            Executor::WithoutTokio => return executor::block_on(task),
            Executor::CurrentThread => Builder::new_current_thread().build(),
            Executor::Worker | Executor::BlockOn => {
                Builder::new_multi_thread().worker_threads(1).build()
            }
        };
        let runtime = runtime.unwrap();
        if self == Executor::BlockOn {
            runtime.block_on(task);
        } else {
            runtime.block_on(runtime.spawn(task)).unwrap();
        }
    }
}

/// A loop over `a` and `b`, or over `b` alone. `b` is always ready.
#[derive(Clone, Copy, Debug)]
struct Row {
    a: &'static str,
    b: &'static str,
    shape: Shape,
    is_beside_busy_work: bool,
    executor: Executor,
}

impl Row {
    fn all(executor: Executor, ready: &[&'static str]) -> Vec<Row> {
        let mut rows = Vec::new();
        for &b in ready {
            let shapes = [Shape::Biased, Shape::Unbiased, Shape::Combinator].into_iter();
            let pairs = shapes.flat_map(|shape| Source::NAMES.map(|a| (a, shape)));
            for (a, shape) in pairs.chain([(b, Shape::Alone)]) {
                rows.extend([false, true].map(|is_beside_busy_work| Row {
                    a,
                    b,
                    shape,
                    is_beside_busy_work,
                    executor,
                }));
            }
        }
        rows.retain(|row| !row.is_beside_busy_work || executor != Executor::WithoutTokio);
        rows
    }

    /// Uses up tokio's budget whenever it is polled.
    async fn busy_work(self) {
        if self.is_beside_busy_work {
            loop {
                consume_budget().await;
            }
        }
        future::pending::<()>().await;
    }

    async fn once(self, a: &mut Source, b: &mut Source) {
        let (busy, a, b) = (pin!(self.busy_work()), pin!(a.wait()), pin!(b.wait()));
        match self.shape {
            Shape::Alone => _ = future::select(busy, b).await,
            Shape::Biased => tokio::select! { biased; () = busy => {} () = a => {} () = b => {} },
            Shape::Unbiased => tokio::select! { () = busy => {} () = a => {} () = b => {} },
            Shape::Combinator => _ = future::select(busy, future::select(a, b)).await,
        }
    }

    /// The loop spends `work` on each result.
    async fn check(self, a: &mut Source, b: &mut Source, clock: &Clock, work: Duration) {
        // Without `select!` on tokio, a turn may begin with an allowance, and each source that has
        // waited may renew it.
        let units_max = match self.shape {
            Shape::Biased | Shape::Unbiased if self.executor != Executor::WithoutTokio => BUDGET,
            Shape::Alone => 2 * BUDGET,
            Shape::Biased | Shape::Unbiased | Shape::Combinator => 3 * BUDGET,
        };
        let results_max = if work == BRIEF {
            2 * units_max + 1
        } else {
            units_max
        };
        let results = AtomicUsize::new(0);
        let mut spin = pin!(async {
            loop {
                self.once(a, b).await;
                clock.advance(work);
                let count = results.fetch_add(1, Relaxed) + 1;
                assert!(count <= results_max, "{self:?}, {work:?}: no yield");
            }
        });
        let (mut turns, mut was_idle) = (0, false);
        // The last unit of the previous row covers nothing here.
        clock.advance(TURN);
        // Each poll is one whole turn of the task.
        tokio::task::yield_now().await;
        future::poll_fn(|cx| {
            let _: Poll<()> = spin.as_mut().poll(cx);
            let is_idle = results.swap(0, Relaxed) == 0;
            assert!(!(is_idle && was_idle), "{self:?} is kept pending");
            (turns, was_idle) = (turns + 1, is_idle);
            match turns {
                3 => Poll::Ready(()),
                _ => Poll::Pending,
            }
        })
        .await;
    }
}

const EXECUTORS: [Executor; 4] = [
    Executor::CurrentThread,
    Executor::Worker,
    Executor::BlockOn,
    Executor::WithoutTokio,
];

fn open(ensemble: &Ensemble) -> (BlockingClient, LockGuard) {
    let zk = BlockingClient::open(&ensemble.connect_string(), ConnectSettings::default()).unwrap();
    zk.wait(zk.ensure_path("/a", &Acl::open())).unwrap();
    let guard = zk.wait(Lock::new(&zk, "/lock").acquire()).unwrap();
    (zk, guard)
}

#[test]
fn a_loop_over_a_burst_yields_and_goes_on() {
    let ensemble = builder(1).start_blocking().unwrap();
    for executor in EXECUTORS {
        let (zk, guard) = open(&ensemble);
        assert!(zk.wait(Lock::new(&zk, "/lock").revoke()).unwrap());
        let rows = Row::all(executor, &["watch", "events"]).into_iter();
        let rows = zk.wait(future::join_all(rows.map(async |row| {
            let source = |name| Source::new(name, &zk, &guard);
            (row, source(row.a).await, source(row.b).await)
        })));
        let write = MultiOp::SetData {
            path: "/a".to_owned(),
            data: None,
            version: None,
        };
        // The events precede the reply, so each stream then holds all of them.
        zk.wait(zk.multi(vec![write; 1_000])).unwrap();
        executor.run(|clock| async move {
            for (row, mut a, mut b) in rows {
                row.check(&mut a, &mut b, &clock, TURN).await;
            }
        });
    }
}

#[test]
fn a_loop_over_what_has_ended_yields_and_goes_on() {
    let ensemble = builder(1).start_blocking().unwrap();
    for executor in EXECUTORS {
        let (zk, guard) = open(&ensemble);
        let all = || Source::NAMES.map(|name| zk.wait(Source::new(name, &zk, &guard)));
        let (mut left, mut right) = (all(), all());
        // This also ends the session's runtime, so that a request fails at once.
        drop(zk);
        executor.run(|clock| async move {
            let index = |name| Source::NAMES.iter().position(|it| *it == name).unwrap();
            let rows = Row::all(executor, &Source::NAMES).into_iter();
            for row in rows.filter(|row| row.a <= row.b) {
                let (a, b) = (&mut left[index(row.a)], &mut right[index(row.b)]);
                for work in [Duration::ZERO, BRIEF] {
                    row.check(a, b, &clock, work).await;
                }
            }
        });
    }
}

#[test]
fn a_holder_is_told_at_once_although_its_thread_is_due_to_yield() {
    let ensemble = builder(1).start_blocking().unwrap();
    let (zk, guard) = open(&ensemble);
    let mut events = zk.wait(zk.events());
    drop(zk);
    Executor::WithoutTokio.run(|_| async move {
        assert!((0..2 * BUDGET).any(|_| events.next().now_or_never().is_none()));
        assert_eq!(guard.lost().now_or_never(), Some(()));
    });
}

/// Sources whose session has ended, in the order of [`Source::NAMES`].
fn ended(ensemble: &Ensemble) -> [Source; 7] {
    let (zk, guard) = open(ensemble);
    Source::NAMES.map(|name| zk.wait(Source::new(name, &zk, &guard)))
}

/// The number of times that `round` completes before it is pending.
async fn rounds_in_a_turn(round: &mut impl AsyncFnMut()) -> usize {
    for rounds in 0..100 * BUDGET {
        let mut round = pin!(round());
        if futures::poll!(&mut round).is_pending() {
            futures::pending!();
            round.await;
            return rounds;
        }
    }
    panic!("the loop does not yield");
}

/// On a saturated runtime, the next turn can be most of a second away.
#[test]
fn a_fast_loop_gets_about_10_ms_in_each_turn() {
    let ensemble = builder(1).start_blocking().unwrap();
    for executor in EXECUTORS {
        let sources = ended(&ensemble);
        executor.run(|clock| async move {
            for mut source in sources {
                let clock = clock.clone();
                let mut round = async move || {
                    tokio::select! { () = source.wait() => clock.advance(TURN / 1_000) }
                };
                rounds_in_a_turn(&mut round).await;
                let rounds = rounds_in_a_turn(&mut round).await;
                assert!((900..1_100).contains(&rounds), "{executor:?}: {rounds}");
            }
        });
    }
}

#[test]
fn a_thread_that_polls_10_ms_apart_never_misses_twice_running() {
    let ensemble = builder(1).start_blocking().unwrap();
    for executor in EXECUTORS {
        let mut sources = ended(&ensemble);
        executor.run(|clock| async move {
            for (at_once, with_waker) in [(1, 0), (1, 1), (2, 0), (2, 1), (7, 0), (7, 3), (7, 7)] {
                for sources in sources.chunks_mut(at_once) {
                    let mut misses = [0; 7];
                    for _ in 0..3 * BUDGET {
                        clock.advance(TURN);
                        for (index, source) in sources.iter_mut().enumerate() {
                            let polled = if index < with_waker {
                                future::poll_immediate(source.wait()).await
                            } else {
                                source.wait().now_or_never()
                            };
                            misses[index] = polled.map_or(misses[index] + 1, |()| 0);
                            assert!(misses[index] < 2, "{executor:?}, {at_once}, {with_waker}");
                        }
                    }
                }
            }
        });
    }
}

#[test]
fn a_slow_loop_yields_although_it_polls_a_cache_before_each_piece_of_work() {
    let ensemble = builder(1).start_blocking().unwrap();
    for executor in EXECUTORS {
        let (sources, (zk, _guard)) = (ended(&ensemble), open(&ensemble));
        for (name, mut source) in Source::NAMES.into_iter().zip(sources) {
            let mut cache = zk.wait(CachedTree::node(&zk, "/b")).unwrap();
            executor.run(|clock| async move {
                let mut round = async move || {
                    source.wait().await;
                    assert!(cache.changed().now_or_never().is_none());
                    clock.advance(TURN);
                };
                let rounds = rounds_in_a_turn(&mut round).await;
                assert!(rounds <= 2 * BUDGET, "{executor:?}, {name}: {rounds}");
            });
        }
    }
}

/// `block_on` within a task would wait for a wake-up from the worker that it blocks.
#[test]
fn synchronous_code_within_a_task_reads_a_short_burst_without_waiting() {
    let [mut watch, ..] = ended(&builder(1).start_blocking().unwrap());
    Executor::Worker.run(|clock| async move {
        for _ in 0..1_000 {
            assert!(executor::block_on(future::poll_immediate(watch.wait())).is_some());
            clock.advance(TURN / 2_000);
        }
    });
}

/// If the task woke itself, tokio would look at its timers and sockets only every 61 turns.
#[test]
fn an_endless_loop_lets_timers_run_and_its_runtime_end() {
    for mut source in ended(&builder(1).start_blocking().unwrap()) {
        let runtime = Builder::new_current_thread().enable_time().build().unwrap();
        let turns = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&turns);
        let mut spin = Box::pin(async move {
            loop {
                source.wait().await;
            }
        });
        runtime.spawn(future::poll_fn(move |cx| -> Poll<()> {
            counted.fetch_add(1, Relaxed);
            spin.as_mut().poll(cx)
        }));
        runtime.block_on(runtime::timeout(TURN, future::pending::<()>()));
        assert!(turns.load(Relaxed) <= 4, "{turns:?}");
    }
}
