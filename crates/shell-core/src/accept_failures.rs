//! Decides whether a listener pauses after `accept` has failed.

use rustix::io::Errno;
use std::io;
use std::time::Duration;

/// Failures in a row after which the listener itself is taken to be broken, and must not spin.
const FAILURES_MAX: usize = 2_048;
const PAUSE: Duration = Duration::from_millis(100);

/// The failures of one listener since its last connection or pause.
#[derive(Debug, Default)]
pub struct AcceptFailures(usize);

impl AcceptFailures {
    /// Returns the pause before the next `accept`, if it needs one.
    ///
    /// A lack of descriptors or memory leaves the connection in the queue, so a retry would spin.
    /// Most other errors concern one connection, and remove it: the BSDs fail for one that was
    /// reset, macOS returns it without an address, and Linux passes on its network errors. A pause
    /// for each of those would delay all connections behind it.
    pub fn on_failure(&mut self, error: &io::Error) -> Option<Duration> {
        let is_shortage = matches!(
            Errno::from_io_error(error),
            Some(Errno::MFILE | Errno::NFILE | Errno::NOBUFS | Errno::NOMEM)
        );
        self.0 += 1;
        (is_shortage || self.0 >= FAILURES_MAX).then(|| {
            self.reset();
            PAUSE
        })
    }

    /// Call it when `accept` has returned a connection, or has found none.
    pub fn reset(&mut self) {
        self.0 = 0;
    }
}
