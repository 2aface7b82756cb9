#![forbid(unsafe_code)]
#![doc = include_str!("../README.md")]

mod admin_port;
mod arguments;
mod backup;
mod error;
mod moment;
mod output;
mod restore;
mod save;

pub use arguments::{
    AdminArguments, BackupArguments, BackupOptions, RestoreArguments, RestoreOptions,
};
pub use backup::run_backup;
pub use error::BackupError;
pub use restore::run_restore;
