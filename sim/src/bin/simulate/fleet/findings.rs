//! The state that `fleet` saves: failures by signature, and the next seed.

use serde::{Deserialize, Serialize};
use sim::{Profile, Report, Verdict};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The greatest number of seeds listed for a failure.
const NAMED_MAX: usize = 12;

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Findings {
    /// The first seed.
    pub(crate) first: u64,
    /// The seed to resume at: all earlier ones have finished.
    pub(crate) next: u64,
    /// Failures with the fewest events come first.
    pub(crate) failures: Vec<Failure>,
}

/// The failures with the same signature, and the shortest run among them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) signature: String,
    pub(crate) verdict: Verdict,
    pub(crate) rule: String,
    /// Seeds with this failure; the seed with the fewest events comes first.
    pub(crate) worlds: Vec<(Profile, u64)>,
    pub(crate) events: u64,
    pub(crate) times: u64,
    pub(crate) story: Vec<String>,
}

impl Findings {
    pub(crate) fn starting_with(round: u64) -> Self {
        Findings {
            first: round,
            next: round,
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
        super::put(&Findings::file(directory), &text)
    }

    /// Returns whether the run failed.
    pub(crate) fn add(&mut self, report: &Report) -> bool {
        if report.passed() {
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
            worlds: vec![(report.profile, report.seed)],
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
        for untraced in second.worlds {
            if !first.worlds.contains(&untraced) {
                first.worlds.push(untraced);
            }
        }
        first.worlds.truncate(NAMED_MAX);
        *self = first;
    }

    fn options(&self) -> String {
        let (profile, seed) = self.worlds[0];
        format!("--seed {seed} --profile {profile}")
    }

    pub(crate) fn command(&self) -> String {
        format!("cargo xtask simulate {}", self.options())
    }

    pub(crate) fn shrinking(&self) -> String {
        format!(
            "cargo xtask simulate shrink {} --out found.zks",
            self.options()
        )
    }

    pub(crate) fn seeds(&self) -> String {
        let names = self.worlds.iter().map(|(p, seed)| format!("{p} {seed}"));
        names.collect::<Vec<String>>().join(", ")
    }

    /// The failure in a few lines.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = vec![format!("{} × {}", self.times, self.rule)];
        lines.push(format!("  {:?}, seeds {}", self.verdict, self.seeds()));
        lines.extend(self.story.iter().map(|line| format!("  {line}")));
        lines.push(format!("  {}", self.shrinking()));
        lines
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
    fn failures_with_one_signature_are_merged_under_the_shortest_run() {
        let mut found = Findings::starting_with(0);
        for (seed, events, signature) in [(1, 90, "a"), (2, 30, "b"), (3, 20, "a")] {
            assert!(found.add(&failing(seed, events, signature)));
        }
        let [first, second] = &found.failures[..] else {
            panic!("{found:?}")
        };
        assert_eq!((first.times, first.events), (2, 20));
        assert_eq!(first.worlds, [(Profile::Lite, 3), (Profile::Lite, 1)]);
        assert_eq!(
            first.command(),
            "cargo xtask simulate --seed 3 --profile lite"
        );
        assert_eq!((second.times, second.events), (1, 30));
    }

    #[test]
    fn findings_are_saved_and_loaded() {
        let directory = std::env::temp_dir().join(format!("fleet-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        assert_eq!(Findings::load(&directory).unwrap().next, 0);
        let mut found = Findings::starting_with(7);
        found.next = 12;
        found.add(&failing(1, 90, "a"));
        found.save(&directory).unwrap();
        assert_eq!(Findings::load(&directory).unwrap(), found);
        fs::write(Findings::file(&directory), "{").unwrap();
        assert!(Findings::load(&directory).unwrap_err().contains("--from 0"));
        fs::remove_dir_all(&directory).unwrap();
    }
}
