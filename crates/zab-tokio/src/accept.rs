//! Skips the connections that have failed before they could be accepted.

use rustix::io::Errno;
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

fn is_shortage(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::MFILE | Errno::NFILE | Errno::NOBUFS | Errno::NOMEM)
    )
}
