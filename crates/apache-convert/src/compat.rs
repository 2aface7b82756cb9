//! Superseded API, as adapters.

use crate::arguments::{InspectArguments, InspectOptions};
use crate::inspect::{InspectError, run_inspect};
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
