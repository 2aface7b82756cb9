//! Real nodes on loopback.
#![expect(clippy::unwrap_used, reason = "the tests' helpers may panic too")]
#![expect(
    clippy::print_stdout,
    reason = "a failed test shows the nodes' notices"
)]

mod backup;
mod cancelling;
mod cluster;
mod commands;
mod differences;
mod directories;
mod draining;
mod encoding;
mod founding;
mod guide;
mod large_map;
mod lifecycle;
mod members;
mod members_file;
mod readme;
mod resources;
mod retry;
mod sockets;
mod stale_reads;
mod status;
#[cfg(feature = "tls")]
mod tls;
mod turns;
mod versions;

#[test]
fn the_guide_shows_the_example_that_is_compiled() {
    let guide = include_str!("../../../docs/running-a-node.md");
    let code = include_str!("../examples/jobs/main.rs");
    let (_, code) = code.split_once("\n\n").unwrap();
    assert!(guide.contains(&format!("```rust\n{code}```")), "{code}");
}
