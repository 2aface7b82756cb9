//! Following: tell the leader the promise and the history, take the leader's history, then its
//! stream.
//!
//! ```text
//! Dialling --connected--> Informing --promise settled, FOLLOWERINFO--> Informed
//!     --LEADERINFO--> Promising --promise durable, ACKEPOCH--> Planned
//!     --SNAP--> Loading --installed, SNAPDONE--> Planned
//!     --DIFF, TRUNC--> Synchronising --UPTODATE--> Broadcasting
//! ```

mod broadcast;
mod connection;
mod discovery;
mod download;
mod feeding;
mod heartbeat;
mod master;
mod synchronisation;

pub(crate) use connection::put_off;

use crate::context::{Context, Next};
use crate::interface::{CloseReason, LinkId, Role, SyncTag};
use crate::io::Note;
use crate::message::{Message, Notification, PeerState, Vote};
use crate::server_set::ServerSet;
use crate::summary::Phase;
use crate::timers::Timer;
use alloc::collections::VecDeque;
use core::time::Duration;
use download::Download;
use heartbeat::Heartbeats;
use master::Master;
use zk_types::{Epoch, Instant, ServerId, Zxid};

#[derive(Clone, Debug)]
pub(crate) struct Follower {
    /// The elected vote; its epoch becomes the leader's.
    vote: Vote,
    /// The round of the election.
    round: u64,
    link: LinkId,
    stage: Stage,
    /// The pause before the link is dialled once more.
    redial_after: Duration,
    /// The epoch the leader told.
    epoch: Epoch,
    /// The last record that was acknowledged.
    acked: Zxid,
    /// Chunks that were asked for in a transfer that is over.
    late_chunks: usize,
    /// The leader offered readmission, and it is being written.
    readmission: Readmission,
    syncs: VecDeque<PendingSync>,
    sync_serial: u64,
    /// `None` while only `sync_limit` applies.
    heartbeats: Option<Heartbeats>,
    pub(crate) master: Master,
}

#[derive(Clone, Debug)]
enum Stage {
    /// No link yet.
    Dialling,
    /// The link is up; what was promised is not all durable.
    Informing,
    /// Waits for the epoch.
    Informed,
    /// Writes the promise.
    Promising { counted: Counted },
    /// Waits for a plan.
    Planned,
    /// Takes a snapshot.
    Loading(Download),
    /// Installs it.
    Installing,
    /// Takes the records of the plan, and then live records.
    Synchronising { target: Option<Zxid> },
    /// `NEWLEADER` is acknowledged.
    Acknowledged,
    /// The epoch is established.
    Broadcasting,
}

/// Whether the present leader has this server's promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Counted {
    Yes,
    No,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Readmission {
    None,
    Writing,
}

/// A sync on its way: asked of the leader, or confirmed and waiting for this server's own disk.
#[derive(Clone, Copy, Debug)]
struct PendingSync {
    tag: SyncTag,
    serial: u64,
    confirmed: Option<Zxid>,
}

/// Why a message ends this role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Refusal {
    Illegal,
    StaleEpoch,
    Contradiction,
}

impl Follower {
    /// Follows an elected leader, on the link over which this server has asked it already, if there is one.
    pub(crate) fn start(cx: &mut Context, now: Instant, vote: Vote, asked: Option<LinkId>) -> Self {
        cx.begin_role();
        cx.show_role(Role::FollowingPrepare {
            leader: vote.leader,
        });
        Follower::begin_tending(cx, now);
        let mut follower = Follower::new(cx, vote);
        match asked {
            Some(link) => {
                (follower.link, follower.stage) = (link, Stage::Informed);
                follower.arm_silence(cx, now);
            }
            None => follower.begin_dialling(cx, now),
        }
        follower
    }

    fn new(cx: &Context, vote: Vote) -> Self {
        Follower {
            vote,
            round: cx.round,
            link: LinkId(0),
            stage: Stage::Dialling,
            redial_after: connection::REDIAL.0,
            epoch: Epoch(0),
            acked: Zxid::ZERO,
            late_chunks: 0,
            readmission: Readmission::None,
            syncs: VecDeque::new(),
            sync_serial: 0,
            heartbeats: None,
            master: Master::default(),
        }
    }

