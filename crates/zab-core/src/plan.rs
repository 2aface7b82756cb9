//! Chooses `DIFF`, `TRUNC` or `SNAP` to make a learner's history a prefix of its leader's. Source:
//! `zab.md` §8.1 and §8.2; `zab/details.md` §8.4.

use crate::message::Message;
use zk_types::{Epoch, EpochSegments, Zxid, mutant};

/// The history that a learner reported.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Position {
    pub(crate) segments: EpochSegments,
    pub(crate) base: Zxid,
    pub(crate) committed: Zxid,
}

impl Position {
    /// The position, if its fields are consistent.
    pub(crate) fn checked(
        segments: &EpochSegments,
        base: Zxid,
        committed: Zxid,
    ) -> Option<Position> {
        let position = Position {
            segments: segments.clone(),
            base,
            committed,
        };
        let sound = is_well_formed(segments)
            && base <= committed
            && committed <= position.last()
            && segments.contains(committed);
        sound.then_some(position)
    }

    pub(crate) fn last(&self) -> Zxid {
        self.segments.last()
    }
}

/// Validates epoch segments received from a peer. The first may be of epoch 0, which no leader has:
/// data that was imported from a standalone Apache server is.
pub(crate) fn is_well_formed(segments: &EpochSegments) -> bool {
    let lasts = segments.lasts();
    lasts.len() <= EpochSegments::LENGTH_MAX
        && lasts
            .windows(2)
            .all(|pair| pair[0].epoch() < pair[1].epoch())
}

/// How to synchronise a learner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Plan {
    /// Send the records after the learner's last one.
    Diff,
    /// Truncate to the common point, then send the later records.
    Trunc(Zxid),
    /// The learner needs records that are no longer in memory: a snapshot after this point comes
    /// first.
    Snap(Zxid),
    /// The learner would have to truncate committed records, so one of the two servers has lost
    /// data.
    Contradiction,
}

impl Plan {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Plan::Diff => "DIFF",
            Plan::Trunc(_) => "TRUNC",
            Plan::Snap(_) => "SNAP",
            Plan::Contradiction => "none",
        }
    }

    /// The first message of a plan without a snapshot.
    pub(crate) fn opening(self) -> Option<Message> {
        match self {
            Plan::Diff => Some(Message::Diff),
            Plan::Trunc(to) => Some(Message::Trunc { to }),
            Plan::Snap(_) | Plan::Contradiction => None,
        }
    }
}

/// Plans against the whole log of the leader, its outstanding proposals included: truncating a
/// record that a follower has acknowledged while the acknowledgement counts would commit it on too
/// few disks.
///
/// `window_start` is the record before the first one the leader can still send. `leader` may
/// lack the epochs before `listed_from`.
pub(crate) fn plan(
    leader: &EpochSegments,
    listed_from: Epoch,
    window_start: Zxid,
    learner: &Position,
) -> Plan {
    // The last zxids alone do not give the common point. A learner with [(1,7), (2,0)] and a leader
    // with [(1,9), (3,0)] share (1,7), not (1,9), which is the leader's last zxid before (2,0).
    let common = leader.common(&learner.segments);
    mutant!(
        "common-point-from-the-last-zxid",
        common = (leader.lasts().iter().copied())
            .rfind(|last| *last < learner.last())
            .map_or(common, |last| last.max(common))
    );
    // Without this case, a learner that is merely very old would be refused as a contradiction.
    let is_unlisted = learner.committed.epoch() < listed_from;
    if common == Zxid::ZERO && (is_unlisted || has_forgotten(leader, learner.last())) {
        return Plan::Snap(common);
    }
    mutant!(
        "window-ignored",
        if common < window_start {
            return Plan::Diff;
        }
    );
    // Discovery gives a leader every committed record, so this takes a loss of data. Check before
    // `SNAP`, which would also replace what may be the last copy of those records.
    if common < learner.committed || common < learner.base {
        return Plan::Contradiction;
    }
    if common < window_start {
        return Plan::Snap(common);
    }
    if common == learner.last() {
        return Plan::Diff;
    }
    // The leader lacks the learner's later records, so they were never committed. They must go,
    // because the leader's next record continues the hash chain at the common point.
    mutant!("diff-instead-of-trunc", return Plan::Diff);
    mutant!("snap-instead-of-trunc", return Plan::Snap(common));
    Plan::Trunc(common)
}

