//! Adds host names, silent addresses, a balancer and slow links to the simulated network.

use futures::future::{self, BoxFuture, FutureExt};
use futures::io::{AsyncRead, AsyncWrite};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant, SystemTime};
use vivarium_client::runtime::{self, Runtime, Socket};

/// Accepts nothing, and answers nothing.
pub(crate) const UNREACHABLE: &str = "203.0.113.1:1";
/// Accepts, and then says nothing.
pub(crate) const MUTE: &str = "203.0.113.1:2";
pub(crate) const REFUSING: &str = "203.0.113.1:3";
/// Its first connection is mute, and the others lead to server 0.
pub(crate) const BALANCER: &str = "203.0.113.1:4";

/// One host name for a list of addresses.
pub(crate) fn name_of(list: &str) -> String {
    list.replace(',', "+").replace(':', "-") + ":2181"
}

/// Runs `work` in that network. Each dial of a simulated server takes `delay` more.
pub(crate) async fn scope<T>(delay: Duration, work: impl Future<Output = T>) -> T {
    let network = Network {
        inner: vivarium_sim::current_runtime(),
        delay,
        has_balanced: AtomicBool::new(false),
    };
    runtime::scope(Arc::new(network), work).await
}

struct Network {
    inner: Arc<dyn Runtime>,
    delay: Duration,
    has_balanced: AtomicBool,
}

impl Runtime for Network {
    fn resolve(&self, server: String) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        let Some((list, _)) = server.split_once(':').filter(|_| server.contains('-')) else {
            return self.inner.resolve(server);
        };
        let parse = |address: &str| address.replace('-', ":").parse().unwrap();
        future::ok(list.split('+').map(parse).collect()).boxed()
    }

    fn connect(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        match &*address.to_string() {
            UNREACHABLE => future::pending().boxed(),
            REFUSING => future::err(io::ErrorKind::ConnectionRefused.into()).boxed(),
            BALANCER if self.has_balanced.swap(true, Ordering::Relaxed) => {
                self.connect("192.0.2.1:2181".parse().unwrap())
            }
            MUTE | BALANCER => future::ok(Box::new(Mute) as Box<dyn Socket>).boxed(),
            _ => {
                let (inner, delayed) = (self.inner.clone(), self.now() + self.delay);
                let dial = move |()| inner.connect(address);
                self.sleep_until(delayed).then(dial).boxed()
            }
        }
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        self.inner.spawn(task);
    }

    fn sleep_until(&self, deadline: Instant) -> BoxFuture<'static, ()> {
        self.inner.sleep_until(deadline)
    }

    fn now(&self) -> Instant {
        self.inner.now()
    }

    fn time_suspended(&self) -> Duration {
        self.inner.time_suspended()
    }

    fn system_time(&self) -> SystemTime {
        self.inner.system_time()
    }

    fn random_seed(&self) -> [u8; 32] {
        self.inner.random_seed()
    }
}

struct Mute;

type Polled<T> = Poll<io::Result<T>>;

impl AsyncRead for Mute {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut [u8]) -> Polled<usize> {
        Poll::Pending
    }
}

impl AsyncWrite for Mute {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Polled<usize> {
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Polled<()> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Polled<()> {
        Poll::Ready(Ok(()))
    }
}
