//! What may make a leader refuse a valid reconfiguration.

use super::Oracles;
use crate::quorum_model::{QuorumRule, Servers, bit};
use crate::reconfig::{Causes, FIRST_VERSION};
use zk_types::Membership;

impl Oracles {
    /// What stood against changing the members of version `base` to `next` in this server's last
    /// step. Nothing did if it was not leading.
    pub fn refusal_causes(&self, server: usize, base: Option<u64>, next: &Membership) -> Causes {
        let Some(step) = self.leader_steps[server] else {
            return Causes::default();
        };
        let ready = step.ready & (bit(server) | !self.divergence.at_risk());
        Causes {
            is_stale: base.is_some_and(|base| base != step.version.max(FIRST_VERSION)),
            is_changing: step.is_changing,
            lacks_quorum: !QuorumRule::of(next).is_quorum(ready),
        }
    }

    pub(super) fn note_leader_step(&mut self, server: usize) {
        let quorums = &self.durability.quorums;
        let links = self.links[server]
            .as_ref()
            .filter(|it| it.has_led_in_step());
        self.leader_steps[server] = links.map(|links| LeaderStep {
            version: quorums.known(server).current,
            is_changing: quorums.known(server).pending.is_some()
                || quorums.has_changed_in_step(server),
            ready: links.ready_throughout_step(quorums),
        });
    }
}

#[derive(Clone, Copy)]
pub(super) struct LeaderStep {
    version: u64,
    is_changing: bool,
    ready: Servers,
}
