//! The state of one quorum link, as one of its ends knows it.

use super::syncs::PendingSync;
use crate::observation::PeerLink;
use sim_environment::{ConnNumber, Micros, Side};
use sim_model::image::VoterState;
use sim_model::peer_frames::{PeerMessage, Reader};
use sim_script::names::server_name;
use std::collections::VecDeque;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ClosedBy {
    Server,
    Peer,
}

/// How this server came by the link.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Opening {
    /// The peer has dialled, and so is the learner.
    Accepted,
    /// This server has dialled, and has yet to say why, or only checks an address.
    #[default]
    Dialled,
    DialledToLearn,
}

/// An observer that waits for a slot for its transfer.
#[derive(Clone, Copy, Default)]
pub(super) struct Queued {
    /// Since when it could have been offered a snapshot.
    pub(super) turn_since: Option<Micros>,
}

/// The learner's progress.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    #[default]
    Discovery,
    /// After ACKEPOCH or SNAPDONE.
    AwaitsPlan,
    /// After SNAP.
    Transfer,
    /// After the first record.
    CatchingUp,
    /// After NEWLEADER.
    Announced,
    /// After the first ACK.
    Synchronised,
    /// After UPTODATE.
    Serving,
}

#[derive(Clone, Default)]
pub(super) struct Link {
    pub(super) conn: ConnNumber,
    pub(super) peer: usize,
    pub(super) opening: Opening,
    pub(super) closed_by: Option<ClosedBy>,
    reader: Reader,
    /// Why the first illegal message among the last bytes is so, if the link shows that.
    pub(super) flaw: Option<String>,
    /// The last record of each epoch, as the learner reported them.
    pub(super) epoch_ends: Vec<u64>,
    /// When bytes last arrived, and when they last completed a message.
    pub(super) read_at: Micros,
    pub(super) message_at: Micros,
    /// When the link was opened, or last ended a silence of more than the failover timeout.
    pub(super) resumed_at: Micros,
    pub(super) stage: Stage,
    pub(super) stage_since: Micros,
    /// When the learner last reported its position or asked for a chunk.
    pub(super) progress_at: Micros,
    /// Set if it has asked for a plan while all slots for transfers were taken.
    pub(super) queued: Option<Queued>,
    /// The voter state in the learner's latest FOLLOWERINFO.
    standing: Option<VoterState>,
    /// The epoch that it had promised by then.
    pub(super) accepted: u32,
    /// The server's commit point before the learner last reported its position.
    pub(super) committed_before_plan: u64,
    pub(super) has_epoch: bool,
    /// Whether its ACKEPOCH may be counted.
    pub(super) has_promised: bool,
    /// Whether the learner had a vote when it was sent its first record.
    pub(super) began_as_voter: bool,
    /// The last record that the learner has, or was sent.
    pub(super) sent: u64,
    pub(super) acked: u64,
    pub(super) committed: u64,
    pub(super) unacked: VecDeque<Proposal>,
    /// The commit points that are beyond `sent`, and when the server reached each.
    pub(super) held_back: VecDeque<(u64, Micros)>,
    pub(super) acked_at: Micros,
    pub(super) unacked_bytes: usize,
    unanswered: VecDeque<Ping>,
    pub(super) last_ping: Ping,
    pub(super) answered_ping: Ping,
    /// The server's last record before the learner's FOLLOWERINFO.
    pub(super) last_before_info: u64,
    /// Whether voters that meet every quorum have acknowledged a later one.
    pub(super) has_witness: bool,
    is_readmitted: bool,
    pub(super) heartbeat_at: Option<Micros>,
    pub(super) syncs: VecDeque<PendingSync>,
}

#[derive(Clone, Copy)]
pub(super) struct Proposal {
    zxid: u64,
    bytes: usize,
    pub(super) time: Micros,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Ping {
    pub(super) round: u64,
    /// Its event number, at the end that sent it.
    pub(super) order: u64,
    pub(super) time: Micros,
    /// A learner cannot acknowledge before NEWLEADER, so its pong confirms the records up to here
    /// instead.
    confirms: u64,
}

impl Link {
    pub(super) fn new(link: PeerLink, peer: usize, now: Micros) -> Self {
        Link {
            conn: link.conn,
            peer,
            opening: match link.side {
                Side::Accepter => Opening::Accepted,
                Side::Dialler => Opening::Dialled,
            },
            read_at: now,
            message_at: now,
            resumed_at: now,
            stage_since: now,
            ..Link::default()
        }
    }

    pub(super) fn name(&self) -> String {
        server_name(self.peer)
    }

    /// Whether the peer is the learner.
    pub(super) fn is_learner(&self) -> bool {
        self.opening == Opening::Accepted
    }

    pub(super) fn is_open(&self) -> bool {
        self.closed_by.is_none()
    }

    pub(super) fn is_synchronised(&self) -> bool {
        self.stage >= Stage::Synchronised
    }

    pub(super) fn has_sent_follower_info(&self) -> bool {
        self.standing.is_some()
    }

    pub(super) fn may_promise(&self) -> bool {
        matches!(self.standing, Some(VoterState::Fresh | VoterState::Member))
    }

