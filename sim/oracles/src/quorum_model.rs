//! Who decides: the members of the configuration files, and those that records name. The oracles count for
//! themselves and share no rule with the servers.

use crate::collections::{SortedMap, SortedSet};
use crate::image::{Image, Mark};
use sim_script::names::{server_name, zxid_name};
use std::fmt;
use zk_types::{Membership, ServerId};

/// Servers, a bit for each.
pub type Servers = u32;

/// The bit of a server.
pub fn bit(server: usize) -> Servers {
    1 << server
}

pub(crate) fn index_of(id: ServerId) -> usize {
    usize::try_from(id.0 - 1).expect("few servers")
}

/// The names of a set of servers, for messages.
pub(crate) fn names(set: Servers) -> String {
    let servers = (0..Servers::BITS as usize).filter(|server| set & bit(*server) != 0);
    servers.map(server_name).collect::<Vec<_>>().join(" ")
}

/// Which servers are a quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumRule {
    pub voters: Servers,
    /// Voters and the weights of their votes, by group; one group where a majority decides.
    groups: Vec<Vec<(usize, u32)>>,
}

impl QuorumRule {
    /// A majority of the first servers.
    #[cfg(test)]
    pub fn majority(voters: usize) -> QuorumRule {
        QuorumRule {
            voters: bit(voters) - 1,
            groups: vec![(0..voters).map(|server| (server, 1)).collect()],
        }
    }

    pub fn of(members: &Membership) -> QuorumRule {
        let mut groups: SortedMap<Option<u64>, Vec<(usize, u32)>> = SortedMap::new();
        let mut voters = 0;
        for (id, member) in members.voters() {
            let server = index_of(id);
            voters |= bit(server);
            if member.weight > 0 {
                let group = groups.entry(member.group).or_default();
                group.push((server, member.weight));
            }
        }
        let groups = groups.into_values().collect();
        QuorumRule { voters, groups }
    }

    pub fn votes(&self, server: usize) -> bool {
        self.voters & bit(server) != 0
    }

    pub fn has_weight(&self, server: usize) -> bool {
        self.weighted() & bit(server) != 0
    }

    /// The voters whose weight is not 0.
    pub fn weighted(&self) -> Servers {
        self.groups
            .iter()
            .flatten()
            .fold(0, |set, (voter, _)| set | bit(*voter))
    }

    /// Whether more than half of the weight agrees in more than half of the groups.
    pub fn is_quorum(&self, set: Servers) -> bool {
        let agrees = |group: &&Vec<(usize, u32)>| {
            let all: u32 = group.iter().map(|(_, weight)| weight).sum();
            let present = group.iter().filter(|(server, _)| set & bit(*server) != 0);
            2 * present.map(|(_, weight)| weight).sum::<u32>() > all
        };
        2 * self.groups.iter().filter(agrees).count() > self.groups.len()
    }
}

/// The members as a server knows them: the versions of those in force and of those that are proposed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Known {
    pub current: u64,
    pub pending: Option<u64>,
}

impl Known {
    /// Without a pending configuration that comes after `zxid`, and so has no say in its commit.
    pub fn up_to(self, zxid: u64) -> Known {
        Known {
            pending: self.pending.filter(|version| *version <= zxid),
            ..self
        }
    }
}

impl fmt::Display for Known {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&zxid_name(self.current))?;
        self.pending.map_or(Ok(()), |pending| {
            write!(f, " with {} pending", zxid_name(pending))
        })
    }
}

/// All members that records ever named.
#[derive(Clone, Debug)]
pub struct QuorumModel {
    /// By the record that named them first; 0 for the configuration files.
    named: SortedMap<u64, QuorumRule>,
    /// Those whose record is committed.
    in_force: SortedSet<u64>,
    /// What each server knows now.
    known: Vec<Known>,
    /// By server: the configurations that it used earlier in its current step.
    known_before: Vec<Vec<Known>>,
    /// The members of these records, as they were named.
    members: SortedMap<u64, Membership>,
    /// By server: the version of the members in its configuration file. The server goes by this file until a record of
    /// its log names members.
    files: Vec<u64>,
    /// Whether an operator has run `refound`.
    pub is_refounded: bool,
    /// The records that name the members of a refounded ensemble. They are in force as soon as they are in a log.
    refoundings: SortedSet<u64>,
}

impl QuorumModel {
    pub fn new(servers: usize, listed: QuorumRule) -> QuorumModel {
        QuorumModel {
            named: SortedMap::from([(0, listed)]),
            in_force: SortedSet::from([0]),
            known: vec![Known::default(); servers],
            known_before: vec![Vec::new(); servers],
            members: SortedMap::new(),
            files: vec![0; servers],
            is_refounded: false,
            refoundings: SortedSet::new(),
        }
    }

