//! Superseded API, as adapters.

use crate::arguments::{InspectArguments, InspectOptions};
use crate::inspect::{InspectError, run_inspect};
use crate::past::read;
use replica::Past;
use std::path::Path;
use vivarium_log::{Level, Log};

/// Prints a file, one line for each transaction, node and session.
///
/// # Errors
/// When the file cannot be read to its end; what comes before the damage is printed.
#[deprecated(note = "run `vivarium inspect`")]
#[doc(hidden)]
pub fn inspect(arguments: &InspectArguments) -> Result<(), InspectError> {
    run_inspect(arguments, &InspectOptions::default(), Log::new(Level::Warn))
}

/// Like [`crate::replay_log`], but returns the whole log.
///
/// # Errors
/// As [`crate::replay_log`].
#[deprecated(note = "use `replay_log`, which does not hold the log in memory")]
#[doc(hidden)]
#[expect(deprecated, reason = "released names stay")]
pub fn read_past(data_dir: &Path, log_dir: Option<&Path>, log: Log) -> Result<Past, String> {
    read(data_dir, log_dir, log, Past::read, Past::damage)
}
