//! The effects of each [`Fault`].

use super::{Environment, Event, Waiting};
use crate::disk::{IoFault, Survival};
use crate::fault::Fault;
use crate::network::{Network, Port};

impl Environment {
    /// Inflicts a fault now. Returns false if it does not apply.
    ///
    /// # Panics
    /// If the fault names a machine that does not exist.
    pub fn inflict(&mut self, fault: Fault) -> bool {
        let count = self.machines.len();
        assert!(
            fault
                .highest_machine()
                .is_none_or(|machine| machine < count),
            "cannot inflict \"{fault}\": there are {count} machines, numbered from 0"
        );
        let applies = self.obstacle(fault).is_none() && self.applies(fault);
        if applies {
            self.faults += u64::from(fault != Fault::Heal);
            self.apply(fault);
        }
        applies
    }

    /// Notes that a server has all data again, so that another disk may be wiped.
    pub fn repaired(&mut self, server: usize) {
        self.machines[server].has_lost_data = false;
    }

    /// Ends a process, as if it had exited.
    pub fn crash(&mut self, machine: usize) {
        if let Some(process) = self.machines[machine].process.take() {
            let interrupted = process.disk_queues.interrupted();
            let disk = &mut self.machines[machine].disk;
            disk.process_died(&interrupted, &mut self.rng);
            self.network.process_down(machine);
            self.stopped.push_back(machine);
        }
    }

    /// Ends a process and starts a new one at once. The caller must not carry out any further output
    /// of the old one.
    pub fn replace_process(&mut self, machine: usize) {
        self.crash(machine);
        self.start(machine);
    }

    /// Gives a running process new sockets and disk queues, without an event. It then recovers from
    /// its disk again.
    pub fn renew_process(&mut self, machine: usize) {
        self.replace_process(machine);
        self.stopped.retain(|it| *it != machine);
        self.process(machine).expect("it has started").inbox.clear();
    }

