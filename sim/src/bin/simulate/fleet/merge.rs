//! `simulate fleet merge`: combines the results of the shards of one search.

use super::failures;
use super::findings::{Findings, Progress, Search, UNKNOWN_COMMIT};
use super::summary::{Source, Summary};
use crate::seeds::output_directory;
use crate::totals::wrapped;
use crate::{exit, internal_error, usage_error};
use clap::Args;
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

#[derive(Args)]
pub(super) struct Options {
    /// The directories of the shards.
    #[arg(value_name = "DIR", required = true)]
    directories: Vec<PathBuf>,
    /// Print one JSON object instead of text.
    #[arg(long)]
    json: bool,
    /// The directory for the merged report and results.
    #[arg(long, value_name = "FOLDER")]
    out: Option<PathBuf>,
}

/// How much of a search its merged shards cover. The lists have the shards' numbers.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Coverage {
    pub(super) shards: u32,
    /// How many runs from the start have all passed or were void.
    passed_from_start: u64,
    missing: Vec<u32>,
    unfinished: Vec<u32>,
    /// Their counts lack the runs before a restart, such as those at another commit.
    pub(super) restarted: Vec<u32>,
}

impl Coverage {
    pub(super) fn is_partial(&self) -> bool {
        !self.missing.is_empty() || !self.unfinished.is_empty()
    }

    pub(super) fn text(&self) -> String {
        let mut lines = vec![format!(
            "The first {} runs have all passed, or were void.\n",
            self.passed_from_start
        )];
        for (head, shards) in [
            ("FAILED: missing shards: ", &self.missing),
            ("FAILED: unfinished shards: ", &self.unfinished),
            ("Shards whose counts have restarted: ", &self.restarted),
        ] {
            let name = |number| format!("{number}/{}", self.shards);
            let list = Vec::from_iter(shards.iter().map(name)).join(", ");
            lines.extend((!shards.is_empty()).then(|| wrapped(head, &list)));
        }
        lines.concat()
    }
}

pub(super) fn run(options: &Options) -> ExitCode {
    let out = (options.out.clone()).unwrap_or_else(|| output_directory().join("fleet-merged"));
    let read = |directory: &PathBuf| Ok((directory.clone(), read(directory)?));
    let shards: Result<Vec<_>, String> = options.directories.iter().map(read).collect();
    let (findings, coverage) = match shards.and_then(|shards| merge(&shards)) {
        Ok(merged) => merged,
        Err(why) => return usage_error(format_args!("cannot merge: {why}")),
    };
    if let Ok(Some(saved)) = Findings::load(&out)
        && saved.progress != Progress::Merged
    {
        return usage_error(format_args!(
            "cannot merge: the search in {} would be overwritten; choose another --out",
            out.display()
        ));
    }
    if findings.commit == UNKNOWN_COMMIT || findings.commit.ends_with("changed") {
        eprintln!(
            "warning: the commit is \"{}\", so the shards may have run different code",
            findings.commit
        );
    }
    let summary = Summary {
        findings: &findings,
        source: Source::Merge(&coverage),
    };
    super::finish(&summary, &out, options.json).map_or_else(internal_error, exit)
}

fn read(directory: &Path) -> Result<Findings, String> {
    let refuse = |why: &str| Err(format!("{} {why}", directory.display()));
    let Some(findings) = Findings::load(directory)? else {
        return refuse("has no found.json; give the directory that a shard's --out named");
    };
    match findings.progress {
        Progress::Uncounted => refuse("has results of an earlier release; run that search again"),
        Progress::Merged => refuse("has merged results; give the directories of the shards"),
        _ if findings.search.near.is_some() => refuse("has a search with --near"),
        _ if !findings.is_consistent() => {
            refuse("is damaged: its counts do not match its seeds; run that shard again")
        }
        Progress::Running | Progress::Ended => Ok(findings),
    }
}

/// What all shards of a search have in common, in words.
fn identity(findings: &Findings) -> [String; 4] {
    let profile = findings.search.profile;
    [
        format!("the commit \"{}\"", findings.commit),
        format!("the first seed {}", findings.first),
        profile.map_or("all profiles".to_owned(), |it| format!("the profile {it}")),
        format!("N = {} in --shard K/N", findings.shard().count),
    ]
}

fn merge(inputs: &[(PathBuf, Findings)]) -> Result<(Findings, Coverage), String> {
    let (first_directory, first) = &inputs[0];
    let mut shards: BTreeMap<u32, &Findings> = BTreeMap::new();
    for (directory, findings) in inputs {
        let mut facts = identity(first).into_iter().zip(identity(findings));
        if let Some((one, other)) = facts.find(|(one, other)| one != other) {
            return Err(format!(
                "{} has {one}, but {} has {other}; give only the shards of one search",
                first_directory.display(),
                directory.display()
            ));
        }
        // Two copies of a shard have the same runs, so only the fuller one counts.
        let fullness = |it: &Findings| (it.next, it.counts.runs(), it.progress == Progress::Ended);
        let known = shards.entry(findings.shard().number).or_insert(findings);
        if fullness(findings) > fullness(known) {
            *known = findings;
        }
    }

    let search = Search {
        profile: first.search.profile,
        ..Search::default()
    };
    let mut merged = Findings::new(first.first, search, first.commit.clone());
    merged.progress = Progress::Merged;
    for shard in shards.values() {
        merged.counts.merge(&shard.counts);
        for failure in &shard.failures {
            failures::add(&mut merged.failures, failure.clone());
        }
    }
    let coverage = cover(&shards, &mut merged);
    Ok((merged, coverage))
}

