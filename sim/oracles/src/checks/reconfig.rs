//! What may make a leader refuse a valid reconfiguration.

use super::Oracles;
use crate::quorum_model::{Known, QuorumRule, Servers, bit};
use crate::reconfig::{Causes, FIRST_VERSION};
use sim_environment::Micros;
use zab_core::Role;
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

    pub(crate) fn has_listed_quorums(&self, members: &Membership) -> bool {
        QuorumRule::of(members) == *self.durability.quorums.listed()
    }

    /// The preparation that this server's last step began, unless a non-member explains the record.
    pub(crate) fn new_preparation(&self, leader: usize) -> Option<Preparation> {
        let step = self.leader_steps[leader].filter(|it| it.began_unlogged)?;
        let (version, links) = (step.first_list?, self.links(leader));
        let members = self.durability.quorums.servers_of(version);
        (!links.has_met_others_than(members)).then(|| Preparation {
            leader,
            version,
            deadline: links.now + 3 * links.limits.sync_timeout - links.limits.tick,
            roles: self.roles.clone(),
        })
    }

    /// Whether a step has given the prepared request another cause to fail: a further change, an
    /// overdue commit, or a lost link, after which the request may be submitted again.
    pub(crate) fn disturbs(&self, server: usize, preparation: &Preparation) -> bool {
        self.roles != preparation.roles
            || self.leader_steps[server].is_some_and(|step| {
                let is_on_course = if step.is_changing {
                    step.first_list == Some(preparation.version)
                        && self.links(server).now < preparation.deadline
                } else {
                    step.version == preparation.version
                };
                !is_on_course || step.has_lost_link
            })
    }

    pub(super) fn note_leader_step(&mut self, server: usize) {
        let quorums = &self.durability.quorums;
        let links = self.links[server]
            .as_ref()
            .filter(|it| it.has_led_in_step());
        let first_list = || {
            let version = quorums.known_in_step(server).find_map(|it| it.pending)?;
            let is_only_change = quorums.known_in_step(server).all(|it| {
                [0, version].contains(&it.current) && it.pending.is_none_or(|it| it == version)
            });
            (is_only_change && quorums.rule(version) == quorums.listed()).then_some(version)
        };
        self.leader_steps[server] = links.map(|links| LeaderStep {
            first_list: first_list(),
            began_unlogged: quorums.known_in_step(server).next() == Some(Known::default()),
            has_lost_link: links.has_lost_link_in_step(),
            version: quorums.known(server).current,
            is_changing: quorums.known(server).pending.is_some()
                || quorums.has_changed_in_step(server),
            ready: links.ready_throughout_step(quorums),
        });
    }
}

#[derive(Clone, Copy)]
pub(super) struct LeaderStep {
    /// The version of the step's only pending list, if that is the first and keeps the quorums.
    first_list: Option<u64>,
    /// Whether the log had no members before the step.
    began_unlogged: bool,
    has_lost_link: bool,
    version: u64,
    is_changing: bool,
    ready: Servers,
}

/// A leader logs the unchanged members before a first change that takes its vote
/// (`zab/members.md` §13). That record is no cause to refuse the request for which it was written.
#[derive(Clone, Debug)]
pub(crate) struct Preparation {
    pub(crate) leader: usize,
    pub(crate) version: u64,
    /// Until when the request must wait for the commit, on the leader's clock.
    deadline: Micros,
    roles: Vec<Option<Role>>,
}
