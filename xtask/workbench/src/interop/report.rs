//! Collects a suite's results, and matches them against its expected failures.

use std::time::Duration;

/// An expected failure: the test's name, with which its result line starts, and the reason.
pub(super) type KnownFailure = (&'static str, &'static str);

pub(super) struct Report {
    pub(super) suite: String,
    pub(super) passed: u64,
    pub(super) failed: Vec<String>,
    /// Tests that failed as expected.
    pub(super) known: Vec<String>,
    /// Skipped tests, each with its reason.
    pub(super) skipped: Vec<String>,
    pub(super) took: Duration,
    /// Whether something could not be installed or started. A test that skips itself does not count.
    is_incomplete: bool,
    expected_failures: &'static [KnownFailure],
    /// Tests that fail intermittently because of their own race conditions.
    flaky_tests: &'static [KnownFailure],
    expected_ran: Vec<bool>,
}

impl Report {
    pub(super) fn new(suite: impl Into<String>) -> Report {
        Report {
            suite: suite.into(),
            passed: 0,
            failed: Vec::new(),
            known: Vec::new(),
            skipped: Vec::new(),
            took: Duration::ZERO,
            is_incomplete: false,
            expected_failures: &[],
            flaky_tests: &[],
            expected_ran: Vec::new(),
        }
    }

    /// Sets the tests that must fail. [`Report::check_expected_ran`] checks that all of them ran.
    pub(super) fn expect(&mut self, expected_failures: &'static [KnownFailure]) {
        self.expected_failures = expected_failures;
        self.expected_ran = vec![false; expected_failures.len()];
    }

    /// Sets the tests that may either pass or fail.
    pub(super) fn expect_races(&mut self, flaky_tests: &'static [KnownFailure]) {
        self.flaky_tests = flaky_tests;
    }

    /// Records a line that starts with `ok`, `FAILED` or `skipped`. Returns false for any other
    /// line.
    pub(super) fn record_line(&mut self, line: &str) -> bool {
        match line.split_once(' ') {
            Some(("ok", test)) => self.ok(test.trim_start()),
            Some(("FAILED", test)) => self.failed(test.trim_start()),
            Some(("skipped", test)) => self.note_skip(test.trim_start()),
            _ => return false,
        }
        true
    }

    pub(super) fn ok(&mut self, test: &str) {
        if let Some(reason) = self.mark_seen(test) {
            let message = format!("{test}: it passes, and the list says that it fails: {reason}");
            return self.note_failure(&message);
        }
        self.passed += 1;
        println!("ok      {test}");
    }

    pub(super) fn failed(&mut self, test: &str) {
        let race = self
            .flaky_tests
            .iter()
            .find(|(name, _)| is_result_of(name, test));
        let race = race.map(|(_, reason)| *reason);
        if let Some(reason) = self.mark_seen(test).or(race) {
            println!("known   {test}: {reason}");
            self.known.push(format!("{test}: {reason}"));
        } else {
            self.note_failure(test);
        }
    }

    pub(super) fn check(&mut self, passed: bool, test: &str) {
        if passed {
            self.ok(test);
        } else {
            self.failed(test);
        }
    }

    /// Returns an installed prerequisite, or reports the suite as skipped.
    pub(super) fn or_skip<T>(&mut self, installed: anyhow::Result<T>) -> Option<T> {
        let skip = |error| self.skipped(&format!("{}: {error:#}", self.suite));
        installed.map_err(skip).ok()
    }

    /// Records that the suite, or a part of it, cannot run here.
    pub(super) fn skipped(&mut self, part: &str) {
        self.is_incomplete = true;
        self.note_skip(part);
    }

    /// Fails the suite if it could not be installed, or ran nothing.
    pub(super) fn require_complete(&mut self) {
        if self.failed.is_empty() && (self.is_incomplete || self.passed == 0) {
            self.note_failure(&format!("not all of it ran: {}", self.skipped.join("; ")));
        }
    }

    fn note_skip(&mut self, test: &str) {
        self.mark_seen(test);
        println!("skipped {test}");
        self.skipped.push(test.to_owned());
    }

