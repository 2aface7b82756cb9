//! Reads scenario files for the programs that play them.

use sim_oracles::rule::Rule;
use sim_script::scenario::{Expect, ReadError, Scenario};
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
    text.and_then(read)
        .map_err(|error| format!("{name}: {error}"))
}

/// Also checks the expected rule, because the scenario language does not know the rules.
fn read(text: &str) -> Result<Scenario, ReadError> {
    let scenario = Scenario::read(text)?;
    if let Expect::Violation { rule, .. } = &scenario.expect
        && !Rule::ALL.iter().any(|known| known.is_named_by(rule))
    {
        let lines = (1..).zip(text.lines());
        let expects = lines.filter(|(_, line)| line.trim_start().starts_with("expect"));
        return Err(ReadError {
            line: expects.last().map_or(1, |(number, _)| number),
            what: format!("there is no rule `{rule}`; sim/oracles.md lists the rules"),
        });
    }
    Ok(scenario)
}
