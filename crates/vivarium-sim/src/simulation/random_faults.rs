//! Faults that the seed chooses.

use super::Simulation;
use crate::server::Server;
use sim_core::Fault;
use sim_core::internal::{Micros, SECOND, note_random_fault, scheduled_faults};
use std::time::Duration;

impl Simulation {
    /// Lets simulated time pass under random faults of every kind, to servers and to applications.
    /// All faults have ended when this returns. An application gets faults as long as any of its
    /// tasks is running.
    ///
    /// Calm periods alternate with one to three overlapping faults. Many outlast the longest
    /// session timeout, so sessions expire; choose a duration of at least ten timeouts.
    ///
    /// If a case of [`proptest!`](crate::proptest!) fails, it is run again with fewer and fewer of
    /// these faults, each at its original time.
    pub fn run_with_faults(&mut self, duration: Duration) {
        let (start, end) = (self.environment.now(), self.deadline_after(duration));
        self.watching_threads(|it| {
            if let Some(faults) = scheduled_faults() {
                for (offset, fault) in faults {
                    it.run_until(start + offset, &|_| false);
                    it.inflict(fault);
                }
                it.run_until(end, &|_| false);
            } else {
                it.inflict_random_faults(start, end);
            }
            it.inflict(Fault::Heal);
        });
    }

    fn inflict_random_faults(&mut self, start: Micros, end: Micros) {
        let mut timeout = 10 * SECOND;
        while self.environment.now() < end {
            let calm = self.fault_rng.range(timeout / 10, timeout);
            self.advance(calm, end);
            timeout = self.longest_session_timeout().unwrap_or(timeout);
            for _ in 0..self.fault_rng.pick(&[1, 1, 2, 3]) {
                let fault =
                    (self.environment.now() < end).then(|| self.inflict_random_fault(start, end));
                // A paused application goes wrong mostly if its session expires meanwhile.
                let pauses_application =
                    matches!(fault, Some(Fault::Pause(machine)) if machine >= self.servers.len());
                let long_percent = if pauses_application { 80 } else { 40 };
                let length = if self.fault_rng.percent(long_percent) {
                    self.fault_rng.range(timeout, timeout * 2)
                } else {
                    self.fault_rng.log_uniform(SECOND / 100, timeout)
                };
                self.advance(length, end);
            }
            if self.environment.now() < end {
                self.inflict_drawn(start, Fault::Heal);
            }
        }
    }

    fn inflict_drawn(&mut self, start: Micros, fault: Fault) {
        note_random_fault(self.environment.now() - start, fault);
        self.inflict(fault);
    }

    fn advance(&mut self, micros: Micros, end: Micros) {
        self.run_until(end.min(self.environment.now() + micros), &|_| false);
    }

    fn longest_session_timeout(&self) -> Option<Micros> {
        let replicas = self.servers.iter().filter_map(Server::replica);
        let sessions = replicas.flat_map(|replica| replica.sessions().iter());
        sessions
            .map(|(_, ms)| u64::from(ms.unsigned_abs()) * 1_000)
            .max()
    }

    /// Returns the last fault that it has inflicted.
    fn inflict_random_fault(&mut self, start: Micros, end: Micros) -> Fault {
        let targets = self
            .applications
            .iter()
            .filter(|(machine, it)| !it.has_finished() && Some(**machine) != self.test_machine);
        let targets: Vec<usize> = targets.map(|(machine, _)| *machine).collect();
        let active = if self.fault_rng.percent(60) {
            self.wait_for_activity(end)
        } else {
            None
        };
        let active = active.filter(|machine| targets.contains(machine));
        let application =
            active.or_else(|| (!targets.is_empty()).then(|| self.fault_rng.pick(&targets)));
        let servers = self.servers.len();
        let leader = self.leader().filter(|_| self.fault_rng.percent(50));
        let server = leader.unwrap_or_else(|| self.fault_rng.index(servers));
        // A fault that is listed twice is twice as likely.
        let fault = match application {
            Some(machine) if self.fault_rng.percent(50) => self.fault_rng.pick(&[
                Fault::Pause(machine),
                Fault::Pause(machine),
                Fault::Pause(machine),
                Fault::Isolate(machine),
                Fault::Isolate(machine),
                Fault::ResetConnections(machine),
                Fault::ResetConnections(machine),
                Fault::Partition(machine, server),
                Fault::Crash(machine),
                Fault::PowerLoss(machine),
            ]),
            _ if self.fault_rng.percent(5) => {
                (1..servers).for_each(|server| self.inflict_drawn(start, Fault::PowerLoss(server)));
                Fault::PowerLoss(0)
            }
            _ => {
                let other = self.fault_rng.index(servers);
                self.fault_rng.pick(&[
                    Fault::Isolate(server),
                    Fault::Isolate(server),
                    Fault::Isolate(server),
                    Fault::Partition(server, other),
                    Fault::Crash(server),
                    Fault::Crash(server),
                    Fault::PowerLoss(server),
                    Fault::Pause(server),
                    Fault::ResetConnections(server),
                    Fault::DiskError(server),
                    Fault::StallDisk(server),
                    Fault::WipeDisk(server),
                    Fault::CorruptDisk(server),
                ])
            }
        };
        self.inflict_drawn(start, fault);
        fault
    }

    /// Runs until just after an application has done something, and returns its machine. A fault at
    /// a random time would rarely hit a request in flight, or the short wait between a check and
    /// the write that relies on it.
    fn wait_for_activity(&mut self, end: Micros) -> Option<usize> {
        let deadline = end.min(self.environment.now() + 5 * SECOND);
        for _ in 0..self.fault_rng.range(1, 8) {
            self.last_active = None;
            self.run_until(deadline, &|it| it.last_active.is_some());
        }
        let active = self.last_active;
        let delay = self.fault_rng.log_uniform(10, 20_000);
        self.advance(delay, end);
        active
    }
}
