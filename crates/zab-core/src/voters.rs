//! The voters that a server's data remembers, so that no edit of a member list can split the
//! ensemble. Source: `zab/members.md` §13.1.

use crate::server_set::ServerSet;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};
use zk_types::{ServerId, mutant};

/// The voters of one member list, with their weights. A list without groups has a single one.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Voters {
    groups: Vec<Vec<(ServerId, u32)>>,
}

impl Voters {
    pub(crate) fn majority(voters: impl IntoIterator<Item = ServerId>) -> Voters {
        Voters::in_groups([voters.into_iter().map(|id| (id, 1)).collect()])
    }

    /// Each group lists its servers in ascending order.
    pub(crate) fn in_groups(groups: impl IntoIterator<Item = Vec<(ServerId, u32)>>) -> Voters {
        let groups = groups.into_iter().collect();
        Voters { groups }
    }

    pub(crate) fn servers(&self) -> impl Iterator<Item = ServerId> {
        self.groups.iter().flatten().map(|(id, _)| *id)
    }

    /// Whether `members` may begin an epoch in the place of these voters. `lost` are servers that
    /// are present, but have lost their data.
    ///
    /// They must intersect every quorum, or the others could go on by themselves:
    ///
    /// 1. An operator shortens the list {A, B, C, D, E} to {A, B, C}, and restarts A and B.
    /// 2. They are a quorum of the new list, and begin an epoch.
    /// 3. C, D and E are a quorum of the old list, and still commit writes.
    ///
    /// Each half of an even number of voters does intersect every quorum, and each could get a list
    /// of its own. So only the half with the lowest id suffices, unless the other half is present.
    /// The same holds for each half of an even number of groups.
    pub(crate) fn are_succeeded_by(&self, members: ServerSet, lost: ServerSet) -> bool {
        mutant!("edited-list-trusted", return true);
        let is_present = |id| members.contains(id) || lost.contains(id);
        let any_half_suffices = self.servers().all(is_present);
        mutant!(
            "lost-quorum-outvoted",
            if any_half_suffices {
                return true;
            }
        );
        mutant!("absent-voters-ignored", any_half_suffices = true);
        mutant!("either-half-succeeds", any_half_suffices = true);
        let is_carried = |group: &&Vec<(ServerId, u32)>| {
            let weight = |(_, weight): &(ServerId, u32)| u64::from(*weight);
            let total: u64 = group.iter().map(weight).sum();
            let held = group.iter().filter(|(id, _)| members.contains(*id));
            let held: u64 = held.map(weight).sum();
            let has_lowest = group.first().is_some_and(|(id, _)| members.contains(*id));
            2 * held > total || 2 * held == total && (has_lowest || any_half_suffices)
        };
        let lowest = self.groups.iter().min_by_key(|group| group.first());
        let has_lowest = lowest.is_some_and(|group| is_carried(&group));
        mutant!("half-of-the-groups-succeeds", has_lowest = true);
        let (carried, all) = (
            self.groups.iter().filter(is_carried).count(),
            self.groups.len(),
        );
        2 * carried > all || 2 * carried == all && (has_lowest || any_half_suffices)
    }

    /// Whether the voters that are not among `members` could begin an epoch with some other list.
    /// They cannot if all of them are `lost`.
    pub(crate) fn can_do_without(&self, members: ServerSet, lost: ServerSet) -> bool {
        let others = || self.servers().filter(|id| !members.contains(*id));
        !others().all(|id| lost.contains(id))
            && self.are_succeeded_by(others().collect(), ServerSet::EMPTY)
    }

