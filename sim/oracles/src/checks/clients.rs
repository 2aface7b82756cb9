//! Passes each step of a server to [`crate::service`], which checks how servers treat their client
//! connections.

use super::Oracles;
use crate::service::Process;
use crate::violation::Violation;
use sim_environment::Micros;

impl Oracles {
    /// Runs after each step (turn of the event loop) that a server completes without crashing.
    pub fn check_client_ports(
        &mut self,
        server: usize,
        now: Micros,
        processes: &[impl Process],
    ) -> Result<(), Violation> {
        if let Some(status) = processes[server].status(now) {
            self.peers.on_applied(server, status.applied, now);
        }
        let transfers = self.peers.snapshots.iter();
        let snapshots = transfers.filter(|(to, _)| *to == server).count();
        self.service
            .on_step(server, now, &processes[server], snapshots)?;
        self.service
            .check_idle(now, processes, &self.durability.quorums)
    }
}
