//! The default runtime.

#[cfg(feature = "net")]
use super::net;
use super::{Runtime, Socket};
use futures::future::BoxFuture;
use std::io;
use std::net::SocketAddr;
use std::sync::{LazyLock, mpsc};
use std::thread;
use std::time::Instant;
use tokio::runtime::{Builder, EnterGuard, Handle};

/// The tokio runtime in which this was created. Tasks always run there, because the caller's may end
/// first.
pub(super) struct Tokio {
    home: Option<Handle>,
}

/// A thread for the timers of callers outside their tokio runtime. It starts with the first of them.
static TIMERS: LazyLock<Option<Handle>> = LazyLock::new(|| start("timers", Builder::enable_time));

/// Another for their tasks, so that a busy task delays no timer of other executors. A task may open
/// a client, which needs sockets.
static TASKS: LazyLock<Option<Handle>> = LazyLock::new(|| start("tasks", Builder::enable_all));

/// Runs a runtime on a new thread, until the program ends.
fn start(name: &str, enable: fn(&mut Builder) -> &mut Builder) -> Option<Handle> {
    let (started, handle) = mpsc::channel();
    let run = move || {
        if let Ok(runtime) = enable(&mut Builder::new_current_thread()).build() {
            let _ = started.send(runtime.handle().clone());
            runtime.block_on(std::future::pending::<()>());
        }
    };
    let thread = thread::Builder::new().name(name.to_owned());
    thread.spawn(run).ok()?;
    handle.recv().ok()
}

impl Tokio {
    pub(super) fn current() -> Tokio {
        let home = Handle::try_current().ok();
        Tokio { home }
    }

    pub(super) fn current_or_background() -> Tokio {
        let background = |_| TASKS.clone().expect("the thread for tasks could not start");
        let home = Some(Handle::try_current().unwrap_or_else(background));
        Tokio { home }
    }

    fn enter(&self) -> Option<EnterGuard<'_>> {
        let is_outside = Handle::try_current().is_err_and(|error| error.is_missing_context());
        self.home.as_ref().filter(|_| is_outside).map(Handle::enter)
    }
}

impl Runtime for Tokio {
    fn spawn(&self, task: BoxFuture<'static, ()>) {
        match &self.home {
            Some(home) => home.spawn(task),
            None => tokio::spawn(task),
        };
    }

    fn sleep_until(&self, deadline: Instant) -> BoxFuture<'static, ()> {
        let current = Handle::try_current().ok();
        let is_at_home = (current.as_ref().zip(self.home.as_ref()))
            .is_some_and(|(current, home)| current.id() == home.id());
        // The session's runtime may be blocked or gone, and the caller's may have no timers.
        if !is_at_home && let Some(timers) = &*TIMERS {
            let duration = deadline.saturating_duration_since(self.now());
            let _entered = timers.enter();
            return Box::pin(tokio::time::sleep(duration));
        }
        let _entered = self.enter();
        Box::pin(tokio::time::sleep_until(deadline.into()))
    }

    fn resolve(&self, server: String) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        Box::pin(net::resolve(server))
    }

    fn connect(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        Box::pin(net::connect(address))
    }

    /// A test may have paused tokio's clock.
    fn now(&self) -> Instant {
        let _entered = self.enter();
        tokio::time::Instant::now().into_std()
    }
}

/// Only `vivarium-client` opens sockets, and it turns the feature on.
#[cfg(not(feature = "net"))]
mod net {
    pub(super) use self::connect as resolve;

    pub(super) async fn connect<T>(_: impl Send) -> std::io::Result<T> {
        Err(std::io::ErrorKind::Unsupported.into())
    }
}
