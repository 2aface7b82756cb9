//! Tasks with a handle.

use futures::channel::oneshot;
use futures::future::{AbortHandle, FutureExt, abortable};
use std::pin::Pin;
use std::task::{Context, Poll};

/// Runs a task in the background, like `tokio::spawn`.
///
/// # Panics
/// As [`spawn`](super::spawn).
pub fn spawn_with_handle<T: Send + 'static>(
    task: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    let ((task, abort), (sender, output)) = (abortable(task), oneshot::channel());
    super::spawn(async move {
        // The task's guards are dropped before its handle learns of the end.
        let result = task.await;
        if let Ok(output) = result {
            let _ = sender.send(output);
        }
    });
    JoinHandle { output, abort }
}

/// Resolves to a task's output. Dropping it leaves the task running.
#[derive(Debug)]
pub struct JoinHandle<T> {
    output: oneshot::Receiver<T>,
    abort: AbortHandle,
}

/// A task has ended without an output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the task was aborted, has panicked, or has lost its runtime")]
#[non_exhaustive]
pub struct JoinError;

impl<T> JoinHandle<T> {
    /// Drops the task at its current await, unless it has finished. Await the handle to wait for that.
    pub fn abort(&self) {
        self.abort.abort();
    }
}

impl<T> Future for JoinHandle<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        super::checkpoint();
        self.output.poll_unpin(cx).map_err(|_| JoinError)
    }
}
