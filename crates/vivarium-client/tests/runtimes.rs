//! A session that is used from other threads and runtimes than its own.

use std::cell::OnceCell;
use std::sync::mpsc;
use std::thread;
use tokio::runtime::{Builder, Runtime};
use vivarium_client::recipes::Lock;
use vivarium_client::{BlockingClient, Client, ConnectSettings, ConnectionState, End};
use vivarium_server::Ensemble;

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

fn open(servers: &str) -> BlockingClient {
    BlockingClient::open(servers, ConnectSettings::default()).unwrap()
}

#[test]
fn a_guard_depends_only_on_its_sessions_runtime() {
    let ensemble = Ensemble::start_blocking(1).unwrap();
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
    let ensemble = Ensemble::start_blocking(1).unwrap();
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
        let _guard = taken.unwrap().expect("the last session was closed");
        thread::spawn(move || place(zk)).join().unwrap();
    }
}