    pub(super) fn is_member(&self) -> bool {
        self.standing == Some(VoterState::Member)
    }

    /// Whether the learner counts in the leader's quorums, provided that the configuration gives it
    /// a vote.
    pub(super) fn counts(&self) -> bool {
        self.is_synchronised() && (!self.is_amnesiac() || self.is_readmitted)
    }

    /// Whether it counts, or may be readmitted: a leader can rely on it before READMITTED has left.
    pub(super) fn may_count(&self) -> bool {
        self.counts() || self.is_synchronised() && self.has_witness
    }

    pub(super) fn is_amnesiac(&self) -> bool {
        self.standing == Some(VoterState::Amnesiac)
    }

    /// Returns the messages that these bytes complete. Malformed bytes were reported when they were
    /// sent.
    pub(super) fn read(&mut self, bytes: &[u8], now: Micros) -> Vec<PeerMessage> {
        let messages = self.reader.push(bytes).unwrap_or_default();
        self.flaw = None;
        self.read_at = now;
        if !messages.is_empty() {
            self.message_at = now;
        }
        messages
    }

    /// Records a message in either direction.
    pub(super) fn record(&mut self, message: &PeerMessage, now: Micros, order: u64) {
        let stage = self.stage;
        match *message {
            PeerMessage::FollowerInfo { accepted, standing } => {
                (self.accepted, self.standing) = (accepted, Some(standing));
                // A second one acknowledges the writes of a readmission.
                self.acked_at = now;
            }
            PeerMessage::LeaderInfo { .. } => self.has_epoch = true,
            PeerMessage::AckEpoch {
                ref segments,
                counted,
            } => {
                self.has_promised = counted;
                self.await_plan(segments, now);
            }
            PeerMessage::SnapDone { last } => self.await_plan(&[last], now),
            PeerMessage::Trunc { to } => self.sent = to,
            PeerMessage::Snap { .. } => self.stage = Stage::Transfer,
            PeerMessage::SnapWant => self.progress_at = now,
            PeerMessage::Proposal { zxid, bytes, .. } => {
                (self.stage, self.sent) = (self.stage.max(Stage::CatchingUp), zxid);
                self.unacked_bytes += bytes;
                self.unacked.push_back(Proposal {
                    zxid,
                    bytes,
                    time: now,
                });
            }
            PeerMessage::NewLeader { .. } => self.stage = Stage::Announced,
            PeerMessage::Ack { zxid } => {
                self.stage = self.stage.max(Stage::Synchronised);
                (self.acked, self.acked_at) = (zxid, now);
                self.confirm(zxid);
            }
            PeerMessage::UpToDate { committed } => {
                (self.stage, self.committed) = (Stage::Serving, committed);
            }
            PeerMessage::Commit { zxid } => self.committed = zxid,
            PeerMessage::Ping { round, committed } => {
                self.committed = self.committed.max(committed);
                let confirms = if stage < Stage::Announced {
                    self.sent
                } else {
                    0
                };
                self.last_ping = Ping {
                    round,
                    order,
                    time: now,
                    confirms,
                };
                self.unanswered.push_back(self.last_ping);
            }
            PeerMessage::Pong { round } => {
                while let Some(ping) = self.unanswered.pop_front_if(|ping| ping.round <= round) {
                    self.answered_ping = ping;
                    self.confirm(ping.confirms);
                }
            }
            PeerMessage::SyncDone { serial } => self.syncs.retain(|sync| sync.serial != serial),
            PeerMessage::Heartbeat { .. } => self.heartbeat_at = Some(now),
            PeerMessage::Readmitted => self.is_readmitted = true,
            PeerMessage::Handshake { .. }
            | PeerMessage::Notification(_)
            | PeerMessage::Sync { .. }
            | PeerMessage::App { .. }
            | PeerMessage::SnapAllowance
            | PeerMessage::Other => {}
        }
        if self.stage != stage {
            self.stage_since = now;
        }
    }

    /// Notes the server's commit point after a step.
    pub(super) fn on_commit_point(&mut self, committed: u64, now: Micros) {
        if self.held_back.back().is_none_or(|last| last.0 < committed) {
            self.held_back.push_back((committed, now));
        }
        self.held_back.retain(|(zxid, _)| *zxid > self.sent);
    }

    /// Whether a new quorum can rely on the learner. A reconfiguration waits a tick for its pong.
    pub(super) fn is_ready(&self, now: Micros, tick: Micros) -> bool {
        self.is_open()
            && self.is_synchronised()
            && !self.is_amnesiac()
            && now - self.answered_ping.time < tick
    }

    fn await_plan(&mut self, epoch_ends: &[u64], now: Micros) {
        let last = epoch_ends.last().copied().unwrap_or_default();
        self.epoch_ends = epoch_ends.to_vec();
        (self.stage, self.sent, self.progress_at) = (Stage::AwaitsPlan, last, now);
    }

    fn confirm(&mut self, zxid: u64) {
        while let Some(proposal) = self.unacked.pop_front_if(|proposal| proposal.zxid <= zxid) {
            self.unacked_bytes -= proposal.bytes;
        }
    }
}
