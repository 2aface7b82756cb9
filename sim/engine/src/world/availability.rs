//! Shows the servers and clients to the oracle that demands service while the faults last.

use super::{Event, World};
use crate::host::Host;
use replica::{Need, Replica};
use sim_oracles::violation::Violation;

const CHECKS_PER_TICK: u64 = 8;

impl World {
    pub(super) fn check_availability(&mut self) -> Result<(), Violation> {
        let (now, settings) = (self.env.queue.now(), &self.env.settings);
        let interval = settings.shortest_tick() / CHECKS_PER_TICK;
        self.env.queue.after(interval, Event::CheckAvailability);
        let tree = |host: &Host| {
            host.replica()
                .map(|it| (it.applied(), it.show_memory().data))
        };
        let trees = Vec::from_iter(self.ensemble.hosts.iter().map(tree));
        self.availability.on_data_sizes(now, settings, &trees);
        for (server, host) in self.ensemble.hosts.iter().enumerate() {
            if !self.ensemble.oracles.is_intact(server, host)? {
                let waiting = host.replica().and_then(Replica::waiting);
                let lacks_vote = waiting.is_some_and(|it| it.need == Need::Vote);
                self.availability.on_deficient_disk(now, server, lacks_vote);
            }
        }
        let roles = (0..settings.servers).map(|server| self.ensemble.role(server));
        self.availability
            .check_servers(now, settings, &Vec::from_iter(roles))?;
        let replicas = self.ensemble.hosts.iter().filter_map(Host::replica);
        let Some(newest) = replicas.max_by_key(|replica| replica.applied()) else {
            return Ok(());
        };
        let data_bytes = newest.tree().memory_bytes();
        for client in &mut self.workload.clients {
            let is_global = newest.sessions().contains(client.session());
            if let Some(state) = client.take_state(is_global) {
                self.availability
                    .check_client(now, settings, client.index, &state, data_bytes)?;
            }
        }
        Ok(())
    }
}
