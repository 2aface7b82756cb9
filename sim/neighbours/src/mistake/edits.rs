//! A careless operator, who restarts any server with any member list, and later undoes the edits.
//! The ensemble may stop serving meanwhile, but must stay safe:
//!
//! - An epoch has one leader, and the servers that have its marker intersect every quorum of the
//!   previous epoch.
//! - An acknowledged write is durable on a quorum of its leader's list, and every tree that is
//!   served later has it.

use super::{Mistake, Pending, Stage};
use crate::server::Server;
use crate::site::Site;
use replica::Need;
use sim_environment::Micros;
use sim_oracles::quorum_model::is_quorum_of;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::fault::MemberRole;
use sim_script::members::{id, members_in_groups, members_of};
use sim_script::names::{server_name, zxid_name};
use std::collections::{BTreeMap, BTreeSet};
use zab_core::Role;
use zk_types::{Membership, ServerId};

/// How long the operator waits after the undo, before reading the servers' messages.
const PATIENCE_TICKS: u64 = 4;

/// The edits of one mistake, and the epochs that began under them.
#[derive(Default)]
pub(super) struct Edits {
    /// Each edited server with its former list, oldest first. An empty list is none.
    former: Vec<(usize, Membership)>,
    /// Every list that a server has had, with that server.
    given: Vec<(usize, Membership)>,
    /// By epoch; 0 stands for those before the first edit.
    terms: BTreeMap<u32, Term>,
    /// Whether all servers had a vote before the first edit. A first start waits for every voter.
    was_founded: bool,
    has_promoted_observers: bool,
}

struct Term {
    /// The server, and the number of its start.
    leader: Option<(usize, u64)>,
    /// What the operator listed for the leader, or else its log, and each proposal since.
    lists: Vec<Membership>,
}

/// The list that an edit asks for, unless a real server would reject it as a config file.
pub(super) fn list_for(
    server: usize,
    roles: &[MemberRole],
    groups: usize,
    site: &Site,
) -> Option<Membership> {
    if roles.iter().all(|role| *role == MemberRole::Absent) {
        return Some(Membership::default());
    }
    let list = members_in_groups(roles, groups)?;
    let has_own_line = list.get(id(site.machines.position(server))).is_some();
    let has_voter = list.voters().any(|(_, voter)| voter.weight > 0);
    (has_own_line && has_voter).then_some(list)
}

impl Mistake {
    pub(super) fn begin_edits(server: usize, site: &mut Site) -> Mistake {
        let group = site.machines.group_of(server);
        let mut mistake = Mistake::new(Stage::Edited, group.clone().collect(), 0, site);
        let list = site.machines.member_list(server);
        mistake.edits.was_founded = group.clone().all(|member| site.is_member(member));
        mistake.edits.given = group.map(|member| (member, list.clone())).collect();
        let (leader, lists) = (None, vec![list]);
        mistake.edits.terms.insert(0, Term { leader, lists });
        mistake
    }

    pub(super) fn edit(
        &mut self,
        (server, list): (usize, Membership),
        duration: Micros,
        downtime: Micros,
        site: &mut Site,
    ) {
        let former = site.servers[server].configured_members();
        self.edits.former.push((server, former));
        self.until = self.until.max(site.machines.now() + duration);
        self.give(server, list, downtime, site);
    }

    fn give(&mut self, server: usize, list: Membership, downtime: Micros, site: &mut Site) {
        site.restart(server, downtime);
        site.servers[server].set_members(&list, &site.machines);
        self.edits
            .given
            .push((server, or_itself(list, server, site)));
    }

    fn give_to_all(&mut self, list: &Membership, site: &mut Site) {
        for server in self.involved.clone() {
            self.give(server, list.clone(), 0, site);
        }
        self.until = site.machines.now();
    }

    /// Undoes the latest edit that is still in force.
    pub(super) fn undo_edit(mut self, site: &mut Site) -> Mistake {
        if self.stage == Stage::Edited {
            let text = "the edits are undone".to_owned();
            site.machines.note("fault", text);
        }
        if let Some((server, list)) = self.edits.former.pop() {
            self.give(server, list, 0, site);
        }
        self.until = site.machines.now();
        self.stage = match self.edits.former.is_empty() {
            true => Stage::Undone,
            false => Stage::Undoing,
        };
        self
    }

    pub(super) fn demote_observers(mut self, site: &mut Site) -> Mistake {
        self.give_to_all(&site.machines.member_list(self.involved[0]), site);
        self.stage = Stage::Undone;
        self
    }

