//! Tells whether a simulation has checked anything.

use super::Simulation;
use sim_core::internal::{Finding, Subject, judge};
use std::cell::Cell;
use std::rc::Rc;

impl Simulation {
    /// The flag that a job of a [`Workload`](crate::Workload) sets when it begins.
    pub(crate) fn job_flag(&mut self) -> Rc<Cell<bool>> {
        Rc::clone(self.has_begun_job.get_or_insert_default())
    }

    /// Call this when the simulation ends.
    pub(super) fn judge_emptiness(&mut self) {
        // Only a panic leaves this set. The test may have caught it, and so have ended early.
        let has_failed = self.is_watching_threads;
        match self.work() {
            Some(Finding::Doubtful(_) | Finding::Empty(_)) if has_failed => {}
            Some(finding) => judge(Subject::Work, finding),
            None => {}
        }
        if !has_failed {
            self.faults.judge();
        }
    }

    fn work(&self) -> Option<Finding> {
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
        } else {
            Finding::Happened
        })
    }
}
