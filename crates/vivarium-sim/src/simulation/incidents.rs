//! Carries out the steps of incidents.

use super::{ROLE_STREAM, Simulation};
use crate::{Fault, Group, Step};
use sim_environment::Rng;
use std::cell::OnceCell;
use std::time::Duration;

/// Long enough for an election.
const AWAIT_MAX: Duration = Duration::from_secs(3);

/// How long a connection stays open after [`Step::LoseReply`] has struck.
const SILENCE: Duration = Duration::from_secs(1);

impl Simulation {
    /// Carries out steps, such as those of the strategy [`incidents`](crate::incidents), while the
    /// applications run. When this returns, all faults have ended and every server serves.
    pub fn run_incidents(&mut self, steps: &[Step]) {
        self.run_incidents_as(format!("{}.run_incidents", self.script.receiver()), steps);
    }

    /// `call` is how the lines that keep the case pass these steps.
    pub(crate) fn run_incidents_as(&mut self, call: String, steps: &[Step]) {
        self.script.incidents.push((call, steps.to_vec()));
        self.watching_threads(|it| {
            let mut roles = OnceCell::new();
            for step in steps.iter().chain(&[Step::Recover]) {
                it.take_step(*step, &mut roles);
                it.run_for(Duration::ZERO);
            }
        });
    }

    fn take_step(&mut self, step: Step, roles: &mut OnceCell<Vec<usize>>) {
        let (group, fault, what): (_, fn(usize) -> Fault, _) = match step {
            Step::Wait(ms) => return self.run_for(Duration::from_millis(ms)),
            Step::AwaitWrite => return self.await_change(|it| it.timeline.writes_sent),
            Step::AwaitCommit => return self.await_change(|it| it.timeline.applied()),
            Step::AwaitReply => return self.await_change(|it| it.timeline.writes_acknowledged),
            Step::Reconnect => {
                self.environment.heal_partitions();
                let text = "all partitions end".to_owned();
                return self.timeline.fault(self.environment.now(), text, false);
            }
            Step::Recover => {
                roles.take();
                return self.settle();
            }
            Step::Isolate(it) => (it, Fault::Isolate, "a partition cuts off"),
            Step::StallDisk(it) => (it, Fault::StallDisk, "the disk stalls on"),
            Step::Pause(it) => (it, Fault::Pause, "the process is paused on"),
            Step::Crash(it) => (it, Fault::Crash, "the process crashes on"),
            Step::PowerLoss(it) => (it, Fault::PowerLoss, "the power fails on"),
            Step::ResetConnections(it) => (it, Fault::ResetConnections, "connections are reset on"),
            Step::DiskError(it) => (it, Fault::DiskError, "the disk fails once on"),
            Step::WipeDisk(it) => (it, Fault::WipeDisk, "the disk is wiped on"),
            Step::CorruptDisk(it) => (it, Fault::CorruptDisk, "the disk is corrupted on"),
            Step::LoseReply(it) => (it, lose_reply, "a reply will be lost for"),
            Step::Restart(it) => (it, Fault::Restart, "work resumes on"),
        };
        let mut machines = self.machines_of(group, roles.get_or_init(|| self.servers_by_role()));
        machines.sort_unstable();
        let mut struck = Vec::new();
        for &machine in &machines {
            if self.strike_member(fault(machine), &machines) {
                struck.push(self.name_and_role(machine));
            }
        }
        if struck.is_empty() {
            let obstacle = self.obstacle(group, fault, &machines);
            self.faults.note_skipped(&format!("`{step:?}`"), obstacle);
        } else {
            let text = format!("{what} {}", struck.join(", "));
            let harms = step != Step::Restart(group);
            self.timeline.fault(self.environment.now(), text, harms);
        }
    }

    /// Why a step that has struck none of its machines never could.
    fn obstacle(
        &self,
        group: Group,
        fault: fn(usize) -> Fault,
        machines: &[usize],
    ) -> Option<&'static str> {
        let Some(&machine) = machines.first() else {
            // Applications come and go.
            let is_of_servers = !matches!(group, Group::Client | Group::Clients);
            return is_of_servers.then_some("the ensemble is too small to have that group");
        };
        if fault(machine) == Fault::Isolate(machine) {
            return Some("no server is outside that group");
        }
        self.environment.obstacle(fault(machine))
    }

    /// Returns whether the fault applies to this member of the group.
    fn strike_member(&mut self, fault: Fault, group: &[usize]) -> bool {
        if let Fault::Isolate(machine) = fault {
            let others = (0..self.servers.len()).filter(|it| !group.contains(it));
            let cuts = others.filter(|other| self.strike(Fault::Partition(machine, *other)));
            cuts.count() > 0
        } else if let Fault::Restart(machine) = fault {
            let was_stalled = self.environment.resume_disk(machine);
            self.strike(fault) || was_stalled
        } else {
            self.strike(fault)
        }
    }

    fn await_change<T: PartialEq>(&mut self, value: fn(&Simulation) -> T) {
        let before = value(self);
        self.run_until(self.deadline_after(AWAIT_MAX), &|it| value(it) != before);
    }

    /// The leader comes first. Only it and the seed decide the order of the followers, so that a
    /// step tends to strike the same servers after shrinking has removed earlier ones.
    fn servers_by_role(&self) -> Vec<usize> {
        let (count, leader) = (self.servers.len(), self.leader().unwrap_or(0));
        let mut rng = Rng::new(self.script.seed, ROLE_STREAM, leader as u64);
        let mut servers: Vec<usize> = (0..count).collect();
        servers.sort_by_cached_key(|it| (*it != leader, rng.next_u64()));
        servers
    }

    fn machines_of(&self, group: Group, servers: &[usize]) -> Vec<usize> {
        let quorum = servers.len() / 2 + 1;
        match group {
            Group::Leader => servers[..1].to_vec(),
            Group::Followers => servers[1..].to_vec(),
            Group::LeadersMinority => servers[..quorum - 1].to_vec(),
            Group::OutsideMinority => servers[quorum - 1..].to_vec(),
            Group::LeadersQuorum => servers[..quorum].to_vec(),
            Group::OutsideQuorum => servers[quorum..].to_vec(),
            Group::Servers => servers.to_vec(),
            Group::Client => {
                let last = self
                    .targets()
                    .max_by_key(|it| Some(*it) == self.last_active);
                last.into_iter().collect()
            }
            Group::Clients => self.targets().collect(),
        }
    }
}

fn lose_reply(machine: usize) -> Fault {
    Fault::LoseReply(machine, SILENCE)
}
