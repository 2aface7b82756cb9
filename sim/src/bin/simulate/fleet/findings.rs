//! The state that `simulate fleet` saves in `found.json`: which search it is, how far it has come,
//! and what it has found.

use super::counts::Counts;
use super::failures::{self, Failure, Run};
use super::plan::number;
use super::probes::Reached;
use super::shard::Shard;
use crate::schedule::{Schedule, Weight};
use serde::{Deserialize, Serialize};
use sim::{Options, Profile, Report};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

pub(super) const UNKNOWN_COMMIT: &str = "unknown";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Findings {
    pub(super) first: u64,
    /// The seed to resume at. All earlier ones have finished, and no later one is counted.
    pub(super) next: u64,
    /// The commit of the counts and the failures.
    #[serde(default = "unknown_commit")]
    pub(super) commit: String,
    /// Failures with the fewest events come first.
    pub(super) failures: Vec<Failure>,
    /// The default only fills in for a file of an earlier release.
    #[serde(default)]
    pub(super) search: Search,
    #[serde(default)]
    pub(super) progress: Progress,
    /// The seed at which the counts begin.
    #[serde(default)]
    pub(super) counted_from: u64,
    #[serde(default)]
    pub(super) counts: Counts,
}

/// What decides the runs of a search, besides its first seed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Search {
    pub(super) profile: Option<Profile>,
    pub(super) near: Option<String>,
    pub(super) shard: Option<Shard>,
    /// For a shard: the number of runs in the whole search, if that has an end.
    pub(super) length: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Progress {
    /// An earlier release wrote the file, without counts.
    #[default]
    Uncounted,
    /// The search is running, or was killed.
    Running,
    /// It has reached its limit of time or runs.
    Ended,
    Merged,
}

fn unknown_commit() -> String {
    UNKNOWN_COMMIT.to_owned()
}

/// Saved runs that pass now.
#[derive(Debug, Serialize)]
pub(super) struct Dropped {
    #[serde(flatten)]
    pub(super) failure: Failure,
    /// The commit at which they failed.
    pub(super) commit: String,
}

impl Findings {
    pub(super) fn new(first: u64, search: Search, commit: String) -> Self {
        Findings {
            first,
            next: first,
            commit,
            failures: Vec::new(),
            search,
            progress: Progress::Running,
            counted_from: first,
            counts: Counts::default(),
        }
    }

    pub(super) fn file(directory: &Path) -> PathBuf {
        directory.join("found.json")
    }