    /// Whether records named members.
    pub fn has_changed(&self) -> bool {
        self.named.len() > 1
    }

    /// A server knows these members.
    pub fn learn(&mut self, server: usize, (current, pending): (&Membership, Option<&Membership>)) {
        let known = Known {
            current: current.version(),
            pending: pending.map(Membership::version),
        };
        if self.known[server] == known {
            return;
        }
        self.known_before[server].push(std::mem::replace(&mut self.known[server], known));
        for members in [Some(current), pending].into_iter().flatten() {
            let version = members.version();
            if version > 0 && !self.members.contains_key(&version) {
                self.named.insert(version, QuorumRule::of(members));
                self.members.insert(version, members.clone());
                // Such a record follows the marker, and is never pending.
                if self.is_refounded && version == known.current && version & 0xffff_ffff == 1 {
                    self.refoundings.insert(version);
                }
            }
        }
    }

    /// A server has sent what came of a batch of inputs.
    pub fn batch_ends(&mut self, server: usize) {
        self.known_before[server].clear();
    }

    /// What the configuration file of a server lists from now on: the members in force, if a record named them.
    pub fn write_file(&mut self, server: usize) -> Option<&Membership> {
        let last = self.in_force.last().copied().unwrap_or_default();
        let members = self.members.get(&last)?;
        self.files[server] = last;
        Some(members)
    }

    /// The config file of a server lists the members of this version from now on.
    pub fn set_file(&mut self, server: usize, version: u64) {
        self.files[server] = version;
    }

    /// The rule of the configuration file of a server.
    pub fn rule_of_file(&self, server: usize) -> &QuorumRule {
        self.rule(self.files[server])
    }

    pub fn known(&self, server: usize) -> Known {
        self.known[server]
    }

    pub fn rule(&self, version: u64) -> &QuorumRule {
        &self.named[&version]
    }

    /// The rule of the first configuration files.
    pub fn listed(&self) -> &QuorumRule {
        self.rule(0)
    }

    /// The rules by which a server decides now: one, or two while members change.
    pub fn rules_of(&self, server: usize) -> Vec<&QuorumRule> {
        self.rules_known(self.known[server])
    }

    /// Every configuration that a server has used in its current step. Its messages leave only when the step ends.
    pub fn known_in_step(&self, server: usize) -> impl Iterator<Item = Known> {
        self.known_before[server]
            .iter()
            .copied()
            .chain([self.known[server]])
    }

    /// Whether this record introduced a configuration, and does not merely repeat one.
    pub fn is_version(&self, zxid: u64) -> bool {
        self.named.contains_key(&zxid)
    }

    pub fn has_changed_in_step(&self, server: usize) -> bool {
        !self.known_before[server].is_empty()
    }

    /// Whether `by` regarded `server` as a voter at any time in its current step.
    pub fn had_vote(&self, by: usize, server: usize) -> bool {
        self.known_in_step(by)
            .any(|known| self.voters(known) & bit(server) != 0)
    }

    /// Whether `by` regarded `set` as a quorum at any time in its current step.
    pub fn was_quorum(&self, by: usize, set: Servers) -> bool {
        self.known_in_step(by)
            .any(|known| self.is_quorum(known, set))
    }

    /// Whether `set` is a quorum of the current configuration and of the pending one.
    pub fn is_quorum(&self, known: Known, set: Servers) -> bool {
        let agrees = |version| self.rule(version).is_quorum(set);
        agrees(known.current) && known.pending.is_none_or(agrees)
    }

    /// The voters of the current and the pending configuration.
    pub fn voters(&self, known: Known) -> Servers {
        self.rule(known.current).voters
            | known.pending.map_or(0, |version| self.rule(version).voters)
    }

    /// The rules by which a server decides that knows these members.
    pub fn rules_known(&self, known: Known) -> Vec<&QuorumRule> {
        let Known { current, pending } = known;
        let versions = [Some(current), pending].into_iter().flatten();
        versions.map(|version| self.rule(version)).collect()
    }

    /// The rules in force, with those that may follow. As long as no quorum of the new members would know after a start that
    /// they are in force, the members before them still decide.
    pub fn rules_in_play(&self, images: &[Image]) -> Vec<&QuorumRule> {
        let mut in_force = self.in_force.iter().rev().copied();
        let last = in_force.next().unwrap_or_default();
        let knows = |(server, image): &(usize, &Image)| {
            let known = self.read_off(*server, image, image.committed());
            known.current >= last
        };
        let known_by = images.iter().enumerate().filter(knows);
        let known_by = known_by.fold(0, |set, (server, _)| set | bit(server));
        let first = match in_force.next() {
            Some(before) if !self.rule(last).is_quorum(known_by) => before,
            Some(_) | None => last,
        };
        self.named.range(first..).map(|(_, rule)| rule).collect()
    }

