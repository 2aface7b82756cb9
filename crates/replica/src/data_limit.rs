//! Computes the limit on the data size, which is what a quorum of the voters can hold. Decides when
//! the data has outgrown this server, and when to warn about memory pressure. Source: ADR 0022.

use crate::notice::MemoryPressure;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;
use zab_core::{Quorum, QuorumRule};
use zk_types::{Instant, ServerId, mutant};

/// The percentages of the limit at which the warning begins and ends.
const HIGH_PERCENT: u64 = 80;
const NORMAL_PERCENT: u64 = 70;

/// How often refused writes are reported.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// Stands for a server without a limit.
const UNLIMITED: u64 = u64::MAX;

/// How many more bytes a znode takes in memory than in a snapshot, roughly.
const NODE_SURPLUS_BYTES: u64 = 128;

/// The known limits in bytes, and the warnings reported so far.
#[derive(Clone)]
pub(crate) struct DataLimit {
    me: ServerId,
    own: u64,
    /// The data limits that other members stated last. They outlast links and elections.
    peer_limits: BTreeMap<ServerId, u64>,
    /// The ensemble's data limit, and the voter that sets it.
    quorum_limit: (u64, ServerId),
    /// Whether that is the limit of a quorum that serves now.
    is_quorum_serving: bool,
    is_outgrown: bool,
    is_high: bool,
    /// The last count of refused writes, and when more may be reported.
    refusals: u64,
    next_report: Instant,
    /// The refused writes since the last report.
    unreported: u64,
}

/// A change in this server's part in the ensemble.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Move {
    Withdraw,
    Return,
}

/// Whether a server with this data limit can hold the data. The reserve takes an eighth more than
/// the limit, and another eighth allows for sessions and for limits that differ a little.
fn can_hold(limit: u64, data: u64) -> bool {
    data <= limit.saturating_add(limit / 4)
}

impl DataLimit {
    pub(crate) fn new(me: ServerId, own: Option<u64>) -> DataLimit {
        let own = own.unwrap_or(UNLIMITED);
        DataLimit {
            me,
            own,
            peer_limits: BTreeMap::new(),
            quorum_limit: (own, me),
            is_quorum_serving: false,
            is_outgrown: false,
            is_high: false,
            refusals: 0,
            next_report: Instant::ZERO,
            unreported: 0,
        }
    }

    /// The ensemble's data limit, and the voter that sets it.
    pub(crate) fn of_quorum(&self) -> Option<(u64, ServerId)> {
        Some(self.quorum_limit).filter(|(limit, _)| *limit != UNLIMITED)
    }

    /// This server's own limit, while it has withdrawn because of the size of the data.
    pub(crate) fn outgrown(&self) -> Option<u64> {
        self.is_outgrown.then_some(self.own)
    }

    /// The voters whose own limit is known to be below the ensemble's.
    pub(crate) fn small_voters(&self, quorum: &QuorumRule) -> Vec<ServerId> {
        let is_known = |id: &ServerId| *id == self.me || self.peer_limits.contains_key(id);
        let is_small = |id: &ServerId| self.limit_of(*id) < self.quorum_limit.0;
        let voters = quorum.voters();
        voters.iter().filter(is_known).filter(is_small).collect()
    }

    /// Takes the limits that the other members have stated.
    ///
    /// Only voters that serve count. If a large voter that is down did:
    /// 1. The data outgrows a small voter, which the quorum now needs.
    /// 2. That one withdraws, and nobody is left to serve reads or deletes.
    pub(crate) fn update(
        &mut self,
        stated: impl Iterator<Item = (ServerId, Option<u64>)>,
        quorum: &QuorumRule,
        is_serving: impl Fn(ServerId) -> bool,
    ) {
        for (server, limit) in stated {
            self.peer_limits.insert(server, limit.unwrap_or(UNLIMITED));
        }
        let serving = self.limit_among(quorum, is_serving);
        self.is_quorum_serving = serving.is_some();
        self.quorum_limit = serving
            .or_else(|| self.limit_among(quorum, |_| true))
            .unwrap_or((self.own, self.me));
    }

    /// A server that has stated no limit is taken to have the same as this one.
    fn limit_of(&self, server: ServerId) -> u64 {
        self.peer_limits.get(&server).copied().unwrap_or(self.own)
    }

    /// The largest limit that a quorum of these voters has, and a voter with exactly that limit.
    fn limit_among(
        &self,
        quorum: &QuorumRule,
        counts: impl Fn(ServerId) -> bool,
    ) -> Option<(u64, ServerId)> {
        mutant!("leader-ignores-smaller-voter", return None);
        let voters = quorum.voters();
        let voters = || voters.iter().filter(|voter| counts(*voter));
        let has_quorum = |limit: &u64| {
            let large_enough = voters().filter(|voter| self.limit_of(*voter) >= *limit);
            quorum.is_quorum(large_enough.collect())
        };
        let limits = voters().map(|voter| self.limit_of(voter));
        let limit = limits.filter(has_quorum).max()?;
        let stated = voters().find(|voter| self.peer_limits.get(voter) == Some(&limit));
        let setter = stated.filter(|_| limit != self.own);
        Some((limit, setter.unwrap_or(self.me)))
    }