    /// `None` if no search has saved there.
    pub(super) fn load(directory: &Path) -> Result<Option<Self>, String> {
        let file = Findings::file(directory);
        let bytes = match fs::read(&file) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(format!("cannot read {}: {error}", file.display())),
        };
        let damaged = |why: &str| {
            format!(
                "cannot parse {} ({why}): start that search again with --from",
                file.display()
            )
        };
        let findings: Findings =
            serde_json::from_slice(&bytes).map_err(|error| damaged(&error.to_string()))?;
        if findings.next < findings.first || findings.failures.iter().any(|it| it.runs.is_empty()) {
            return Err(damaged("its seeds make no sense"));
        }
        Ok(Some(findings))
    }

    pub(super) fn save(&self, directory: &Path) -> Result<(), String> {
        let text = serde_json::to_string_pretty(self).expect("plain data serialises");
        super::write_atomically(&Findings::file(directory), &text)
    }

    pub(super) fn shard(&self) -> Shard {
        self.search.shard.unwrap_or(Shard::WHOLE)
    }

    /// The position of its next run in the whole search.
    pub(super) fn position(&self) -> u64 {
        self.shard().first_from(self.next - self.first)
    }

    /// The runs that remain. The schedule always begins at the first seed, so that every division
    /// of a search gives each seed the same profile.
    pub(super) fn remaining(&self) -> impl Iterator<Item = Options> + Send + use<> {
        let weights = match self.search.profile {
            Some(profile) => vec![Weight {
                profile,
                share: 1,
                run_ms: 1,
            }],
            None => Profile::FLEET.map(Weight::of).to_vec(),
        };
        let size = |count: u64| usize::try_from(count).unwrap_or(usize::MAX);
        Schedule::new(&weights, self.first)
            .take(self.search.length.map_or(usize::MAX, size))
            .skip(size(self.position()))
            .step_by(size(self.shard().count.into()))
    }

    /// Takes the result of its next run.
    pub(super) fn add(&mut self, report: &Report, reached: &Reached, cpu_ms: f64) {
        let seed = number(&report.options());
        assert_eq!(seed - self.first, self.position(), "runs count in order");
        self.next = seed + 1;
        self.counts.add(report, reached, cpu_ms);
        if report.failed() {
            failures::add(&mut self.failures, Failure::of(report));
        }
    }

    /// Whether the counts have the runs and failures that the rest of the file states.
    pub(super) fn is_consistent(&self) -> bool {
        let share = |seed: u64| self.shard().share_of(seed - self.first);
        let listed: u64 = self.failures.iter().map(|failure| failure.times).sum();
        (self.first..=self.next).contains(&self.counted_from)
            && self.counts.runs() == share(self.next) - share(self.counted_from)
            && self.counts.failed() <= listed
    }

    /// The saved runs, each with its group.
    pub(super) fn failed_runs(&self) -> impl Iterator<Item = (&Failure, Run)> {
        let groups = self.failures.iter();
        groups.flat_map(|group| group.runs.iter().map(move |run| (group, *run)))
    }

    /// Prepares to go on. The code may have changed, so `reruns` has a new report for each of
    /// [`Findings::failed_runs`]. The counts restart unless everything is as it was.
    pub(super) fn resume(
        &mut self,
        search: Search,
        commit: String,
        reruns: &[Report],
    ) -> Vec<Dropped> {
        let mut is_same = matches!(self.progress, Progress::Running | Progress::Ended)
            && self.is_consistent()
            && self.commit == commit
            && (self.search.profile, &self.search.near) == (search.profile, &search.near);
        let (mut failing, mut passing) = (Vec::new(), Vec::new());
        for ((group, run), report) in self.failed_runs().zip(reruns) {
            let now = Failure::of(report);
            is_same &= report.failed() && now.signature == group.signature;
            if report.failed() {
                failures::add(&mut failing, now);
            } else {
                let (runs, times) = (vec![run], 1);
                failures::add(
                    &mut passing,
                    Failure {
                        runs,
                        times,
                        ..group.clone()
                    },
                );
            }
        }
        if !is_same {
            self.failures = failing;
            self.counts = Counts::default();
            self.counted_from = self.next;
        }
        self.search = search;
        self.progress = Progress::Running;
        let commit = std::mem::replace(&mut self.commit, commit);
        let dropped = |failure| Dropped {
            failure,
            commit: commit.clone(),
        };
        passing.into_iter().map(dropped).collect()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use sim::Verdict;

    /// Made-up results, in which seeds that end in 17 fail, and those that end in 50 are void.
    pub(in crate::fleet) fn report(run: &Options) -> Report {
        let mut report = Report::of_harness(run, "made up");
        report.events = run.seed % 7;
        report.signature = Some(run.profile.to_string());
        (report.verdict, report.void_reason) = match run.seed % 100 {
            17 => (Verdict::Safety, None),
            50 => (Verdict::Void, Some("a disk lied")),
            _ => (Verdict::Pass, None),
        };
        report
    }

    pub(in crate::fleet) fn advance(findings: &mut Findings, runs: usize) {
        for run in findings.remaining().take(runs) {
            let reached = Reached::from([run.profile.name()]);
            findings.add(&report(&run), &reached, 1.0);
        }
    }

    pub(in crate::fleet) fn resume(findings: &mut Findings, commit: &str) -> Vec<Dropped> {
        let reruns = Vec::from_iter(
            findings
                .failed_runs()
                .map(|(_, run)| report(&run.options())),
        );
        findings.resume(findings.search.clone(), commit.to_owned(), &reruns)
    }

    fn after(runs: usize) -> Findings {
        let mut findings = Findings::new(5, Search::default(), "abc".to_owned());
        advance(&mut findings, runs);
        findings
    }

    #[test]
    fn a_resumed_search_continues_its_sequence_and_its_counts() {
        let mut findings = after(130);
        assert!(resume(&mut findings, "abc").is_empty());
        advance(&mut findings, 170);
        assert_eq!(findings, after(300));
    }

    #[test]
    fn at_another_commit_the_sequence_continues_and_the_counts_restart() {
        let mut findings = after(130);
        resume(&mut findings, "def");
        advance(&mut findings, 170);
        assert_eq!(findings.failures, after(300).failures);
        assert_eq!((findings.counted_from, findings.counts.runs()), (135, 170));
        assert_eq!(findings.commit, "def");
    }

    #[test]
    fn a_saved_run_that_passes_is_dropped_with_the_commit_at_which_it_failed() {
        for commit in ["abc", "def"] {
            let mut findings = after(20);
            let passes = report(&Options::seed(0));
            let dropped = findings.resume(Search::default(), commit.to_owned(), &[passes]);
            assert!(dropped[0].failure.seeds().ends_with(" 17"));
            assert_eq!(dropped[0].commit, "abc");
            assert_eq!((findings.failures.len(), findings.counts.runs()), (0, 0));
        }
    }

    #[test]
    fn a_file_of_an_earlier_release_is_resumed() {
        let text = r#"{"first": 5, "next": 25, "failures": [{"signature": "a", "verdict": "safety",
            "rule": "S1", "worlds": [["lite", 17], ["lite", 3]], "events": 9, "times": 2, "story": []}]}"#;
        let mut findings: Findings = serde_json::from_str(text).unwrap();
        assert_eq!(resume(&mut findings, UNKNOWN_COMMIT)[0].commit, "unknown");
        advance(&mut findings, 10);
        assert_eq!((findings.next, findings.counts.runs()), (35, 10));
        assert_eq!(findings.failures[0].seeds(), "lite 17");
    }

    #[test]
    fn findings_are_saved_and_loaded() {
        let directory = std::env::temp_dir().join(format!("fleet-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        assert_eq!(Findings::load(&directory), Ok(None));
        let mut findings = after(60);
        let mut variant = report(&Options::seed(17));
        (variant.variant.noise, variant.events) = (Some(9), 0);
        failures::add(&mut findings.failures, Failure::of(&variant));
        assert!(findings.failures[0].command().ends_with("--noise 9"));
        findings.save(&directory).unwrap();
        assert_eq!(Findings::load(&directory), Ok(Some(findings)));
        fs::write(Findings::file(&directory), "{").unwrap();
        assert!(Findings::load(&directory).unwrap_err().contains("--from"));
        fs::remove_dir_all(&directory).unwrap();
    }
}
