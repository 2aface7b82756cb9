//! Leaves the lead to another voter, if the operator asks for that or this node
//! [is contradicted](super::contradiction). Neither reason clears the other.
//!
//! Such a node is still elected if only it has the latest records. It then leads until another voter
//! can, so a cluster in which all avoid leading keeps its leader.

use super::messages::Message;
use super::{Node, StateMachine, Work};
use zab_core::Role;
use zab_core::io::Input as ZabInput;
use zk_types::{Instant, ServerId, mutant};

/// A node that is elected again and again leads for up to 2⁷ ticks at a time.
const DOUBLINGS_MAX: u32 = 7;

#[derive(Default)]
pub(super) struct Avoidance {
    /// The last [`crate::Input::AvoidLeading`].
    pub(super) is_drained: bool,
    /// What the protocol was last told.
    is_in_force: bool,
    /// How many terms in a row this node has led against its will.
    terms_led: u32,
    steps_down_at: Instant,
}

impl<M: StateMachine> Node<M> {
    pub(super) fn avoids_leading(&self) -> bool {
        mutant!(
            "contradicted-leader-stays",
            return self.avoidance.is_drained
        );
        // If both ranked last, the contradicted node could win every election.
        let is_needed = || {
            self.leader()
                .is_some_and(|it| self.term.digests.contradicted.contains(&it))
        };
        self.is_contradicted() || self.avoidance.is_drained && !is_needed()
    }

    pub(super) fn set_drained(&mut self, is_drained: bool) {
        mutant!("drained-leader-stays", return);
        self.avoidance.is_drained = is_drained;
        self.tell_leader(&Message::AvoidsLeading(is_drained));
        self.update_avoidance();
    }

    /// Call this when a reason or the role has changed. The protocol makes a leader step down at
    /// once, so that is left to [`Node::step_down_if_replaceable`].
    pub(super) fn update_avoidance(&mut self) {
        let avoids = self.avoids_leading();
        let leads = matches!(
            self.role,
            Role::Leading { .. } | Role::LeadingPrepare { .. }
        );
        if avoids != self.avoidance.is_in_force && !(avoids && leads) {
            self.tell_protocol(avoids);
        }
    }

    /// Call this when the role has changed.
    pub(super) fn carry_avoidance_over(&mut self) {
        let (avoids, avoidance) = (self.avoids_leading(), &mut self.avoidance);
        if avoids && matches!(self.role, Role::Leading { .. }) {
            // The followers need time to catch up, and to say whether they avoid leading too. The
            // time grows, because this may be the only node that reaches a quorum.
            let ticks: u32 = 1 << avoidance.terms_led;
            avoidance.steps_down_at = self.now + self.settings.tick() * ticks;
            avoidance.terms_led = DOUBLINGS_MAX.min(avoidance.terms_led + 1);
        } else if let Role::Following { .. } = self.role {
            (avoidance.terms_led, avoidance.steps_down_at) = (0, self.now);
        }
        self.update_avoidance();
    }

    /// A contradicted leader makes way even for a drained voter: it serves nobody, and would send its
    /// state to any follower that needs a snapshot.
    #[cold]
    pub(super) fn step_down_if_replaceable(&mut self) {
        if self.now < self.avoidance.steps_down_at {
            return;
        }
        let mut voters = self.zab.synced_learners(0);
        voters.retain(|it| it.counted && !self.term.digests.contradicted.contains(&it.server));
        if voters
            .iter()
            .any(|it| !self.term.drained.contains(&it.server))
        {
            self.tell_protocol(true);
        } else if self.is_contradicted() && !voters.is_empty() {
            for voter in voters {
                self.term.drained.remove(&voter.server);
                self.tell_successor(voter.server, &Message::Contradicted);
            }
        }
    }

    /// Sends a message that lets a voter lead, and stays for a tick. Otherwise:
    ///
    /// 1. This leader steps down at once, and the election overtakes the message.
    /// 2. The voter still avoids leading, so this node is elected again, and does the same.
    pub(super) fn tell_successor(&mut self, voter: ServerId, message: &Message) {
        self.tell_learner(voter, message);
        let (earliest, avoidance) = (self.now + self.settings.tick(), &mut self.avoidance);
        avoidance.steps_down_at = avoidance.steps_down_at.max(earliest);
    }

    fn tell_protocol(&mut self, avoids: bool) {
        self.avoidance.is_in_force = avoids;
        self.work
            .push_back(Work::Zab(ZabInput::AvoidLeading { avoids }));
    }
}
