//! Applications under simulation.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod applications;
mod boundary;
mod consistency;
mod failures;
mod fence;
mod machines;
#[path = "../examples/worker.rs"]
#[expect(dead_code, reason = "the example's `main` is not needed")]
mod worker;