/// Also sets the seed before which all runs have finished.
fn cover(shards: &BTreeMap<u32, &Findings>, merged: &mut Findings) -> Coverage {
    let length = shards.values().filter_map(|it| it.search.length).max();
    let mut coverage = Coverage {
        shards: shards.values().fold(0, |_, it| it.shard().count),
        passed_from_start: u64::MAX,
        ..Coverage::default()
    };
    let mut finished = length.unwrap_or(u64::MAX);
    for number in 1..=coverage.shards {
        let start = u64::from(number - 1);
        let Some(shard) = shards.get(&number) else {
            coverage.missing.push(number);
            finished = finished.min(start);
            continue;
        };
        finished = finished.min(shard.position());
        if length.map_or(shard.progress != Progress::Ended, |it| {
            shard.position() < it
        }) {
            coverage.unfinished.push(number);
        }
        if shard.counted_from != shard.first {
            coverage.restarted.push(number);
            coverage.passed_from_start = coverage.passed_from_start.min(start);
        }
    }
    merged.next = merged.first.saturating_add(finished);
    let failed = merged.failed_runs();
    let failed = failed.map(|(_, run)| run.number().saturating_sub(merged.first));
    coverage.passed_from_start = failed.fold(coverage.passed_from_start.min(finished), u64::min);
    coverage
}

#[cfg(test)]
mod tests {
    use super::super::findings::tests::{advance, resume};
    use super::*;
    use sim::Profile;

    /// A shard of the 1,000 runs from seed 20, after at most this many of its own.
    fn shard(name: &str, runs: usize) -> (PathBuf, Findings) {
        let search = Search {
            shard: name.parse().ok(),
            length: Some(1_000),
            ..Search::default()
        };
        let mut findings = Findings::new(20, search, "abc".to_owned());
        advance(&mut findings, runs);
        assert!(findings.is_consistent());
        (name.into(), findings)
    }

    #[test]
    fn shards_find_what_one_process_finds_even_if_resumed_or_given_twice() {
        let (_, whole) = shard("no shard", 9_999);
        let killed = shard("2/3", 100);
        let mut resumed = killed.clone();
        resume(&mut resumed.1, "abc");
        advance(&mut resumed.1, 9_999);
        let (first, third) = (shard("1/3", 9_999), shard("3/3", 9_999));
        let inputs = [third.clone(), killed.clone(), first, resumed, killed, third];
        let (merged, coverage) = merge(&inputs).unwrap();
        assert_eq!(merged.counts, whole.counts);
        assert_eq!((merged.failures, merged.next), (whole.failures, 1_020));
        assert!(!coverage.is_partial());
        // Seed 117 fails first.
        assert_eq!(coverage.passed_from_start, 97);
    }

    #[test]
    fn missing_unfinished_and_restarted_shards_limit_the_runs_that_have_passed() {
        let coverage = |inputs: &[_]| merge(inputs).unwrap().1;
        let unfinished = coverage(&[shard("1/2", 9_999), shard("2/2", 10)]);
        assert_eq!(
            unfinished.text(),
            "The first 21 runs have all passed, or were void.\nFAILED: unfinished shards: 2/2\n"
        );
        let missing = coverage(&[shard("1/3", 9_999), shard("2/3", 9_999)]);
        assert_eq!((missing.passed_from_start, missing.missing), (2, vec![3]));
        let mut restarted = shard("1/1", 10);
        resume(&mut restarted.1, "def");
        advance(&mut restarted.1, 9_999);
        let restarted = coverage(&[restarted]);
        assert_eq!(
            (restarted.passed_from_start, restarted.restarted),
            (0, vec![1])
        );
    }

    #[test]
    fn a_shard_without_a_length_is_finished_unless_it_was_killed() {
        let mut inputs = [shard("1/2", 5), shard("2/2", 9)];
        for (_, findings) in &mut inputs {
            findings.search.length = None;
        }
        inputs[0].1.progress = Progress::Ended;
        let coverage = merge(&inputs).unwrap().1;
        assert_eq!(
            (coverage.passed_from_start, coverage.unfinished),
            (10, vec![2])
        );
    }

    #[test]
    fn shards_of_different_searches_are_refused() {
        type Change = fn(&mut Findings);
        let changes: [(Change, &str); 4] = [
            (
                |it| it.commit.push_str(", changed"),
                "commit \"abc, changed\"",
            ),
            (|it| it.first = 19, "first seed 19"),
            (|it| it.search.profile = Some(Profile::Lite), "profile lite"),
            (|it| it.search.shard = "2/3".parse().ok(), "N = 3"),
        ];
        for (change, words) in changes {
            let mut other = shard("2/2", 1);
            change(&mut other.1);
            let error = merge(&[shard("1/2", 1), other]).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }
}
