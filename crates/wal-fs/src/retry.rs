//! Polling for resources that have no readiness notification, such as a file lock or a free file descriptor.

use std::time::Duration;

/// Waits between two attempts.
#[expect(clippy::disallowed_methods, reason = "there is no event to wait for")]
pub(crate) fn pause(duration: Duration) {
    std::thread::sleep(duration);
}
