//! Reads scenario files for the programs that play them.

use sim_script::scenario::{ReadError, Scenario};
use std::fs;
use std::path::Path;

/// Reads a scenario file.
///
/// # Errors
/// A message that names the file, and the first invalid line if there is one.
pub fn read_scenario(file: &Path) -> Result<Scenario, String> {
    let name = file.display();
    let bytes = fs::read(file).map_err(|error| format!("cannot read {name}: {error}"))?;
    let text = str::from_utf8(&bytes).map_err(|error| {
        let lines = bytes[..error.valid_up_to()].split(|byte| *byte == b'\n');
        ReadError {
            line: lines.count(),
            what: "the text is not UTF-8; save the file in that encoding".to_owned(),
        }
    });
    text.and_then(Scenario::read)
        .map_err(|error| format!("{name}: {error}"))
}