    /// An upper bound of the serialised size, with variable-length integers.
    pub(crate) fn bytes(&self) -> usize {
        let bytes = |number: u64| number.checked_ilog2().unwrap_or(0) as usize / 7 + 1;
        let entries = self.groups.iter().flatten();
        let entries = entries.map(|(id, weight)| bytes(id.0) + bytes((*weight).into()));
        2 * (1 + self.groups.len()) + entries.sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::QuorumRule;
    use std::format;
    use std::string::String;
    use zk_types::Membership;

    fn rule(size: u64, groups: &str) -> QuorumRule {
        let lines = (1..=size).map(|id| format!("server.{id}=h{id}:1:2\n"));
        QuorumRule::from(&Membership::parse(&(lines.collect::<String>() + groups)).unwrap())
    }

    fn set(ids: &[u64]) -> ServerSet {
        ids.iter().copied().map(ServerId).collect()
    }

    fn successors(rule: &QuorumRule) -> Vec<ServerSet> {
        let size = u64::from(rule.voters().len());
        let servers = |bits: u64| (1..=size).filter(move |id| bits >> (id - 1) & 1 == 1);
        let subsets = (0..1 << size).map(|bits| servers(bits).map(ServerId).collect());
        let voters = rule.lists().remove(0);
        let succeed = |it: &ServerSet| voters.are_succeeded_by(*it, ServerSet::EMPTY);
        subsets.filter(succeed).collect()
    }

    #[test]
    fn any_two_successors_share_a_server_with_each_other_and_with_every_quorum() {
        let plain = (1..=6).map(|size| rule(size, ""));
        for rule in plain.chain([
            rule(4, "group.1=1:2:3:4\nweight.1=0\nweight.4=2"),
            rule(6, "group.1=1:2\ngroup.2=3:4\ngroup.3=5:6"),
            rule(6, "group.1=4:5:6\ngroup.2=1:2:3"),
            rule(6, "group.1=1:2\ngroup.2=3:4\ngroup.3=5\ngroup.4=6"),
        ]) {
            let all = successors(&rule);
            assert!(all.contains(&rule.voters()));
            for one in &all {
                assert!(rule.meets_every_quorum(*one), "{rule:?} {one:?}");
                let overlaps = |other: &ServerSet| !one.intersection(*other).is_empty();
                assert!(all.iter().all(overlaps), "{rule:?} {one:?}");
            }
        }
    }

    #[test]
    fn a_half_needs_the_lowest_id_or_the_presence_of_the_other_half() {
        let four = Voters::majority(set(&[1, 2, 3, 4]).iter());
        let succeed = |members, lost| four.are_succeeded_by(set(members), set(lost));
        assert!(succeed(&[1, 4], &[]));
        assert!(!succeed(&[2, 3], &[1]));
        assert!(succeed(&[2, 3], &[1, 4]));
        assert!(!succeed(&[1], &[2, 3, 4]));
    }

    #[test]
    fn only_the_data_centre_with_the_lowest_id_can_go_on_alone() {
        let all = successors(&rule(6, "group.1=4:5:6\ngroup.2=1:2:3"));
        assert!(all.contains(&set(&[2, 3])));
        assert!(!all.contains(&set(&[1, 4, 5, 6])));
    }

    #[cfg(mutants)]
    #[test]
    fn the_mutant_that_accepts_either_half_of_the_groups_is_killed() {
        crate::tests::assert_killed(
            "half-of-the-groups-succeeds",
            only_the_data_centre_with_the_lowest_id_can_go_on_alone,
        );
    }

    #[test]
    fn the_others_can_do_without_the_half_that_lacks_the_lowest_id() {
        let four = Voters::majority(set(&[1, 2, 3, 4]).iter());
        assert!(!four.can_do_without(set(&[1, 4]), set(&[2])));
        assert!(four.can_do_without(set(&[3, 4]), set(&[1])));
        assert!(!four.can_do_without(set(&[3, 4]), set(&[1, 2])));
        let two = rule(6, "group.1=1:2:3\ngroup.2=4:5:6").lists().remove(0);
        assert!(two.can_do_without(set(&[1, 4, 5, 6]), set(&[2])));
        assert!(!two.can_do_without(set(&[1, 2, 3, 6]), set(&[4])));
        assert!(!two.can_do_without(set(&[1, 2, 5, 6]), set(&[4])));
    }
}
