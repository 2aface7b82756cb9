//! Skips the connections that have failed before they could be accepted.

use std::io;

/// Failures in a row after which the listener itself is taken to be broken, and must not spin.
const FAILURES_MAX: usize = 2_048;

/// Calls `accept` until it returns a connection, or an error after which the caller must pause.
///
/// A lack of descriptors or memory leaves the connection in the queue, so a retry would spin. Most
/// other errors concern one connection, and remove it: the BSDs fail for one that was reset, macOS
/// returns it without an address, and Linux passes on its network errors. A pause for each of those
/// would delay all connections behind it.
pub(crate) async fn next_connection<T, F: Future<Output = io::Result<T>>>(
    mut accept: impl FnMut() -> F,
) -> io::Result<T> {
    for _ in 1..FAILURES_MAX {
        match accept().await {
            Err(error) if !is_shortage(&error) => {}
            result => return result,
        }
    }
    accept().await
}

#[cfg(feature = "system")]
fn is_shortage(error: &io::Error) -> bool {
    use rustix::io::Errno;
    matches!(
        Errno::from_io_error(error),
        Some(Errno::MFILE | Errno::NFILE | Errno::NOBUFS | Errno::NOMEM)
    )
}

/// Without the system's error codes, any error may be one.
#[cfg(not(feature = "system"))]
fn is_shortage(_: &io::Error) -> bool {
    true
}

/// Failures of `accept` that a test cannot make Linux return.
#[cfg(feature = "system")]
#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use rustix::io::Errno;
    use std::future::ready;
    use std::iter::repeat_n;

    /// Whether a connection behind `count` failures is accepted without a pause.
    fn is_reached(errno: Errno, count: usize) -> bool {
        let mut results = repeat_n(Err(errno), count).chain([Ok(())]);
        let next = next_connection(|| ready(results.next().unwrap().map_err(Into::into)));
        next.now_or_never().unwrap().is_ok()
    }

    #[test]
    fn aborted_connections_do_not_delay_the_next_one() {
        for errno in [
            Errno::CONNABORTED,
            Errno::CONNRESET,
            Errno::INVAL,
            Errno::PROTO,
        ] {
            assert!(is_reached(errno, 2_000), "{errno}");
        }
    }

    #[test]
    fn a_port_pauses_without_descriptors_or_if_it_keeps_failing() {
        assert!(!is_reached(Errno::MFILE, 1));
        assert!(!is_reached(Errno::INVAL, 10_000));
    }
}
