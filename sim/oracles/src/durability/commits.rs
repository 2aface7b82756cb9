//! The committed records, from the first sign of a commit, compared with the disks.

use super::Durability;
use crate::collections::SortedMap;
use crate::image::{DurableStanding, Mark};
use crate::quorum_model::{QuorumRule, Servers, all_agree, bit, names};
use crate::rule::Rule;
use crate::violation::Violation;
use sim_script::names::{server_name, zxid_name};
use zab_core::Summary;
use zk_types::{Standing, Zxid};

/// What was committed so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Commits {
    /// The last record that any server committed.
    last: Mark,
    /// By epoch: the last record committed by the leader.
    by_epoch: SortedMap<u32, Mark>,
    /// By epoch: how far the leader had committed after its last step.
    by_last_step: SortedMap<u32, u64>,
    /// By leader: the marker of its epoch, and the record that must be before the marker; kept until the leader's disk
    /// shows the marker.
    owed: SortedMap<usize, (u64, Mark)>,
    /// The cutover of a migration that the old ensemble has committed, and has not aborted.
    cutover: Option<u64>,
    /// The same, once a disk has a snapshot of it.
    imported: Option<Mark>,
}

/// Where a commit was seen first.
#[derive(Clone, Copy, Debug)]
pub struct Commit {
    pub zxid: u64,
    /// The epoch whose leader committed.
    pub epoch: u32,
    /// Who shows it.
    pub server: usize,
}

impl Durability {
    /// The last record that any server committed.
    pub fn last_committed(&self) -> u64 {
        self.commits.last.0
    }

    /// The old ensemble of a migration has committed a cutover, or with `None` has aborted it.
    pub fn expect_cutover(&mut self, zxid: Option<u64>) {
        self.commits.cutover = zxid;
    }

    /// The cutover that the new history starts from.
    pub fn imported(&self) -> Option<Mark> {
        self.commits.imported
    }

    /// The first snapshot of a cutover makes it the first commit of the new history.
    pub(super) fn import_cutover(&mut self, server: usize) -> Result<(), Violation> {
        let base = self.images[server].base;
        if self
            .commits
            .cutover
            .take_if(|zxid| *zxid == base.0)
            .is_none()
        {
            return Ok(());
        }
        (self.commits.imported, self.commits.last) = (Some(base), base);
        self.commits.by_epoch.insert(Zxid(base.0).epoch().0, base);
        self.chains.histories_match(server, base.0, base.1)
    }

    /// The last record that leaders of epochs before `epoch` committed.
    pub fn committed_before(&self, epoch: u32) -> u64 {
        self.before(epoch).0
    }

    fn before(&self, epoch: u32) -> Mark {
        let earlier = self.commits.by_epoch.range(..epoch);
        earlier.map(|(_, mark)| *mark).max().unwrap_or_default()
    }

    /// Everything through a record is committed, as somebody shows. At the first sign of that it
    /// is durable on a quorum, and survives.
    pub fn committed(&mut self, commit: Commit) -> Result<(), Violation> {
        let Commit {
            zxid,
            epoch,
            server,
        } = commit;
        let known = self.commits.by_epoch.get(&epoch).copied();
        if known.is_some_and(|known| known.0 >= zxid) {
            return Ok(());
        }
        Rule::Integrity.checked();
        let Some(chain) = self.chains.get(zxid) else {
            let seen = format!(
                "{} shows {} committed, which nobody proposed",
                server_name(server),
                zxid_name(zxid)
            );
            return Err(Rule::Integrity.violated(seen).server(server).at(zxid));
        };
        let mark = (zxid, chain);
        self.commits.by_epoch.insert(epoch, mark);
        if known.is_none_or(|known| known.0 >> 32 < u64::from(epoch)) {
            self.markers_commit_first(server, epoch, zxid)?;
        }
        if zxid <= self.commits.last.0 {
            return Ok(());
        }
        let before = self.commits.last.0;
        self.commits.last = mark;
        self.members_decide(before, mark)?;
        if !self.quorums.at(zxid).1.votes(server) {
            Rule::RemovedLeader.checked();
        }
        self.survives()
    }

