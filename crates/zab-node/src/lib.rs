#![no_std]
#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

extern crate alloc;

mod compat;
pub mod links;
mod node;
pub mod reconfiguration;
mod shell_mistakes;
pub mod store;

pub use links::{Need, PeerPort, Waiting, accepted_link};
pub use node::{
    Activity, Change, Context, Input, Node, Notice, Output, RequestError, RequestId, Settings,
    Snapshot, StartError, StateDigest, StateMachine, UnknownCommand,
};
#[doc(hidden)]
pub use shell_mistakes::OwedInput;
pub use shell_mistakes::ShellMistake;
pub use wal::{
    Directory, Disk, DiskOp, DiskTask, File, FreeSpace, Lane, MemoryDisk, RecoveryError,
    RefoundError, TaskId, Wal, check_disk,
};
pub use zab_core::{HistoryId, LearnerState, LearnerSummary, LinkId, Role, Summary};
pub use zk_types::{Instant, MemberAddress, ServerId, Zxid};
