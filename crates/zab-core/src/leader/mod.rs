//! The leader role: agree on an epoch, synchronise the learners, then broadcast transactions. A
//! server *promises* an epoch by persisting it as its `acceptedEpoch`. An epoch's first record is
//! its *marker*.
//!
//! ```text
//! Choosing --quorum of FOLLOWERINFO--> Collecting
//!     --quorum of promises, marker appended--> Synchronising
//!     --quorum of NEWLEADER acks--> Broadcasting
//! ```

mod broadcast;
mod confirm;
mod discovery;
mod heartbeat;
mod history;
mod members;
mod pulse;
mod readmission;
mod synchronisation;
mod transfer;

use crate::context::Context;
use crate::history::Label;
use crate::interface::{CloseReason, LinkId, Role};
use crate::io::Note;
use crate::learners::Learners;
use crate::learners::Waiting;
use crate::learners::learner::{Learner, LearnerStage};
use crate::message::{Message, Notification, PeerState, Vote};
use crate::plan::Position;
use crate::quorum::Quorum;
use crate::server_set::ServerSet;
use crate::setbacks::Event;
use crate::summary::Phase;
use crate::timers::Timer;
use crate::transition::{LOOK, Next};
use crate::violation::Violation;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use confirm::PendingSync;
use zk_types::{Epoch, Instant, ServerId, Standing, Zxid, mutant};

#[derive(Clone, Debug, Hash)]
pub(crate) struct Leader {
    /// The elected vote; its epoch becomes the epoch of the term.
    vote: Vote,
    /// The round of the election.
    round: u64,
    stage: Stage,
    /// This server's voter state when the term began. Only promises from voters in the same state
    /// count.
    initial_standing: Standing,
    /// The accepted epochs that eligible voters reported, including this server's.
    accepted_epochs: BTreeMap<ServerId, Epoch>,
    /// Servers that promised the epoch to this leader. A promise outlives the link.
    promised: ServerSet,
    /// The voters that had reported a loss of data when the epoch was chosen.
    lost: ServerSet,
    /// The prevailing history id among the learners that answered during discovery.
    reported_label: Option<Label>,
    /// Voters that are still expected to follow. Used until the epoch is established.
    supporters: ServerSet,
    /// Learners, including observers, that promised a later epoch and have not synchronised since.
    locked_out: BTreeSet<ServerId>,
    pub(crate) learners: Learners,
    syncs: VecDeque<PendingSync>,
    /// When the epoch was established; before that, when the term began.
    established_at: Instant,
    /// Heartbeats in a row at which a quorum was silent.
    isolated_heartbeats: u32,
    /// The highest commit point that this leader has stored in a log record.
    logged_commit: Zxid,
    batch: broadcast::OpenBatch,
    /// Until this time, a quorum of the old members keeps this leader in office. Promoted observers
    /// need that long to move over from their observer masters.
    grace_until: Option<Instant>,
}

/// How far the term has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Stage {
    /// Waits for a quorum's promises to choose an epoch above them.
    Choosing,
    /// Waits for a quorum to promise the epoch, and for its own promise to be durable.
    Collecting(Epoch),
    /// Waits for a quorum to acknowledge `NEWLEADER`.
    Synchronising(Epoch),
    /// Established.
    Broadcasting(Epoch),
}

impl Leader {
    pub(crate) fn start(
        cx: &mut Context,
        now: Instant,
        vote: Vote,
        support: ServerSet,
        waiting: Vec<(ServerId, Waiting)>,
    ) -> (Self, Next) {
        cx.begin_role();
        cx.report_role(Role::LeadingPrepare { epoch: None });
        let timeout = cx.discovery_timeout();
        mutant!("impatient-candidate", timeout = timeout / 4);
        cx.set_timer(Timer::Prepare, now + timeout);
        cx.set_timer(Timer::Pulse, now + cx.settings.tick / 2);
        let mut leader = Leader {
            vote,
            round: cx.round,
            stage: Stage::Choosing,
            initial_standing: cx.standing(),
            accepted_epochs: BTreeMap::new(),
            promised: ServerSet::from_iter([cx.me]),
            lost: ServerSet::EMPTY,
            reported_label: None,
            supporters: support,
            locked_out: BTreeSet::new(),
            learners: Learners::default(),
            syncs: VecDeque::new(),
            established_at: now,
            isolated_heartbeats: 0,
            logged_commit: Zxid::ZERO,
            batch: broadcast::OpenBatch::default(),
            grace_until: None,
        };
        leader.supporters.insert(cx.me);
        leader
            .accepted_epochs
            .insert(cx.me, cx.store.promise().accepted);
        let mut next = leader.advance(cx, now);
        for (peer, waiting) in waiting {
            leader.on_connected(cx, now, waiting.link, peer);
            leader.learners.adopt(&waiting);
            if let (Some((accepted, standing)), Next::Continue(())) = (waiting.info, next) {
                next = leader.on_follower_info(cx, now, waiting.link, accepted, standing);
            }
        }
        (leader, next)
    }

