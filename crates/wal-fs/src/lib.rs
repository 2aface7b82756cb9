#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

mod allocation;
mod data_directory;
mod file_disk;
mod retry;
mod runner;
mod threads;

pub use data_directory::{DataDirectories, DirectoryError, WhenMissing, sync_parents};
pub use file_disk::{DiskError, FileDisk};
pub use runner::{Attempt, DiskReport, SPACE_RETRY_INTERVAL, TaskRunner};
pub use threads::DiskThreads;
