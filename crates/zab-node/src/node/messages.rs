//! What a leader and its followers tell each other, apart from proposals and their answers. A node
//! ignores a message that it does not know.

use super::encoding::{Encoding, StateDigest, tagged};
use super::{Node, StateMachine, Work};
use alloc::string::String;
use serde::{Deserialize, Serialize};
use zab_core::io::Input as ZabInput;
use zk_types::{Bytes, ServerId, Zxid};

/// The tag of these messages. No request has it.
pub(super) const MESSAGE_TAG: u64 = u64::MAX;

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TrialId {
    pub(super) sender: ServerId,
    pub(super) number: u64,
}

// Nodes send this to each other, so new variants go at the end.
#[derive(Serialize, Deserialize)]
pub(super) enum Message {
    /// The leader wants a digest of the state after this record.
    Wanted(Zxid),
    /// Never sent. It keeps the positions of the later variants.
    EarlierDigest,
    /// The learner's state differs from the leader's.
    Differs(Zxid),
    /// With [`StateMachine::VERSION`].
    Digest(Zxid, u32, StateDigest),
    /// It differs from the majority's, which this node has and the leader may not have.
    DiffersFrom(Zxid, ServerId),
    /// The state of a contradicted learner is right.
    Agrees(Zxid),
    /// The learner was contradicted in an earlier term. A leader sends this to drained voters, if it
    /// is contradicted and only they can replace it.
    Contradicted,
    /// The learner has begun to follow, and takes part in trials.
    Hello,
    /// The learner's wall clock, in milliseconds.
    Clock(u64),
    /// Whether the learner's operator wants another node to lead.
    AvoidsLeading(bool),
    /// A command that a voter is to read.
    Try(TrialId, #[serde(with = "zk_types::blob")] Bytes),
    /// That command as this voter has read it.
    Copy(TrialId, ServerId, #[serde(with = "zk_types::blob")] Bytes),
    /// Why this voter cannot read it.
    Unreadable(TrialId, ServerId, String),
    /// The voters have had their say.
    Tried(TrialId),
    /// Earlier trials no longer count, because a voter has come.
    Forget,
    /// The leader's answer to `Hello`. It reads packed commands.
    Welcome,
}

impl<M: StateMachine> Node<M> {
    pub(super) fn on_peer_message(&mut self, from: ServerId, body: &[u8]) {
        let Ok(message) = Encoding::Postcard.decode(body) else {
            return;
        };
        let is_for_follower = matches!(
            message,
            Message::Wanted(_)
                | Message::Differs(_)
                | Message::DiffersFrom(..)
                | Message::Agrees(_)
                | Message::Welcome
        );
        match message {
            _ if is_for_follower && self.leader() != Some(from) => {}
            Message::Wanted(zxid) => self.on_digest_wanted(zxid),
            Message::EarlierDigest => {}
            Message::Differs(zxid) => self.on_difference(from, zxid),
            Message::Digest(zxid, version, digest) => self.on_digest(from, zxid, version, digest),
            Message::DiffersFrom(zxid, peer) => self.on_difference(peer, zxid),
            Message::Agrees(zxid) => self.on_confirmed(zxid),
            Message::Contradicted => {
                self.term.digests.contradicted.insert(from);
                self.update_avoidance();
            }
            Message::Hello => {
                self.tell_learner(from, &Message::Welcome);
                self.on_hello(from);
            }
            Message::Welcome => self.term.packs_commands = true,
            Message::Clock(wall_ms) => self.on_peer_clock(from, wall_ms),
            Message::AvoidsLeading(true) => _ = self.term.drained.insert(from),
            Message::AvoidsLeading(false) => _ = self.term.drained.remove(&from),
            Message::Try(id, command) => self.read_trial(id, &command),
            Message::Copy(id, ..) | Message::Unreadable(id, ..) | Message::Tried(id) => {
                self.deliver_trial_message(id, message);
            }
            Message::Forget => self.forget_trials(),
        }
    }

    /// Call this when the node begins to follow.
    pub(super) fn greet_leader(&mut self) {
        self.tell_leader(&Message::Hello);
        self.report_clock_if_due();
        if self.is_contradicted() {
            self.tell_leader(&Message::Contradicted);
        }
        if self.avoidance.is_drained {
            self.tell_leader(&Message::AvoidsLeading(true));
        }
    }

    /// The message leaves before any other work. So the answer to a later ping shows that it has
    /// arrived.
    pub(super) fn tell_leader(&mut self, message: &Message) {
        let bytes = tagged(MESSAGE_TAG, message);
        self.work
            .push_front(Work::Zab(ZabInput::ToLeader { bytes }));
    }

    /// This message too leaves before any other work.
    pub(super) fn tell_learner(&mut self, to: ServerId, message: &Message) {
        let bytes = tagged(MESSAGE_TAG, message);
        self.work
            .push_front(Work::Zab(ZabInput::ToLearner { to, bytes }));
    }
}
