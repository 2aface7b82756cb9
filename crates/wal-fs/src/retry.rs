//! Retries of interrupted calls, and polling for resources that have no readiness notification,
//! such as a file lock or a free file descriptor.

use std::io;
use std::time::Duration;

/// Waits between two attempts.
#[expect(clippy::disallowed_methods, reason = "there is no event to wait for")]
pub(crate) fn pause(duration: Duration) {
    std::thread::sleep(duration);
}

/// Repeats a call that a signal interrupts, as it can on NFS and FUSE. The standard library does
/// that for calls on open files, but not for most calls by name.
pub(crate) fn retry_interrupted<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match call() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            outcome => return outcome,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use io::ErrorKind::{Interrupted, NotFound};

    #[test]
    fn only_an_interrupted_call_is_repeated() {
        let mut errors = [Interrupted, Interrupted, NotFound].into_iter();
        let outcome = retry_interrupted(|| errors.next().map_or(Ok(()), |kind| Err(kind.into())));
        assert_eq!(outcome.unwrap_err().kind(), NotFound);
    }
}
