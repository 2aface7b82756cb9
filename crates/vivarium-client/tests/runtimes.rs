//! A session that is used from other threads and runtimes than its own.

use crate::builder;
use futures::StreamExt;
use std::cell::OnceCell;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use vivarium_client::recipes::Lock;
use vivarium_client::{
    Acl, AddWatchMode, BlockingClient, Client, ConnectSettings, ConnectionState, End,
};

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

fn open(servers: &str) -> BlockingClient {
    BlockingClient::open(servers, ConnectSettings::default()).unwrap()
}

#[test]
fn a_guard_depends_only_on_its_sessions_runtime() {
    let ensemble = builder(1).start_blocking().unwrap();
    let zk = open(&ensemble.connect_string());
    let lock = Lock::new(&zk, "/a");
    drop(runtime().block_on(lock.acquire()).unwrap());
    assert_eq!(zk.wait(zk.get_ephemerals("/")), Ok(vec![]));

    let (client, guard) = runtime().block_on(async {
        let client = Client::new_session(&zk);
        let guard = Lock::new(&client, "/a").acquire().await.unwrap();
        (client, guard)
    });
    assert!(!guard.is_held());
    assert_eq!(client.session().state, ConnectionState::Over(End::Closed));
    futures::executor::block_on(guard.lost());
}

#[test]
fn a_blocking_client_closes_its_session_wherever_it_is_dropped() {
    thread_local!(static LOCAL: OnceCell<BlockingClient> = const { OnceCell::new() });
    let ensemble = builder(1).start_blocking().unwrap();
    let places: [fn(BlockingClient); 3] = [
        |zk| runtime().block_on(async { drop(zk) }),
        |zk| LOCAL.with(|local| local.get_or_init(|| zk).wait(async {})),
        |zk| {
            let (own, (done, is_done)) = (
                zk.wait(async { tokio::runtime::Handle::current() }),
                mpsc::channel(),
            );
            own.spawn(async move {
                drop(zk);
                done.send(())
            });
            is_done.recv().unwrap();
        },
    ];
    for place in places {
        let zk = open(&ensemble.connect_string());
        let lock = Lock::new(&zk, "/a");
        let taken = zk.wait(lock.acquire_within(zk.session().timeout / 2));
        let _guard = taken.expect("the last session was closed");
        thread::spawn(move || place(zk)).join().unwrap();
    }
}

#[test]
fn a_reader_that_blocks_its_worker_does_not_stop_the_session() {
    let ensemble = builder(1).start_blocking().unwrap();
    let servers = ensemble.connect_string();
    let runtime = Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .unwrap();
    let (writer, client) = (
        open(&servers),
        Client::open(&servers, ConnectSettings::default()),
    );
    let client = runtime.block_on(client).unwrap();
    writer
        .wait(writer.ensure_path("/other", &Acl::open()))
        .unwrap();
    let [mut watch, mut other] = ["/", "/other"].map(|path| {
        runtime
            .block_on(client.add_watch(path, AddWatchMode::Persistent))
            .unwrap()
    });
    let ((blocks, is_blocking), (goes_on, has_gone_on)) = (mpsc::channel(), mpsc::channel());
    runtime.spawn(async move {
        while watch.next().await.is_some() {
            blocks.send(()).unwrap();
            has_gone_on
                .recv_timeout(Duration::from_secs(30))
                .expect("the session goes on");
        }
    });
    for _ in 0..20 {
        writer.wait(writer.set_data("/", b"", None)).unwrap();
        is_blocking.recv().unwrap();
        // A request of `client` would wake its driver from outside.
        writer.wait(writer.set_data("/other", b"", None)).unwrap();
        runtime.block_on(other.next()).unwrap();
        goes_on.send(()).unwrap();
    }
}
