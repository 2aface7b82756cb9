//! The summary of one run or of many.

use sim::{FaultKind, Recoveries, Report};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

/// The greatest number of kinds of faults that a line names; further kinds are only counted.
const KINDS_NAMED: usize = 6;

/// The width at which lists are wrapped.
const COLUMNS: usize = 100;

/// Sums over all runs.
#[derive(Default)]
pub(crate) struct Totals {
    runs: u64,
    passed: u64,
    events: u64,
    sim_ms: u64,
    client_ops: u64,
    txns: u64,
    exercised: BTreeSet<&'static str>,
    /// How often each kind of fault struck, by its heading in `sim/faults.md`.
    faults: BTreeMap<&'static str, BTreeMap<&'static str, u64>>,
    /// Combines the trace hashes, in the order of the seeds.
    chain: u128,
    pub(crate) recoveries: Recoveries,
}

impl Totals {
    pub(crate) fn add(&mut self, report: &Report) {
        self.runs += 1;
        self.passed += u64::from(report.passed());
        self.events += report.events;
        self.sim_ms += report.sim_ms;
        self.client_ops += report.client_ops;
        self.txns += report.txns;
        self.exercised.extend(&report.exercised);
        for (family, name, times) in injected(report) {
            let family = self.faults.entry(family).or_default();
            *family.entry(name).or_default() += times;
        }
        self.chain = self.chain.rotate_left(1) ^ report.trace_hash;
        self.recoveries.add(&report.recovery);
    }

    /// The verdict, the size of the runs, and the details.
    pub(crate) fn words(&self, how: &str, seconds: f64) -> String {
        let verdict = match self.runs - self.passed {
            0 => format!("Passed: all {} runs", self.runs),
            failed => format!("FAILED: {failed} of {} runs", self.runs),
        };
        format!(
            "{verdict} ({how}) in {seconds:.1} s\n\
             Ran {} operations and {} transactions in {} s of simulated time ({} events).\n\
             Combined trace hash: {:032x}\n{}",
            self.client_ops,
            self.txns,
            self.sim_ms / 1000,
            self.events,
            self.chain,
            self.details()
        )
    }

    /// The faults, the rules, and how soon service came back.
    pub(crate) fn details(&self) -> String {
        [
            self.faults_in_words(),
            self.rules_in_words(),
            self.recovery_in_words(),
        ]
        .concat()
    }

    fn faults_in_words(&self) -> String {
        if self.faults.is_empty() {
            return "No faults were injected.\n".to_owned();
        }
        let named_max = if self.runs == 1 {
            usize::MAX
        } else {
            KINDS_NAMED
        };
        let mut lines = "Faults injected (sim/faults.md):\n".to_owned();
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

    /// The rules that the runs exercised, by the headings of their tables.
    fn rules_in_words(&self) -> String {
        let mut lines = String::new();
        for family in sim::rules() {
            let stretches = family.rules.split(|rule| !self.exercised.contains(rule));
            let stretches = stretches.flat_map(|rules| rules.chunk_by(|a, b| is_next(a, b)));
            let stretches: Vec<String> = stretches
                .map(|rules| match rules {
                    [first, _, .., last] => format!("{first}-{last}"),
                    _ => rules.join(", "),
                })
                .collect();
            if !stretches.is_empty() {
                let head = format!("  {}: ", family.name);
                lines.push_str(&wrapped(&head, &stretches.join(", ")));
            }
        }
        if !lines.is_empty() {
            lines.insert_str(0, "Rules exercised (sim/oracles.md):\n");
        }
        lines
    }

    /// How soon service came back after the last fault, one line for each stage.
    fn recovery_in_words(&self) -> String {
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

/// Whether two rules of a family have consecutive numbers.
fn is_next(rule: &str, next: &str) -> bool {
    let number = |rule: &str| rule.get(1..)?.parse::<u32>().ok();
    number(rule).map(|number| number + 1) == number(next)
}

/// A list behind a heading, broken into lines after commas.
pub(crate) fn wrapped(head: &str, list: &str) -> String {
    let (mut text, mut line) = (String::new(), head.to_owned());
    for item in list.split_inclusive(", ") {
        if line.len() + item.len() > COLUMNS {
            text = text + line.trim_end() + "\n";
            line = "    ".to_owned();
        }
        line.push_str(item);
    }
    text + &line + "\n"
}

/// The faults that struck in a run: heading, name and times.
pub(crate) fn injected(report: &Report) -> impl Iterator<Item = (&'static str, &'static str, u64)> {
    let catalogue = sim::catalogue();
    FaultKind::names().filter_map(move |name| {
        let times = report.faults.get(name).filter(|times| **times > 0)?;
        let kind = catalogue.iter().find(|kind| kind.counters.contains(&name));
        Some((kind.map_or("Others", |kind| kind.family), name, *times))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim::Options;

    #[test]
    fn a_summary_has_the_verdict_first_and_only_the_exercised_rules() {
        let mut report = Report::of_harness(&Options::seed(7), "");
        report.faults.insert("cut", 3);
        report.faults.insert("bytes swallowed", 45_000);
        report.exercised = ["D1", "D2", "D3", "D5", "L1"].into();
        let mut totals = Totals::default();
        totals.add(&report);
        let words = totals.words("once", 1.0);
        assert!(words.contains("  Network: 3 (cut 3)\n"), "{words}");
        assert!(!words.contains("45000"), "{words}");
        assert!(words.starts_with("FAILED: 1 of 1 runs"), "{words}");
        let rules = "):\n  Disks: D1-D3, D5\n  Liveness: L1\n";
        assert!(words.ends_with(rules), "{words}");
    }
}
