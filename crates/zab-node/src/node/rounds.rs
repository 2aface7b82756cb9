//! A leader's ping rounds, whose answers show that earlier messages have been exchanged.

use super::{Node, StateMachine, Work};
use alloc::vec::Vec;
use zab_core::io::Input as ZabInput;
use zab_core::{LearnerSummary, LinkId, has_synced_quorum};

pub(super) struct Round {
    pub(super) number: u64,
    /// The links of the voters that were synchronised when it began.
    asked: Vec<LinkId>,
}

impl<M: StateMachine> Node<M> {
    pub(super) fn synced_voters(&self) -> Vec<LearnerSummary> {
        let mut learners = self.zab.synced_learners(0);
        learners.retain(|it| self.is_voter(it.server));
        learners
    }

    pub(super) fn begin_round(&mut self) -> Round {
        self.work.push_back(Work::Zab(ZabInput::PingLearners));
        Round {
            number: self.zab.next_ping_round(),
            asked: self.synced_voters().iter().map(|it| it.link).collect(),
        }
    }

    /// If so, the round proves nothing. A voter answers pings while it synchronises, but exchanges
    /// messages only afterwards.
    pub(super) fn has_missed_a_voter(&self, round: &Round) -> bool {
        (self.synced_voters().iter()).any(|it| !round.asked.contains(&it.link))
    }

    pub(super) fn has_quorum_answered(&self, round: &Round) -> bool {
        let (members, answered) = (self.zab.members(), self.zab.synced_learners(round.number));
        has_synced_quorum((members, members), self.settings.me, &answered)
    }
}