    /// An undo is itself an edit, and may be too large: it can take the vote from an observer that
    /// the edited list needs. The operator then follows the advice, and goes through a list in which
    /// all servers vote. Members that have reached the log take a reconfiguration.
    pub(super) fn complete_undo(&mut self, site: &mut Site) {
        let right = site.machines.member_list(self.involved[0]);
        let mut group = self.involved.iter().copied();
        if let Some(leader) = group.find(|it| site.servers[*it].is_leading()) {
            if !site.servers[leader].has_roles_of(&right) {
                site.servers[leader].restate_members(false, &mut site.machines);
            }
            return;
        }
        let is_observer = |named: ServerId| right.get(named).is_some() && !votes(named, &right);
        let needs_observer = |server: &usize| {
            let named = missing_voters(&site.servers[*server]);
            named.into_iter().flatten().any(is_observer)
        };
        let patience = PATIENCE_TICKS * site.machines.settings.tick;
        if site.machines.now() >= self.until + patience
            && !self.edits.has_promoted_observers
            && self.involved.iter().any(needs_observer)
        {
            let text = "lists the voters that the servers ask for".to_owned();
            site.machines.note("operator", text);
            Rule::WorkingAdvice.checked();
            let all = members_of(&vec![MemberRole::Voter(1); self.involved.len()]);
            self.give_to_all(&all, site);
            (self.stage, self.edits.has_promoted_observers) = (Stage::Promoted, true);
        }
    }

    /// A server may name only former voters, and only if some list had other voters than its own.
    pub(super) fn check_reasons(&self, site: &Site) -> Result<(), Violation> {
        for &server in &self.involved {
            let Some(named) = missing_voters(&site.servers[server]) else {
                continue;
            };
            Rule::TrueReason.checked();
            let me = id(site.machines.position(server));
            let has_voted = |it: ServerId| self.edits.lists().any(|list| votes(it, list));
            if named.is_empty() || named.iter().any(|it| *it == me || !has_voted(*it)) {
                let what = format!("waits for {named:?}, which are not its former peers");
                return Err(Rule::TrueReason.violated_by(server, &what));
            }
        }
        Ok(())
    }

    /// While the edits are in force, a server without a list serves or says why not. Servers that
    /// agree on a list must serve if they are a quorum of every list so far.
    pub(super) fn pending_while_edited(&self, site: &Site) -> Option<Pending> {
        let mut waiting = self.involved.iter().copied();
        waiting.find_map(|server| {
            let own = &site.servers[server];
            if own.is_serving() {
                return None;
            }
            if own.is_standalone {
                Rule::TrueReason.checked();
                let what = "neither serves without its list nor names its former voters";
                let is_silent = missing_voters(own).is_none();
                return is_silent.then(|| Rule::TrueReason.violated_by(server, what));
            }
            // With reconfiguration, any of the lists may have reached the log.
            let (settings, list) = (&site.machines.settings, &own.file);
            let agrees = |it: &usize| {
                let peer = &site.servers[*it];
                !peer.is_standalone && peer.has_roles_of(list)
            };
            let agreeing = self.involved.iter().copied().filter(agrees);
            let voters = BTreeSet::from_iter(agreeing.map(|it| id(site.machines.position(it))));
            // A voter without weight can neither lead, nor support a shorter log than its own.
            let has_weight =
                |it: &ServerId| list.voters().any(|(id, own)| id == *it && own.weight > 0);
            let voters = || voters.iter().copied().filter(has_weight);
            let must_serve = !settings.reconfigures
                && self.edits.was_founded
                && voters().any(|it| it == id(site.machines.position(server)))
                && self.edits.lists().all(|it| is_quorum_of(voters(), it));
            let what = "does not serve, although a quorum of every list has the same one";
            must_serve.then(|| Rule::MajorityServes.violated_by(server, what))
        })
    }

    pub(super) fn pending_after_undo(&self, site: &Site) -> Option<Pending> {
        Rule::MistakeCorrected.checked();
        let right = site.machines.member_list(self.involved[0]);
        let is_wrong = |server: &&usize| {
            let server = &site.servers[**server];
            !server.is_serving() || self.stage == Stage::Undone && !server.has_roles_of(&right)
        };
        let server = self.involved.iter().find(is_wrong)?;
        let what = "does not serve as before, although the edits are undone";
        Some(Rule::MistakeCorrected.violated_by(*server, what))
    }

