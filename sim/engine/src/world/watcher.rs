//! Somebody at the console: runs `top` on any server while faults strike, and now and then evicts a session.
//!
//! The draws depend on the seed and the time alone, so that a script replays them.

use super::{Event, World};
use crate::host::Host;
use crate::world::context;
use sim_core::internal::{Micros, Rng};
use sim_oracles::checks::views::views_agree;
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use zk_types::SessionId;

impl World {
    pub(super) fn watch(&mut self) -> Result<(), Violation> {
        if !self.injects_faults() {
            return Ok(());
        }
        let rng = &mut Rng::new(self.noise.seed(), Stream::Watcher, self.queue.now());
        let pause = rng.log_uniform(self.settings.tick / 4, 8 * self.settings.tick);
        self.queue.after(pause, Event::Watch);
        for replica in self.hosts.iter().filter_map(Host::replica) {
            self.oracles.viewed(&replica.ensemble(), replica.role())?;
        }
        let server = rng.index(self.hosts.len());
        if !self.hosts[server].is_active() {
            return Ok(());
        }
        let victim = self.clients.get(rng.index(self.clients.len().max(1)));
        let victim = victim.map(|client| client.session());
        let step = match victim.filter(|id| *id != SessionId::NONE && rng.percent(25)) {
            Some(session) => {
                self.nemesis.count("evictions");
                self.oracles.evicted.insert(session.0);
                self.hosts[server].evict(session, context!(self))?
            }
            None => self.hosts[server].sample_load(context!(self))?,
        };
        self.after_step(server, step)
    }

    /// All servers are serving, and nothing has been written for a while.
    pub(super) fn check_views(&self) -> Result<(), Violation> {
        let all_share = (0..self.hosts.len()).all(|server| self.settings.shares_status(server));
        // Figures take seconds to arrive, and most runs should not wait for them.
        views_agree(&self.hosts, all_share, self.settings.is_watched)
    }

    /// The most status messages within a time: a report and a table per learner and second, and the table again where an
    /// observer master passes it on.
    pub(super) fn status_messages_max(&self, time: Micros) -> u64 {
        let sharing = (0..self.hosts.len()).filter(|server| self.settings.shares_status(*server));
        3 * (time / 950_000 + 1) * sharing.count() as u64
    }
}
