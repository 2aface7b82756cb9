//! Once a healed ensemble serves, it must be able to change its members.

use super::World;
use sim_oracles::reconfig::FIRST_VERSION;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::fault::MemberRole;
use sim_script::members::members_of;

impl World {
    /// Asks the leader to make every server a voter. Returns whether that has been committed.
    pub(super) fn reconfigure_at_last(&mut self) -> Result<bool, Violation> {
        let leader = self.ensemble.leader().expect("the ensemble is healthy");
        let host = &self.ensemble.hosts[leader];
        let replica = host.replica().expect("a leader runs");
        let (members, pending) = replica.known_members();
        let servers = self.ensemble.hosts.len();
        let before = *self.ending.members_version.get_or_insert(members.version());
        if members.version() > before && members.voters().count() == servers {
            Rule::ValidReconfig.checked();
            return Ok(true);
        }
        if pending.is_none() && replica.requested_members().next().is_none() {
            let next = host.with_known_hosts(&members_of(&vec![MemberRole::Voter(1); servers]));
            let base = members.version().max(FIRST_VERSION);
            self.ensemble.reconfigs.sent(base, next.clone());
            self.ensemble
                .reconfigure(leader, &next, false, &mut self.env)?;
            self.flush()?;
        }
        Ok(false)
    }
}
