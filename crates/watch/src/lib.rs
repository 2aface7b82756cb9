#![no_std]
#![forbid(unsafe_code)]
// Rustdoc cannot follow the README's links to files, so these definitions override them.
//! [in_memory]: #in-the-repository
//!
#![doc = include_str!("../README.md")]
//!
//! ## In the repository
//!
//! - `crates/znode-tree/examples/in_memory.rs`

extern crate alloc;
#[cfg(test)]
extern crate std;

mod chunks;
mod footprint;
mod invariants;
mod kinds;
mod modes;
mod names;
mod paths;
mod report;
mod scan;
mod table;
mod triggers;
mod watchers;

pub use kinds::{EventKind, RemoveKind, Table};
pub use scan::Scan;
pub use table::{DataWatches, WatchTable};
