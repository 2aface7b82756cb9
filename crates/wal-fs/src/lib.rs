#![forbid(unsafe_code)]
// Rustdoc cannot follow the README's links to files, so these definitions override them.
//! [disk]: #in-the-repository
//!
#![doc = include_str!("../README.md")]
//!
//! ## In the repository
//!
//! - `crates/wal/src/disk.rs` (the rules on `wal::DiskTask`)

mod allocation;
mod claim;
mod data_directory;
mod descriptors;
mod file_disk;
mod locked_directory;
mod log;
mod retry;
mod runner;
mod shared_log;
mod threads;

pub use data_directory::{DataDirectories, DirectoryError, WhenMissing, sync_parents};
pub use descriptors::{descriptor_advice, with_descriptor_advice};
pub use file_disk::{DiskError, FileDisk};
pub use log::Log;
pub use runner::{Attempt, DiskReport, SPACE_RETRY_INTERVAL, TaskRunner};
pub use shared_log::SharedLog;
pub use threads::DiskThreads;

// Types from other crates that appear in this crate's API.
pub use wal::{
    self, Bytes, Directory, Disk, DiskOp, DiskTask, File, Finding, FreeSpace, Lane, Position,
    Replay, TaskId, VectoredBytes, VectoredTask,
};

/// A `SharedLog` offers no way to snapshot "everything so far", which would include the entries of
/// other threads.
///
/// ```compile_fail
/// fn checkpoint(log: &wal_fs::SharedLog) {
///     let _ = log.snapshot(b"state");
/// }
/// ```
///
/// ```compile_fail
/// fn checkpoint(log: &wal_fs::SharedLog) {
///     let _ = log.position();
/// }
/// ```
#[cfg(doctest)]
struct NoSnapshotWithoutAPosition;