/// Whether the learner's last epoch may have been dropped from the leader's bounded list of
/// segments.
fn has_forgotten(leader: &EpochSegments, last: Zxid) -> bool {
    let lasts = leader.lasts();
    lasts.len() == EpochSegments::LENGTH_MAX
        && lasts
            .first()
            .is_some_and(|oldest| last.epoch() < oldest.epoch())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::vec;
    use std::vec::Vec;

    fn z(epoch: u32, counter: u32) -> Zxid {
        Zxid::new(Epoch(epoch), counter)
    }

    /// The possible histories of a run over three epochs: an epoch has a single leader, whose
    /// history continues a prefix of an earlier history by up to three records.
    fn histories_of_one_run(parent: [usize; 3], cut: [usize; 3]) -> Vec<Vec<Zxid>> {
        let mut leaders: Vec<Vec<Zxid>> = vec![vec![]];
        for epoch in 0..3 {
            let from = &leaders[parent[epoch].min(epoch)];
            let mut history = from[..cut[epoch].min(from.len())].to_vec();
            let number = u32::try_from(epoch + 1).unwrap();
            history.extend((0..3).map(|counter| z(number, counter)));
            leaders.push(history);
        }
        let mut prefixes: Vec<Vec<Zxid>> = leaders
            .iter()
            .flat_map(|h| (0..=h.len()).map(|n| h[..n].to_vec()))
            .collect();
        prefixes.sort();
        prefixes.dedup();
        prefixes
    }

    fn outline(history: &[Zxid]) -> EpochSegments {
        let mut segments = EpochSegments::new();
        history.iter().for_each(|zxid| segments.push(*zxid));
        segments
    }

    fn common_prefix(a: &[Zxid], b: &[Zxid]) -> usize {
        a.iter().zip(b).take_while(|(x, y)| x == y).count()
    }

    fn check(leader: &[Zxid], learner: &[Zxid], window: usize, committed: usize) {
        let at = |history: &[Zxid], n: usize| if n == 0 { Zxid::ZERO } else { history[n - 1] };
        let common = common_prefix(leader, learner);
        let position =
            Position::checked(&outline(learner), Zxid::ZERO, at(learner, committed)).unwrap();
        let plan = plan(&outline(leader), Epoch(0), at(leader, window), &position);
        let expected = if common < committed {
            Plan::Contradiction
        } else if common < window {
            Plan::Snap(at(leader, common))
        } else if common == learner.len() {
            Plan::Diff
        } else {
            Plan::Trunc(at(leader, common))
        };
        assert_eq!(plan, expected, "{learner:?} to {leader:?}, window {window}");
    }

    #[test]
    fn every_plan_over_three_epochs_finds_the_common_prefix() {
        for n in 0..27 {
            let parent = [0, n % 3, n / 3 % 3];
            for cut in [
                [0, 1, 2],
                [0, 2, 5],
                [0, 3, 6],
                [0, 9, 9],
                [0, 0, 4],
                [0, 3, 1],
            ] {
                let histories = histories_of_one_run(parent, cut);
                for leader in &histories {
                    for learner in &histories {
                        for window in 0..=leader.len() {
                            for committed in 0..=learner.len() {
                                check(leader, learner, window, committed);
                            }
                        }
                    }
                }
            }
        }
    }

    #[test]
    fn the_largest_zxid_below_the_learners_last_is_not_the_common_point() {
        let leader = EpochSegments::from_lasts(vec![z(1, 9), z(3, 0)]).unwrap();
        let learner = EpochSegments::from_lasts(vec![z(1, 7), z(2, 0)]).unwrap();
        let position = Position::checked(&learner, Zxid::ZERO, Zxid::ZERO).unwrap();
        assert_eq!(
            plan(&leader, Epoch(0), Zxid::ZERO, &position),
            Plan::Trunc(z(1, 7))
        );
    }

    #[test]
    fn a_learner_older_than_all_segments_gets_a_snapshot() {
        let count = u32::try_from(EpochSegments::LENGTH_MAX).unwrap();
        let leader =
            EpochSegments::from_lasts((0..count).map(|n| z(n + 100, 3)).collect()).unwrap();
        let learner = EpochSegments::from_lasts(vec![z(2, 7)]).unwrap();
        let position = Position::checked(&learner, Zxid::ZERO, z(2, 7)).unwrap();
        assert_eq!(
            plan(&leader, Epoch(0), z(1000, 2), &position),
            Plan::Snap(Zxid::ZERO)
        );
    }

    #[test]
    fn a_learner_that_has_committed_only_unlisted_epochs_gets_a_snapshot() {
        let leader = EpochSegments::from_lasts(vec![z(3, 5), z(5, 0)]).unwrap();
        let learner = EpochSegments::from_lasts(vec![z(1, 4), z(4, 0)]).unwrap();
        for (listed_from, committed, expected) in [
            (3, z(1, 4), Plan::Snap(Zxid::ZERO)),
            (3, z(4, 0), Plan::Contradiction),
            (1, z(1, 4), Plan::Contradiction),
        ] {
            let position = Position::checked(&learner, Zxid::ZERO, committed).unwrap();
            assert_eq!(
                plan(&leader, Epoch(listed_from), z(3, 5), &position),
                expected
            );
        }
    }

    #[test]
    fn a_position_that_contradicts_itself_is_refused() {
        let segments = EpochSegments::from_lasts(vec![z(1, 3), z(2, 1)]).unwrap();
        assert!(Position::checked(&segments, Zxid::ZERO, z(2, 2)).is_none());
        assert!(Position::checked(&segments, Zxid::ZERO, z(1, 4)).is_none());
        assert!(Position::checked(&segments, z(2, 1), z(2, 0)).is_none());
        for lasts in [vec![z(2, 1), z(1, 3)], vec![z(2, 1), z(2, 3)]] {
            let words = postcard::to_vec(&lasts).unwrap();
            let segments: EpochSegments = postcard::from_bytes(&words).unwrap();
            assert!(Position::checked(&segments, Zxid::ZERO, Zxid::ZERO).is_none());
        }
    }
}
