//! Reads and updates the Markdown table of mutants (deliberate bugs) and the simulator rules that
//! detect ("kill") them.

use crate::process::root;
use anyhow::{Context, Result};
use std::fs;

pub(super) const TABLE: &str = "sim/mutants.md";

/// The lines of the page. A row begins with the name of a mutant, and ends with a rule that kills
/// it.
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

    /// The crate whose tests must kill the mutant, if simulated runs seldom reach it.
    pub(super) fn tested_by(&self, name: &str) -> Option<&str> {
        self.quoted_after(name, "| tests of `")
    }

    /// The scenario that must kill the mutant, if random runs seldom reach it.
    pub(super) fn scenario(&self, name: &str) -> Option<&str> {
        self.quoted_after(name, "| scenario `")
    }

    fn quoted_after(&self, name: &str, prefix: &str) -> Option<&str> {
        let row = self.0.iter().find(|line| name_in(line) == Some(name))?;
        row.split_once(prefix)?.1.split('`').next()
    }

    /// Records the rule's id; its name and sentence are in `sim/oracles.md`.
    pub(super) fn set_rule(&mut self, name: &str, rule: &str) {
        let title = rule.split(' ').next().unwrap_or(rule);
        for row in self.0.iter_mut().filter(|line| name_in(line) == Some(name)) {
            if let Some((front, _)) = row.trim_end_matches('|').rsplit_once('|') {
                *row = format!("{front}| {title} |");
            }
        }
    }
}

fn name_in(line: &str) -> Option<&str> {
    line.strip_prefix("| `")?.split('`').next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_may_name_a_scenario() {
        let table = Table(vec!["| `a` | x | | scenario `b` |".to_owned()]);
        assert_eq!(table.scenario("a"), Some("b"));
        assert_eq!(table.tested_by("a"), None);
    }

    #[test]
    fn a_row_ends_with_a_rule_or_a_crates_tests() {
        let rows = ["| `a` | x | | S1 old |", "| `ab` | y | | tests of `wal` |"];
        let mut table = Table(rows.map(str::to_owned).into());
        assert_eq!(table.tested_by("a"), None);
        assert_eq!(table.tested_by("ab"), Some("wal"));
        table.set_rule("a", "S2 new: a sentence");
        assert_eq!(table.0, ["| `a` | x | | S2 |", rows[1]]);
    }
}