    /// Why a fault can never apply to its machines, whatever their state.
    pub fn obstacle(&self, fault: Fault) -> Option<&'static str> {
        match fault {
            Fault::LoseReply(machine, _) if machine < self.servers => {
                Some("only an application can lose a reply")
            }
            Fault::StepClock(machine, _) if machine >= self.servers => {
                Some("only a server's clock can be stepped")
            }
            Fault::Partition(one, other) if one == other => Some("a partition needs two machines"),
            Fault::DiskError(machine)
            | Fault::StallDisk(machine)
            | Fault::WipeDisk(machine)
            | Fault::CorruptDisk(machine)
                if machine >= self.servers =>
            {
                Some("an application has no disk")
            }
            Fault::WipeDisk(_) | Fault::CorruptDisk(_) if self.servers < 3 => {
                Some("a majority must keep its data, which takes at least three servers")
            }
            Fault::Crash(_)
            | Fault::PowerLoss(_)
            | Fault::Pause(_)
            | Fault::Restart(_)
            | Fault::Isolate(_)
            | Fault::Partition(..)
            | Fault::ResetConnections(_)
            | Fault::DiskError(_)
            | Fault::StallDisk(_)
            | Fault::WipeDisk(_)
            | Fault::CorruptDisk(_)
            | Fault::Heal
            | Fault::StepClock(..)
            | Fault::LoseReply(..) => None,
        }
    }

    /// Whether the machines' state allows a fault that has no obstacle.
    fn applies(&self, fault: Fault) -> bool {
        match fault {
            Fault::Crash(machine)
            | Fault::ResetConnections(machine)
            | Fault::LoseReply(machine, _) => self.machines[machine].process.is_some(),
            Fault::Pause(machine) => self.is_active(machine),
            Fault::Restart(machine) => !self.is_active(machine),
            Fault::WipeDisk(machine) | Fault::CorruptDisk(machine) => {
                let is_intact =
                    |server: &usize| *server != machine && !self.machines[*server].has_lost_data;
                (0..self.servers).filter(is_intact).count() * 2 > self.servers
            }
            Fault::PowerLoss(_)
            | Fault::Isolate(_)
            | Fault::Partition(..)
            | Fault::DiskError(_)
            | Fault::StallDisk(_)
            | Fault::StepClock(..)
            | Fault::Heal => true,
        }
    }

    fn apply(&mut self, fault: Fault) {
        match fault {
            Fault::Crash(machine) => self.crash(machine),
            Fault::PowerLoss(machine) => self.cut_power(machine),
            Fault::Pause(machine) => self.process(machine).expect("it is active").is_paused = true,
            Fault::Restart(machine) => self.restart(machine),
            Fault::Isolate(machine) => {
                for server in (0..self.servers).filter(|server| *server != machine) {
                    self.partition(machine, server);
                }
            }
            Fault::Partition(one, other) => self.partition(one, other),
            Fault::ResetConnections(machine) => {
                for conn in self.process(machine).expect("it is up").sockets.conns() {
                    self.network.reset(conn);
                }
            }
            Fault::DiskError(machine) => {
                let faults = [IoFault::WriteError, IoFault::ShortWrite, IoFault::SyncError];
                let fault = self.rng.pick(&faults);
                self.disk(machine).set_io_fault(Some(fault));
            }
            Fault::StallDisk(machine) => self.machines[machine].is_disk_stalled = true,
            Fault::WipeDisk(machine) => {
                self.cut_power(machine);
                self.disk(machine).wipe();
                self.machines[machine].has_lost_data = true;
            }
            Fault::CorruptDisk(machine) => {
                self.cut_power(machine);
                self.machines[machine].disk.corrupt_log(&mut self.rng);
                self.machines[machine].has_lost_data = true;
            }
            Fault::StepClock(machine, millis) => {
                let offset = &mut self.machines[machine].clock.wall_offset_ms;
                *offset = offset.saturating_add(millis);
            }
            Fault::Heal => self.heal(),
            // Only the caller can tell a reply from other bytes.
            Fault::LoseReply(..) => {}
        }
    }

    fn cut_power(&mut self, machine: usize) {
        let process = self.machines[machine].process.take();
        self.stopped.extend(process.is_some().then_some(machine));
        let interrupted = process.map_or_default(|it| it.disk_queues.interrupted());
        let survival = self
            .rng
            .pick(&[Survival::Lost, Survival::Mixed, Survival::Torn]);
        let disk = &mut self.machines[machine].disk;
        disk.power_lost(&interrupted, survival, &mut self.rng);
        self.network.power_off(machine);
    }

    fn restart(&mut self, machine: usize) {
        match self.process(machine) {
            Some(process) => {
                process.is_paused = false;
                self.wake(machine);
            }
            None => self.start(machine),
        }
    }

    fn partition(&mut self, one: usize, other: usize) {
        let pair = (one.min(other), one.max(other));
        if self.partitions.insert(pair) {
            self.for_each_path(pair.0, pair.1, Network::block);
        }
    }

    /// Ends all partitions, and no other fault.
    pub fn heal_partitions(&mut self) {
        for pair in std::mem::take(&mut self.partitions) {
            self.for_each_path(pair.0, pair.1, Network::unblock);
        }
    }

    fn heal(&mut self) {
        self.heal_partitions();
        for machine in 0..self.machines.len() {
            self.machines[machine].clock.wall_offset_ms = 0;
            self.resume_disk(machine);
            self.disk(machine).stop_faults();
            // An operation that has already failed would stop the process a moment later.
            if self
                .process(machine)
                .is_some_and(|it| it.disk_queues.has_failed())
            {
                self.crash(machine);
            }
            // So would a report of a full disk that it has yet to read.
            if let Some(process) = self.process(machine) {
                (process.inbox).retain(|it| !matches!(it, Waiting::Event(Event::DiskFull(_))));
            }
            self.restart(machine);
        }
    }

    fn for_each_path(
        &mut self,
        one: usize,
        other: usize,
        change: fn(&mut Network, usize, usize, Port),
    ) {
        for port in Port::ALL {
            change(&mut self.network, one, other, port);
            change(&mut self.network, other, one, port);
        }
    }
}
