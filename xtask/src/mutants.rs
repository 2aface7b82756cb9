//! Reads and updates the table of mutants (deliberate bugs), which says what detects ("kills") each
//! one. The file's first lines describe its format.

use crate::root;
use anyhow::{Context, Result, bail, ensure};
use std::{fmt, fs};

/// The table's path from the workspace root.
pub const TABLE: &str = "sim/mutants.txt";

/// What must detect a mutant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Killer {
    /// Random runs. The id is that of a rule which one of them violated.
    Rule(String),
    /// The scenario of this name, because random runs seldom reach the mutant.
    Scenario(String),
    /// This crate's tests, because simulated runs seldom reach the mutant.
    Tests(String),
}

/// A mutant in the table.
#[derive(Clone, Debug)]
pub struct Row {
    /// The value of `--mutant` that switches it on.
    pub name: String,
    /// The last column.
    pub killer: Killer,
    /// The index of its line.
    line: usize,
}

/// The parsed file. It is displayed as it is written, with its headings and comments.
#[derive(Clone, Debug)]
pub struct Table {
    lines: Vec<String>,
    rows: Vec<Row>,
}

impl Table {
    /// Reads the file. A malformed row is an error, which names its line.
    pub fn load() -> Result<Table> {
        let text = fs::read_to_string(root().join(TABLE));
        Table::parse(&text.with_context(|| format!("cannot read {TABLE}"))?)
    }

    fn parse(text: &str) -> Result<Table> {
        let mut rows: Vec<Row> = Vec::new();
        for (line, text) in text.lines().map(str::trim).enumerate() {
            if text.is_empty() || text.starts_with(['#', '[']) {
                continue;
            }
            let place = || format!("{TABLE}:{}", line + 1);
            let row = parse_row(line, text).with_context(place)?;
            let is_new = rows.iter().all(|it| it.name != row.name);
            ensure!(is_new, "{}: `{}` already has a row", place(), row.name);
            rows.push(row);
        }
        let lines = text.lines().map(str::to_owned).collect();
        Ok(Table { lines, rows })
    }

    /// Writes the file.
    pub fn save(&self) -> Result<()> {
        let written = fs::write(root().join(TABLE), self.to_string());
        written.with_context(|| format!("cannot write {TABLE}"))
    }

    /// In the order of the file.
    pub fn rows(&self) -> &[Row] {
        &self.rows
    }

    /// Returns `None` if the mutant has no row.
    pub fn killer(&self, name: &str) -> Option<&Killer> {
        let row = self.rows.iter().find(|row| row.name == name)?;
        Some(&row.killer)
    }

    /// Records that a rule kills the mutant. `rule` begins with the id.
    pub fn set_rule(&mut self, name: &str, rule: &str) {
        let id = rule.split(' ').next().unwrap_or(rule);
        if let Some(row) = self.rows.iter_mut().find(|row| row.name == name) {
            let line = &mut self.lines[row.line];
            let (front, _) = line.rsplit_once('|').expect("a row has four columns");
            *line = format!("{front}| {id}");
            row.killer = Killer::Rule(id.to_owned());
        }
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines.iter().try_for_each(|line| writeln!(f, "{line}"))
    }
}

fn parse_row(line: usize, text: &str) -> Result<Row> {
    let [name, _, _, killer] = Vec::from_iter(text.split('|').map(str::trim))[..] else {
        bail!("expected four columns: NAME | WHAT IT BREAKS | STANDS FOR | KILLED BY");
    };
    let killer = match Vec::from_iter(killer.split_whitespace())[..] {
        ["scenario", name] => Killer::Scenario(name.to_owned()),
        ["tests", "of", package] => Killer::Tests(package.to_owned()),
        [id] if is_rule_id(id) => Killer::Rule(id.to_owned()),
        _ => bail!("expected a rule's id, `scenario NAME` or `tests of CRATE` in the last column"),
    };
    let name = name.to_owned();
    Ok(Row { name, killer, line })
}

fn is_rule_id(text: &str) -> bool {
    let number = text.strip_prefix(|letter: char| letter.is_ascii_uppercase());
    number.is_some_and(|number| number.parse::<u16>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "# A | comment\n\n[wal]\na | x | | S1\nab | y | z | tests of wal\n\
                        c | x | | scenario b\n";

    #[test]
    fn a_row_ends_with_a_rule_a_crates_tests_or_a_scenario() {
        let table = Table::parse(TEXT).unwrap();
        assert_eq!(table.rows().len(), 3);
        assert_eq!(table.killer("a"), Some(&Killer::Rule("S1".into())));
        assert_eq!(table.killer("ab"), Some(&Killer::Tests("wal".into())));
        assert_eq!(table.killer("c"), Some(&Killer::Scenario("b".into())));
        assert_eq!(table.killer("b"), None);
    }

    #[test]
    fn a_new_rule_changes_only_its_column() {
        let mut table = Table::parse(TEXT).unwrap();
        table.set_rule("a", "S2 new: a sentence");
        assert_eq!(table.to_string(), TEXT.replace("S1", "S2"));
    }

    #[test]
    fn a_malformed_or_repeated_row_is_an_error_that_names_its_line() {
        for (row, reason) in [
            ("d | x | S1", "four columns"),
            ("| d | x | | S1 |", "four columns"),
            ("d | x | |", "last column"),
            ("d | x | | scenario", "last column"),
            ("a | x | | S2", "already has a row"),
        ] {
            let error = format!("{:#}", Table::parse(&format!("{TEXT}{row}")).unwrap_err());
            assert!(error.starts_with("sim/mutants.txt:7: "), "{error}");
            assert!(error.contains(reason), "{error}");
        }
    }
}
