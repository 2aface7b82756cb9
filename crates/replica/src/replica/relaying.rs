//! The way of questions and answers between observers and the leader, where a follower feeds the observers.
//!
//! The follower offers to relay and waits for the leader's agreement. A leader of an earlier version gives none, and
//! observers go to the leader itself.

use super::{Replica, Work};
use crate::between::{decode, encode};
use crate::envelope;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};
use zab_core::io::Input as ZabInput;
use zab_core::{LearnerState, LearnerSummary, LinkId, Role, Zab};
use zk_types::{Bytes, Record, RecordBody, ServerId, Zxid};

/// The first byte of these messages. No other message between replicas begins with it, and servers of earlier versions
/// pass over such messages.
const MARK: u8 = 0x7f;

/// A message between an observer master and the leader.
#[derive(Serialize, Deserialize)]
pub(super) enum Relay {
    /// To the leader: this server would relay what observers ask.
    Offered,
    /// To the observer master: the leader takes relayed questions.
    Taken,
    /// To the leader: a question of an observer.
    Question {
        /// The observer.
        from: ServerId,
        /// The encoded question.
        #[serde(with = "zk_types::blob")]
        bytes: Bytes,
    },
    /// To the observer master: an answer for an observer.
    Answer {
        /// The observer.
        to: ServerId,
        /// The encoded answer.
        #[serde(with = "zk_types::blob")]
        bytes: Bytes,
    },
    /// To the leader: the observers of this server that have caught up. They could vote.
    Fed {
        /// All of them.
        observers: Vec<ServerId>,
    },
}

impl Relay {
    fn encode(&self) -> Bytes {
        let mut bytes = Vec::from([MARK]);
        bytes.extend_from_slice(&encode(self));
        bytes.into()
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Relay> {
        let (&MARK, rest) = bytes.split_first()? else {
            return None;
        };
        decode(rest).ok()
    }
}

/// Which observers have a follower between them and the leader.
#[derive(Clone, Default)]
pub(super) struct Routes {
    /// The followers by way of which observers asked this server, as the leader, last.
    masters: BTreeMap<ServerId, ServerId>,
    /// The observers of each follower that have caught up, as it told this server last.
    fed: BTreeMap<ServerId, Vec<ServerId>>,
    /// What this server, as a follower, told its leader last.
    told: Vec<ServerId>,
}

impl Routes {
    /// An observer asked without a follower between.
    pub(super) fn forget(&mut self, observer: ServerId) {
        self.masters.remove(&observer);
    }

    pub(super) fn clear(&mut self) {
        *self = Routes::default();
    }

    /// The learners of a leader, with the observers of its followers.
    pub(super) fn learners(&self, zab: &Zab) -> Vec<LearnerSummary> {
        let mut learners = synced(zab);
        let fed = self.fed_observers(&learners).map(|server| LearnerSummary {
            server,
            link: LinkId(0),
            state: LearnerState::Synced,
            sent: Zxid::ZERO,
            acked: Zxid::ZERO,
            counted: false,
        });
        let fed: Vec<LearnerSummary> = fed.collect();
        learners.extend(fed);
        learners
    }

    /// The observers that those of `learners` which have caught up say they feed.
    pub(super) fn fed_observers(
        &self,
        learners: &[LearnerSummary],
    ) -> impl Iterator<Item = ServerId> {
        let synced = learners
            .iter()
            .filter(|one| one.state == LearnerState::Synced);
        let fed = synced.filter_map(|one| self.fed.get(&one.server));
        fed.flatten().copied()
    }

    /// Where an answer for a server has to be sent, and as what.
    pub(super) fn lead(&self, to: ServerId, bytes: Bytes) -> (ServerId, Bytes) {
        match self.masters.get(&to) {
            Some(master) => (*master, Relay::Answer { to, bytes }.encode()),
            None => (to, bytes),
        }
    }
}

/// The learners of a server that have caught up.
fn synced(zab: &Zab) -> Vec<LearnerSummary> {
    let mut learners = zab.summary().learners;
    learners.retain(|learner| learner.state == LearnerState::Synced);
    learners
}

impl Replica {
    /// A voter that follows offers to feed observers.
    pub(super) fn offer_to_relay(&mut self) {
        let votes = self.zab.quorum().voters().contains(self.config.me);
        if self.has_observer_masters && votes && matches!(self.role, Role::Following { .. }) {
            let bytes = Relay::Offered.encode();
            self.work.push_back(Work::Zab(ZabInput::ToLeader { bytes }));
        }
    }

    /// Tells the leader which observers of this server have caught up, if others have than it was told last.
    pub(super) fn tell_of_observers(&mut self) {
        if !self.has_observer_masters || !matches!(self.role, Role::Following { .. }) {
            return;
        }
        let learners = synced(&self.zab).into_iter();
        let observers: Vec<ServerId> = learners.map(|learner| learner.server).collect();
        if observers != self.routes.told {
            self.routes.told.clone_from(&observers);
            let bytes = Relay::Fed { observers }.encode();
            self.work.push_back(Work::Zab(ZabInput::ToLeader { bytes }));
        }
    }

    /// If a proposal comes from an observer, has the observer fed at the commit: its client waits.
    pub(super) fn hurry_origin(&mut self, proposal: &Record) {
        let voters = self.zab.quorum().voters();
        if matches!(self.role, Role::Following { .. })
            && voters.contains(self.config.me)
            && let RecordBody::Txn(payload) = &proposal.body
            && let Some(origin) = envelope::server_of(payload)
            && !voters.contains(origin)
        {
            let hurry = ZabInput::HurryObserver { observer: origin };
            self.work.push_back(Work::Zab(hurry));
        }
    }

    /// An observer of this server has a question for the leader.
    pub(super) fn relay(&mut self, from: ServerId, question: &[u8]) {
        let bytes = Bytes::from(question);
        let bytes = Relay::Question { from, bytes }.encode();
        self.work.push_back(Work::Zab(ZabInput::ToLeader { bytes }));
    }

    pub(super) fn on_relay(&mut self, sender: ServerId, relay: Relay) {
        let is_of_leader = matches!(self.role, Role::Following { leader, .. } if leader == sender);
        let leads = matches!(self.role, Role::Leading { .. });
        match relay {
            Relay::Offered if leads => {
                self.routes.fed.remove(&sender);
                let (to, bytes) = (sender, Relay::Taken.encode());
                self.work
                    .push_back(Work::Zab(ZabInput::ToLearner { to, bytes }));
            }
            Relay::Question { from, bytes } if leads => {
                self.routes.masters.insert(from, sender);
                self.on_learner_bytes(from, &bytes);
            }
            Relay::Fed { observers } if leads => {
                self.routes.fed.insert(sender, observers);
            }
            Relay::Taken if is_of_leader => self.work.push_back(Work::Zab(ZabInput::FeedObservers)),
            Relay::Answer { to, bytes } if is_of_leader => {
                // Ahead of the leader's later messages: if the commit of a session's next write overtook a refusal, reads
                // between the two would see that write.
                self.work
                    .push_front(Work::Zab(ZabInput::ToLearner { to, bytes }));
                // An answer may name a record that the observer has to apply first.
                self.work
                    .push_front(Work::Zab(ZabInput::HurryObserver { observer: to }));
            }
            Relay::Offered
            | Relay::Question { .. }
            | Relay::Taken
            | Relay::Answer { .. }
            | Relay::Fed { .. } => {}
        }
    }
}
