//! Moves servers to other addresses, and checks the addresses that they use.
//!
//! A server that restarts at a new address looks like a *copy* of its machine, which must not
//! disturb the original. Only the copy is simulated, and a dial to an old address counts as a
//! disturbance. A *lost name* no longer resolves.

use super::Ensemble;
use super::remedies::{doubts_address, message};
use crate::advice::says_to_add_observer_line;
use crate::environment::Environment;
use crate::host::Host;
use crate::net::{Location, Net};
use replica::Replica;
use sim_environment::Port;
use sim_oracles::quorum_model::{is_quorum_alone, is_quorum_of};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_oracles::void::Void;
use sim_script::fault::Crash;
use sim_script::members::id;
use sim_script::names::server_name;
use sim_script::settings::deployment::Layout;
use zab_core::Role;
use zk_types::{Member, MemberAddress, Membership, ServerId, Standing, is_wildcard_host};

impl Ensemble {
    pub(crate) fn move_all(&mut self, env: &mut Environment) {
        let moved: Vec<Location> = (0..self.hosts.len())
            .map(|server| self.relocate(server, env))
            .collect();
        for host in &mut self.hosts {
            host.correct_lines(&moved);
        }
    }

    pub(crate) fn move_server(&mut self, server: usize, env: &mut Environment) {
        self.deployment.has_served_unlisted = false;
        let location = self.relocate(server, env);
        self.hosts[server].correct_lines(&[location]);
        self.deployment.moved = Some(server);
        self.deployment.is_copy = true;
    }

    /// Puts the moved server's address, if there is one, into the config files, and restarts the
    /// other servers.
    pub(crate) fn correct_addresses(&mut self, env: &mut Environment) {
        let Some(moved) = self.deployment.moved.take() else {
            return;
        };
        let has_reconfigured = |replica: &Replica| {
            let (current, pending) = replica.known_members();
            current.version() != 0 || pending.is_some()
        };
        let mut replicas = self.hosts.iter().filter_map(Host::replica);
        // The moved server took its old address in the first list for a planned move, and may have
        // written it to its file.
        if self.deployment.has_served_unlisted && replicas.any(has_reconfigured) {
            self.restart(moved, env);
            self.hosts[moved].correct_lines(&[env.net.location(moved)]);
        }
        for server in (0..self.hosts.len()).filter(|server| *server != moved) {
            self.restart(server, env);
            if let Some(line) = self.hosts[moved].own_line() {
                self.hosts[server].add_missing_line(id(moved), line);
            }
            self.hosts[server].correct_lines(&[env.net.location(moved)]);
        }
    }

    /// If the log lists the leader as `0.0.0.0`, the operator names it in the files of the members
    /// whose messages ask for that.
    pub(crate) fn name_wildcard_leader(&mut self, env: &mut Environment) {
        let Some(leader) = self.leader() else { return };
        let members = self.hosts[leader].replica().expect("it leads").members();
        let is_wildcard = |it: &Member| it.addresses.iter().all(|at| is_wildcard_host(&at.host));
        let has_address =
            |list: &Membership| list.get(id(leader)).is_some_and(|it| !is_wildcard(it));
        if has_address(members) {
            return;
        }
        let is_stuck = |replica: &Replica| {
            let (current, pending) = replica.known_members();
            replica.role() == Role::Looking
                && !has_address(current)
                && !pending.is_some_and(has_address)
                && message(replica).contains("`server.N` lines")
        };
        let members = members.clone();
        for server in 0..self.hosts.len() {
            let host = &mut self.hosts[server];
            if host.replica().is_some_and(is_stuck)
                && let Some(line) = host.with_known_hosts(&members).get(id(leader))
                && host.add_missing_line(id(leader), line.clone())
            {
                env.count("operator: address corrected as advised");
                self.restart(server, env);
            }
        }
    }

