//! Failures of `accept` that a test cannot make Linux return.

#[path = "../src/accept.rs"]
mod accept;

use futures::FutureExt;
use rustix::io::Errno;
use std::future::ready;
use std::iter::repeat_n;

/// Whether a connection behind `count` failures is accepted without a pause.
fn is_reached(errno: Errno, count: usize) -> bool {
    let mut results = repeat_n(Err(errno), count).chain([Ok(())]);
    let next = accept::next_connection(|| ready(results.next().unwrap().map_err(Into::into)));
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