    /// Ends the term and closes all learner links.
    pub(crate) fn end(&mut self, cx: &mut Context, now: Instant) {
        self.log_batch(cx);
        let timeout = cx.dial_timeout();
        let lasted = now.since(self.established_at);
        if !matches!(self.stage, Stage::Broadcasting(_)) {
            cx.setbacks.on(Event::OwnTermFailed(cx.me));
        } else if cx.avoids_leading {
            let until = cx.end_of_avoidance(now);
            cx.setbacks.on(Event::NobodyCame { until });
        }
        if matches!(self.stage, Stage::Choosing) && lasted >= timeout / 2 {
            // Other candidates get a chance meanwhile.
            let until = now + timeout * cx.voters().len();
            cx.setbacks.on(Event::NobodyCame { until });
        }
        self.learners.end(cx);
    }

    pub(crate) fn vote(&self) -> Vote {
        self.vote
    }

    pub(crate) fn stage(&self) -> Stage {
        self.stage
    }

    pub(crate) fn phase(&self) -> Phase {
        match self.stage {
            Stage::Choosing | Stage::Collecting(_) => Phase::Discovery,
            Stage::Synchronising(_) => Phase::Synchronisation,
            Stage::Broadcasting(_) => Phase::Broadcast,
        }
    }

    pub(crate) fn on_connected(
        &mut self,
        cx: &mut Context,
        now: Instant,
        link: LinkId,
        peer: ServerId,
    ) {
        if let Some(older) = self.learners.link_of(peer) {
            self.forget(cx, older);
            cx.close(older, CloseReason::Replaced);
        }
        if cx.votes(peer) {
            self.supporters.insert(peer);
        }
        self.learners
            .by_link
            .insert(link, Learner::new(peer, link, now));
    }

    pub(crate) fn on_disconnected(&mut self, cx: &mut Context, link: LinkId) -> Next {
        self.note_loss(cx, link, None);
        self.forget(cx, link);
        self.check_support(cx)
    }

    pub(crate) fn on_message(
        &mut self,
        cx: &mut Context,
        now: Instant,
        link: LinkId,
        message: Message,
    ) -> Next {
        let Some(learner) = self.learners.by_link.get_mut(&link) else {
            return Next::Continue(());
        };
        learner.heard_at = now;
        let what = message.name();
        let result = match message {
            Message::FollowerInfo { accepted, standing } => {
                if matches!(learner.stage, LearnerStage::Connected) {
                    Ok(self.on_follower_info(cx, now, link, accepted, standing))
                } else {
                    // A second `FOLLOWERINFO` confirms that a server which lost its disk has
                    // regained its vote.
                    self.on_readmitted(now, link, accepted, standing)
                }
            }
            Message::AckEpoch {
                segments,
                base,
                committed,
                counted,
                staged,
            } => {
                learner.staged = staged.map(|(id, _)| id);
                match Position::checked(&segments, base, committed) {
                    Some(position) => self.on_ack_epoch(cx, now, link, position, counted),
                    None => Err(Violation::ImpossiblePosition),
                }
            }
            Message::SnapWant { id, offset } => self
                .learners
                .on_snap_want(cx, now, link, id, offset)
                .map(|()| Next::Continue(())),
            Message::SnapDone {
                segments,
                base,
                committed,
            } => match Position::checked(&segments, base, committed) {
                Some(position) => self.on_snap_done(cx, now, link, position),
                None => Err(Violation::ImpossiblePosition),
            },
            Message::Ack { zxid } => self.on_ack(cx, now, link, zxid),
            Message::Pong { round } => self.on_pong(cx, now, link, round),
            Message::Sync { serial } => self.on_learner_sync(cx, link, serial),
            Message::App { bytes } => self.on_app(cx, link, bytes),
            Message::HeartbeatAck => Ok(Next::Continue(())),
            Message::History { .. }
            | Message::Heartbeat { .. }
            | Message::LeaderInfo { .. }
            | Message::Diff
            | Message::Trunc { .. }
            | Message::SnapAllowance { .. }
            | Message::Snap { .. }
            | Message::SnapChunk { .. }
            | Message::Proposal { .. }
            | Message::Proposals { .. }
            | Message::Commit { .. }
            | Message::NewLeader { .. }
            | Message::UpToDate { .. }
            | Message::Readmitted
            | Message::Ping { .. }
            | Message::SyncDone { .. } => Err(Violation::WrongRole),
        };
        result.unwrap_or_else(|why| {
            if let Some(learner) = self.learners.by_link.get(&link) {
                cx.illegal(learner.server, what, why);
            }
            self.drop_learner(cx, link, CloseReason::Illegal);
            self.check_support(cx)
        })
    }

