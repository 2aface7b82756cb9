//! Checks that nothing cites a scenario that is only an extra run.

use super::Findings;
use super::files::tracked;
use anyhow::Result;
use std::collections::BTreeSet;
use std::fs;
use xtask::root;

const EXTRA_RUNS: &str = "sim/scenarios/extra-runs/";

/// An extra run has no mutant, so it may pass without reaching what its name says.
pub(super) fn check(findings: &mut Findings) -> Result<()> {
    let names = tracked()?;
    let extra_runs: BTreeSet<&str> = names
        .iter()
        .filter_map(|name| name.strip_prefix(EXTRA_RUNS)?.strip_suffix(".zks"))
        .collect();
    for name in names.iter().filter(|name| !name.starts_with(EXTRA_RUNS)) {
        let Ok(text) = fs::read_to_string(root().join(name)) else {
            continue;
        };
        for run in hyphenated_words(&text).filter(|word| extra_runs.contains(word)) {
            findings.error(format!(
                "{name}: cites the extra run {run}; cite a test, or a scenario with a mutant"
            ));
        }
    }
    Ok(())
}

fn hyphenated_words(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().filter(|line| line.contains('-'));
    lines
        .flat_map(|line| line.split(|it: char| it != '-' && !it.is_ascii_alphanumeric()))
        .filter(|word| word.contains('-'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scenario_is_cited_by_its_name_or_its_path() {
        let found: Vec<_> = hyphenated_words("// See `a-b`.\n[one](runs/a-b-2.zks)").collect();
        assert_eq!(found, ["a-b", "a-b-2"]);
    }
}
