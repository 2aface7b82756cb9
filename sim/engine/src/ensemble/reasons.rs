//! Compares the reason that a server gives for waiting with the truth. A reason rests on old
//! messages, so it may be false for a while.

use super::Ensemble;
use crate::environment::{Environment, Phase};
use crate::host::Host;
use replica::{Need, Replica, Waiting};
use sim_environment::{Micros, SECOND};
use sim_oracles::availability::DIAL_TIMEOUT;
use sim_oracles::quorum_model::is_quorum_of;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::members::id;
use sim_script::settings::deployment::Layout;
use zab_core::Role;
use zk_types::{ServerId, Standing};

/// The longest back-off between two verdicts, with some room for a slow clock.
const VERDICT_INTERVAL_MAX: Micros = 62 * SECOND;

/// The checks of one server's reason, which are at least a tick apart.
#[derive(Clone, Default)]
pub(super) struct ReasonChecks {
    pub(super) due: Micros,
    /// How many in a row have found it false.
    failed: u32,
    /// Since when the disk of a server that says that it is not whole has had no defect.
    whole_since: Option<Micros>,
}

impl Ensemble {
    pub(super) fn check_reason(
        &mut self,
        server: usize,
        env: &mut Environment,
    ) -> Result<(), Violation> {
        let now = env.queue.now();
        let replica = self.hosts[server].replica();
        let Some(replica) = replica.filter(|_| self.reasons[server].due <= now) else {
            return Ok(());
        };
        let falsehood = match replica.waiting() {
            Some(waiting) => {
                Rule::TrueReason.checked();
                env.count(counter(&waiting.need));
                let truth = self.refutation(server, &waiting, env)?;
                let reason = || self.hosts[server].replica().map(super::remedies::message);
                truth.map(|it| format!("says \"{}\", but {it}", reason().unwrap_or_default()))
            }
            None => (!takes_full_part(replica)).then(|| "waits without a reason".to_owned()),
        };
        let checks = &mut self.reasons[server];
        checks.due = now + env.settings.tick;
        checks.failed = falsehood.as_ref().map_or(0, |_| checks.failed + 1);
        let failed_max = 2 * (env.settings.init_limit + env.settings.sync_limit);
        match falsehood {
            Some(seen) if checks.failed > failed_max => {
                Err(Rule::TrueReason.violated_by(server, &seen))
            }
            Some(_) => {
                Rule::TrueReason.excused("because this reason may still rest on old messages");
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// Whether a disk has no defect, and its server has read it since or should have.
    fn has_overlooked_whole_disk(&mut self, server: usize, now: Micros) -> bool {
        let (host, since) = (&self.hosts[server], &mut self.reasons[server].whole_since);
        if host.disk.has_defect(id(server)) {
            *since = None;
            return false;
        }
        let since = *since.get_or_insert(now);
        host.last_verdict > since || now > since + VERDICT_INTERVAL_MAX
    }

    /// Whether the newest tree of any running server is within this one's data limit. It learns
    /// the size by dialling, so a peer whose name does not resolve is left out.
    pub(crate) fn data_fits(&self, server: usize) -> bool {
        let can_ask = |peer: usize| peer == server || self.deployment.lost_name != Some(peer);
        let hosts = self.hosts.iter().enumerate();
        let running = hosts.filter_map(|(peer, host)| host.replica().filter(|_| can_ask(peer)));
        let newest = running.max_by_key(|replica| replica.applied());
        let bytes = newest.map_or(0, |replica| replica.show_memory().data);
        let limit = self.hosts[server]
            .replica()
            .and_then(|it| it.show_memory().limit);
        limit.is_none_or(|limit| bytes <= limit / 2)
    }

    /// A fact that contradicts the reason.
    fn refutation(
        &mut self,
        server: usize,
        waiting: &Waiting,
        env: &Environment,
    ) -> Result<Option<&'static str>, Violation> {
        let mut need = &waiting.need;
        if let Need::NotWhole { besides, .. } = need {
            if self.has_overlooked_whole_disk(server, env.queue.now()) {
                return Ok(Some("its disk is whole"));
            }
            need = besides;
        }
        let mut intact = Vec::new();
        if let Need::Refounding { .. } = need {
            for (other, host) in self.hosts.iter().enumerate() {
                intact.extend(self.oracles.is_intact(other, host)?.then(|| id(other)));
            }
        }
        let own = self.hosts[server].replica().expect("it runs");
        let (me, members) = (id(server), own.known_members().0);
        let running = || self.hosts.iter().filter_map(Host::replica);
        let peer = |id: &ServerId| running().find(|it| it.config().me == *id);
        let leader = own.summary().vote.and_then(|vote| peer(&vote.leader));
        let has_plain_addresses = matches!(
            env.settings.deployment.layout,
            Layout::Plain | Layout::Grown
        );
        let agrees = |id: &ServerId| {
            let has_same_list = |it: &Replica| it.known_members() == own.known_members();
            has_plain_addresses && members.get(me).is_some() && peer(id).is_some_and(has_same_list)
        };
        let is_healed = !matches!(env.phase, Phase::Faults);
        let has_redialled = env.queue.now() > env.settings.faults_end + DIAL_TIMEOUT;
        if is_healed && has_redialled && waiting.unreachable.iter().any(agrees) {
            return Ok(Some("it can reach one of them"));
        }
        let (is_false, truth) = match need {
            Need::Vote => {
                let learners = leader.map_or_default(|it| it.summary().learners);
                let is_counted = learners.iter().any(|it| it.server == me && it.counted);
                (is_counted, "its leader counts it")
            }
            Need::Membership if has_leader(own) => {
                (own.members().get(me).is_some(), "it is a member")
            }
            Need::Membership => {
                let leader = self.leader().and_then(|it| self.hosts[it].replica());
                let is_listed = leader.is_some_and(|it| it.members().get(me).is_some());
                (is_healed && has_redialled && is_listed, "it is a member")
            }
            Need::Memory { used, limit } if used <= limit => (true, "its numbers deny that"),
            Need::Memory { .. } => {
                if self.deployment.lost_name.is_some() {
                    Rule::TrueReason
                        .excused("because this server cannot ask one peer for the size");
                }
                (is_healed && self.data_fits(server), "the data fits")
            }
            Need::Space => {
                let mut files = self.hosts[server].disk.durable_files();
                let has_copy = files.any(|(file, _)| file.name.starts_with("replaced-"));
                (!has_copy, "it has set no files aside")
            }
            Need::Cutover => (self.oracles.has_cut_over(), "there was a cutover"),
            Need::Migration | Need::OldEnsemble => {
                (env.settings.migration.is_none(), "it does not migrate")
            }
            _ if own.is_serving() && !own.is_read_only() && has_leader(own) => (true, "it serves"),
            Need::CatchUp { leader } => {
                let is_gone = is_healed && peer(leader).is_none();
                (is_gone, "that server is down")
            }
            Need::Disk { hangs } => (hangs.is_zero(), "no write is pending"),
            _ if has_leader(own) => (true, "it has a leader"),
            // Data proves nothing: after a cutover or a refound, a new ensemble starts on old data.
            Need::AllMembers if own.summary().standing != Standing::Fresh => {
                (true, "it has joined one")
            }
            Need::AllMembers => {
                let others = members.voters().map(|(id, _)| id).filter(|id| *id != me);
                let reached = |id| peer(&id).filter(|_| is_healed && has_redialled && agrees(&id));
                let others = Vec::from_iter(others.map(|id| reached(id).map(has_leader)));
                return Ok(refute_all_members(&others));
            }
            Need::OtherVoters => {
                let has_vote = matches!(own.summary().standing, Standing::Fresh | Standing::Member);
                (has_vote, "it has a vote")
            }
            Need::Refounding { .. } => {
                let is_quorum = is_quorum_of(intact.into_iter(), members);
                (is_quorum, "a quorum has its data")
            }
            // These runs change the voters only by reconfiguration.
            Need::FormerVoters { .. } if !env.settings.reconfigures => {
                (true, "the voters have never changed")
            }
            Need::FormerVoters { servers } => {
                let takes_part = |id: &ServerId| {
                    let is_member = |it: &Replica| it.summary().standing == Standing::Member;
                    let votes = members.voters().any(|(voter, _)| voter == *id);
                    votes && agrees(id) && peer(id).is_some_and(is_member)
                };
                let is_false = is_healed && has_redialled && servers.iter().all(takes_part);
                (is_false, "all of them run with its list")
            }
            Need::Identity { expected, .. } => {
                let is_false = is_healed && has_redialled && agrees(expected);
                (is_false, "that server is at its address")
            }
            Need::Handshake { servers, .. } => {
                let is_false = is_healed && has_redialled && servers.iter().any(agrees);
                (is_false, "it can connect to one of them")
            }
            Need::Listing { servers } => (servers.iter().any(agrees), "one of them lists it"),
            Need::History { servers } => {
                let is_empty = |it: &Replica| it.summary().last.0 == 0 && it.history_id().is_none();
                let mut sides = servers.iter().filter_map(peer).chain([own]);
                (sides.any(is_empty), "one side has no data")
            }
            Need::Election => {
                let ids = running().map(|it| it.config().me);
                (!is_quorum_of(ids, members), "no quorum runs")
            }
            Need::Majority { .. } | Need::Leader | Need::Snapshot | _ => (false, ""),
        };
        Ok(is_false.then_some(truth))
    }
}

/// A fact that shows that a server does not wait for the voters of a new ensemble. `others` says of
/// each other voter whether it has a leader, or has `None` if the server may be unable to reach it.
fn refute_all_members(others: &[Option<bool>]) -> Option<&'static str> {
    if others.contains(&Some(true)) {
        Some("it can reach a voter that has a leader")
    } else {
        (!others.contains(&None)).then_some("it can reach all voters")
    }
}

/// Asks the protocol, because a server keeps its role in Apache's ensemble beyond the cutover.
pub(super) fn has_leader(replica: &Replica) -> bool {
    matches!(
        replica.summary().role,
        Role::Leading { .. } | Role::Following { .. }
    )
}

fn takes_full_part(replica: &Replica) -> bool {
    let summary = replica.summary();
    let mut voters = replica.known_members().0.voters();
    let needs_vote = summary.role != Role::Looking && voters.any(|(id, _)| id == summary.me);
    replica.is_serving() && (!needs_vote || summary.standing == Standing::Member)
}

fn counter(need: &Need) -> &'static str {
    match need {
        Need::AllMembers => "reason: all-members",
        Need::Majority { .. } => "reason: quorum",
        Need::Refounding { .. } => "reason: refound",
        Need::FormerVoters { .. } => "reason: former-voters",
        Need::Election => "reason: election",
        Need::Leader => "reason: leader",
        Need::Disk { .. } => "reason: disk",
        Need::CatchUp { .. } => "reason: catch-up",
        Need::Vote => "reason: vote",
        Need::Membership => "reason: membership",
        Need::Listing { .. } => "reason: listing",
        Need::Identity { .. } => "reason: identity",
        Need::Handshake { .. } => "reason: handshake",
        Need::History { .. } => "reason: history",
        Need::Memory { .. } => "reason: memory",
        Need::NotWhole { .. } => "reason: not-whole",
        Need::Migration => "reason: migration",
        Need::OldEnsemble => "reason: old-ensemble",
        Need::Cutover => "reason: cutover",
        Need::Snapshot | _ => "reason: other",
    }
}

#[cfg(test)]
mod tests {
    use super::refute_all_members;

    #[test]
    fn a_server_waits_for_all_members_only_if_one_is_missing_and_none_has_a_leader() {
        assert_eq!(refute_all_members(&[Some(false), None]), None);
        assert!(refute_all_members(&[Some(false), Some(false)]).is_some());
        assert!(refute_all_members(&[Some(true), None]).is_some());
    }
}
