//! How servers stand towards the ensemble, as their disks say.

use super::Durability;
use crate::image::DurableStanding;
use crate::quorum_model::{Servers, bit};

impl Durability {
    /// The servers whose disks state this standing. A server with the disk of another does not start.
    pub(super) fn standing(&self, standing: DurableStanding) -> Servers {
        let stands = |server: &usize| {
            let promise = self.images[*server].promise;
            let is_sound = !self.is_corrupt(*server) && !self.exchanged[*server];
            is_sound && promise.is_some_and(|promise| promise.standing == standing)
        };
        let servers = (0..self.images.len()).filter(stands);
        servers.fold(0, |set, server| set | bit(server))
    }

    /// Whether the servers of `set`, which are new, can found an ensemble that `leader` leads: they need all voters in the
    /// configuration file of the leader, or a quorum of these voters whose disks are marked as new.
    pub fn may_found(&self, leader: usize, set: Servers) -> bool {
        let listed = self.quorums.rule_of_file(leader);
        let is_enough = set & listed.voters == listed.voters || listed.is_quorum(set & self.marked);
        listed.votes(leader) && is_enough
    }

    /// Whether the server is the only voter, whatever its own disk says. No other server relies on the promise of a lone
    /// voter.
    pub(super) fn is_lone_voter(&self, server: usize) -> bool {
        let rules = self.rules_in_play();
        rules.iter().all(|rule| rule.voters == bit(server))
    }
}
