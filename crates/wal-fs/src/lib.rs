#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

mod data_directory;
mod file_disk;
mod lanes;
mod retry;

pub use data_directory::{DataDirectories, DirectoryError, WhenMissing};
pub use file_disk::{DiskError, FileDisk};
pub use lanes::{
    BackgroundLanes, LaneReport, LaneReport as DiskReport, Lanes, Lanes as DiskThreads,
    SPACE_AGAIN, may_wait, report_of, reports_of_waiting,
};
