//! Tells whether a simulation has checked anything.

use super::Simulation;
use sim_core::internal::{Finding, Subject, judge};
use std::cell::Cell;
use std::rc::Rc;
use zk_proto::OpCode;

/// The replies that the applications have had.
#[derive(Default)]
pub(crate) struct Replies {
    has_success: bool,
    /// A sync or the read of an ACL has succeeded. Recipes begin with those, whatever follows.
    has_preparation: bool,
    has_refusal: bool,
}

impl Replies {
    pub(crate) fn note(&mut self, opcode: OpCode, is_success: bool) {
        if !is_success {
            self.has_refusal = true;
        } else if matches!(opcode, OpCode::Sync | OpCode::GetAcl) {
            self.has_preparation = true;
        } else if opcode != OpCode::CloseSession {
            self.has_success = true;
        }
    }

    fn show_work(&self) -> bool {
        self.has_success || self.has_preparation && !self.has_refusal
    }
}

impl Simulation {
    /// Says that every request of the applications may fail, as in a test of a total outage.
    /// Otherwise [`proptest!`](crate::proptest!) fails if none has succeeded in any case.
    pub fn allow_no_success(&mut self) {
        self.allows_no_success = true;
    }

    /// The flag that a job of a [`Workload`](crate::Workload) sets when it begins.
    pub(crate) fn job_flag(&mut self) -> Rc<Cell<bool>> {
        Rc::clone(self.has_begun_job.get_or_insert_default())
    }

    /// Call this when the simulation ends.
    pub(super) fn judge_emptiness(&mut self, work: Option<Finding>) {
        // Only a panic leaves this set. The test may have caught it, and so have ended early.
        let has_failed = self.is_watching_threads;
        match work {
            Some(Finding::Doubtful(_) | Finding::Empty(_)) if has_failed => {}
            Some(finding) => judge(Subject::Work, finding),
            None => {}
        }
        if !has_failed {
            self.faults.judge();
        }
    }

    pub(super) fn work(&self) -> Option<Finding> {
        let mut applications = self.applications.iter();
        // An application that has already returned needed no time.
        let (machine, last) = applications.rfind(|(machine, it)| {
            Some(**machine) != self.test_machine
                && (it.added_at < self.environment.now() || !it.has_returned.get())
        })?;
        let cure = if self.script.is_workload {
            "Call `Workload::run` after adding the clients"
        } else {
            "Call `run_for`, `run_with_faults` or `run_incidents` after the last `spawn`"
        };
        Some(if last.added_at == self.environment.now() {
            Finding::Empty(format!(
                "no simulated time passed after client {machine} was added, so it never ran. {cure}"
            ))
        } else if self.has_begun_job.as_ref().is_some_and(|it| !it.get()) {
            Finding::Doubtful(format!("no job began. {cure}"))
        } else if !self.allows_no_success && !self.timeline.replies.show_work() {
            Finding::Doubtful(
                "no application's request succeeded. Look at the errors of its calls, and check its \
                 paths. If all may fail, call `Simulation::allow_no_success`"
                    .to_owned(),
            )
        } else {
            Finding::Happened
        })
    }
}
