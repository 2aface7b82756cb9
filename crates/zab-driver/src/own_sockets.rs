//! Serves a node's sockets on the node's own thread, so that no message passes between threads.
//!
//! The node's thread cannot write while it applies commands or saves its state. A heartbeat that
//! waits behind other bytes would then be late. So while a link has unsent bytes, a second thread
//! serves the sockets.

use crate::node_loop::{Event, Events};
use futures::FutureExt;
use futures::future::{BoxFuture, Fuse, FusedFuture, select};
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use std::{mem, thread};
use tokio::sync::oneshot;

/// An async runtime without a thread, which does I/O only while somebody waits for it.
pub trait Reactor: Send {
    /// Runs `future` on this thread, until it ends or `limit` has passed.
    fn block_on(&self, future: Pin<&mut dyn Future<Output = ()>>, limit: Duration);
}

pub(crate) struct OwnSockets {
    task: Arc<Mutex<Task>>,
    events: Arc<Events>,
    /// Dropping this ends the second thread.
    second_thread: Option<oneshot::Sender<()>>,
}

struct Task {
    network: Network,
    reactor: Box<dyn Reactor>,
}

type Network = Fuse<BoxFuture<'static, ()>>;

impl OwnSockets {
    pub(crate) fn new(
        network: BoxFuture<'static, ()>,
        reactor: Box<dyn Reactor>,
        events: Arc<Events>,
    ) -> OwnSockets {
        let network = network.fuse();
        OwnSockets {
            task: Arc::new(Mutex::new(Task { network, reactor })),
            events,
            second_thread: None,
        }
    }

    /// Writes what the node has sent, without waiting.
    pub(crate) fn flush(&mut self, has_unsent: impl Fn() -> bool) {
        if self.second_thread.is_some() {
            return;
        }
        let Task { network, reactor } = &mut *lock(&self.task);
        reactor.block_on(pin!(async { poll_without_waker(network) }), Duration::MAX);
        if has_unsent() {
            let (task, (keep, ended)) = (Arc::clone(&self.task), oneshot::channel());
            let serve = move || {
                let Task { network, reactor } = &mut *lock(&task);
                reactor.block_on(pin!(select(network, ended).map(drop)), Duration::MAX);
            };
            let spawned = thread::Builder::new()
                .name("zab-sockets".into())
                .spawn(serve);
            self.second_thread = spawned.is_ok().then_some(keep);
        }
    }

    /// Serves the sockets until there is an event, or `limit` has passed.
    pub(crate) fn wait(
        &mut self,
        inbox: &Receiver<Event>,
        limit: Duration,
        has_unsent: bool,
    ) -> Option<Event> {
        if has_unsent && self.second_thread.is_some() {
            return inbox.recv_timeout(limit).ok();
        }
        self.second_thread = None;
        let Task { network, reactor } = &mut *lock(&self.task);
        let (mut first, mut has_looked) = (None, false);
        let serve = poll_fn(|cx| {
            self.events.task.register(cx.waker());
            let _ = network.poll_unpin(cx);
            first = first.take().or_else(|| inbox.try_recv().ok());
            let is_over = first.is_some() || limit.is_zero();
            // The reactor looks at the sockets between two polls. If a busy node skipped that, it
            // would miss its peers' heartbeats, and take them for dead.
            if mem::replace(&mut has_looked, true) && is_over {
                poll_without_waker(network);
                return Poll::Ready(());
            } else if is_over {
                cx.waker().wake_by_ref();
            }
            Poll::Pending
        });
        // A limit of zero would end the wait before the reactor has looked.
        reactor.block_on(pin!(serve), limit.max(Duration::from_millis(1)));
        self.events.task.take();
        first
    }

    /// Delivers the last bytes of a node that has stopped, and closes its sockets.
    pub(crate) fn finish(mut self) {
        self.second_thread = None;
        let Task { network, reactor } = &mut *lock(&self.task);
        if !network.is_terminated() {
            reactor.block_on(pin!(network), Duration::MAX);
        }
    }
}

/// Waking the reactor takes a system call. That is not needed while the node works, because whoever
/// serves the sockets next begins with a poll.
fn poll_without_waker(network: &mut Network) {
    let _ = network.poll_unpin(&mut Context::from_waker(Waker::noop()));
}

fn lock(task: &Mutex<Task>) -> MutexGuard<'_, Task> {
    task.lock().expect("the network catches its panics")
}
