//! Checks that enough of the new voters are running and synchronised before a leader proposes a
//! reconfiguration.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use zab_core::{LearnerSummary, QuorumRule, Zab};
use zk_types::{Instant, Membership, ServerId, mutant};

/// Whether a change of members needs a [`ReadinessCheck`]. One that keeps the quorums adds no risk.
#[doc(hidden)]
pub fn needs_readiness_check(current: &Membership, next: &Membership) -> bool {
    mutant!("reconfig-trusts-old-pongs", return false);
    QuorumRule::from(current) != QuorumRule::from(next)
}

/// A reconfiguration that waits until a quorum of its voters answers a ping sent after the request.
///
/// A learner looks synchronised for a while after its machine has died. If the new quorum needed it
/// and its disk were lost, the ensemble would stop for good.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct ReadinessCheck<R> {
    pub members: Membership,
    pub round: u64,
    pub deadline: Instant,
    /// The learner whose link carried the request, or the leader.
    pub via: ServerId,
    pub request: R,
    /// The same server's later requests, which must not overtake this one.
    pub later: Vec<R>,
}

/// A leader's readiness checks, by the server that sent the request.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct ReadinessChecks<R>(BTreeMap<ServerId, ReadinessCheck<R>>);

impl<R> Default for ReadinessChecks<R> {
    fn default() -> Self {
        ReadinessChecks(BTreeMap::new())
    }
}

impl<R> ReadinessChecks<R> {
    /// The caller begins the ping round.
    pub fn begin(&mut self, from: ServerId, check: ReadinessCheck<R>) {
        self.0.insert(from, check);
    }

    /// The queue in which a request from this server has to wait, if any.
    pub fn queue_of(&mut self, from: ServerId) -> Option<&mut Vec<R>> {
        self.0.get_mut(&from).map(|check| &mut check.later)
    }

    /// The servers whose requests have to wait.
    pub fn senders(&self) -> impl Iterator<Item = ServerId> {
        self.0.keys().copied()
    }

    pub fn members(&self) -> impl Iterator<Item = &Membership> {
        self.0.values().map(|check| &check.members)
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.0.values().map(|check| check.deadline).min()
    }

    /// Removes a check that has succeeded or failed. The caller validates its request again,
    /// counting only the learners that answered its round. `answered` is like
    /// [`Zab::ready_learners`].
    #[inline]
    pub fn take_finished(
        &mut self,
        now: Instant,
        leader: ServerId,
        zab: &Zab,
        answered: impl Fn(u64) -> Vec<LearnerSummary>,
    ) -> Option<ReadinessCheck<R>> {
        let (&from, _) = self.0.iter().find(|(_, check)| {
            let has_quorum = |round| {
                zab_core::has_synced_quorum(
                    (zab.members(), &check.members),
                    leader,
                    &answered(round),
                )
            };
            // Requests must not outlive their link: a server that restarts may reuse their tags.
            let is_connected = check.via == leader
                || zab
                    .synced_learners(0)
                    .iter()
                    .any(|learner| learner.server == check.via);
            // Round 0 selects every synchronised learner. If even those are no quorum, waiting
            // cannot help.
            has_quorum(check.round) || !has_quorum(0) || !is_connected || check.deadline <= now
        })?;
        self.0.remove(&from)
    }

    #[doc(hidden)]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }
}