    /// Fails each expected failure that never ran, so that the list cannot go stale.
    pub(super) fn check_expected_ran(&mut self) {
        for (index, (name, _)) in self.expected_failures.iter().enumerate() {
            if !self.expected_ran[index] {
                self.note_failure(&format!("{name}: it is listed, and did not run"));
            }
        }
        self.expect(&[]);
    }

    /// Whether nothing failed, and at least one test passed or was skipped.
    pub(super) fn is_success(&self) -> bool {
        self.failed.is_empty() && (self.passed > 0 || !self.skipped.is_empty())
    }

    pub(super) fn summary(&self) -> String {
        let mut text = format!(
            "{:<21} {:>4} passed, {} failed",
            self.suite,
            self.passed,
            self.failed.len()
        );
        for (count, test) in [
            (self.known.len(), "failed as listed"),
            (self.skipped.len(), "skipped"),
        ] {
            if count > 0 {
                text.push_str(&format!(", {count} {test}"));
            }
        }
        text.push_str(&format!(" ({} s)", self.took.as_secs()));
        text
    }

    pub(super) fn json(&self) -> serde_json::Value {
        serde_json::json!({
            "suite": self.suite,
            "passed": self.passed,
            "failed": self.failed,
            "failed_as_listed": self.known,
            "skipped": self.skipped,
            "seconds": self.took.as_secs(),
        })
    }

    fn note_failure(&mut self, test: &str) {
        println!("FAILED  {test}");
        self.failed.push(test.to_owned());
    }

    /// If the test is expected to fail, marks it as seen and returns the reason.
    fn mark_seen(&mut self, test: &str) -> Option<&'static str> {
        let index = self
            .expected_failures
            .iter()
            .position(|(name, _)| is_result_of(name, test))?;
        self.expected_ran[index] = true;
        Some(self.expected_failures[index].1)
    }
}

/// Whether `line` starts with exactly this test name, rather than a longer one.
fn is_result_of(name: &str, line: &str) -> bool {
    line.strip_prefix(name).is_some_and(|rest| {
        !rest.starts_with(|next: char| next.is_alphanumeric() || next == '_' || next == '/')
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: &[KnownFailure] = &[("a::test_x", "there is no x")];

    #[test]
    fn a_complete_suite_may_skip_some_tests_but_neither_all_nor_an_installation() {
        for (passes, is_installed) in [(true, true), (false, true), (true, false)] {
            let mut report = Report::new("suite");
            report.record_line("skipped a: it needs Windows");
            report.record_line(if passes { "ok b" } else { "skipped b" });
            if !is_installed {
                report.skipped("there is no Maven");
            }
            assert!(report.is_success());
            report.require_complete();
            assert_eq!(report.is_success(), passes && is_installed);
        }
    }

    #[test]
    fn a_race_may_be_lost_or_won() {
        let mut report = Report::new("suite");
        report.expect_races(LIST);
        report.failed("a::test_x: timeout");
        report.ok("a::test_x");
        report.check_expected_ran();
        assert_eq!((report.passed, report.known.len()), (1, 1));
        assert!(report.is_success());
    }

    #[test]
    fn a_listed_failure_is_no_failure_and_a_longer_name_is_another_test() {
        let mut report = Report::new("suite");
        report.expect(LIST);
        report.record_line("FAILED  a::test_x: boom");
        report.record_line("ok a::test_xy");
        report.check_expected_ran();
        assert!(report.is_success() && report.known.len() == 1 && report.passed == 1);
        report.expect(LIST);
        report.record_line("FAILED a::test_xy: boom");
        assert!(!report.is_success());
    }

    #[test]
    fn a_listed_test_that_passes_or_does_not_run_is_a_failure() {
        let mut report = Report::new("suite");
        report.expect(LIST);
        report.record_line("ok a::test_x");
        assert_eq!(report.failed.len(), 1);
        report.expect(LIST);
        report.check_expected_ran();
        assert_eq!(report.failed.len(), 2);
    }
}
