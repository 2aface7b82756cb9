//! Judges a search, and prints its summary as text or JSON.

use super::findings::{Dropped, Findings, UNKNOWN_COMMIT};
use super::merge::Coverage;
use super::probes::Aim;
use super::statistics::Statistics;
use crate::totals::wrapped;
use serde_json::json;
use sim::{Profile, Verdict};
use std::path::Path;

/// Enough runs to check even the rarest rule several times. A time would depend on the build.
const LONG_SEARCH_RUNS: u64 = 20_000;

/// The share of void runs above which a search of all profiles fails. Single profiles have more.
const VOID_PERCENT_MAX: f64 = 2.0;
/// In fewer runs, chance alone could exceed that share.
const VOID_SAMPLE_MIN: u64 = 2_000;

pub(super) struct Summary<'a> {
    pub(super) findings: &'a Findings,
    pub(super) source: Source<'a>,
}

#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    Search(&'a Statistics, &'a [Dropped]),
    /// A search with this mutant switched on.
    Mutant(&'a Statistics, &'a str),
    Merge(&'a Coverage),
}

impl Summary<'_> {
    /// The verdict of the shortest failure, if there is one.
    pub(super) fn verdict(&self) -> Verdict {
        match self.findings.failures.first() {
            Some(failure) => failure.verdict,
            None if self.shortcoming().is_some() => Verdict::Harness,
            None => Verdict::Pass,
        }
    }

    /// Why the search fails even if no run does.
    pub(super) fn shortcoming(&self) -> Option<&'static str> {
        let is_partial = self.coverage().is_some_and(Coverage::is_partial);
        let reasons = [
            (is_partial, "shards are missing or unfinished"),
            (self.has_tested_nothing(), "no run was made at this commit"),
            (self.misses_rules(), "some rules were never checked"),
            (self.has_too_many_voids(), "too many runs were void"),
            (
                self.aim().is_some_and(Aim::is_missed),
                "no run reached the probe",
            ),
        ];
        reasons.into_iter().find(|it| it.0).map(|it| it.1)
    }

    pub(super) fn statistics(&self) -> Option<&Statistics> {
        match self.source {
            Source::Search(statistics, _) | Source::Mutant(statistics, _) => Some(statistics),
            Source::Merge(_) => None,
        }
    }

    /// What every command that repeats a run of this search must end with.
    pub(super) fn mutant_option(&self) -> String {
        match self.source {
            Source::Mutant(_, name) => format!(" --mutant {name}"),
            Source::Search(..) | Source::Merge(_) => String::new(),
        }
    }

    /// The command that makes the same runs again, if there were any. It has a directory of its
    /// own, because `--from` discards the saved results.
    pub(super) fn command(&self) -> Option<String> {
        let (findings, counts) = (self.findings, &self.findings.counts);
        let (search, runs) = (&findings.search, findings.next - findings.first);
        if runs == 0 {
            return None;
        }
        // The time limit must not end the search first, even on one slower core.
        let run_ms = counts.cpu_ms() / counts.runs().max(1) as f64;
        let minutes = (run_ms * runs as f64 * 4.0 / 60_000.0).ceil().max(10.0);
        let quoted = |name| shlex::try_quote(name).unwrap_or_default();
        let options = [
            search.profile.map(|it| format!(" --profile {it}")),
            (search.near.as_deref()).map(|it| format!(" --near {}", quoted(it))),
            search.shard.map(|it| format!(" --shard {it}")),
        ];
        Some(format!(
            "cargo xtask simulate fleet --from {} --runs {runs} --minutes {minutes}{} \
             --out target/simulate/fleet-repeated{}",
            findings.first,
            String::from_iter(options.into_iter().flatten()),
            self.mutant_option()
        ))
    }

    fn coverage(&self) -> Option<&Coverage> {
        match self.source {
            Source::Search(..) | Source::Mutant(..) => None,
            Source::Merge(coverage) => Some(coverage),
        }
    }

    fn dropped(&self) -> &[Dropped] {
        match self.source {
            Source::Search(_, dropped) => dropped,
            Source::Mutant(..) | Source::Merge(_) => &[],
        }
    }

    fn aim(&self) -> Option<&Aim> {
        self.statistics()?.aim.as_ref()
    }

    /// An aimed search and a single shard are no fair sample of all runs.
    fn is_fair_sample(&self) -> bool {
        let search = &self.findings.search;
        search.near.is_none() && search.shard.is_none()
    }

    /// Whether finished shards were resumed at another commit, which leaves them nothing to run.
    fn has_tested_nothing(&self) -> bool {
        let findings = self.findings;
        let has_restarted = match self.coverage() {
            Some(coverage) => !coverage.restarted.is_empty(),
            None => findings.search.shard.is_some() && findings.counted_from != findings.first,
        };
        has_restarted && findings.counts.runs() == 0
    }

    /// Whether the search was long enough to check every rule, and did not.
    fn misses_rules(&self) -> bool {
        let counts = &self.findings.counts;
        self.is_fair_sample()
            && counts.runs() >= LONG_SEARCH_RUNS
            && counts.profiles.len() == Profile::FLEET.len()
            && !counts.rules.never_checked().is_empty()
    }

    fn has_too_many_voids(&self) -> bool {
        let counts = &self.findings.counts;
        self.is_fair_sample()
            && counts.runs() >= VOID_SAMPLE_MIN
            && counts.profiles.len() > 1
            && counts.voids.percent() > VOID_PERCENT_MAX
    }

    pub(super) fn never_checked_text(&self) -> String {
        let rules = self.findings.counts.rules.never_checked().join(", ");
        if self.findings.counts.runs() == 0 {
            String::new()
        } else if rules.is_empty() {
            "Every rule was checked.\n".to_owned()
        } else if self.misses_rules() {
            wrapped("FAILED: a long search never checked ", &rules)
        } else {
            wrapped("Not checked in this search: ", &rules)
        }
    }

    /// The counts of runs, the commit, and what else the verdict rests on.
    pub(super) fn headline(&self) -> String {
        let (findings, counts) = (self.findings, &self.findings.counts);
        let mut seeds = format!("seeds {}..{}", findings.counted_from, findings.next);
        if let Some(shard) = findings.search.shard {
            seeds = format!("shard {shard} of {seeds}");
        } else if let Some(coverage) = self.coverage() {
            seeds = format!("{} shards from seed {}", coverage.shards, findings.first);
        }
        let mut lines = vec![
            format!(
                "{} ({seeds}) in {:.1} s of CPU time\n",
                counts.voids.verdict(counts.failed()),
                counts.cpu_ms() / 1_000.0
            ),
            format!("Commit: {}\n", findings.commit),
            counts.voids.text(),
        ];
        if findings.counted_from != findings.first {
            lines.push(format!(
                "The counts have restarted. The failures cover seeds {}..{}.\n",
                findings.first, findings.next
            ));
        }
        if self.has_tested_nothing() {
            lines.push("FAILED: no run was made at this commit; start again with --from.\n".into());
        }
        if self.has_too_many_voids() {
            lines.push(format!(
                "FAILED: more than {VOID_PERCENT_MAX} % of the runs were void.\n"
            ));
        }
        lines.extend(self.aim().map(Aim::text));
        lines.extend(self.coverage().map(Coverage::text));
        lines.concat()
    }

    pub(super) fn print_json(&self, page: &Path) {
        let (findings, counts) = (self.findings, &self.findings.counts);
        let summary = json!({
            "rounds": [findings.first, findings.next],
            "counted_from": findings.counted_from,
            "commit": findings.commit,
            "shard": findings.search.shard,
            "merged": self.coverage(),
            "worlds": counts.runs(),
            "cpu_ms": counts.cpu_ms(),
            "profiles": counts.profiles,
            "probes": counts.probes.json(),
            "near": self.aim(),
            "rules": counts.rules.rows(),
            "never_checked": counts.rules.never_checked(),
            "void": {
                "runs": counts.voids.count(),
                "percent": counts.voids.percent(),
                "percent_max": VOID_PERCENT_MAX,
                "exceeds_limit": self.has_too_many_voids(),
                "reasons": counts.voids.by_reason,
            },
            "failures": findings.failures,
            "dropped": self.dropped(),
            "page": page,
        });
        println!("{summary}");
    }

    /// The long tables come first, so that the verdict and the failures stay on the screen.
    pub(super) fn print_text(&self, page: &Path) {
        let counts = &self.findings.counts;
        println!(
            "{}\n{}\n{}",
            counts.rules.table(),
            counts.probes.text(),
            counts.profile_table()
        );
        if let Some(Statistics { totals, .. }) = self.statistics() {
            if totals.runs != counts.runs() {
                println!("In the {} runs since the search was resumed:", totals.runs);
            }
            let (faults, recovery) = (totals.faults_text(), totals.recovery_text());
            println!("{faults}{recovery}{}", totals.work_text());
        }
        print!("{}{}", self.headline(), self.never_checked_text());
        for Dropped { failure, commit } in self.dropped() {
            let (seeds, rule) = (failure.seeds(), &failure.rule);
            let origin = match commit.as_str() {
                UNKNOWN_COMMIT => "release or commit that found it.".to_owned(),
                commit => format!("commit: {commit}"),
            };
            println!(
                "Dropped a saved failure, because its runs now pass ({seeds}): {rule}\n  \
                 It may still be a bug. To see it again, go back to the {origin}"
            );
        }
        println!("see {}", page.display());
        for failure in &self.findings.failures {
            println!("\n{failure}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::findings::Search;
    use super::super::probes::Reached;
    use super::*;
    use crate::seeds::untraced;
    use sim::Report;

    /// A search of made-up runs that check no rule, of which the first are void.
    fn search(profiles: &[Profile], runs: u64, void: u64) -> Findings {
        let mut findings = Findings::new(0, Search::default(), "abc".to_owned());
        for (seed, profile) in (0..runs).zip(profiles.iter().cycle()) {
            let mut report = Report::of_harness(&untraced(seed, *profile), "");
            (report.verdict, report.void_reason) = if seed < void {
                (Verdict::Void, Some("a disk lied"))
            } else {
                (Verdict::Pass, None)
            };
            findings.add(&report, &Reached::new(), 1.0);
        }
        findings
    }

    fn judge(findings: &Findings) -> (Verdict, String) {
        let statistics = Statistics::default();
        let source = Source::Search(&statistics, &[]);
        let summary = Summary { findings, source };
        (
            summary.verdict(),
            summary.headline() + &summary.never_checked_text(),
        )
    }

    #[test]
    fn only_a_long_search_of_all_profiles_fails_for_unchecked_rules() {
        assert_eq!(judge(&search(&Profile::FLEET, 100, 0)).0, Verdict::Pass);
        let mut long = search(&Profile::FLEET, LONG_SEARCH_RUNS, 0);
        let (verdict, text) = judge(&long);
        assert_eq!(verdict, Verdict::Harness);
        assert!(text.contains("\nFAILED") && text.contains("S21"), "{text}");
        long.counts.profiles.remove(&Profile::Lite);
        long.counts.merge(&long.counts.clone());
        assert_eq!(judge(&long).0, Verdict::Pass);
    }

    #[test]
    fn a_finished_shard_does_not_pass_at_another_commit() {
        let mut findings = search(&Profile::FLEET, 10, 0);
        let search = Search {
            shard: "1/1".parse().ok(),
            length: Some(10),
            ..Search::default()
        };
        findings.resume(search.clone(), "abc".to_owned(), &[]);
        assert_eq!(judge(&findings).0, Verdict::Pass);
        findings.resume(search, "def".to_owned(), &[]);
        let (verdict, text) = judge(&findings);
        assert_eq!(verdict, Verdict::Harness);
        assert!(text.contains("FAILED: no run was made"), "{text}");
    }

    #[test]
    fn only_a_long_and_whole_search_of_mixed_profiles_fails_for_void_runs() {
        for findings in [
            search(&Profile::FLEET, VOID_SAMPLE_MIN, 1),
            search(&Profile::FLEET, 100, 100),
            search(&[Profile::Beyond], VOID_SAMPLE_MIN, 100),
        ] {
            assert_eq!(judge(&findings).0, Verdict::Pass);
        }
        let mut findings = search(&Profile::FLEET, VOID_SAMPLE_MIN, 100);
        let (verdict, text) = judge(&findings);
        assert_eq!(verdict, Verdict::Harness);
        assert!(text.starts_with("Passed: 1900 of 2000 runs"), "{text}");
        assert!(text.contains("100 because a disk lied\nFAILED"), "{text}");
        findings.search.shard = "1/2".parse().ok();
        assert_eq!(judge(&findings).0, Verdict::Pass);
    }
}