    /// Learns from a leader that has answered `FOLLOWERINFO` with an epoch.
    pub(crate) fn learn(
        cx: &mut Context,
        now: Instant,
        (leader, link): (ServerId, LinkId),
        epoch: Epoch,
    ) -> (Self, Next) {
        cx.begin_role();
        cx.show_role(Role::FollowingPrepare { leader });
        Follower::begin_tending(cx, now);
        let zxid = cx.store.log.last();
        let vote = Vote {
            epoch,
            zxid,
            leader,
        };
        let mut follower = Follower::new(cx, vote);
        follower.link = link;
        follower.stage = Stage::Informed;
        let next = follower.on_message(cx, now, link, Message::LeaderInfo { epoch });
        (follower, next)
    }

    /// Ends the role before or after its link.
    pub(crate) fn end(&mut self, cx: &mut Context, now: Instant) {
        if !matches!(self.stage, Stage::Broadcasting) {
            cx.count_failure(self.vote.leader);
            let has = (cx.store.current_epoch(), cx.store.log.last());
            if matches!(self.stage, Stage::Planned) && has > (self.vote.epoch, self.vote.zxid) {
                // The elected server saw the need for this server's records.
                cx.passed_over = None;
                cx.is_remote = false;
            }
        }
        if self.link != LinkId(0) {
            cx.close(self.link, CloseReason::RoleEnded);
        }
        if cx.settings.observer_masters {
            self.feed_last_round(cx, now);
            self.master.learners.end(cx);
        }
    }

    pub(crate) fn vote(&self) -> Vote {
        self.vote
    }

    pub(crate) fn leader(&self) -> ServerId {
        self.vote.leader
    }

    /// Whether this server dialled the link and still waits for an answer.
    pub(crate) fn dialled(&self, link: LinkId) -> bool {
        link == self.link
    }

    pub(crate) fn phase(&self) -> Phase {
        match self.stage {
            Stage::Dialling | Stage::Informing | Stage::Informed | Stage::Promising { .. } => {
                Phase::Discovery
            }
            Stage::Planned
            | Stage::Loading(_)
            | Stage::Installing
            | Stage::Synchronising { .. }
            | Stage::Acknowledged => Phase::Synchronisation,
            Stage::Broadcasting => Phase::Broadcast,
        }
    }

    pub(crate) fn on_notification(
        &mut self,
        cx: &mut Context,
        from: ServerId,
        said: &Notification,
    ) -> Next {
        if self.suspects_leader() {
            return self.on_opinion(cx, from, said);
        }
        cx.answer(from, said, self.vote, PeerState::Following);
        let waits = matches!(
            self.stage,
            Stage::Dialling | Stage::Informing | Stage::Informed
        );
        let left = match said.state {
            PeerState::Looking => said.round != self.round,
            PeerState::Following => true,
            PeerState::Leading => false,
        };
        if from == self.vote.leader && waits && left {
            Next::LOOK
        } else {
            Next::Stay
        }
    }

