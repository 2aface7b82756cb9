//! When a leader may propose new members.

use zab_core::{LearnerState, LearnerSummary, Quorum, QuorumRule};
use zk_types::{Membership, PeerRole, ServerId};

/// Whether the leader and its synchronised learners form a quorum of `next`. If not, proposing `next` would stop the
/// ensemble until more of its voters arrive.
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
    // A voter that lost its promises follows, but does not count yet.
    let counts = |learner: &&LearnerSummary| {
        learner.state == LearnerState::Synced && (learner.counted || !votes(learner.server))
    };
    let synced = learners.iter().filter(counts);
    let synced = synced.map(|learner| learner.server).chain([leader]);
    let synced = synced.filter(|server| rule.voters().contains(*server));
    rule.is_quorum(synced.collect())
}
