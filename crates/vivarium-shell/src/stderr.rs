//! Prints warnings and errors.

use crate::printable::printable_lines;
use std::io::{self, Write};

/// Prints to standard error, ignoring failures.
pub(crate) fn err(text: &str) {
    // One write keeps a watch event and a result from sharing a line.
    let _ = io::stderr().write_all((printable_lines(text) + "\n").as_bytes());
}
