//! A leader that no longer hears from a quorum steps down.

use crate::collections::SortedMap;
use crate::quorum_model::{QuorumRule, Servers, bit};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_core::internal::Micros;
use sim_script::names::server_name;

/// When servers last read from their learners.
#[derive(Clone, Debug, Default)]
pub struct Support {
    /// By leader and learner.
    heard_at: SortedMap<(usize, usize), Micros>,
    /// By leader: how many of its steps without a quorum lay a tick apart, and the time of the last one.
    late: SortedMap<usize, (u32, Micros)>,
    /// Whether a leader has ever stopped leading while its process lived.
    pub has_stepped_down: bool,
}

impl Support {
    pub(super) fn heard(&mut self, leader: usize, learner: usize, time: Micros) {
        self.heard_at.insert((leader, learner), time);
    }

    /// A leader, and the learners from which it has read since then.
    pub fn heard_since(&self, leader: usize, since: Micros) -> Servers {
        let own = self.heard_at.range((leader, 0)..(leader + 1, 0));
        let heard = own.filter(|(_, time)| **time >= since);
        heard.fold(bit(leader), |set, ((_, learner), _)| set | bit(*learner))
    }

    /// A server does not lead, or cannot act.
    pub fn follows(&mut self, server: usize) {
        self.late.remove(&server);
    }

    /// A leader has taken a step. A leader that was paused may take a few steps before it checks its timers.
    pub fn check_quorum(
        &mut self,
        leader: usize,
        rules: &[&QuorumRule],
        (now, tick, timeout): (Micros, Micros, Micros),
    ) -> Result<(), Violation> {
        // Clocks may be off by a few percent.
        let heard = self.heard_since(leader, now.saturating_sub(timeout + timeout / 20));
        if rules.iter().any(|rule| rule.is_quorum(heard)) {
            self.late.remove(&leader);
            return Ok(());
        }
        let (count, since) = self.late.entry(leader).or_insert((0, now));
        if now >= *since + tick {
            (*count, *since) = (*count + 1, now);
        }
        if *count < 2 {
            return Ok(());
        }
        let (name, ms) = (server_name(leader), timeout / 1_000);
        let seen = format!("{name} still leads, and has not heard from a quorum for over {ms} ms");
        Err(Rule::CheckQuorum.violated(seen).server(leader))
    }
}
