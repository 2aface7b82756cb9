//! Decides, after a property's last case, whether anything has happened in it.
//!
//! If nothing has, but too few cases show that, further cases settle it. They end as soon as
//! something happens, so chance costs a correct test a few runs instead of a failure.

use crate::emptiness::{CASES_MIN, Evidence, Finding, Subject};
use proptest::test_runner::{TestCaseError, TestCaseResult};

/// The most cases that are added.
pub(super) const EXTRA_CASES_MAX: u32 = 256;

/// Work is judged however few cases were asked for, and a function that returns early looks like a
/// forgotten `run`. So it needs more evidence.
const IDLE_CASES_MIN: u32 = 64;

const SUBJECTS: [Subject; 3] = [Subject::Work, Subject::Faults, Subject::History];

/// What a run of the property's body has found.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) list: Vec<(Subject, Finding)>,
    /// Whether the body ran to its end, and did not return early.
    pub(super) is_complete: bool,
}

pub(super) enum Verdict {
    /// Another case is needed.
    Open,
    Passed,
    Empty(String),
}

pub(super) struct Tally {
    requested: u32,
    /// The saved cases that are still to run. They come first, in addition to the requested ones.
    saved: usize,
    /// The new cases so far. A rejected one counts only if it is an extra case.
    cases: u32,
    /// By subject, with the text of the first empty case.
    evidence: [(Evidence, Option<String>); 3],
}

impl Tally {
    pub(super) fn new(requested: u32, saved: usize) -> Tally {
        Tally {
            requested,
            saved,
            cases: 0,
            evidence: Default::default(),
        }
    }

    /// Counts the first run of a case, and returns its result for proptest.
    pub(super) fn add(&mut self, result: TestCaseResult, findings: &Findings) -> TestCaseResult {
        if result.is_ok() {
            SUBJECTS.into_iter().for_each(|it| self.weigh(it, findings));
        }
        let result = match result {
            // An extra case must not use up `max_global_rejects`.
            Err(TestCaseError::Reject(_)) if self.is_past_the_last_case() => Ok(()),
            result => result,
        };
        if self.saved > 0 {
            self.saved -= 1;
        } else if result.is_ok() {
            self.cases += 1;
        }
        result
    }

    fn weigh(&mut self, subject: Subject, findings: &Findings) {
        let (mut has_happened, mut complaint) = (false, None);
        for (_, finding) in findings.list.iter().filter(|it| it.0 == subject) {
            match finding {
                Finding::Happened => has_happened = true,
                Finding::Doubtful(why) | Finding::Empty(why) => complaint = Some(why),
            }
        }
        let complaint = complaint.filter(|_| findings.is_complete);
        let (evidence, first) = &mut self.evidence[subject as usize];
        // One simulator's work does not make up for another's that never ran.
        evidence.has_happened |= has_happened && (subject != Subject::Work || complaint.is_none());
        if let Some(why) = complaint {
            evidence.empty_cases += 1;
            first.get_or_insert_with(|| why.clone());
        }
    }

    fn is_past_the_last_case(&self) -> bool {
        self.saved == 0 && self.cases >= self.requested
    }

    pub(super) fn verdict(&self) -> Verdict {
        if !self.is_past_the_last_case() {
            return Verdict::Open;
        }
        let mut verdict = Verdict::Passed;
        for (subject, (evidence, complaint)) in SUBJECTS.into_iter().zip(&self.evidence) {
            let needed = match subject {
                Subject::Work => IDLE_CASES_MIN,
                Subject::Faults | Subject::History if self.requested < CASES_MIN => continue,
                Subject::Faults | Subject::History => CASES_MIN,
            };
            if let Some(why) = complaint.as_ref().filter(|_| !evidence.has_happened) {
                if evidence.empty_cases >= needed || self.cases - self.requested >= EXTRA_CASES_MAX
                {
                    let cases = self.cases;
                    return Verdict::Empty(format!(
                        "the test checked nothing in {cases} cases: {why}"
                    ));
                }
                verdict = Verdict::Open;
            }
        }
        verdict
    }
}
