//! An adversary that tells servers whom to follow. An election is only a hint: discovery decides whether the suggested
//! server can lead, so safety must not depend on good suggestions.

use crate::world::{Event, World};
use sim_oracles::violation::Violation;
use sim_script::fault::{Action, Strike};

impl World {
    /// Suggests a leader to some of the looking servers.
    pub(crate) fn suggest(&mut self) -> Result<(), Violation> {
        let Some(every) = self.settings.adversary.filter(|_| self.injects_faults()) else {
            return Ok(());
        };
        let servers = 0..self.hosts.len();
        let looking: Vec<usize> = servers.filter(|index| self.is_looking(*index)).collect();
        let rng = &mut self.nemesis.suggest_rng;
        self.queue
            .after(rng.range(every / 4, every * 2), Event::Suggest);
        let leader = if looking.is_empty() || rng.percent(30) {
            rng.index(self.hosts.len())
        } else {
            rng.pick(&looking)
        };
        let share = rng.pick(&[100, 100, 50, 20]);
        let told: Vec<usize> = looking.into_iter().filter(|_| rng.percent(share)).collect();
        for server in told {
            self.inject(Strike {
                at: self.queue.now(),
                action: Action::Suggest { server, leader },
                fault: None,
            })?;
        }
        Ok(())
    }
}
