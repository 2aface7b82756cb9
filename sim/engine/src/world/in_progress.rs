//! Follows what is in progress at each server, for aimed faults and for the report's counters.

use super::director::Director;
use super::{World, lend};
use crate::handle::Handle;
use sim_script::fault::{Fault, InProgress};

/// By [`InProgress::ALL`].
pub(super) type States = [bool; InProgress::ALL.len()];

impl World {
    pub(super) fn follow_progress(&mut self, server: usize) {
        let states = InProgress::ALL.map(|state| self.ensemble.hosts[server].is_in(state));
        let before = std::mem::replace(&mut self.in_progress[server], states);
        for (index, state) in InProgress::ALL.into_iter().enumerate() {
            if !states[index] || before[index] {
                continue;
            }
            self.env.count(state.counters().0);
            if matches!(self.director, Director::Seed) && self.env.injects_faults() {
                self.nemesis.aim(server, state, lend!(self));
            }
        }
    }

    /// Counts a fault for everything that was in progress at its servers.
    pub(super) fn count_hits(&mut self, fault: &Fault) {
        for server in fault.servers() {
            for (state, is_in) in InProgress::ALL.into_iter().zip(self.in_progress[server]) {
                if is_in {
                    self.env.count(state.counters().1);
                }
            }
        }
    }
}
