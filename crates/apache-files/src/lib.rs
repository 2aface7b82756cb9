#![no_std]
#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

extern crate alloc;
#[cfg(test)]
extern crate std;

mod damage;
mod last_change;
mod log;
mod names;
mod order;
mod snapshot;
#[cfg(test)]
mod tests;

pub use damage::{Damage, Fault};
pub use last_change::LastChange;
pub use log::{Entry, LogReader, LogWriter, PausedLog, read_transaction, write_transaction};
pub use names::{Compression, FileName, read_epoch};
pub use order::{Gap, Order, logs_after};
pub use snapshot::{
    AccessLists, Head, Node, Nodes, OPEN_ACCESS, Part, Parts, PausedNodes, Seals, SnapshotWriter,
    read_snapshot,
};
