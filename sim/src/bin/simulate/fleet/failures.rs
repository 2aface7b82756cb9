//! Groups the failed runs of a search by their signatures.

use super::plan::number;
use crate::failure;
use crate::seeds::untraced;
use serde::{Deserialize, Serialize};
use sim::{Options, Profile, Report, Variant, Verdict};
use std::fmt;

/// How many of a group's lowest seeds are saved, and how many seeds are printed.
const SEEDS_SAVED: usize = 1_000;
const SEEDS_PRINTED: usize = 12;

/// The failures with one signature, and the shortest run among them. They may have several causes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Failure {
    pub(super) signature: String,
    pub(super) verdict: Verdict,
    pub(super) rule: String,
    /// The run with the fewest events, and then the others by their seeds.
    #[serde(rename = "worlds")]
    pub(super) runs: Vec<Run>,
    pub(super) events: u64,
    pub(super) times: u64,
    pub(super) story: Vec<String>,
}

/// A run's profile, seed and variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Run(
    Profile,
    u64,
    #[serde(default, skip_serializing_if = "Variant::is_plain")] Variant,
);

impl Run {
    pub(super) fn options(self) -> Options {
        let Run(profile, seed, variant) = self;
        Options {
            variant,
            ..untraced(seed, profile)
        }
    }

    pub(super) fn number(self) -> u64 {
        number(&self.options())
    }
}

/// Adds failures to their group. Groups with the fewest events come first. The result does not
/// depend on the order of the calls.
pub(super) fn add(groups: &mut Vec<Failure>, fresh: Failure) {
    match groups.iter_mut().find(|it| it.signature == fresh.signature) {
        None => groups.push(fresh),
        Some(known) => known.merge(fresh),
    }
    groups.sort_by_key(Failure::rank);
}

impl Failure {
    pub(super) fn of(report: &Report) -> Self {
        let rule = report.rule.clone().unwrap_or_default();
        Failure {
            signature: report.signature.clone().unwrap_or_else(|| rule.clone()),
            verdict: report.verdict,
            rule,
            runs: vec![Run(report.profile, report.seed, report.variant)],
            events: report.events,
            times: 1,
            story: report.story.clone(),
        }
    }

    fn rank(&self) -> (u64, u64) {
        (self.events, self.runs[0].number())
    }

    fn merge(&mut self, mut other: Failure) {
        if other.rank() < self.rank() {
            std::mem::swap(self, &mut other);
        }
        let (shortest, listed) = (self.runs[0], self.runs.len() + other.runs.len());
        self.runs.append(&mut other.runs);
        self.runs.sort_by_cached_key(|run| run.number());
        // A file of an earlier release can list a run that its search will repeat.
        self.runs.dedup();
        self.times += other.times - (listed - self.runs.len()) as u64;
        self.runs.truncate(SEEDS_SAVED);
        self.runs.retain(|run| *run != shortest);
        self.runs.insert(0, shortest);
    }

    fn options(&self) -> String {
        let Run(profile, seed, variant) = self.runs[0];
        format!("--seed {seed} --profile {profile}{variant}")
    }

    pub(super) fn command(&self) -> String {
        let twice = if self.verdict == Verdict::Nondeterminism {
            "twice "
        } else {
            ""
        };
        format!("cargo xtask simulate {twice}{}", self.options())
    }

    pub(super) fn shrink_command(&self) -> String {
        let out = if self.runs[0].0.uses_a_kit() {
            ""
        } else {
            " --out found.zks"
        };
        format!("cargo xtask simulate shrink {}{out}", self.options())
    }

    /// The rule's id and name, and the command.
    pub(super) fn line(&self) -> String {
        let title = self.rule.split(':').next().unwrap_or_default();
        format!("FAILED: {title}: {}", self.command())
    }

    pub(super) fn seeds(&self) -> String {
        let name = |Run(profile, seed, variant): &Run| format!("{profile} {seed}{variant}");
        let mut names = Vec::from_iter(self.runs.iter().take(SEEDS_PRINTED).map(name));
        if self.runs.len() > SEEDS_PRINTED {
            names.push(format!("and {} more", self.runs.len() - SEEDS_PRINTED));
        }
        names.join(", ")
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} × {}", self.times, self.rule)?;
        writeln!(f, "  seeds: {}", self.seeds())?;
        write!(f, "{}{}", failure::details(&self.story), self.command())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failing(seed: u64, events: u64, signature: &str) -> Failure {
        let mut report = Report::of_harness(&untraced(seed, Profile::Lite), "synthetic");
        report.events = events;
        report.signature = Some(signature.to_owned());
        Failure::of(&report)
    }

    fn grouped(failures: impl IntoIterator<Item = Failure>) -> Vec<Failure> {
        let mut groups = Vec::new();
        for failure in failures {
            add(&mut groups, failure);
        }
        groups
    }

    #[test]
    fn a_failure_prints_its_rule_its_story_and_its_command_once() {
        let mut failure = failing(3, 20, "a");
        failure.story.insert(0, format!("rule: {}", failure.rule));
        let text = failure.to_string();
        for part in [&failure.rule, "synthetic", "cargo xtask simulate --"] {
            assert_eq!(text.matches(part).count(), 1, "{text}");
        }
    }

    #[test]
    fn failures_with_one_signature_are_merged_under_the_shortest_run() {
        let runs = [(1, 90, "a"), (2, 30, "b"), (3, 20, "a"), (1, 90, "a")];
        let groups =
            grouped(runs.map(|(seed, events, signature)| failing(seed, events, signature)));
        let [first, second] = &groups[..] else {
            panic!("{groups:?}")
        };
        assert_eq!((first.times, first.events), (2, 20));
        assert_eq!(first.seeds(), "lite 3, lite 1");
        assert_eq!(
            first.line(),
            "FAILED: X1 no simulator panic: cargo xtask simulate --seed 3 --profile lite"
        );
        assert_eq!((second.times, second.events), (1, 30));
    }

    #[test]
    fn a_group_saves_its_lowest_thousand_seeds_and_prints_twelve() {
        let events = |seed| if seed == 1_050 { 1 } else { 9 };
        let failures = || (0..1_100).map(|seed| failing(seed, events(seed), "a"));
        let groups = grouped(failures());
        assert_eq!(groups, grouped(failures().rev()));
        let saved = groups[0].runs.iter().map(|run| run.number());
        assert!(saved.eq([1_050].into_iter().chain(0..1_000)));
        assert_eq!(groups[0].times, 1_100);
        assert!(groups[0].seeds().ends_with("lite 9, lite 10, and 989 more"));
    }
}