    pub(crate) fn on_notification(
        &mut self,
        cx: &mut Context,
        from: ServerId,
        received: &Notification,
    ) -> Next {
        cx.answer(from, received, self.vote, PeerState::Leading);
        let linked = self
            .learners
            .by_link
            .values()
            .any(|learner| learner.server == from);
        let follows = match received.state {
            PeerState::Looking => received.round == self.round,
            PeerState::Following | PeerState::Leading => {
                received.vote.is_some_and(|vote| vote.leader == cx.me)
            }
        };
        mutant!("candidate-ignores-a-new-round", follows = true);
        if !linked && !follows {
            self.supporters.remove(from);
        }
        self.check_support(cx)
    }

    pub(crate) fn on_timer(&mut self, cx: &mut Context, now: Instant, timer: Timer) -> Next {
        match timer {
            Timer::Prepare => {
                // Otherwise a server with a dead disk would win, and fail, every later election.
                let is_settled = cx.store.promise_is_settled() && cx.store.log_is_settled();
                if !is_settled && self.stage != Stage::Choosing && cx.has_other_voter() {
                    cx.on_disk_stalled();
                }
                LOOK
            }
            Timer::Heartbeat | Timer::Pulse if cx.disk_watch.holds_up_delivery(&cx.store, now) => {
                LOOK
            }
            Timer::Heartbeat => self.on_heartbeat_due(cx, now),
            Timer::Pulse => self.on_pulse(cx, now),
            Timer::Renew => LOOK,
            Timer::Resend
            | Timer::Finalize
            | Timer::Dial
            | Timer::Connect
            | Timer::Silence
            | Timer::Feed => {
                unreachable!("the previous role's timers were cleared")
            }
        }
    }

    fn drop_on_error(
        &mut self,
        cx: &mut Context,
        link: LinkId,
        result: Result<(), CloseReason>,
    ) -> Next {
        match result {
            Ok(()) => Next::Continue(()),
            Err(why) => {
                self.drop_learner(cx, link, why);
                self.check_support(cx)
            }
        }
    }

    fn drop_learner(&mut self, cx: &mut Context, link: LinkId, why: CloseReason) {
        self.note_loss(cx, link, Some(why));
        if self.forget(cx, link) {
            cx.close(link, why);
        }
    }

    fn note_loss(&self, cx: &mut Context, link: LinkId, why: Option<CloseReason>) {
        let Some(learner) = self.learners.by_link.get(&link) else {
            return;
        };
        // A removed server goes on following until its operator stops it.
        let members = cx.store.configs().members();
        let is_member = members.is_empty() || members.get(learner.server).is_some();
        let is_fault = match why {
            // Before that, a server closes its link whenever it finds another to follow.
            None => is_member && learner.has_acknowledged_the_epoch(),
            Some(CloseReason::Silence) => is_member,
            Some(why) => why == CloseReason::Slow,
        };
        if is_fault {
            let learner = learner.server;
            cx.note(Note::LearnerLost { learner, why });
        }
    }

    fn forget(&mut self, cx: &mut Context, link: LinkId) -> bool {
        let Some(learner) = self.learners.forget(cx, link) else {
            return false;
        };
        self.supporters.remove(learner.server);
        self.syncs.retain(|sync| !sync.is_from(link));
        true
    }

    /// Ends the term at once unless a quorum is following or may still follow.
    fn check_support(&mut self, cx: &mut Context) -> Next {
        let is_supported = if matches!(self.stage, Stage::Broadcasting(_)) {
            let synced = self.synced(cx);
            cx.quorum().is_quorum(synced)
                || self.grace_until.is_some() && cx.store.configs().is_quorum_in_force(synced)
        } else {
            cx.electorate().is_quorum(self.supporters)
        };
        mutant!("leads-without-a-quorum", is_supported = true);
        mutant!(
            "candidate-waits-without-supporters",
            is_supported = is_supported || self.phase() != Phase::Broadcast
        );
        if is_supported {
            Next::Continue(())
        } else {
            if self.phase() == Phase::Broadcast {
                cx.note(Note::QuorumLost);
            }
            LOOK
        }
    }

    /// Voters that acknowledged `NEWLEADER`, the leader included.
    fn synced(&self, cx: &Context) -> ServerSet {
        let mut set: ServerSet = self
            .learners
            .by_link
            .values()
            .filter(|learner| learner.is_synced() && is_counted(cx, learner))
            .map(|learner| learner.server)
            .collect();
        set.insert(cx.me);
        set
    }
}

/// Whether the acknowledgements of a learner count: the learner must be a voter that remembers its
/// promises. `readmission.rs` shows how a write is lost otherwise.
fn is_counted(cx: &Context, learner: &Learner) -> bool {
    mutant!("observers-counted", return learner.counts());
    learner.counts() && cx.votes(learner.server)
}