    /// A leader that is no voter any more commits nothing after the step that says so. Within that step, the old and
    /// the new quorum may commit later records together with the reconfiguration.
    pub fn leaders_abdicate(&mut self, commit: Commit) -> Result<(), Violation> {
        let Commit { zxid, server, .. } = commit;
        let before = self.commits.by_last_step.insert(commit.epoch, zxid);
        let Some(before) = before.filter(|before| *before < zxid) else {
            return Ok(());
        };
        let (version, rule) = self.quorums.at(before);
        if version == 0 || rule.votes(server) {
            return Ok(());
        }
        let seen = format!(
            "{} commits {}, and has no vote since {}",
            server_name(server),
            zxid_name(zxid),
            zxid_name(version)
        );
        Err(Rule::RemovedLeader
            .violated(seen)
            .server(server)
            .at(zxid)
            .at(version))
    }

    /// Records are committed through `mark`: each one with new members by a quorum of the old ones and one
    /// of the new ones, those behind it by the new ones.
    fn members_decide(&mut self, before: u64, mark: Mark) -> Result<(), Violation> {
        let holder = self
            .images
            .iter()
            .zip(0..)
            .find(|(_, server)| self.holds(*server, mark));
        let changes = holder.map(|(image, _)| self.quorums.changes(image, before, mark.0));
        for version in changes.unwrap_or_default() {
            let chain = self.chains.get(version).unwrap_or_default();
            let (_, old) = self.quorums.at(version);
            self.commits_are_durable((version, chain), &[old, self.quorums.rule(version)])?;
            self.quorums.enforce(&[version]);
        }
        let (version, rule) = self.quorums.at(mark.0);
        if version == mark.0 {
            return Ok(());
        }
        self.commits_are_durable(mark, &[rule])
    }

    /// A server knows the members that its log names, and no log names two lists that may not be committed.
    pub(super) fn members_are_those_of_the_log(
        &self,
        server: usize,
        now: &Summary,
    ) -> Result<(), Violation> {
        if !self.quorums.has_changed() || !now.settled || now.standing == Standing::Fresh {
            return Ok(());
        }
        let (known, image) = (self.quorums.known(server), &self.images[server]);
        let committed = now.committed.0.max(self.stated[server]);
        let written = self.quorums.read_off(server, image, committed);
        Rule::LoggedMembership.checked();
        if known != written {
            let seen = format!(
                "{} uses the members of {known}, and its log names those of {written}",
                server_name(server)
            );
            return Err(Rule::LoggedMembership.violated(seen).server(server));
        }
        let open = self.quorums.changes(image, image.committed(), image.last());
        if !open.is_empty() {
            Rule::SingleReconfiguration.checked();
        }
        if open.len() > 1 {
            let seen = format!(
                "the log of {} has {} uncommitted reconfigurations",
                server_name(server),
                open.len()
            );
            return Err(Rule::SingleReconfiguration.violated(seen).server(server));
        }
        Ok(())
    }

    /// A leader commits nothing of its own accord before its epoch's marker.
    fn markers_commit_first(&self, server: usize, epoch: u32, zxid: u64) -> Result<(), Violation> {
        let marker = u64::from(epoch) << 32;
        Rule::EpochMarker.checked();
        if zxid >= marker || zxid <= self.committed_before(epoch) {
            return Ok(());
        }
        let seen = format!(
            "{} commits {} in epoch {epoch}, and its marker is not committed",
            server_name(server),
            zxid_name(zxid)
        );
        Err(Rule::EpochMarker.violated(seen).server(server).at(zxid))
    }

