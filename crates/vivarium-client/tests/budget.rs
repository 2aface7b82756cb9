//! Futures and streams beside work that uses up tokio's cooperative budget.

use crate::{builder, connect, connect_with_short_timeout, server_for_short_sessions};
use futures::future::{self, Either, try_join_all};
use futures::{FutureExt, StreamExt};
use std::pin::pin;
use std::task::Poll;
use std::thread;
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::task::coop::consume_budget;
use vivarium_client::recipes::{
    Barrier, CachedTree, Counter, DoubleBarrier, Group, KeptNode, Lock, Queue, Semaphore,
    Transaction,
};
use vivarium_client::{
    Acl, AddWatchMode, BlockingClient, Client, ConnectSettings, CreateMode, EventKind, MultiOp,
    Watch, runtime,
};
use vivarium_server::Ensemble;

const SOON: Duration = Duration::from_millis(1);
const LONG: Duration = Duration::from_secs(30);

/// Waits for `future`, which is polled only after other work has used up the turn's budget.
async fn beside_busy_work<T>(what: &str, future: impl Future<Output = T>) -> T {
    let start = runtime::now();
    let busy = pin!(async {
        while runtime::now() - start < LONG {
            consume_budget().await;
        }
    });
    match future::select(busy, pin!(future)).await {
        Either::Left(_) => panic!("{what} starved"),
        Either::Right((output, _)) => output,
    }
}

macro_rules! busy {
    ($future:expr) => {
        beside_busy_work(stringify!($future), $future).await
    };
}

#[tokio::test]
async fn calls_streams_and_timers_complete_beside_busy_work() {
    let ensemble = builder(1).start().await.unwrap();
    let (servers, acl) = (ensemble.connect_string(), Acl::open());
    let client = busy!(Client::open(&servers, ConnectSettings::default())).unwrap();
    busy!(client.set_servers(&servers)).unwrap();
    busy!(client.add_auth("digest", b"a:b"));
    drop(busy!(client.lease()).unwrap());
    let mut events = busy!(client.events());
    let mut watch = busy!(client.add_watch("/a", AddWatchMode::Persistent)).unwrap();
    let mut cache = busy!(CachedTree::node(&client, "/a")).unwrap();
    let create = client.create("/a", b"", CreateMode::Persistent, &acl);
    let (changed, event, created) = busy!(future::join3(cache.changed(), watch.next(), create));
    assert!(changed.is_ok() && created.is_ok());
    assert_eq!(event.unwrap().kind, EventKind::NodeCreated);
    assert_eq!(busy!(events.next()).unwrap().path, "/a");
    busy!(client.update("/a", |_| b"new".to_vec())).unwrap();

    busy!(runtime::sleep(SOON));
    let mut interval = runtime::interval(SOON);
    assert!(busy!(interval.tick()) < busy!(interval.tick()));
    assert_eq!(busy!(runtime::timeout(SOON, future::pending::<()>())), None);
    assert_eq!(busy!(runtime::spawn_with_handle(async { 7 })), Ok(7));
    busy!(client.close());

    drop(ensemble);
    assert!(busy!(Client::open(&servers, ConnectSettings::default())).is_err());
}

#[tokio::test]
async fn recipes_complete_beside_busy_work() {
    let ensemble = builder(1).start().await.unwrap();
    let (client, acl) = (connect(&ensemble).await, Acl::open());
    let lock = Lock::new(&client, "/lock");
    let guard = busy!(lock.acquire()).unwrap();
    for limit in [Duration::ZERO, SOON] {
        assert!(busy!(lock.acquire_within(limit)).is_err_and(|error| error.is_timeout()));
    }
    busy!(guard.release());
    busy!(
        busy!(Semaphore::new(&client, "/pool", 1).acquire())
            .unwrap()
            .release()
    );
    busy!(Counter::new(&client, "/counter").add(1)).unwrap();
    let queue = Queue::new(&client, "/queue");
    busy!(queue.put(b"")).unwrap();
    busy!(busy!(queue.take()).unwrap().acknowledge()).unwrap();
    let group = Group::new(&client, "/group");
    let membership = busy!(group.join("a", b"")).unwrap();
    assert_eq!(busy!(group.members()).unwrap().len(), 1);
    busy!(membership.leave());
    busy!(
        busy!(KeptNode::create(&client, "/kept", b"", &acl))
            .unwrap()
            .delete()
    );
    busy!(
        Transaction::new(&client, "/")
            .create("/t", b"", CreateMode::Persistent, &acl)
            .commit()
    )
    .unwrap();
    let barrier = Barrier::new(&client, "/barrier");
    busy!(barrier.set_up()).unwrap();
    let (passed, removed) = busy!(future::join(barrier.wait(), barrier.remove()));
    assert!(passed.is_ok() && removed.is_ok());
    busy!(
        busy!(DoubleBarrier::new(&client, "/round", 1).enter())
            .unwrap()
            .leave()
    )
    .unwrap();
}

