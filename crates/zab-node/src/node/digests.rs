//! Compares the states of the nodes, and warns if they differ.
//!
//! The leader names its last record, which no learner can have passed. Each node takes a digest
//! once it has applied that record. The learners send theirs, and the leader reports a difference
//! to the sender. Nothing is stopped or repaired, because neither side is known to be right.

use super::encoding::{Encoding, StateDigest, tagged};
use super::{Node, Notice, StateMachine, Work};
use alloc::collections::{BTreeMap, BTreeSet};
use core::time::Duration;
use serde::{Deserialize, Serialize};
use zab_core::io::Input as ZabInput;
use zk_types::{Instant, ServerId, Zxid};

/// The tag of these messages. Earlier releases ignore it, because no request of theirs has it.
pub(super) const DIGEST_TAG: u64 = u64::MAX;

/// Comparisons are a second apart, and a millisecond more for so many bytes of state. That limits
/// their cost to about half a percent of a core.
const BYTES_PER_MILLISECOND: u64 = 250;

// Nodes send this to each other, so new variants go at the end.
#[derive(Serialize, Deserialize)]
enum Message {
    Wanted(Zxid),
    /// From release 0.1.4, which hashes equal states differently. It is ignored.
    EarlierDigest,
    Differs(Zxid),
    /// With [`StateMachine::VERSION`].
    Digest(Zxid, u32, StateDigest),
}

/// The comparisons of one term.
#[derive(Default)]
pub(super) struct Digests {
    /// When the last one began, or the term.
    began_at: Option<Instant>,
    wanted: Option<Zxid>,
    own: Option<(Zxid, Option<StateDigest>)>,
    /// The learners' digests that arrived before the leader had its own.
    early: BTreeMap<ServerId, StateDigest>,
    reported: BTreeSet<ServerId>,
}

impl<M: StateMachine> Node<M> {
    /// Only the leader calls this.
    pub(super) fn ask_for_digests_if_due(&mut self) {
        let digests = &mut self.term.digests;
        let own = digests.own.as_ref().and_then(|(_, own)| own.as_ref());
        let bytes = own.map_or(self.state.snapshot_bytes, |own| own.bytes);
        let pause = Duration::from_millis(1_000 + bytes / BYTES_PER_MILLISECOND);
        if self.now < *digests.began_at.get_or_insert(self.now) + pause || digests.wanted.is_some()
        {
            return;
        }
        digests.began_at = Some(self.now);
        let zxid = self.zab.last_zxid();
        for learner in self.zab.synced_learners(0) {
            self.term.digests.wanted = Some(zxid);
            self.send_to_learner(learner.server, &Message::Wanted(zxid));
        }
        self.take_digest_if_wanted();
    }

    #[inline]
    pub(super) fn take_digest_if_wanted(&mut self) {
        let is_reached = |zxid: &mut Zxid| *zxid == self.store.applied();
        if let Some(zxid) = self.term.digests.wanted.take_if(is_reached) {
            self.take_digest(zxid);
        }
    }

    fn take_digest(&mut self, zxid: Zxid) {
        let leads = self.leader() == Some(self.settings.me);
        let digests = &mut self.term.digests;
        digests.own.take_if(|(at, _)| *at != zxid);
        let machine = &self.state.machine;
        let (_, own) = (digests.own).get_or_insert_with(|| (zxid, machine.state_digest()));
        if leads {
            for (from, digest) in core::mem::take(&mut self.term.digests.early) {
                self.compare(from, zxid, digest);
            }
        } else if let Some(own) = own.clone() {
            let bytes = tagged(DIGEST_TAG, &Message::Digest(zxid, M::VERSION, own));
            self.work.push_back(Work::Zab(ZabInput::ToLeader { bytes }));
        }
    }

    pub(super) fn on_digest_message(&mut self, from: ServerId, body: &[u8]) {
        let is_from_leader = self.leader() == Some(from);
        match Encoding::Postcard.decode(body) {
            Ok(Message::Wanted(zxid)) if is_from_leader && !self.has_passed(zxid) => {
                self.term.digests.wanted = Some(zxid);
                self.take_digest_if_wanted();
            }
            Ok(Message::Differs(zxid)) if is_from_leader => self.report_difference(from, zxid),
            Ok(Message::Digest(zxid, version, digest)) if version == M::VERSION => {
                self.compare(from, zxid, digest);
            }
            Ok(_) | Err(_) => {}
        }
    }

    fn has_passed(&self, zxid: Zxid) -> bool {
        (self.store.applied(), self.state.is_within_record) > (zxid, false)
    }

    fn compare(&mut self, from: ServerId, zxid: Zxid, digest: StateDigest) {
        let digests = &mut self.term.digests;
        if digests.wanted == Some(zxid) {
            digests.early.insert(from, digest);
        } else if let Some((at, Some(own))) = &digests.own
            && *at == zxid
            && own.contradicts(&digest)
        {
            self.send_to_learner(from, &Message::Differs(zxid));
            self.report_difference(from, zxid);
        }
    }

    fn report_difference(&mut self, peer: ServerId, zxid: Zxid) {
        if self.term.digests.reported.insert(peer) {
            self.notify(Notice::StateDiffers { peer, zxid });
        }
    }

    fn send_to_learner(&mut self, to: ServerId, message: &Message) {
        let bytes = tagged(DIGEST_TAG, message);
        self.work
            .push_back(Work::Zab(ZabInput::ToLearner { to, bytes }));
    }
}
