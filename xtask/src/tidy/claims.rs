//! Checks `statements.md`, whose tables pair each claim in the documentation with tests: those
//! tests must exist. Also checks that nothing cites a scenario that is only an extra run.

use super::Findings;
use super::files::tracked;
use anyhow::{Context, Result};
use std::collections::BTreeSet;
use std::fs;
use xtask::root;

const DOCUMENT: &str = "xtask/src/tidy/statements.md";
const EXTRA_RUNS: &str = "sim/scenarios/extra-runs/";

pub(super) fn check(findings: &mut Findings) -> Result<()> {
    let mut tests = BTreeSet::new();
    for name in tracked()?.into_iter().filter(|name| name.ends_with(".rs")) {
        let text = fs::read_to_string(root().join(&name)).with_context(|| name.clone())?;
        let package = package_of(&name);
        tests.extend(tests_in(&text).map(|test| format!("{package}::{test}")));
    }
    let document = fs::read_to_string(root().join(DOCUMENT)).context(DOCUMENT)?;
    for (line, claim) in cited_tests(&document) {
        if !tests.contains(claim) {
            findings.error(format!("{DOCUMENT}:{line}: there is no test {claim}"));
        }
    }
    for line in rows_without_test(&document) {
        findings.error(format!("{DOCUMENT}:{line}: a row names no test"));
    }
    check_extra_runs(findings)
}

/// An extra run has no mutant, so it may pass without reaching what its name says.
fn check_extra_runs(findings: &mut Findings) -> Result<()> {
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

/// The package of a file, according to its folder.
fn package_of(name: &str) -> &str {
    let path = name.strip_prefix("crates/").unwrap_or(name);
    path.split('/').next().unwrap_or(path)
}

/// The names of functions that are marked as tests.
fn tests_in(text: &str) -> impl Iterator<Item = &str> {
    let mut is_marked = false;
    text.lines().filter_map(move |line| {
        let line = line.trim();
        if line == "#[test]" || line.starts_with("#[tokio::test") {
            is_marked = true;
            return None;
        }
        let (_, rest) = line.split_once("fn ").filter(|_| is_marked)?;
        is_marked = false;
        rest.split('(').next()
    })
}

/// The entries `package::test` in tables, with their lines.
fn cited_tests(document: &str) -> impl Iterator<Item = (usize, &str)> {
    rows(document).flat_map(|(line, row)| {
        row.split('`')
            .skip(1)
            .step_by(2)
            .filter(|word| word.contains("::"))
            .map(move |word| (line, word))
    })
}

/// The line numbers of rows that cite no test in their "proved by" column.
fn rows_without_test(document: &str) -> impl Iterator<Item = usize> {
    let mut has_test_column = false;
    rows(document).filter_map(move |(line, row)| {
        if row.contains("| proved by") {
            has_test_column = true;
        } else if !row.starts_with("| ---") && has_test_column && !row.contains("::") {
            return Some(line);
        }
        None
    })
}

fn rows(document: &str) -> impl Iterator<Item = (usize, &str)> {
    let numbered = document.lines().enumerate();
    numbered
        .filter(|(_, line)| line.starts_with('|'))
        .map(|(index, line)| (index + 1, line))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str =
        "#[test]\nfn one() {}\n\nfn helper() {}\n\n    #[test]\n    #[should_panic]\n    fn two(\n";

    #[test]
    fn only_marked_functions_are_tests() {
        let found: Vec<&str> = tests_in(SOURCE).collect();
        assert_eq!(found, ["one", "two"]);
    }

    #[test]
    fn a_scenario_is_cited_by_its_name_or_its_path() {
        let found: Vec<_> = hyphenated_words("// See `a-b`.\n[one](runs/a-b-2.zks)").collect();
        assert_eq!(found, ["a-b", "a-b-2"]);
    }

    #[test]
    fn a_package_is_named_by_its_folder() {
        assert_eq!(package_of("crates/wal/tests/rot.rs"), "wal");
        assert_eq!(package_of("sim/src/world/net.rs"), "sim");
    }

    #[test]
    fn claims_are_what_tables_quote_with_a_package() {
        let document = "`wal::not_in_a_table`\n| § | proved by |\n| --- | --- |\n\
                        | `mntr` | `wal::one` `sim::two` |\n| nothing | |\n";
        let found: Vec<_> = cited_tests(document).collect();
        assert_eq!(found, [(4, "wal::one"), (4, "sim::two")]);
        assert_eq!(rows_without_test(document).collect::<Vec<_>>(), [5]);
    }
}
