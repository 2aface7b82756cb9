#![forbid(unsafe_code)]
// Rustdoc cannot follow the README's links to files, so these definitions override them.
//! [backup]: #in-the-repository
//!
#![doc = include_str!("../README.md")]
//!
//! ## In the repository
//!
//! - `docs/backup.md`

mod admin_port;
mod arguments;
mod backup;
mod error;
mod moment;
mod output;
mod restore;
mod save;

pub use arguments::{AdminArguments, BackupArguments, RestoreArguments};
pub use backup::run_backup;
pub use error::BackupError;
pub use restore::run_restore;