#[tokio::test]
async fn every_holder_is_told_beside_busy_work() {
    let (_directory, mut ensemble) = server_for_short_sessions();
    let client = connect_with_short_timeout(&ensemble).await;
    let guard = Lock::new(&client, "/lock").acquire().await.unwrap();
    let permit = Semaphore::new(&client, "/pool", 1).acquire().await.unwrap();
    let lease = client.lease().await.unwrap();
    ensemble.pause(1);
    busy!(future::join4(
        guard.lost(),
        guard.revoked(),
        permit.lost(),
        lease.lost()
    ));
    assert!(!guard.is_held() && !lease.is_held());
    ensemble.resume(1);
}

#[test]
fn a_caller_needs_no_timers() {
    let (_directory, mut ensemble) = server_for_short_sessions();
    let mut settings = ConnectSettings::default();
    settings.session_timeout = Duration::from_secs(2);
    let zk = BlockingClient::open(&ensemble.connect_string(), settings).unwrap();
    let lock = Lock::new(&zk, "/lock");
    Builder::new_current_thread()
        .build()
        .unwrap()
        .block_on(async {
            let guard = lock.acquire().await.unwrap();
            assert!(
                lock.acquire_within(SOON)
                    .await
                    .is_err_and(|error| error.is_timeout())
            );
            ensemble.pause(1);
            guard.lost().await;
            ensemble.resume(1);
        });
}

/// More than a stream can buffer.
const BURST: usize = 80_000;

/// Returns a watch whose `BURST` events wait in the network, while a task is always ready.
async fn burst(ensemble: &Ensemble) -> (Client, Watch) {
    let mut settings = ConnectSettings::default();
    settings.session_timeout = LONG * 2;
    let servers = ensemble.connect_string();
    let client = Client::open(&servers, settings).await.unwrap();
    client
        .create("/a", b"", CreateMode::Persistent, &Acl::open())
        .await
        .unwrap();
    let mut watch = client
        .add_watch("/a", AddWatchMode::Persistent)
        .await
        .unwrap();
    assert!(watch.next().now_or_never().is_none());
    let writer = thread::spawn(move || {
        let zk = BlockingClient::open(&servers, ConnectSettings::default()).unwrap();
        let write = MultiOp::SetData {
            path: "/a".to_owned(),
            data: None,
            version: None,
        };
        zk.wait(try_join_all(
            (0..BURST / 1_000).map(|_| zk.multi(vec![write.clone(); 1_000])),
        ))
        .unwrap();
    });
    writer.join().unwrap();
    (client, watch)
}

async fn count(watch: &mut Watch, each: impl AsyncFn()) -> usize {
    let mut count = 0;
    while count < BURST && !watch.next().await.unwrap().is_gap() {
        each().await;
        count += 1;
    }
    count
}

#[tokio::test]
async fn a_reader_gets_a_whole_burst_beside_busy_work_and_a_task_that_is_always_ready() {
    let ensemble = builder(1).start().await.unwrap();
    let (_client, mut watch) = burst(&ensemble).await;
    tokio::spawn(future::poll_fn(|cx| {
        cx.waker().wake_by_ref();
        Poll::<()>::Pending
    }));
    assert_eq!(busy!(count(&mut watch, async || {})), BURST);
}

#[tokio::test]
async fn a_reader_that_spends_budget_on_each_event_gets_a_whole_burst() {
    let ensemble = builder(1).start().await.unwrap();
    let (_client, mut watch) = burst(&ensemble).await;
    assert_eq!(count(&mut watch, consume_budget).await, BURST);
}

#[tokio::test]
async fn a_reader_in_a_task_of_its_own_gets_a_whole_burst() {
    let ensemble = builder(1).start().await.unwrap();
    let (_client, mut watch) = burst(&ensemble).await;
    let reader = tokio::spawn(async move { count(&mut watch, async || {}).await });
    assert_eq!(reader.await.unwrap(), BURST);
}
