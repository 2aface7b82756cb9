//! Decides whether enough of the new voters are ready for a reconfiguration. Source:
//! `zab/members.md` §13.

use crate::quorum::{Quorum, QuorumRule};
use crate::server_set::ServerSet;
use crate::settings::Ensemble;
use crate::summary::{LearnerState, LearnerSummary};
use crate::zab::Zab;
use alloc::collections::BTreeSet;
use zk_types::{Membership, PeerRole, ServerId};

/// # Optional: changing members
impl Zab {
    /// Whether to pass [`ProposeMembers`](crate::io::Input::ProposeMembers) with these members now.
    ///
    /// Take `round` from [`Zab::next_ping_round`] once, when the change is requested. Then ask after
    /// each input, until the answer is true or you give up. The leader pings twice per tick, so
    /// servers that are running and have caught up need about half a tick. The
    /// [README](crate#changing-members) has an example.
    ///
    /// The answer is true if this server may propose, no other change is pending, and a quorum of
    /// the new voters is *ready*. The leader is ready, and so is a learner that:
    ///
    /// - is synchronised with it;
    /// - is durably a [`Member`](crate::Standing::Member). A new disk becomes one through a commit,
    ///   which could not happen once the quorum needs that disk;
    /// - has answered a ping of `round` or later. A dead machine looks synchronised for a while.
    ///
    /// The answer is always false for [`Ensemble::Standalone`], for a list without voters, and if
    /// old and new voters together have more than [`ServerSet::LARGE_IDS_MAX`] ids above 255.
    pub fn may_propose_members(&self, members: &Membership, round: u64) -> bool {
        let voters = members
            .voters()
            .map(|(id, _)| id)
            .chain(self.cx.voters().iter());
        let large: BTreeSet<ServerId> = voters.filter(|id| id.0 > 255).collect();
        // Round 0 would select learners that cannot vote yet.
        let ready = self.ready_learners(round.max(1));
        self.next_zxid().is_some()
            && self.pending_members().is_none()
            && !matches!(self.cx.settings.ensemble, Ensemble::Standalone)
            && members.voters().any(|(_, voter)| voter.weight > 0)
            && large.len() <= ServerSet::LARGE_IDS_MAX
            && has_synced_quorum((self.members(), members), self.cx.me, &ready)
    }
}

/// Whether the leader and the synchronised ones among `learners` form a quorum of `next`.
///
/// **Server only.** This is the rule of [`Zab::may_propose_members`], for a leader that chooses the
/// ready learners itself, such as the observers of its followers.
///
/// # Panics
/// When `next` has no voters.
pub fn has_synced_quorum(
    (current, next): (&Membership, &Membership),
    leader: ServerId,
    learners: &[LearnerSummary],
) -> bool {
    let rule = QuorumRule::from(next);
    let votes = |id| {
        let member = current.get(id);
        member.is_some_and(|member| member.role == PeerRole::Participant)
    };
    // A voter that lost its disk may be synchronised, but does not count until the leader readmits
    // it.
    let counts = |learner: &&LearnerSummary| {
        learner.state == LearnerState::Synced && (learner.counted || !votes(learner.server))
    };
    let synced = learners.iter().filter(counts);
    let synced = synced.map(|learner| learner.server).chain([leader]);
    let synced = synced.filter(|server| rule.voters().contains(*server));
    rule.is_quorum(synced.collect())
}