    pub(crate) fn on_message(
        &mut self,
        cx: &mut Context,
        now: Instant,
        link: LinkId,
        message: Message,
    ) -> Next {
        if link != self.link {
            self.on_observer_message(cx, now, link, message);
            return Next::Stay;
        }
        if matches!(self.stage, Stage::Dialling) {
            return Next::Stay;
        }
        if let Message::Ping { .. } | Message::Heartbeat { .. } = message
            && cx.disk_watch.holds_up_delivery(&cx.store, now)
        {
            return Next::LOOK;
        }
        let what = message.name();
        let taken = match message {
            Message::LeaderInfo { epoch } => self.on_leader_info(cx, epoch),
            Message::Diff => self.on_diff(),
            Message::Trunc { to } => self.on_trunc(cx, to),
            Message::Snap { id, meta } => self.on_snap(cx, id, meta),
            Message::SnapChunk {
                id,
                offset,
                bytes,
                checksum,
            } => self.on_chunk(cx, id, offset, bytes, checksum),
            Message::Proposal { record } => self.on_proposal(cx, record),
            Message::Commit { zxid } => self.on_commit(cx, zxid),
            Message::NewLeader { epoch, target } => self.on_new_leader(cx, epoch, target),
            Message::UpToDate { committed } => self.on_up_to_date(cx, committed),
            Message::Readmitted => self.on_readmitted(cx),
            Message::Ping { round, committed } => self.on_ping(cx, round, committed),
            Message::SyncDone { serial } => self.on_sync_done(cx, now, serial),
            Message::App { bytes } => self.on_app(cx, bytes),
            Message::Heartbeat { timeout_ms } => self.on_heartbeat(cx, now, timeout_ms),
            Message::HeartbeatAck
            | Message::FollowerInfo { .. }
            | Message::AckEpoch { .. }
            | Message::SnapWant { .. }
            | Message::SnapDone { .. }
            | Message::Ack { .. }
            | Message::Pong { .. }
            | Message::Sync { .. } => Err(Refusal::Illegal),
        };
        match taken {
            Ok(()) => {
                self.arm_silence(cx, now);
                self.on_leader_heard(cx, now);
                if cx.settings.observer_masters {
                    self.tend_observers(cx, now);
                }
                Next::Stay
            }
            Err(refusal) => self.refuse(cx, refusal, what),
        }
    }

    fn refuse(&mut self, cx: &mut Context, refusal: Refusal, what: &'static str) -> Next {
        let from = self.vote.leader;
        let why = match refusal {
            Refusal::Illegal => {
                cx.note(Note::IllegalMessage { from, what });
                CloseReason::Illegal
            }
            Refusal::StaleEpoch => CloseReason::StaleEpoch,
            Refusal::Contradiction => {
                cx.note(Note::Contradiction { with: from });
                CloseReason::Contradiction
            }
        };
        cx.close(self.link, why);
        self.link = LinkId(0);
        self.give_up()
    }

    pub(crate) fn on_timer(&mut self, cx: &mut Context, now: Instant, timer: Timer) -> Next {
        match timer {
            Timer::Dial => {
                self.dial(cx, now);
                Next::Stay
            }
            Timer::Connect | Timer::Silence => {
                // Only voters are elected, and a set has few places for large ids.
                if self.phase() == Phase::Discovery && cx.votes(self.vote.leader) {
                    cx.out_of_reach.0.insert(self.vote.leader);
                    cx.out_of_reach.1 = now + cx.patience() * 2;
                }
                self.close_silent_link(cx)
            }
            Timer::Heartbeat => self.on_heartbeat_missed(cx, now),
            Timer::Pulse => {
                self.on_pulse(cx, now);
                Next::Stay
            }
            Timer::Feed => {
                self.tend_observers(cx, now);
                Next::Stay
            }
            Timer::Resend | Timer::Finalize | Timer::Prepare | Timer::Renew => {
                unreachable!("a role that begins clears the timers of others")
            }
        }
    }

    fn close_silent_link(&mut self, cx: &mut Context) -> Next {
        if self.link != LinkId(0) {
            cx.close(self.link, CloseReason::Silence);
            self.link = LinkId(0);
        }
        self.give_up()
    }

    /// Looks for another leader, unless the present one answers.
    fn give_up(&self) -> Next {
        let mut unreachable = ServerSet::EMPTY;
        unreachable.insert(self.vote.leader);
        Next::Look { unreachable }
    }

    /// Something became durable.
    pub(crate) fn on_persisted(&mut self, cx: &mut Context) {
        match self.stage {
            Stage::Informing => self.inform(cx),
            Stage::Promising { counted } => self.acknowledge_epoch(cx, counted),
            Stage::Loading(_) => self.install_when_whole(cx),
            Stage::Synchronising { .. } => self.acknowledge_new_leader(cx),
            Stage::Acknowledged | Stage::Broadcasting => {
                self.confirm_readmission(cx);
                self.acknowledge(cx);
                self.deliver(cx);
            }
            Stage::Dialling | Stage::Informed | Stage::Planned | Stage::Installing => {}
        }
    }
}
