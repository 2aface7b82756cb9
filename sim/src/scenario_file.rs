//! Reads scenario files for the programs that play them.

use sim_oracles::rule::{Rule, listing};
use sim_script::scenario::{Expect, ReadError, Scenario, without_comment};
use std::fs;
use std::path::{Path, PathBuf};
use text_file::{check_line, decode, read_file};

/// Reads a scenario file, and prints its warnings.
///
/// # Errors
/// A message that names the file, and the first invalid line if there is one.
#[expect(clippy::print_stderr, reason = "every command shows the warnings")]
pub fn read_scenario(file: &Path) -> Result<Scenario, String> {
    let name = file.display();
    let bytes = read_file(file).map_err(|error| format!("cannot read {name}: {error}"))?;
    let text = decode(&bytes);
    for (number, line) in (1..).zip(text.lines()) {
        check_line(number, without_comment(line)).map_err(|error| format!("{name}: {error}"))?;
    }
    let scenario = Scenario::read(&text).and_then(check_rule);
    let scenario = scenario.map_err(|error| format!("{name}: {error}"))?;
    for warning in &scenario.warnings {
        eprintln!("warning: {name}: {warning}");
    }
    Ok(scenario)
}

/// The `.zks` files in a folder and below it, in the order of their paths.
///
/// # Errors
/// A message that names the folder that cannot be read.
pub fn scenario_files(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let failed = |error| format!("cannot read {}: {error}", folder.display());
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if path.is_dir() {
            files.extend(scenario_files(&path)?);
        } else if path.extension().is_some_and(|extension| extension == "zks") {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

/// Checks the expected rule, because the scenario language does not know the rules.
fn check_rule(scenario: Scenario) -> Result<Scenario, ReadError> {
    if let Expect::Violation { rule, .. } = &scenario.expect
        && !Rule::ALL.iter().any(|known| known.is_named_by(rule))
    {
        return Err(ReadError {
            line: scenario.expect_line.number,
            what: listing::unknown(rule),
        });
    }
    Ok(scenario)
}
