//! Follows what is in progress at each server, for aimed faults and for probes.

use super::director::Director;
use super::{World, lend};
use crate::handle::Handle;
use sim_script::fault::{Fault, InProgress};
use zk_types::probe;

/// By [`InProgress::ALL`].
pub(super) type States = [bool; InProgress::ALL.len()];

impl World {
    pub(super) fn draws_faults(&self) -> bool {
        matches!(self.director, Director::Seed) && self.env.injects_faults()
    }

    /// Call this for a server that was running or starting before the last event.
    pub(super) fn follow_crash(&mut self, server: usize) {
        if !self.ensemble.is_running(server) && self.draws_faults() {
            self.nemesis.on_crash(server, lend!(self));
        }
    }

    pub(super) fn follow_progress(&mut self, server: usize) {
        (self.workload.monitor).follow(server, &self.ensemble.hosts[server]);
        let draws_faults = self.draws_faults();
        while let Some((task, duration)) = self.ensemble.hosts[server].take_begun_hold() {
            if draws_faults {
                self.nemesis.on_hold(server, task, duration, lend!(self));
            }
        }
        if draws_faults && self.env.settings.strikes_edges {
            self.follow_edges(server);
        }
        if draws_faults {
            self.nemesis.follow_terms(server, lend!(self));
        }
        let states = InProgress::ALL.map(|state| self.ensemble.hosts[server].is_in(state));
        let before = std::mem::replace(&mut self.in_progress[server], states);
        for (index, state) in InProgress::ALL.into_iter().enumerate() {
            if !states[index] || before[index] {
                continue;
            }
            probe_start(state);
            if draws_faults {
                self.nemesis.aim(server, state, lend!(self));
            }
        }
    }

    /// Reaches a probe for everything that was in progress at the servers of a fault.
    pub(super) fn probe_hits(&self, fault: &Fault) {
        for server in fault.servers() {
            for (state, is_in) in InProgress::ALL.into_iter().zip(self.in_progress[server]) {
                if is_in {
                    probe_hit(state);
                }
            }
        }
    }
}

fn probe_start(state: InProgress) {
    match state {
        InProgress::Bootstrap => probe!("bootstrap-begins"),
        InProgress::Snapshot => probe!("snapshot-begins"),
        InProgress::SnapshotTransfer => probe!("snapshot-transfer-begins"),
        InProgress::Restore => probe!("restore-begins"),
        InProgress::Promotion => probe!("promotion-begins"),
        InProgress::SlicedTransaction => probe!("sliced-transaction-begins"),
    }
}

fn probe_hit(state: InProgress) {
    match state {
        InProgress::Bootstrap => probe!("fault-in-a-bootstrap"),
        InProgress::Snapshot => probe!("fault-in-a-snapshot"),
        InProgress::SnapshotTransfer => probe!("fault-in-a-snapshot-transfer"),
        InProgress::Restore => probe!("fault-in-a-restore"),
        InProgress::Promotion => probe!("fault-in-a-promotion"),
        InProgress::SlicedTransaction => probe!("fault-in-a-sliced-transaction"),
    }
}
