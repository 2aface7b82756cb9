//! Fails a test in which nothing happened.
//!
//! Simulators and histories report what they have seen to [`judge`]. One case of a property may be
//! empty by chance, and shrinking seeks such cases out, so a property is judged only as a whole.
//!
//! Our `proptest!` guards a correct test against chance:
//!
//! - It judges faults and histories only if you ask for at least eight cases. Saved cases are not
//!   among those.
//! - A case that returns early, or that `prop_assume!` rejects, never counts against the test.
//! - If fewer than eight cases were empty, or fewer than 64 for work, it first runs up to 256 more.
//!   They end as soon as something happens.
//! - It does not judge the runs of shrinking, and neither shrinks nor saves such a failure.

use crate::property::hold_finding;
use sim_environment::Fault;
use std::cell::{Cell, RefCell};

/// Fewer empty cases than this may well be chance.
pub(crate) const CASES_MIN: u32 = 8;

/// What a test is meant to exercise.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Subject {
    /// Commands, jobs and applications.
    Work,
    /// The faults that the test asks for.
    Faults,
    /// The calls that are checked for linearizability.
    History,
}

/// What one simulator or history has seen of a [`Subject`]. A text says what is wrong, and what to do.
pub enum Finding {
    /// Work ran, a fault applied, or a call succeeded.
    Happened,
    /// Nothing happened, but it might have with another seed.
    Doubtful(String),
    /// Nothing happened, and that suggests a mistake even in a single run.
    Empty(String),
}

/// The findings about one [`Subject`], over many cases.
#[derive(Default)]
pub(crate) struct Evidence {
    pub(crate) has_happened: bool,
    pub(crate) empty_cases: u32,
}

thread_local! {
    /// Whether a runner other than ours draws this test's faults.
    pub(crate) static HAS_OTHER_RUNNER: Cell<bool> = const { Cell::new(false) };
    /// The cases of that runner, by subject.
    static EARLIER: RefCell<[Evidence; 3]> = RefCell::default();
}

/// Takes a finding. Within [`proptest!`](crate::proptest!), it is judged after the last case.
///
/// # Panics
/// Elsewhere, for [`Finding::Empty`], unless the thread is already panicking.
#[track_caller]
pub fn judge(subject: Subject, finding: Finding) {
    if std::thread::panicking() && !matches!(finding, Finding::Happened) {
        return;
    }
    let Some(finding) = hold_finding(subject, finding) else {
        return;
    };
    let is_settled = !HAS_OTHER_RUNNER.get() || is_beyond_chance(subject, &finding);
    if is_settled && let Finding::Empty(why) = finding {
        panic!("the test checked nothing: {why}");
    }
}

/// Another runner does not say which case is its last, so its cases are judged as they come.
fn is_beyond_chance(subject: Subject, finding: &Finding) -> bool {
    EARLIER.with_borrow_mut(|earlier| {
        let evidence = &mut earlier[subject as usize];
        evidence.has_happened |= matches!(finding, Finding::Happened);
        evidence.empty_cases += u32::from(matches!(finding, Finding::Empty(_)));
        !evidence.has_happened && evidence.empty_cases >= CASES_MIN
    })
}

/// What has become of one simulator's faults.
#[derive(Default)]
pub struct FaultOutcomes(Option<Finding>);

impl FaultOutcomes {
    /// Notes a fault that took effect. [`Fault::Heal`] always does, so it does not count.
    pub fn note_applied(&mut self, fault: Fault) {
        if fault != Fault::Heal {
            self.0 = Some(Finding::Happened);
        }
    }

    /// Notes a fault or step that the test asked for in vain. `obstacle` is why it never could apply.
    pub fn note_skipped(&mut self, name: &str, obstacle: Option<&str>) {
        self.0 = Some(match (self.0.take(), obstacle) {
            (Some(kept @ (Finding::Happened | Finding::Empty(_))), _) => kept,
            (_, Some(why)) => Finding::Empty(format!(
                "every fault was skipped, and {name} can never apply, because {why}. Choose another fault or \
                 other machines"
            )),
            (_, None) => Finding::Doubtful(format!(
                "every fault was skipped, such as {name}. Inflict each fault in a state to which it applies; \
                 the documentation of `Fault` lists the conditions"
            )),
        });
    }

    /// Call this when the simulator ends.
    ///
    /// # Panics
    /// As [`judge`].
    pub fn judge(&mut self) {
        if let Some(finding) = self.0.take() {
            judge(Subject::Faults, finding);
        }
    }
}