    /// Committed records are on the disks of a quorum. A disk that was lost, rots or states its own damage counts with
    /// the records that it had acknowledged before.
    fn commits_are_durable(&self, mark: Mark, rules: &[&QuorumRule]) -> Result<(), Violation> {
        let rule = if rules.len() > 1 {
            Rule::JointQuorum
        } else {
            Rule::DurableQuorum
        };
        let holders = self.servers_where(|server| self.holds(server, mark));
        if all_agree(rules, holders) {
            rule.checked();
            return Ok(());
        }
        let damaged =
            self.servers_where(|server| self.is_excused(server) || self.is_damaged(server));
        if all_agree(rules, holders | damaged) {
            rule.excused("because a damaged disk may have lost the record after acknowledging it");
            return Ok(());
        }
        let seen = format!(
            "{} is committed, and durable only on [{}]",
            zxid_name(mark.0),
            names(holders)
        );
        Err(rule.violated(seen).at(mark.0))
    }

    /// Of every quorum that could elect, the servers with the best log hold everything that was
    /// committed. Asked whenever a disk or a commit changes.
    pub(super) fn survives(&self) -> Result<(), Violation> {
        let mark = self.commits.last;
        let lacking = (0..self.images.len()).filter(|server| !self.holds(*server, mark));
        let mut lacking = lacking.inspect(|_| Rule::CommitSurvival.checked());
        let Some(leader) = lacking.find(|server| self.could_lead(*server)) else {
            return Ok(());
        };
        let last = self.images[leader].last();
        let seen = format!(
            "{} could be elected with {} as its last record, without {}",
            server_name(leader),
            zxid_name(last),
            zxid_name(mark.0)
        );
        Err(Rule::CommitSurvival
            .violated(seen)
            .server(leader)
            .at(mark.0)
            .at(last))
    }

    /// Whether servers without a better log are enough to elect this one, by the members that its log names.
    fn could_lead(&self, leader: usize) -> bool {
        let last = self.images[leader].last();
        let supporters = self.servers_where(|server| self.images[server].last() <= last);
        let rules = self.quorums.rules_by(leader, &self.images[leader]);
        let members = supporters & self.standing(DurableStanding::Member);
        let fresh = supporters & self.standing(DurableStanding::Fresh);
        let is_elected = members & bit(leader) != 0
            && rules.iter().any(|rule| rule.votes(leader))
            && all_agree(&rules, members);
        is_elected || fresh & bit(leader) != 0 && self.may_found(leader, fresh)
    }

    fn servers_where(&self, filter: impl Fn(usize) -> bool) -> Servers {
        let servers = (0..self.images.len()).filter(|server| filter(*server));
        servers.fold(0, |set, server| set | bit(server))
    }

    /// Whether a disk holds the committed history up to `mark`.
    pub(super) fn holds(&self, server: usize, mark: Mark) -> bool {
        let last = self.commits.last.0.max(mark.0);
        self.images[server].holds(mark, |zxid| {
            (zxid <= last).then(|| self.chains.get(zxid)).flatten()
        })
    }

    /// A server leads an epoch that a quorum has joined: its history up to the marker holds all
    /// that leaders of earlier epochs had committed by now.
    pub fn established(&mut self, server: usize, epoch: u32) -> Result<(), Violation> {
        let marker = u64::from(epoch) << 32;
        self.commits
            .owed
            .insert(server, (marker, self.before(epoch)));
        self.leaders_are_complete(server)
    }

    /// Judged as soon as the leader's own disk has the marker.
    pub(super) fn leaders_are_complete(&mut self, server: usize) -> Result<(), Violation> {
        let Some((marker, mark)) = self.commits.owed.get(&server).copied() else {
            return Ok(());
        };
        if !self.images[server].has(marker) {
            return Ok(());
        }
        self.commits.owed.remove(&server);
        if !self.holding(server).can_verify(Rule::LeaderCompleteness) || self.holds(server, mark) {
            return Ok(());
        }
        let seen = format!(
            "{} leads epoch {} without {}",
            server_name(server),
            marker >> 32,
            zxid_name(mark.0)
        );
        Err(Rule::LeaderCompleteness
            .violated(seen)
            .server(server)
            .at(mark.0))
    }

    /// A server's process is over.
    pub(super) fn forget_owed(&mut self, server: usize) {
        self.commits.owed.remove(&server);
    }
}