    /// If all members were replaced at once and have moved since, the operator adds the lines that
    /// the servers' messages ask for. If the old and new members overlap, the servers must find each
    /// other without help.
    pub(crate) fn list_moved_servers_if_advised(&mut self, env: &mut Environment) {
        if self.leader().is_some() {
            return;
        }
        let asks_for = |replica: &Replica, peer| {
            let (old, new) = replica.known_members();
            new.is_some_and(|new| new.iter().all(|(member, _)| old.get(member).is_none()))
                && doubts_address(replica, peer)
                && says_to_add_observer_line(&message(replica))
        };
        let all = 0..self.hosts.len();
        let moved = all.clone().filter(|peer| env.net.location(*peer).site > 0);
        let lines = moved.filter_map(|peer| Some((id(peer), self.hosts[peer].own_line()?)));
        let lines = Vec::from_iter(lines);
        for server in all {
            let (host, mut is_edited) = (&mut self.hosts[server], false);
            for (peer, line) in &lines {
                is_edited |= host.replica().is_some_and(|it| asks_for(it, *peer))
                    && host.add_missing_line(*peer, line.clone());
            }
            if is_edited {
                env.count("operator: address corrected as advised");
                let name = server_name(server);
                env.note("operator", format!("adds the lines that {name} asks for"));
                self.restart(server, env);
            }
        }
    }

    /// A leader announces new ports only to members. If a non-member knows only old ones, and says
    /// so, the operator corrects its file.
    pub(crate) fn correct_ports_of_non_members(&mut self, env: &mut Environment) {
        let Some(leader) = self.leader() else { return };
        let members = self.hosts[leader]
            .replica()
            .expect("it leads")
            .members()
            .clone();
        let has_new_ports = |(voter, known): (ServerId, &Member)| {
            let current = members.get(voter);
            current.is_some_and(|it| it.addresses[0].quorum_port != known.addresses[0].quorum_port)
        };
        let is_stuck = |replica: &Replica| {
            let (me, (current, pending)) = (replica.config().me, replica.known_members());
            let known = current
                .voters()
                .chain(pending.into_iter().flat_map(Membership::voters));
            replica.role() == Role::Looking
                && members.get(me).is_none()
                && known
                    .filter(|(voter, _)| *voter != me)
                    .all(|it| has_new_ports(it) && doubts_address(replica, it.0))
        };
        for server in 0..self.hosts.len() {
            let host = &mut self.hosts[server];
            if host.replica().is_some_and(is_stuck) && host.correct_ports(&members) {
                env.count("operator: address corrected as advised");
                self.restart(server, env);
            }
        }
    }

    pub(crate) fn lose_name(&mut self, server: usize, env: &mut Environment) {
        self.restart(server, env);
        self.deployment.lost_name = Some(server);
    }

    /// Makes a lost name resolve again, but only in the two cases in which the ensemble cannot
    /// recover without it.
    pub(crate) fn restore_name_if_needed(&mut self, env: &mut Environment) {
        let Some(lost) = self.deployment.lost_name else {
            return;
        };
        let hosts = self.hosts.iter();
        let summaries = hosts.map(|host| Some(host.replica()?.summary()));
        let Some(summaries) = summaries.collect::<Option<Vec<_>>>() else {
            return;
        };
        let own = &summaries[lost];
        let lists = self
            .hosts
            .iter()
            .filter_map(|host| Some(host.replica()?.members()));
        let members = lists.max_by_key(|list| list.version()).expect("they run");
        let is_fresh = own.standing == Standing::Fresh;
        let must_lead = |list: &Membership| {
            let has_weight = |server| list.voters().any(|(id, it)| id == server && it.weight > 0);
            let mut others = summaries.iter().filter(|other| {
                other.me != own.me && other.standing == own.standing && has_weight(other.me)
            });
            let is_needed = is_fresh
                || own.standing == Standing::Member
                    && !is_quorum_of(others.clone().map(|other| other.me), list);
            let has_rival = summaries
                .iter()
                .any(|it| it.me != own.me && has_weight(it.me));
            is_needed && (own.last.0 > 0 || !has_rival) && others.all(|other| other.last < own.last)
        };
        let (_, pending) = self.hosts[lost].replica().expect("it runs").known_members();
        // The servers that lack a proposed list elect a leader without regard to it.
        let is_binding = |proposed: &&Membership| {
            let lacks_it = |replica: &&Replica| {
                let (current, pending) = replica.known_members();
                pending.unwrap_or(current).version() != proposed.version()
                    && replica.summary().standing == Standing::Member
            };
            let lacking = self.hosts.iter().filter_map(Host::replica).filter(lacks_it);
            !is_quorum_of(lacking.map(|replica| replica.config().me), members)
        };
        // Votes can also go to where the server's own come from, but one that does not know of its
        // promotion sends none.
        let votes_in = |list: &Membership| list.voters().any(|(id, _)| id == own.me);
        let is_unaware =
            votes_in(members) && !votes_in(self.hosts[lost].replica().expect("it runs").members());
        let void = if is_fresh && (is_unaware || env.settings.deployment.layout == Layout::Nat) {
            Void::NameRestoredForEmptyServer
        } else if must_lead(members) || pending.filter(is_binding).is_some_and(must_lead) {
            Void::NameRestoredForLatestLog
        } else {
            return;
        };
        self.leave_fault_model(void, env);
        self.deployment.lost_name = None;
    }

