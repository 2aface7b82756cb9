//! The table of mutants in the documentation, which also remembers what kills each mutant.

use crate::process::root;
use anyhow::{Context, Result};
use std::fs;

pub(super) const TABLE: &str = "sim/mutants.md";

/// What killed a mutant when the table was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Killer<'t> {
    Seed(u64),
    /// The tests of this crate, because simulated runs seldom reach the mutant.
    Tests(&'t str),
}

/// The lines of the page. A row begins with the name of a mutant, and ends with a seed and a rule.
#[derive(Clone)]
pub(super) struct Table(Vec<String>);

impl Table {
    pub(super) fn load() -> Result<Table> {
        let text = fs::read_to_string(root().join(TABLE)).context(TABLE)?;
        Ok(Table(text.lines().map(str::to_owned).collect()))
    }

    pub(super) fn save(&self) -> Result<()> {
        fs::write(root().join(TABLE), self.0.join("\n") + "\n").context(TABLE)
    }

    #[cfg(test)]
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|line| name_in(line))
    }

    pub(super) fn killer(&self, name: &str) -> Option<Killer<'_>> {
        let row = self.0.iter().find(|line| name_in(line) == Some(name))?;
        let (_, seed, rule) = cells(row)?;
        if let Some(rest) = rule.strip_prefix("tests of `") {
            return rest.split('`').next().map(Killer::Tests);
        }
        seed.parse().ok().map(Killer::Seed)
    }

    pub(super) fn note(&mut self, name: &str, seed: u64, rule: &str) {
        for row in self.0.iter_mut().filter(|line| name_in(line) == Some(name)) {
            if let Some((front, ..)) = cells(row) {
                *row = format!("{front}| {seed} | {rule} |");
            }
        }
    }
}

fn name_in(line: &str) -> Option<&str> {
    line.strip_prefix("| `")?.split('`').next()
}

/// The front of a row, its seed and its rule.
fn cells(row: &str) -> Option<(&str, &str, &str)> {
    let (rest, rule) = row.strip_suffix('|')?.rsplit_once('|')?;
    let (front, seed) = rest.rsplit_once('|')?;
    Some((front, seed.trim(), rule.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_remembers_its_killer() {
        let rows = [
            "| `a` | x | | 7 | S1 old |",
            "| `ab` | y | | | tests of `wal` |",
        ];
        let mut table = Table(rows.map(str::to_owned).into());
        assert_eq!(table.killer("a"), Some(Killer::Seed(7)));
        assert_eq!(table.killer("ab"), Some(Killer::Tests("wal")));
        assert_eq!(table.killer("b"), None);
        table.note("a", 9, "S2 new");
        assert_eq!(table.0, ["| `a` | x | | 9 | S2 new |", rows[1]]);
    }
}
