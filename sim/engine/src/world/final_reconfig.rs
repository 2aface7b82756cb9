//! Once a healed ensemble serves, it must be able to change its members, and to add the servers that
//! wait for that.

use super::World;
use sim_oracles::reconfig::FIRST_VERSION;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::fault::MemberRole;
use sim_script::members::{id, members_of};
use sim_script::settings::security::PeerAuth;
use zk_types::is_wildcard_host;

impl World {
    /// A non-member gets no data, so the operator adds each one that asks for that, as an observer.
    /// Returns whether no server is left out, or about to be.
    pub(super) fn add_waiting_servers(&mut self) -> Result<bool, Violation> {
        let (settings, hosts) = (&self.env.settings, &self.ensemble.hosts);
        let leaves_out = settings.peer_auth == PeerAuth::Off;
        let Some(leader) = self.ensemble.leader().filter(|_| leaves_out) else {
            return Ok(true);
        };
        let replica = hosts[leader].replica().expect("a leader runs");
        let (members, pending) = replica.known_members();
        if pending.is_some() || replica.requested_members().next().is_some() {
            return Ok(false);
        }
        let is_left_out =
            |server: &usize| !members.is_empty() && members.get(id(*server)).is_none();
        let left_out = Vec::from_iter((0..hosts.len()).filter(is_left_out));
        let asks = |server: &&usize| {
            let reason = hosts[**server]
                .replica()
                .and_then(|it| it.availability().reason);
            reason.is_some_and(|it| it.message.contains("`vivarium members"))
        };
        let may_change = !hosts[leader].is_paused() && self.operator.unfinished().is_none();
        let Some(&server) = left_out.iter().find(asks).filter(|_| may_change) else {
            return Ok(left_out.is_empty());
        };
        let mut roles = vec![MemberRole::Observer; hosts.len()];
        roles[leader] = MemberRole::Voter(1);
        let known = hosts[leader].with_known_hosts(&members_of(&roles));
        let mut line = known.get(id(server)).expect("all are listed").clone();
        if let Some(own) = hosts[server].own_line()
            && !own.addresses.iter().any(|it| is_wildcard_host(&it.host))
        {
            line.addresses = own.addresses;
        }
        let next = members.clone().with_member(id(server), line);
        let base = members.version().max(FIRST_VERSION);
        self.env.count("operator: waiting server added");
        self.ensemble.reconfigs.sent(base, next.clone());
        self.ensemble
            .reconfigure(leader, &next, false, &mut self.env)?;
        self.flush()?;
        Ok(false)
    }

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
