//! Progress lines during long builds and test runs.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

const EVERY: Duration = Duration::from_secs(20);

/// Runs `work` and prints `state()` with the elapsed time every twenty seconds.
pub(crate) fn with_progress<T>(state: impl Fn() -> String + Sync, work: impl FnOnce() -> T) -> T {
    let started = Instant::now();
    thread::scope(|scope| {
        let (working, is_done) = mpsc::channel::<()>();
        let state = &state;
        scope.spawn(move || {
            while is_done.recv_timeout(EVERY) == Err(RecvTimeoutError::Timeout) {
                eprintln!("{} ({} s)", state(), started.elapsed().as_secs());
            }
        });
        let result = work();
        drop(working);
        result
    })
}
