//! The state that `simulate fleet` saves between searches: groups of equivalent failures, and the
//! next seed to run.

use crate::failure;
use crate::reports::attempt;
use crate::run::Mode;
use crate::seeds::untraced;
use serde::{Deserialize, Serialize};
use sim::{Profile, Report, Variant, Verdict};
use std::fmt;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The greatest number of seeds listed for a failure.
const SEEDS_MAX: usize = 12;

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Findings {
    pub(crate) first: u64,
    /// The seed to resume at: all earlier ones have finished.
    pub(crate) next: u64,
    /// Failures with the fewest events come first.
    pub(crate) failures: Vec<Failure>,
}

/// The failures with the same signature (a fingerprint of the cause), and the shortest run among
/// them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) signature: String,
    pub(crate) verdict: Verdict,
    pub(crate) rule: String,
    /// Seeds with this failure; the seed with the fewest events comes first.
    #[serde(rename = "worlds")]
    pub(crate) runs: Vec<Run>,
    pub(crate) events: u64,
    pub(crate) times: u64,
    pub(crate) story: Vec<String>,
}

/// A run's profile, seed and variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Run(
    Profile,
    u64,
    #[serde(default, skip_serializing_if = "Variant::is_plain")] Variant,
);

impl Findings {
    pub(crate) fn starting_with(seed: u64) -> Self {
        Findings {
            first: seed,
            next: seed,
            failures: Vec::new(),
        }
    }

    fn file(directory: &Path) -> PathBuf {
        directory.join("found.json")
    }

    /// The findings of the last fleet; empty without an earlier fleet.
    pub(crate) fn load(directory: &Path) -> Result<Self, String> {
        let file = Findings::file(directory);
        let bytes = match fs::read(&file) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Ok(Findings::starting_with(0));
            }
            Err(error) => return Err(format!("cannot read {}: {error}", file.display())),
        };
        serde_json::from_slice(&bytes).map_err(|error| {
            format!(
                "cannot parse {} ({error}): start again with --from 0",
                file.display()
            )
        })
    }

    pub(crate) fn save(&self, directory: &Path) -> Result<(), String> {
        let text = serde_json::to_string_pretty(self).expect("plain data serialises");
        super::write_atomically(&Findings::file(directory), &text)
    }

    /// Repeats the listed runs of the saved failures, because the code may have changed. Returns the
    /// failures that are gone.
    pub(crate) fn rerun(&mut self) -> Vec<Failure> {
        let mut saved = std::mem::take(&mut self.failures);
        saved.retain(|failure| {
            let mode = if failure.verdict == Verdict::Nondeterminism {
                Mode::Twice
            } else {
                Mode::Once
            };
            let mut is_gone = true;
            for &Run(profile, seed, variant) in &failure.runs {
                let options = sim::Options {
                    variant,
                    ..untraced(seed, profile)
                };
                is_gone &= !self.add(&attempt(&options, mode));
            }
            is_gone
        });
        saved
    }

    /// Returns whether the run failed.
    pub(crate) fn add(&mut self, report: &Report) -> bool {
        if !report.failed() {
            return false;
        }
        let fresh = Failure::of(report);
        let known = self.failures.iter_mut();
        match known.into_iter().find(|f| f.signature == fresh.signature) {
            None => self.failures.push(fresh),
            Some(known) => known.merge(fresh),
        }
        self.failures.sort_by_key(|failure| failure.events);
        true
    }

    /// The number of failed runs.
    pub(crate) fn times(&self) -> u64 {
        self.failures.iter().map(|failure| failure.times).sum()
    }
}

impl Failure {
    pub(crate) fn of(report: &Report) -> Self {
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

    fn merge(&mut self, other: Failure) {
        let (mut first, second) = if other.events < self.events {
            (other, self.clone())
        } else {
            (self.clone(), other)
        };
        first.times += second.times;
        for run in second.runs {
            if !first.runs.contains(&run) {
                first.runs.push(run);
            }
        }
        first.runs.truncate(SEEDS_MAX);
        *self = first;
    }

    fn options(&self) -> String {
        let Run(profile, seed, variant) = self.runs[0];
        format!("--seed {seed} --profile {profile}{variant}")
    }

    pub(crate) fn command(&self) -> String {
        let twice = if self.verdict == Verdict::Nondeterminism {
            "twice "
        } else {
            ""
        };
        format!("cargo xtask simulate {twice}{}", self.options())
    }

    pub(crate) fn shrink_command(&self) -> String {
        format!(
            "cargo xtask simulate shrink {} --out found.zks",
            self.options()
        )
    }

    pub(crate) fn seeds(&self) -> String {
        let names = self
            .runs
            .iter()
            .map(|Run(profile, seed, variant)| format!("{profile} {seed}{variant}"));
        names.collect::<Vec<String>>().join(", ")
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

    fn failing(seed: u64, events: u64, signature: &str) -> Report {
        let options = sim::Options {
            profile: Profile::Lite,
            ..sim::Options::seed(seed)
        };
        let mut report = Report::of_harness(&options, "synthetic");
        report.events = events;
        report.signature = Some(signature.to_owned());
        report
    }

    #[test]
    fn a_failure_prints_its_rule_its_story_and_its_command_once() {
        let mut failure = Failure::of(&failing(3, 20, "a"));
        failure.story.insert(0, format!("rule: {}", failure.rule));
        let text = failure.to_string();
        for part in [&failure.rule, "synthetic", "cargo xtask"] {
            assert_eq!(text.matches(part).count(), 1, "{text}");
        }
    }

    #[test]
    fn failures_with_one_signature_are_merged_under_the_shortest_run() {
        let mut findings = Findings::starting_with(0);
        for (seed, events, signature) in [(1, 90, "a"), (2, 30, "b"), (3, 20, "a")] {
            assert!(findings.add(&failing(seed, events, signature)));
        }
        let [first, second] = &findings.failures[..] else {
            panic!("{findings:?}")
        };
        assert_eq!((first.times, first.events), (2, 20));
        assert_eq!(first.seeds(), "lite 3, lite 1");
        assert_eq!(
            first.command(),
            "cargo xtask simulate --seed 3 --profile lite"
        );
        assert_eq!((second.times, second.events), (1, 30));
    }

    #[test]
    fn a_saved_failure_whose_runs_pass_is_dropped() {
        let mut findings = Findings::starting_with(0);
        findings.add(&failing(1, 90, "a"));
        assert_eq!(findings.rerun()[0].seeds(), "lite 1");
        assert_eq!(findings.failures, []);
    }

    #[test]
    fn findings_are_saved_and_loaded() {
        let directory = std::env::temp_dir().join(format!("fleet-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        assert_eq!(Findings::load(&directory).unwrap().next, 0);
        let mut findings = Findings::starting_with(7);
        findings.next = 12;
        findings.add(&failing(1, 90, "a"));
        let mut variant = failing(2, 30, "a");
        variant.variant.noise = Some(9);
        findings.add(&variant);
        assert!(findings.failures[0].command().ends_with("--noise 9"));
        findings.save(&directory).unwrap();
        assert_eq!(Findings::load(&directory).unwrap(), findings);
        fs::write(Findings::file(&directory), "{").unwrap();
        assert!(Findings::load(&directory).unwrap_err().contains("--from 0"));
        fs::remove_dir_all(&directory).unwrap();
    }
}