    /// Records with new members that a log has after `after` and through `upto`.
    pub fn changes(&self, image: &Image, after: u64, upto: u64) -> Vec<u64> {
        if upto <= after {
            return Vec::new();
        }
        let versions = self
            .named
            .range(after + 1..=upto)
            .map(|(version, _)| *version);
        versions.filter(|version| image.has(*version)).collect()
    }

    /// Everything through these records is committed.
    pub fn enforce(&mut self, changes: &[u64]) {
        self.in_force.extend(changes.iter().copied());
    }

    /// The members in force at a record, and their version.
    pub fn at(&self, zxid: u64) -> (u64, &QuorumRule) {
        let version = self.in_force.range(..=zxid).next_back();
        let version = version.copied().unwrap_or_default();
        (version, self.rule(version))
    }

    /// The members that the log of a server names, where everything through `committed` is known to be committed. If no
    /// record names members, the result is the list in the server's configuration file.
    pub fn read_off(&self, server: usize, image: &Image, committed: u64) -> Known {
        let is_known = |version: &u64| *version <= image.base.0 && self.in_force.contains(version);
        let in_log = |version: &u64| *version > image.base.0 && image.has(*version);
        let versions = self
            .named
            .range(1..)
            .map(|(version, _)| version)
            .filter(|version| is_known(version) || in_log(version));
        let (mut current, mut pending) = (self.files[server], None);
        for version in versions {
            if self.refoundings.contains(version) {
                (current, pending) = (*version, None);
            } else if *version <= committed {
                current = *version;
            } else if let Some(before) = pending.replace(*version) {
                // New members are proposed when the last ones are committed.
                current = before;
            }
        }
        Known { current, pending }
    }

    /// The newest members that a snapshot at `base` or one of these records names, or else the configuration files.
    pub fn newest_named(&self, base: u64, records: &[Mark]) -> &QuorumRule {
        let in_snapshot = |version: &u64| *version <= base && self.in_force.contains(version);
        let in_log = |version: &u64| {
            let found = records.binary_search_by_key(version, |(zxid, _)| *zxid);
            found.is_ok()
        };
        let mut versions = self.named.keys().rev();
        let newest = versions.find(|version| in_snapshot(version) || in_log(version));
        self.rule(newest.copied().unwrap_or_default())
    }

    /// The rules by which a server with this disk would decide.
    pub fn rules_by(&self, server: usize, image: &Image) -> Vec<&QuorumRule> {
        self.rules_known(self.read_off(server, image, image.committed()))
    }
}

/// Whether a set decides by every one of the rules.
pub fn all_agree(rules: &[&QuorumRule], set: Servers) -> bool {
    rules.iter().all(|rule| rule.is_quorum(set))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(text: &str) -> Membership {
        Membership::parse(text).unwrap()
    }

    #[test]
    fn groups_agree_by_weight_and_observers_count_nowhere() {
        let three = QuorumRule::of(&members(
            "server.1=a:1:2\nserver.2=a:3:4\nserver.3=a:5:6\nserver.4=a:7:8:observer",
        ));
        assert_eq!(three, QuorumRule::majority(3));
        assert!(three.is_quorum(0b011) && !three.is_quorum(0b1001));
        let lines = "server.1=a:1:2\nserver.2=a:3:4\nserver.3=a:5:6\n";
        let weighted = QuorumRule::of(&members(&format!("{lines}group.1=1:2:3\nweight.1=3")));
        assert!(weighted.is_quorum(0b001) && !weighted.is_quorum(0b110));
    }

    #[test]
    fn members_that_are_proposed_decide_beside_those_in_force() {
        let mut quorums = QuorumModel::new(3, QuorumRule::majority(3));
        let listed = members("server.1=a:1:2\nserver.2=a:3:4\nserver.3=a:5:6");
        let one = members("server.3=a:5:6\nversion=7");
        quorums.learn(0, (&listed, Some(&one)));
        let rules = quorums.rules_of(0);
        assert!(all_agree(&rules, 0b101) && !all_agree(&rules, 0b011) && !all_agree(&rules, 0b100));
        quorums.enforce(&[7]);
        assert_eq!(quorums.at(6).0, 0);
        assert_eq!(quorums.at(9), (7, &QuorumRule::of(&one)));
    }
}
