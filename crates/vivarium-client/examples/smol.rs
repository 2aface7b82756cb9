//! The client on smol's executor and reactor, without a tokio runtime.
//!
//! `cargo run -p vivarium-client --example smol`

use async_executor::Executor;
use async_io::{Async, Timer};
use futures::channel::oneshot;
use futures::future::{BoxFuture, FutureExt};
use futures::stream::StreamExt;
use std::error::Error;
use std::io;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::{Duration, Instant};
use vivarium_client::recipes::Lock;
use vivarium_client::runtime::{self, Runtime, Socket};
use vivarium_client::{Client, ConnectSettings, EventKind};
use vivarium_server::Ensemble;

/// With the crate `smol`, use `smol::spawn`, `smol::Timer` and `smol::net` instead.
struct Smol(Executor<'static>);

impl Runtime for Smol {
    fn spawn(&self, task: BoxFuture<'static, ()>) {
        self.0.spawn(task).detach();
    }

    fn sleep_until(&self, deadline: Instant) -> BoxFuture<'static, ()> {
        Box::pin(FutureExt::map(Timer::at(deadline), drop))
    }

    fn resolve(&self, server: String) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        // The system's resolver blocks.
        let (sender, addresses) = oneshot::channel();
        std::thread::spawn(move || sender.send(server.to_socket_addrs().map(Vec::from_iter)));
        Box::pin(async { addresses.await.map_err(io::Error::other)? })
    }

    fn connect(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        Box::pin(async move {
            let stream = Async::<TcpStream>::connect(address).await?;
            stream.get_ref().set_nodelay(true)?;
            Ok(Box::new(stream) as Box<dyn Socket>)
        })
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let ensemble = Ensemble::start_blocking(1)?;
    let smol = Arc::new(Smol(Executor::new()));
    let application = runtime::scope(smol.clone(), application(ensemble.connect_string()));
    async_io::block_on(smol.0.run(application))
}

async fn application(servers: String) -> Result<(), Box<dyn Error>> {
    let client = Client::open(&servers, ConnectSettings::default()).await?;
    let (_, mut watch) = client.exists_and_watch("/lock").await?;
    let lock = Lock::new(&client, "/lock");
    let guard = lock.acquire().await?;
    let event = watch.next().await;
    assert_eq!(event.map(|event| event.kind), Some(EventKind::NodeCreated));
    let second = lock.acquire_within(Duration::from_millis(20)).await;
    assert!(
        second.is_err_and(|error| error.is_timeout()),
        "the lock has one holder"
    );
    guard.release().await;
    client.close().await;
    Ok(())
}

#[test]
fn the_example_runs() -> Result<(), Box<dyn Error>> {
    // Other tests have servers in this process too.
    rlimit::increase_nofile_limit(u64::MAX)?;
    main()
}
