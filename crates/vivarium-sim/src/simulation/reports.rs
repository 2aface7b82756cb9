//! The report of a failure, and the history of a znode.

use super::Simulation;
use crate::timeline::seconds;
use sim_core::internal::{note_totals, report};
use std::mem;

impl Simulation {
    /// What has happened to a znode and its children so far, in the format of a report: requests,
    /// watch events, their owners' leases and expiries, and all faults. `path` is the path on the
    /// server, with any chroot. The text is for people, and its wording may change.
    ///
    /// After 20,000 events, old ones are kept only for the znodes of
    /// [`Simulation::report_history`].
    pub fn history(&self, path: &str) -> String {
        self.timeline.history(path, |machine| self.name(machine))
    }

    /// Adds the whole [history](Simulation::history) of a znode to the report of a failure. Call it
    /// before the applications start. It does not change the run.
    pub fn report_history(&mut self, path: &str) {
        self.timeline.followed.push(path.to_owned());
    }

    pub(super) fn name_and_role(&self, machine: usize) -> String {
        let is_leader = self.leader() == Some(machine);
        self.name(machine) + if is_leader { " (the leader)" } else { "" }
    }

    pub(super) fn name(&self, machine: usize) -> String {
        self.names().of(machine)
    }

    pub(super) fn names(&self) -> Names {
        Names {
            servers: self.servers.len(),
            test_machine: self.test_machine,
        }
    }
}

pub(super) struct Names {
    servers: usize,
    test_machine: Option<usize>,
}

impl Names {
    /// A machine's name in reports, which has its number in a [`Fault`](crate::Fault).
    pub(super) fn of(&self, machine: usize) -> String {
        if machine < self.servers {
            format!("server {machine}")
        } else if self.test_machine == Some(machine) {
            "the test".to_owned()
        } else {
            format!("client {machine}")
        }
    }
}

impl Drop for Simulation {
    fn drop(&mut self) {
        // An application's panic can end a run before the next row is due.
        self.timeline.note_lapses(self.environment.now());
        let (sent, acknowledged) = (self.timeline.writes_sent, self.timeline.writes_acknowledged);
        note_totals(&self.environment, sent, acknowledged);
        let (work, names) = (self.work(), self.names());
        let (timeline, script) = (mem::take(&mut self.timeline), mem::take(&mut self.script));
        let (seed, now) = (script.seed, seconds(self.environment.now()));
        report(self.trace_hash(), move |suspect| {
            let events = timeline.render(suspect.as_ref(), |machine| names.of(machine));
            format!("Seed {seed} failed at {now:.3} s. {events}\n\n{script}")
        });
        self.judge_emptiness(work);
    }
}
