//! Formats long responses on another thread. One thread serves all HTTP ports, so a probe would
//! otherwise wait for them.

use std::sync::mpsc;
use std::thread;
use tokio::sync::oneshot;

/// Runs `work` on a new thread. Call it once after a paced query, which bounds the number of these
/// threads. At the limit on threads it runs `work` in place, where `spawn_blocking` would panic.
pub(crate) async fn in_background<T, F>(work: F) -> T
where
    T: Send + 'static,
    F: FnOnce() -> T + Send + 'static,
{
    let ((give, given), (done, result)) = (mpsc::channel::<F>(), oneshot::channel());
    // The request may have been cancelled when the work is done.
    let run = move || drop(given.recv().map(|work| done.send(work())));
    if thread::Builder::new()
        .name("report".into())
        .spawn(run)
        .is_err()
    {
        return work();
    }
    give.send(work).expect("the thread waits for its work");
    result.await.expect("formatting does not panic")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[tokio::test]
    async fn other_tasks_run_meanwhile() {
        let (send, receive) = mpsc::channel();
        let work = in_background(move || receive.recv_timeout(Duration::from_secs(20)));
        let (received, _) = tokio::join!(biased; work, async { send.send(()) });
        assert_eq!(received, Ok(()));
    }
}
