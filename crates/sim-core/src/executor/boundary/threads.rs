//! Finds threads that applications have started. A simulation often ends before such a thread wakes
//! its task.
//!
//! Stable Rust has no hook for new threads, and a count would include those of other tests. But on
//! Linux, a thread without a name inherits its parent's. So the simulation's thread has a unique
//! name while it runs applications.

use super::Boundary;
use std::fs;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

const OWN_NAME: &str = "/proc/thread-self/comm";

/// A thread that was joined, or whose scope has ended, is still listed for a moment.
const EXIT_WAIT_MS: u32 = 1_000;

/// Notices the threads that are started while it exists.
pub struct ThreadWatch {
    marker: String,
    original_name: Vec<u8>,
}

impl ThreadWatch {
    /// Returns `None` if threads cannot be watched on this system.
    pub fn start() -> Option<ThreadWatch> {
        static WATCHES: AtomicU32 = AtomicU32::new(0);
        let mut original_name = fs::read(OWN_NAME).ok()?;
        original_name.pop_if(|last| *last == b'\n');
        // Linux keeps 15 bytes of a name.
        let marker = format!("sim#{}", WATCHES.fetch_add(1, Ordering::Relaxed));
        fs::write(OWN_NAME, &marker).ok()?;
        Some(ThreadWatch {
            marker,
            original_name,
        })
    }

    /// # Panics
    /// If a thread that was started since [`ThreadWatch::start`] keeps running.
    #[expect(
        clippy::disallowed_methods,
        reason = "a thread without a handle cannot be joined"
    )]
    pub fn finish(self, boundary: &Boundary) {
        for _ in 0..EXIT_WAIT_MS {
            // One of them is the simulation's own.
            if self.marked_threads() <= 1 {
                return;
            }
            thread::sleep(Duration::from_millis(1));
        }
        panic!(
            "an application started a thread that is still running, and threads are not simulated; call \
             {}::spawn instead",
            boundary.module
        );
    }

    fn marked_threads(&self) -> usize {
        let threads = fs::read_dir("/proc/self/task")
            .into_iter()
            .flatten()
            .flatten();
        let names = threads.filter_map(|it| fs::read_to_string(it.path().join("comm")).ok());
        names.filter(|name| name.trim_end() == self.marker).count()
    }
}

impl Drop for ThreadWatch {
    fn drop(&mut self) {
        let _ = fs::write(OWN_NAME, &self.original_name);
    }
}
