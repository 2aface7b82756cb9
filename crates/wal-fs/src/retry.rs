//! Waiting for something that the system does not announce, such as a lock or a free file descriptor.

use std::time::Duration;

/// Waits between two attempts.
#[expect(clippy::disallowed_methods, reason = "there is no event to wait for")]
pub(crate) fn pause(duration: Duration) {
    std::thread::sleep(duration);
}
