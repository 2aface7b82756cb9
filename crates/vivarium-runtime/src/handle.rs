//! A shared handle to a [`Runtime`], and the thread-local that holds the current runtime.

use super::on_tokio::Tokio;
use super::{Runtime, paced};
use futures::future::{self, Either};
use std::cell::RefCell;
use std::fmt;
use std::ops::Deref;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::runtime::RuntimeFlavor;

thread_local! {
    static CURRENT: RefCell<Option<Handle>> = const { RefCell::new(None) };
}

/// Marks a place where a future or a stream may be ready without waiting. A loop around it never
/// returns to the executor, so a simulator can find that only by counting the readings of its clock.
pub fn checkpoint() {
    let _ = CURRENT.try_with(|current| {
        let scoped = current.borrow().as_ref().filter(|it| !it.is_tokio).cloned();
        scoped.map(|runtime| runtime.now())
    });
}

fn has_workers() -> bool {
    let current = tokio::runtime::Handle::try_current();
    current.is_ok_and(|it| it.runtime_flavor() == RuntimeFlavor::MultiThread)
}

#[derive(Clone)]
pub struct Handle {
    runtime: Arc<dyn Runtime>,
    is_tokio: bool,
}

// Tokio's handle declares these too. Without them, `Client` could not be used within
// `catch_unwind`.
impl UnwindSafe for Handle {}
impl RefUnwindSafe for Handle {}

impl Handle {
    pub fn new(runtime: Arc<dyn Runtime>) -> Handle {
        let is_tokio = false;
        Handle { runtime, is_tokio }
    }

    fn on_tokio(tokio: Tokio) -> Handle {
        let (runtime, is_tokio) = (Arc::new(tokio), true);
        Handle { runtime, is_tokio }
    }

    /// The runtime for a new session: this one, unless the caller is on another tokio runtime.
    pub fn preferring_the_callers(&self) -> Handle {
        if self.is_tokio && tokio::runtime::Handle::try_current().is_ok() {
            Handle::on_tokio(Tokio::current())
        } else {
            self.clone()
        }
    }

    pub fn current() -> Handle {
        Handle::scoped().unwrap_or_else(|| Handle::on_tokio(Tokio::current()))
    }

    pub(super) fn current_or_background() -> Handle {
        Handle::scoped().unwrap_or_else(|| Handle::on_tokio(Tokio::current_or_background()))
    }

    pub(super) fn scoped() -> Option<Handle> {
        CURRENT.try_with(|current| current.borrow().clone()).ok()?
    }

    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.runtime
            .spawn(Box::pin(Scoped::new(self.clone(), task)));
    }

    /// Follows a command that has no answer, so that a loop cannot queue them without limit.
    pub async fn cooperate(&self) {
        if self.is_tokio {
            paced(async {}).await;
        } else {
            super::yield_now().await;
        }
    }

    /// Lets the other tasks run. On tokio, a task that wakes itself overtakes those that have used
    /// up their budget. It must still do so among several workers, because only then can another
    /// worker take it over from a task that blocks.
    pub async fn yield_now(&self) {
        if self.is_tokio && !has_workers() {
            tokio::task::yield_now().await;
        } else {
            super::yield_now().await;
        }
    }

    /// After this many calls of [`Handle::yield_now`], every task that was ready has had a turn.
    pub fn yields_per_round(&self) -> u32 {
        match self.is_tokio {
            // Tokio wakes the tasks that have used up their budget every 61 turns.
            true if has_workers() => 64,
            // It wakes them in reverse order, so a task may run twice before another runs again.
            true => 2,
            false => 1,
        }
    }

    /// Goes behind the tasks that are ready on tokio, without polling for I/O.
    pub async fn yield_to_woken(&self) {
        if self.is_tokio {
            super::yield_now().await;
        }
    }

    pub async fn sleep(&self, duration: Duration) {
        match self.now().checked_add(duration) {
            Some(deadline) => paced(self.sleep_until(deadline)).await,
            None => future::pending().await,
        }
    }

    pub async fn timeout<F: Future>(&self, duration: Duration, future: F) -> Option<F::Output> {
        match future::select(pin!(future), pin!(self.sleep(duration))).await {
            Either::Left((output, _)) => Some(output),
            Either::Right(((), _)) => None,
        }
    }

    /// Makes this runtime current until the guard is dropped.
    fn enter(&self) -> Entered {
        // A future may be dropped while the thread's locals are being destroyed.
        let outer = CURRENT.try_with(|current| current.replace(Some(self.clone())));
        Entered(outer.ok().flatten())
    }
}

impl Deref for Handle {
    type Target = dyn Runtime;

    fn deref(&self) -> &Self::Target {
        &*self.runtime
    }
}

impl fmt::Debug for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Runtime")
    }
}

/// Restores the runtime that was current before.
struct Entered(Option<Handle>);

impl Drop for Entered {
    fn drop(&mut self) {
        let _ = CURRENT.try_with(|current| current.replace(self.0.take()));
    }
}

/// A future that is polled and dropped with a runtime as the current one.
pub(super) struct Scoped<F> {
    runtime: Handle,
    /// `None` only while it is dropped.
    future: Option<Pin<Box<F>>>,
}

impl<F> Scoped<F> {
    pub(super) fn new(runtime: Handle, future: F) -> Self {
        let future = Some(Box::pin(future));
        Scoped { runtime, future }
    }
}

impl<F: Future> Future for Scoped<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let _entered = self.runtime.enter();
        let future = self.future.as_mut().expect("it has not been dropped");
        future.as_mut().poll(cx)
    }
}

impl<F> Drop for Scoped<F> {
    fn drop(&mut self) {
        let _entered = self.runtime.enter();
        self.future = None;
    }
}
