//! Loops over streams and waits that are always ready. Each must yield, and go on in every turn.

use futures::future;
use futures::{FutureExt, StreamExt, executor};
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::Poll;
use tokio::runtime::Builder;
use tokio::task::coop::consume_budget;
use vivarium_client::recipes::{CachedTree, Lock, LockGuard};
use vivarium_client::{
    Acl, AddWatchMode, BlockingClient, Client, ConnectSettings, Events, MultiOp, SessionLease,
    Watch,
};
use vivarium_server::Ensemble;

/// Tokio's budget for one turn of a task.
const BUDGET: usize = 128;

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
    fn run(self, task: impl Future<Output = ()> + Send + 'static) {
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

    async fn check(self, a: &mut Source, b: &mut Source) {
        // Without `select!` on tokio, a turn may begin with an allowance, and each source that has
        // waited may renew it.
        let results_max = match self.shape {
            Shape::Biased | Shape::Unbiased if self.executor != Executor::WithoutTokio => BUDGET,
            Shape::Alone => 2 * BUDGET,
            Shape::Biased | Shape::Unbiased | Shape::Combinator => 3 * BUDGET,
        };
        let results = AtomicUsize::new(0);
        let mut spin = pin!(async {
            loop {
                self.once(a, b).await;
                let count = results.fetch_add(1, Relaxed) + 1;
                assert!(count <= results_max, "{self:?} does not yield");
            }
        });
        let (mut turns, mut was_idle) = (0, false);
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
    let ensemble = Ensemble::start_blocking(1).unwrap();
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
        executor.run(async move {
            for (row, mut a, mut b) in rows {
                row.check(&mut a, &mut b).await;
            }
        });
    }
}

#[test]
fn a_loop_over_what_has_ended_yields_and_goes_on() {
    let ensemble = Ensemble::start_blocking(1).unwrap();
    for executor in EXECUTORS {
        let (zk, guard) = open(&ensemble);
        let all = || Source::NAMES.map(|name| zk.wait(Source::new(name, &zk, &guard)));
        let (mut left, mut right) = (all(), all());
        // This also ends the session's runtime, so that a request fails at once.
        drop(zk);
        executor.run(async move {
            let index = |name| Source::NAMES.iter().position(|it| *it == name).unwrap();
            let rows = Row::all(executor, &Source::NAMES).into_iter();
            for row in rows.filter(|row| row.a <= row.b) {
                let (a, b) = (&mut left[index(row.a)], &mut right[index(row.b)]);
                row.check(a, b).await;
            }
        });
    }
}

#[test]
fn a_holder_is_told_at_once_although_its_thread_is_due_to_yield() {
    let ensemble = Ensemble::start_blocking(1).unwrap();
    let (zk, guard) = open(&ensemble);
    let mut events = zk.wait(zk.events());
    drop(zk);
    assert!((0..=BUDGET).any(|_| events.next().now_or_never().is_none()));
    assert_eq!(guard.lost().now_or_never(), Some(()));
}
