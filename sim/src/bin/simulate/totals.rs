//! Sums up the reports of one or more runs, and formats the summary that the command line prints.

use crate::voids::Voids;
use sim::{FaultKind, Recoveries, Report};
use sim_oracles::rule::{Family, Rule, Tally};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::LazyLock;
use textwrap::core::Word;
use textwrap::{WordSeparator, WordSplitter};

/// How many kinds of faults, or rules, a line names; the rest are only counted.
const KINDS_NAMED: usize = 6;
const RULES_NAMED: usize = 4;

/// The width at which lists are wrapped.
const COLUMNS: usize = 100;

#[derive(Default)]
pub(crate) struct Totals {
    pub(crate) runs: u64,
    failed: u64,
    voids: Voids,
    events: u64,
    sim_ms: u64,
    client_ops: u64,
    txns: u64,
    rules: Tally,
    /// How often each kind of fault was injected, by its heading in `sim/faults.txt`.
    faults: BTreeMap<&'static str, BTreeMap<&'static str, u64>>,
    /// Combines the trace hashes, in the order of the seeds.
    trace_hash: u128,
    pub(crate) recoveries: Recoveries,
}

impl Totals {
    pub(crate) fn add(&mut self, report: &Report) {
        self.runs += 1;
        self.failed += u64::from(report.failed());
        self.voids.add(report);
        self.events += report.events;
        self.sim_ms += report.sim_ms;
        self.client_ops += report.client_ops;
        self.txns += report.txns;
        self.rules.merge(&report.rules);
        for (family, name, times) in injected(report) {
            let family = self.faults.entry(family).or_default();
            *family.entry(name).or_default() += times;
        }
        self.trace_hash = self.trace_hash.rotate_left(1) ^ report.trace_hash;
        self.recoveries.add(&report.recovery);
    }

    pub(crate) fn headline(&self, how: &str, seconds: f64) -> String {
        let verdict = self.voids.verdict(self.failed);
        let (voids, work) = (self.voids.text(), self.work_text());
        format!("{verdict} ({how}) in {seconds:.1} s\n{voids}{work}")
    }

    pub(crate) fn work_text(&self) -> String {
        format!(
            "Ran {} operations and {} transactions in {} s of simulated time ({} events).\n\
             Combined trace hash: {:032x}\n",
            self.client_ops,
            self.txns,
            self.sim_ms / 1000,
            self.events,
            self.trace_hash,
        )
    }

    pub(crate) fn details(&self) -> String {
        [self.faults_text(), self.rules_text(), self.recovery_text()].concat()
    }

    pub(crate) fn faults_text(&self) -> String {
        if self.faults.is_empty() {
            // The profiles `degraded` and `crowd` plan their faults in advance, and count none.
            return "No random faults were injected; --trace FILE shows any planned ones.\n"
                .to_owned();
        }
        let named_max = if self.runs == 1 {
            usize::MAX
        } else {
            KINDS_NAMED
        };
        let mut lines = "Faults injected (sim/faults.txt):\n".to_owned();
        for (family, kinds) in &self.faults {
            let mut kinds: Vec<(&str, u64)> = kinds.iter().map(|(name, n)| (*name, *n)).collect();
            kinds.sort_by_key(|(_, times)| std::cmp::Reverse(*times));
            let all: u64 = kinds.iter().map(|(_, times)| times).sum();
            let mut named: Vec<String> = kinds
                .iter()
                .take(named_max)
                .map(|(name, times)| format!("{name} {times}"))
                .collect();
            if kinds.len() > named_max {
                named.push(format!("{} more kinds", kinds.len() - named_max));
            }
            let list = format!("{all} ({})", named.join(", "));
            lines.push_str(&wrapped(&format!("  {family}: "), &list));
        }
        lines
    }

    /// One line for each family of rules, naming those that were checked most often.
    fn rules_text(&self) -> String {
        let mut rules = Rule::ALL.to_vec();
        rules.retain(|rule| rule.family() != Family::Harness && self.rules.checked(*rule) > 0);
        rules.sort_by_key(|rule| (rule.family(), std::cmp::Reverse(self.rules.checked(*rule))));
        let mut text = format!(
            "Checked {} rules (`cargo xtask simulate rules` lists them):\n",
            rules.len()
        );
        for family in rules.chunk_by(|a, b| a.family() == b.family()) {
            let names: Vec<&str> = family
                .iter()
                .take(RULES_NAMED)
                .map(|rule| rule.name())
                .collect();
            let list = match family.len() - names.len() {
                0 => names.join(", "),
                more => format!("{} and {more} more", names.join(", ")),
            };
            text.push_str(&wrapped(&format!("  {}: ", family[0].family()), &list));
        }
        text
    }

    /// How soon service came back after the last fault, one line for each stage.
    pub(crate) fn recovery_text(&self) -> String {
        let mut lines = String::new();
        for (stage, found) in self.recoveries.distributions() {
            writeln!(lines, "  {stage}: {found}").expect("writing to a string cannot fail");
        }
        if !lines.is_empty() {
            lines.insert_str(0, "Recovery, in ticks after the last fault:\n");
        }
        lines
    }
}

/// A list after a heading, wrapped at commas.
pub(crate) fn wrapped(head: &str, list: &str) -> String {
    let items = WordSeparator::Custom(|line| Box::new(line.split_inclusive(", ").map(Word::from)));
    let options = textwrap::Options::new(COLUMNS)
        .subsequent_indent("    ")
        .word_separator(items)
        .word_splitter(WordSplitter::NoHyphenation)
        .break_words(false);
    textwrap::fill(&format!("{head}{list}"), options) + "\n"
}

/// A run's faults: family, name and count.
fn injected(report: &Report) -> impl Iterator<Item = (&'static str, &'static str, u64)> {
    static CATALOGUE: LazyLock<Vec<sim::CatalogueEntry>> = LazyLock::new(sim::catalogue);
    FaultKind::names()
        .chain([sim::KIT_FAULTS])
        .filter_map(move |name| {
            let times = report.faults.get(name).filter(|times| **times > 0)?;
            let kind = CATALOGUE.iter().find(|kind| kind.counters.contains(&name));
            Some((kind.map_or("Others", |kind| kind.family), name, *times))
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim::Options;

    #[test]
    fn a_list_breaks_only_after_commas() {
        let item = "a-b c".repeat(12);
        let text = wrapped("Head: ", &format!("{item}, {item}, d"));
        assert_eq!(text, format!("Head: {item},\n    {item}, d\n"));
    }

    #[test]
    fn a_summary_counts_failures_and_faults_but_no_other_events() {
        let mut report = Report::of_harness(&Options::seed(7), "");
        report.faults.insert("cut", 3);
        report.faults.insert("bytes swallowed", 45_000);
        let mut totals = Totals::default();
        totals.add(&report);
        assert!(
            totals
                .headline("once", 1.0)
                .starts_with("FAILED: 1 of 1 runs")
        );
        assert!(totals.faults_text().ends_with(":\n  Network: 3 (cut 3)\n"));
    }
}