    /// Withdraws if this server cannot hold its `data`, and a quorum that serves can. If none can,
    /// the data has stopped growing, and every server stays, so that clients can delete znodes.
    ///
    /// Returns once the `newest` size that it has been told is within the limit itself, so that
    /// small changes do not make the server come and go. Until it has caught up, its own tree is
    /// outdated, and is no reason to leave again.
    pub(crate) fn decide(&mut self, data: u64, newest: Option<u64>) -> Option<Move> {
        if let Some(newest) = newest {
            let fits = newest <= self.own;
            mutant!("outgrown-server-stays-out", fits = false);
            if self.is_outgrown && fits {
                self.is_outgrown = false;
                return Some(Move::Return);
            }
        } else if !can_hold(self.own, data)
            && can_hold(self.quorum_limit.0, data)
            && self.is_quorum_serving
        {
            self.is_outgrown = true;
            return Some(Move::Withdraw);
        }
        None
    }

    /// Withdraws if this server could not load a snapshot of this size, and then returns the
    /// memory that it would take. `tree` has the bytes and znodes of a tree that resembles it.
    ///
    /// The others' limits are unknown until the server has synchronised, and they may be as small.
    /// So it refuses only what would take three quarters of its memory.
    pub(crate) fn refuse_snapshot(&mut self, file: u64, tree: Option<(u64, usize)>) -> Option<u64> {
        let mut loaded = file;
        if let Some((data, nodes)) = tree.filter(|(data, _)| *data > self.own) {
            // A tree is larger than its file. This one is large enough to show by how much.
            let surplus = nodes as u64 * NODE_SURPLUS_BYTES;
            let percent = data * 100 / data.saturating_sub(surplus).max(1);
            loaded = loaded.saturating_mul(percent) / 100;
        }
        let is_huge = loaded > self.own.saturating_add(self.own / 2);
        self.is_outgrown |= is_huge;
        is_huge.then_some(loaded)
    }

    /// Whether the warning that the data is near the limit is in force.
    pub(crate) fn is_high(&self) -> bool {
        self.is_high
    }

    /// Reports changes in memory pressure since the last call. `refusals` counts all writes that
    /// were refused at the limit.
    pub(crate) fn report(
        &mut self,
        now: Instant,
        used: u64,
        refusals: u64,
        mut warn: impl FnMut(MemoryPressure),
    ) {
        let (limit, server) = self.of_quorum().unwrap_or((UNLIMITED, self.me));
        let percent = match self.is_high {
            true => NORMAL_PERCENT,
            false => HIGH_PERCENT,
        };
        let is_high = used * 100 >= limit.saturating_mul(percent);
        match (core::mem::replace(&mut self.is_high, is_high), is_high) {
            (false, true) => warn(MemoryPressure::High {
                used,
                limit,
                server,
            }),
            (true, false) => warn(MemoryPressure::Normal),
            (false, false) | (true, true) => {}
        }
        let new = refusals.saturating_sub(core::mem::replace(&mut self.refusals, refusals));
        self.unreported += new;
        if new > 0 && self.next_report <= now {
            self.next_report = now + REPORT_INTERVAL;
            warn(MemoryPressure::WritesRefused { server });
            if let writes @ 2.. = core::mem::take(&mut self.unreported) {
                warn(MemoryPressure::RefusalCount { writes });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::assert_matches;

    const ME: ServerId = ServerId(1);

    #[test]
    fn a_small_voter_leaves_only_while_a_larger_quorum_serves() {
        let quorum = QuorumRule::majority([1, 2, 3].map(ServerId));
        let stated = || [(ServerId(2), Some(4_000)), (ServerId(3), None)].into_iter();
        let mut limit = DataLimit::new(ME, Some(1_000));
        limit.update(stated(), &quorum, |voter| voter != ServerId(3));
        assert_eq!(limit.of_quorum(), Some((1_000, ME)));
        assert_eq!(limit.decide(2_000, None), None);

        limit.update(stated(), &quorum, |_| true);
        assert_eq!(limit.of_quorum(), Some((4_000, ServerId(2))));
        assert_eq!(limit.small_voters(&quorum), [ME]);
        assert_eq!(limit.decide(1_250, None), None);
        assert_eq!(limit.decide(1_251, None), Some(Move::Withdraw));
        assert_eq!(limit.decide(1_251, Some(1_001)), None);
        assert_eq!(limit.outgrown(), Some(1_000));
        assert_eq!(limit.decide(1_251, Some(1_000)), Some(Move::Return));
        assert_eq!(limit.outgrown(), None);
    }

    #[test]
    fn a_snapshot_is_judged_by_its_size_in_memory() {
        let mut limit = DataLimit::new(ME, Some(1_000));
        assert_eq!(limit.refuse_snapshot(1_500, None), None);
        assert_eq!(limit.outgrown(), None);
        // Half of this tree is not in its file.
        assert_eq!(limit.refuse_snapshot(800, Some((1_280, 5))), Some(1_600));
        assert_eq!(limit.outgrown(), Some(1_000));
    }

    #[test]
    fn warnings_do_not_flap_or_flood() {
        let mut limit = DataLimit::new(ME, Some(1_000));
        let mut report = |seconds: u64, used, refusals| {
            let (now, mut warnings) = (Instant::from_millis(seconds * 1_000), Vec::new());
            limit.report(now, used, refusals, |it| warnings.push(it));
            warnings
        };
        let refused = MemoryPressure::WritesRefused { server: ME };
        assert_eq!(report(0, 799, 0), []);
        assert_matches!(
            report(0, 800, 0)[..],
            [MemoryPressure::High { used: 800, .. }]
        );
        assert_eq!(report(1, 700, 1), [refused]);
        assert_eq!(report(60, 700, 3), []);
        assert_eq!(
            report(61, 700, 4),
            [refused, MemoryPressure::RefusalCount { writes: 3 }]
        );
        assert_eq!(report(62, 699, 4), [MemoryPressure::Normal]);
    }
}
