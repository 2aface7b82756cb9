//! A leader does not go on for long while a server stays outside that has promised a later epoch.

use super::{Sending, name};
use crate::collections::{SortedMap, SortedSet};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_core::internal::Micros;
use zk_types::ServerId;

/// Whom leaders had to turn away.
#[derive(Clone, Debug, Default)]
pub(super) struct Outside {
    /// By leader: its epoch, the time of its first refusal, and the first ping that was too late.
    known: SortedMap<usize, (u32, Micros, Option<Micros>)>,
    /// By leader: the refused servers that have not followed since.
    servers: SortedMap<usize, SortedSet<ServerId>>,
}

impl Outside {
    /// A leader says that it refused a server with a later promise.
    pub(super) fn turned_away(
        &mut self,
        leader: usize,
        (learner, epoch): (ServerId, u32),
        time: Micros,
    ) {
        self.servers.entry(leader).or_default().insert(learner);
        let known = self.known.entry(leader).or_insert((epoch, time, None));
        if known.0 != epoch {
            *known = (epoch, time, None);
        }
    }

    /// A server follows after all: the later promise was lost with the server's disk, or an impostor spoke in the
    /// server's name.
    pub(super) fn follows(&mut self, leader: usize, learner: usize) {
        let Some(servers) = self.servers.get_mut(&leader) else {
            return;
        };
        servers.remove(&ServerId(u64::try_from(learner).expect("few servers") + 1));
        if servers.is_empty() {
            self.servers.remove(&leader);
            self.known.remove(&leader);
        }
    }

    /// A leader pings a learner. A leader that stood still may send one ping before it checks its timers, but no second
    /// ping.
    pub(super) fn is_noticed(
        &mut self,
        epoch: u32,
        sending: &Sending<'_>,
    ) -> Result<(), Violation> {
        let (tick, limit) = sending.patience;
        let Some((known, since, late)) = self.known.get_mut(&sending.from) else {
            return Ok(());
        };
        let passed = sending.time.saturating_sub(*since);
        // Clocks may be off by some hundredths.
        if *known != epoch || passed <= limit + limit / 20 {
            return Ok(());
        }
        let first = *late.get_or_insert(sending.time);
        if sending.time < first + tick / 2 + tick / 10 {
            return Ok(());
        }
        let seen = format!(
            "{} leads epoch {epoch}, and has known for {} ms of a server that promised a later one",
            name(sending),
            passed / 1_000
        );
        Err(Rule::NoLockout.violated(seen).server(sending.from))
    }
}
