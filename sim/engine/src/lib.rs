// Rustdoc cannot follow the README's links to files, so these definitions override them.
//! [sim]: #in-the-repository
//!
#![doc = include_str!("../README.md")]
//!
//! ## In the repository
//!
//! - `sim/README.md` (the simulator)
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "only the simulator uses this crate")]

mod advice;
mod console;
mod ensemble;
mod environment;
mod event;
mod handle;
mod host;
mod migration;
mod nemesis;
mod net;
mod operator;
pub mod panics;
pub mod playback;
pub mod report;
pub mod run;
pub mod scenario;
pub mod stage;
pub mod sweep;
mod workload;
pub mod world;

pub use self::host::config::server_settings;
pub use self::host::notices::notice_text;
pub use self::playback::replies::reply_text;
pub use self::workload::raw::message::Message;
pub use self::world::sampling::running_state;

/// Runs allocate many small blocks, which take the system's allocator a sixth of their time. It is
/// declared here because this crate is optimised, and the programs that use it are not.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
