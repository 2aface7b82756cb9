//! The settings of a run whose faults do not heal: the servers' timeouts, and where the clients
//! are.

use super::Settings;
use serde::{Deserialize, Serialize};
use sim_environment::Micros;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Degraded {
    /// By server. A server without an entry has the run's values, and no entry may exceed them.
    pub timings: Vec<Timing>,
    /// By client. A client without an entry may use any server.
    pub clients: Vec<Placement>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timing {
    pub tick: Micros,
    pub sync_limit: u32,
}

impl Timing {
    /// `syncLimit` as a time.
    pub fn sync_timeout(self) -> Micros {
        self.tick * u64::from(self.sync_limit)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The only server that the client knows, counted from 1.
    pub server: usize,
    /// The session timeout that it asks for.
    pub timeout: Micros,
}

impl Settings {
    pub fn timing(&self, server: usize) -> Timing {
        let own = self.degraded.as_ref().and_then(|it| it.timings.get(server));
        own.copied().unwrap_or(Timing {
            tick: self.tick,
            sync_limit: self.sync_limit,
        })
    }

    pub fn timings(&self) -> impl Iterator<Item = Timing> {
        (0..self.servers).map(|server| self.timing(server))
    }

    pub fn shortest_tick(&self) -> Micros {
        self.timings().map(|it| it.tick).fold(self.tick, u64::min)
    }

    pub fn shortest_sync_timeout(&self) -> Micros {
        let timeouts = self.timings().map(Timing::sync_timeout);
        timeouts.min().expect("a run has servers")
    }

    pub fn longest_sync_timeout(&self) -> Micros {
        self.tick * u64::from(self.sync_limit)
    }

    pub fn placement(&self, client: usize) -> Option<Placement> {
        self.degraded.as_ref()?.clients.get(client).copied()
    }
}
