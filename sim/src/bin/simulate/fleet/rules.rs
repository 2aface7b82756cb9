//! Counts how often each rule (an invariant) was checked, or excused: skipped for
//! a stated reason.

use serde::{Deserialize, Serialize};
use sim_oracles::rule::{Family, Rule, Tally};
use std::collections::BTreeMap;

/// By the rules' ids. It has their names too, because another version may merge the counts.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Rules(BTreeMap<String, Row>);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Row {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) checked: u64,
    pub(super) excused: u64,
    /// The excused checks, by reason.
    pub(super) reasons: BTreeMap<String, u64>,
}

impl Rules {
    /// Leaves out the rules for errors of the simulator itself, and those that only a profile
    /// outside the fleet checks.
    pub(super) fn add(&mut self, tally: &Tally) {
        for rule in Rule::ALL {
            let checked = tally.checked(*rule);
            let is_elsewhere = rule.family() == Family::Availability && checked == 0;
            if rule.family() != Family::Harness && !is_elsewhere {
                self.add_row(rule.id(), rule.name(), checked, tally.excuses(*rule));
            }
        }
    }

    pub(super) fn merge(&mut self, other: &Rules) {
        for row in other.0.values() {
            let reasons = row.reasons.iter().map(|(why, count)| (&**why, *count));
            self.add_row(&row.id, &row.name, row.checked, reasons);
        }
    }

    fn add_row<'r>(
        &mut self,
        id: &str,
        name: &str,
        checked: u64,
        reasons: impl Iterator<Item = (&'r str, u64)>,
    ) {
        let row = self.0.entry(id.to_owned()).or_insert_with(|| Row {
            id: id.to_owned(),
            name: name.to_owned(),
            ..Row::default()
        });
        row.checked += checked;
        for (reason, count) in reasons {
            row.excused += count;
            *row.reasons.entry(reason.to_owned()).or_default() += count;
        }
    }

    /// In the order of the rule table.
    pub(super) fn rows(&self) -> Vec<&Row> {
        let mut rows = Vec::from_iter(self.0.values());
        rows.sort_by_cached_key(|row| Rule::ALL.iter().position(|rule| rule.id() == row.id));
        rows
    }

    pub(super) fn never_checked(&self) -> Vec<String> {
        let unchecked = self.rows().into_iter().filter(|row| row.checked == 0);
        unchecked
            .map(|row| format!("{} {}", row.id, row.name))
            .collect()
    }

    pub(super) fn table(&self) -> String {
        let mut lines = vec![format!(
            "{:<40} {:>12} {:>10}\n",
            "Rule (cargo xtask simulate rules)", "checked", "excused"
        )];
        for row in self.rows() {
            lines.push(format!(
                "{:<4} {:<35} {:>12} {:>10}\n",
                row.id, row.name, row.checked, row.excused
            ));
            for (reason, count) in &row.reasons {
                lines.push(format!("       {count} excused {reason}\n"));
            }
        }
        lines.concat()
    }
}