    /// Follows a leader after each of its steps, and checks the beginning of its epoch.
    pub(crate) fn on_step(&mut self, server: usize, site: &mut Site) -> Result<(), Violation> {
        let own = &site.servers[server];
        let (Some(Role::Leading { epoch }), Some(replica)) = (own.role(), &own.replica) else {
            return Ok(());
        };
        if self.edits.terms.is_empty() || !self.involved.contains(&server) {
            return Ok(());
        }
        let (current, pending) = replica.known_members();
        let logged = [current].into_iter().chain(pending);
        let logged = logged.filter(|list| list.version() != 0);
        let leader = Some((server, own.starts));
        if let Some(term) = self.edits.terms.get_mut(&epoch.0) {
            if term.leader != leader {
                let what = format!("leads epoch {}, which had a leader already", epoch.0);
                return Err(Rule::ElectionSafety.violated_by(server, &what));
            }
            for list in logged {
                if !term.lists.iter().any(|it| it.version() == list.version()) {
                    term.lists.push(list.clone());
                }
            }
            return Ok(());
        }
        Rule::ElectionSafety.checked();
        let listed = or_itself(own.started_with.clone(), server, site);
        let listed = (current.version() == 0).then_some(listed);
        let lists = Vec::from_iter(listed.into_iter().chain(logged.cloned()));
        self.check_succession(server, epoch.0, site)?;
        self.edits.terms.insert(epoch.0, Term { leader, lists });
        Ok(())
    }

    /// Without the servers that have stored the new marker, the previous epoch has no quorum.
    fn check_succession(
        &self,
        leader: usize,
        epoch: u32,
        site: &mut Site,
    ) -> Result<(), Violation> {
        let marker = u64::from(epoch) << 32;
        let holders = self.ids_where(site, |server, site| site.image(server).has(marker));
        let can_go_on = |list: &Membership| {
            let others = list.voters().map(|(id, _)| id);
            is_quorum_of(others.filter(|id| !holders.contains(id)), list)
        };
        Rule::FormerVoters.checked();
        if !self.edits.lists_of(epoch - 1).iter().all(can_go_on) {
            return Ok(());
        }
        let what = format!(
            "begins epoch {epoch} with [{}], and a quorum of the former voters can go on without them",
            self.names(&holders)
        );
        Err(Rule::FormerVoters.violated_by(leader, &what))
    }

    /// A write is acknowledged only if it is durable on a quorum of what its leader listed.
    pub(crate) fn on_acknowledged(
        &self,
        server: usize,
        (path, zxid): (&str, u64),
        site: &mut Site,
    ) -> Result<(), Violation> {
        if self.edits.terms.is_empty() || !self.involved.contains(&server) {
            return Ok(());
        }
        Rule::DurableQuorum.checked();
        let holders = self.ids_where(site, |holder, site| site.stores(holder, path));
        let mut lists = self.edits.lists_of(zk_types::Zxid(zxid).epoch().0).iter();
        if lists.any(|list| is_quorum_of(holders.iter().copied(), list)) {
            return Ok(());
        }
        let what = format!(
            "acknowledges {}, which is durable only on [{}]",
            zxid_name(zxid),
            self.names(&holders)
        );
        Err(Rule::DurableQuorum.violated_by(server, &what))
    }

    fn ids_where(&self, site: &mut Site, test: impl Fn(usize, &mut Site) -> bool) -> Vec<ServerId> {
        let servers = self.involved.iter().enumerate();
        let found = servers.filter(|(_, server)| test(**server, site));
        found.map(|(position, _)| id(position)).collect()
    }

    fn names(&self, ids: &[ServerId]) -> String {
        let servers = self.involved.iter().enumerate();
        let named = servers.filter(|(position, _)| ids.contains(&id(*position)));
        Vec::from_iter(named.map(|(_, server)| server_name(*server))).join(" ")
    }
}

impl Edits {
    fn lists(&self) -> impl Iterator<Item = &Membership> {
        self.given.iter().map(|(_, list)| list)
    }

    /// The lists of the last epoch up to this one.
    fn lists_of(&self, epoch: u32) -> &[Membership] {
        let last = self.terms.range(..=epoch).next_back();
        &last.expect("the first term is 0").1.lists
    }
}

fn votes(server: ServerId, list: &Membership) -> bool {
    list.voters().any(|(voter, _)| voter == server)
}

/// A server without a list is its own quorum.
fn or_itself(list: Membership, server: usize, site: &Site) -> Membership {
    if !list.is_empty() {
        return list;
    }
    let mut roles = vec![MemberRole::Absent; site.machines.position(server)];
    roles.push(MemberRole::Voter(1));
    members_of(&roles)
}

/// The former voters that a server says it waits for.
fn missing_voters(server: &Server) -> Option<Vec<ServerId>> {
    let Need::FormerVoters { servers } = server.replica.as_ref()?.waiting()?.need else {
        return None;
    };
    Some(servers)
}
