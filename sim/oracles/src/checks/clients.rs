//! Connects the oracle of the client ports with the other oracles.

use super::Oracles;
use crate::service::Process;
use crate::violation::Violation;
use sim_core::internal::Micros;

impl Oracles {
    /// A server has completed a step without crashing.
    pub fn check_client_ports(
        &mut self,
        server: usize,
        now: Micros,
        processes: &[impl Process],
    ) -> Result<(), Violation> {
        let snapshots = self
            .peers
            .snapshots
            .iter()
            .filter(|(to, _)| *to == server)
            .count();
        self.service
            .stepped(server, now, &processes[server], snapshots)?;
        self.service
            .check_idle(now, processes, &self.durability.quorums)
    }
}