    pub(super) fn restart(&mut self, server: usize, env: &mut Environment) {
        let downtime = env.settings.tick / 4 * (server as u64 + 1);
        self.crash(server, Crash::process().back_after(downtime), env);
    }

    fn relocate(&mut self, server: usize, env: &mut Environment) -> Location {
        self.restart(server, env);
        env.net.relocate(server);
        env.net.location(server)
    }

    /// Notes whether the moved server serves before the log has a member list.
    pub(super) fn watch_moved_server(&mut self, server: usize) {
        let is_unlisted = |replica: &Replica| {
            matches!(
                replica.role(),
                Role::Leading { .. } | Role::Following { .. }
            ) && replica.known_members().0.version() == 0
        };
        self.deployment.has_served_unlisted |= self.deployment.moved == Some(server)
            && self.hosts[server].replica().is_some_and(is_unlisted);
    }

    /// Checks that a copy does not serve, and that a serving server listens on its configured
    /// ports.
    pub(super) fn check_addresses(
        &mut self,
        server: usize,
        env: &Environment,
    ) -> Result<(), Violation> {
        if let Layout::Plain | Layout::Grown = env.settings.deployment.layout {
            return Ok(());
        }
        let host = &self.hosts[server];
        let serves = matches!(
            self.role(server),
            Some(Role::Leading { .. } | Role::Following { .. })
        );
        let violation = |rule: Rule, seen: &str| {
            let seen = format!("{} {seen}", server_name(server));
            Err(rule.violated(seen).server(server))
        };
        if self.deployment.moved == Some(server) && self.deployment.is_copy {
            let members = self.members();
            // Peers have no address of a non-member, and a process that they have admitted stays so
            // when it is added.
            let needs_no_admission =
                members.get(id(server)).is_none() || serves && is_quorum_alone(server, &members);
            if !host.has_address_history() {
                self.deployment.is_copy = false;
                Rule::CopyRejected
                    .excused("because the moved server's disk records no earlier address");
            } else if needs_no_admission {
                self.deployment.is_copy = false;
                Rule::CopyRejected
                    .excused("because the moved server is not a member, or is a quorum by itself");
            } else if serves {
                let seen = "serves, and the others still have its old address";
                return violation(Rule::CopyRejected, seen);
            } else {
                Rule::CopyRejected.checked();
            }
        }
        let Some(replica) = host.replica().filter(|_| serves) else {
            return Ok(());
        };
        let is_open = |address: &MemberAddress| {
            let listens = |number, port| env.net.listens(server, number, port);
            listens(address.quorum_port, Port::Quorum)
                && listens(address.election_port, Port::Election)
        };
        if let Some(own) = replica.known_members().0.get(replica.config().me) {
            Rule::ListeningPorts.checked();
            if !own.addresses.iter().all(is_open) {
                let seen = "does not listen on the ports in its line";
                return violation(Rule::ListeningPorts, seen);
            }
        }
        Ok(())
    }

    /// At the end of a run, the leader's member list must have the servers' current addresses.
    pub(crate) fn check_logged_addresses(&self, net: &Net) -> Result<(), Violation> {
        let Some(leader) = self
            .leader()
            .and_then(|leader| self.hosts[leader].replica())
        else {
            return Ok(());
        };
        let (members, _) = leader.known_members();
        let addresses = members.iter().flat_map(|(_, member)| &member.addresses);
        for listed in addresses.filter_map(|address| Location::of(&address.host)) {
            let site = net.location(listed.server).site;
            if site > 0 {
                Rule::LoggedAddresses.checked();
            }
            if listed.site != site {
                let name = server_name(listed.server);
                let seen = format!("the leader still lists {name} at {}", listed.ip());
                return Err(Rule::LoggedAddresses.violated(seen));
            }
        }
        Ok(())
    }
}
