//! A server's view of one learner. All fields belong to the link and end with the link: acknowledgements over an
//! earlier link do not count.

use crate::context::Context;
use crate::interface::{CloseReason, LinkId};
use crate::learners::upload::Upload;
use crate::log;
use crate::message::Message;
use crate::plan::Position;
use crate::summary::{LearnerState, LearnerSummary};
use alloc::collections::VecDeque;
use zk_types::{Epoch, Instant, ServerId, SnapshotId, Standing, Zxid, mutant};

#[derive(Clone, Debug)]
pub(crate) struct Learner {
    pub(crate) server: ServerId,
    pub(crate) link: LinkId,
    pub(crate) stage: LearnerStage,
    pub(crate) standing: Standing,
    /// The highest epoch that it has promised.
    pub(crate) accepted: Epoch,
    pub(crate) heard_at: Instant,
    /// See [`crate::io::Input::ReadsHeartbeats`].
    pub(crate) reads_heartbeats: bool,
    /// When its synchronisation last made progress.
    pub(crate) progress_at: Instant,
    /// The last ping round it answered.
    pub(crate) pong: u64,
    /// The last round in which it was pinged.
    pub(crate) pinged: u64,
    /// The snapshot of which the learner has a part.
    pub(crate) staged: Option<SnapshotId>,
    /// Whether the learner waits until the snapshot transfers of other observers end.
    pub(crate) is_queued: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum LearnerStage {
    /// Its link is up.
    Connected,
    /// The learner sent `FOLLOWERINFO`, and waits for the epoch.
    Informed,
    /// It was sent `LEADERINFO`.
    EpochSent,
    /// The learner sent `ACKEPOCH`, and waits for the leader's initial history.
    Positioned(Position),
    /// The learner needs a snapshot that is not ready, or is queued for a transfer.
    Waiting(Position),
    /// It is downloading a snapshot.
    Transfer(Upload),
    /// It is sent records.
    Streaming(Stream),
}

/// The progress of replication to one learner.
#[derive(Clone, Debug)]
pub(crate) struct Stream {
    /// The last record that was sent.
    pub(crate) sent: Zxid,
    /// The last record on the learner's disk.
    pub(crate) matched: Zxid,
    /// The last record to send before `NEWLEADER`.
    target: Zxid,
    announcement: Announcement,
    /// The last commit point sent.
    pub(crate) told: Zxid,
    flights: VecDeque<Flight>,
    flight_bytes: usize,
    /// The round of a ping, and the last record sent before the ping. The answer to the ping proves that the record
    /// arrived.
    credit: Option<(u64, Zxid)>,
    pub(crate) readmission: Readmission,
}

/// How far `NEWLEADER` and later messages have come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Announcement {
    /// The plan is being sent.
    Due,
    /// `NEWLEADER` was sent.
    Sent,
    /// `NEWLEADER` was acknowledged.
    Acked,
    /// `UPTODATE` was sent.
    Serving,
}

/// How far the readmission of an amnesiac learner has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Readmission {
    /// Every voter must answer a ping of this round or a later one first.
    After(u64),
    /// It was offered.
    Offered,
}

/// A record in flight: sent, but not yet acknowledged.
#[derive(Clone, Copy, Debug)]
struct Flight {
    zxid: Zxid,
    bytes: usize,
    sent_at: Instant,
}

/// Why [`Learner::pump`] stopped sending records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pumped {
    /// Everything was sent, or the backlog is full and a reply is expected.
    Enough,
    /// The backlog is full, but the learner cannot acknowledge before `NEWLEADER`. A ping must confirm receipt instead.
    WantsCredit,
    /// The next record is no longer in memory.
    BehindWindow,
}

impl Learner {
    pub(crate) fn new(server: ServerId, link: LinkId, now: Instant) -> Self {
        Learner {
            server,
            link,
            stage: LearnerStage::Connected,
            standing: Standing::Amnesiac,
            accepted: Epoch(0),
            heard_at: now,
            reads_heartbeats: false,
            progress_at: now,
            pong: 0,
            pinged: 0,
            staged: None,
            is_queued: false,
        }
    }

    /// Whether its acknowledgements count. Only a fresh leader admits fresh voters, and a damaged server becomes a member before
    /// it acknowledges anything.
    pub(crate) fn counts(&self) -> bool {
        match self.standing {
            Standing::Fresh | Standing::Member | Standing::Damaged => true,
            Standing::Amnesiac => mutant!("forgetful-disks-counted", false, true),
        }
    }

    pub(crate) fn stream(&self) -> Option<&Stream> {
        match &self.stage {
            LearnerStage::Streaming(stream) => Some(stream),
            LearnerStage::Connected
            | LearnerStage::Informed
            | LearnerStage::EpochSent
            | LearnerStage::Positioned(_)
            | LearnerStage::Waiting(_)
            | LearnerStage::Transfer(_) => None,
        }
    }

    pub(crate) fn stream_mut(&mut self) -> Option<&mut Stream> {
        match &mut self.stage {
            LearnerStage::Streaming(stream) => Some(stream),
            LearnerStage::Connected
            | LearnerStage::Informed
            | LearnerStage::EpochSent
            | LearnerStage::Positioned(_)
            | LearnerStage::Waiting(_)
            | LearnerStage::Transfer(_) => None,
        }
    }

    /// Whether the learner acknowledged `NEWLEADER` on this link.
    pub(crate) fn is_synced(&self) -> bool {
        self.stream()
            .is_some_and(|stream| stream.announcement >= Announcement::Acked)
    }

    /// The learner's last record, now or after its snapshot, if it is being synchronised.
    pub(crate) fn sync_position(&self) -> Option<Zxid> {
        match &self.stage {
            LearnerStage::Transfer(upload) => Some(upload.id.zxid),
            LearnerStage::Streaming(stream) if !self.is_synced() => Some(stream.matched),
            LearnerStage::Connected
            | LearnerStage::Informed
            | LearnerStage::EpochSent
            | LearnerStage::Positioned(_)
            | LearnerStage::Waiting(_)
            | LearnerStage::Streaming(_) => None,
        }
    }

    pub(crate) fn is_serving(&self) -> bool {
        self.stream()
            .is_some_and(|stream| stream.announcement == Announcement::Serving)
    }

    /// Whether it was sent the epoch, and is pinged.
    pub(crate) fn is_pinged(&self) -> bool {
        !matches!(self.stage, LearnerStage::Connected | LearnerStage::Informed)
    }

    /// Whether further records wait for an acknowledgement.
    pub(crate) fn is_backlogged(&self, cx: &Context) -> bool {
        let limit = cx.settings.learner_backlog_bytes_max;
        self.stream()
            .is_some_and(|stream| stream.flight_bytes >= limit)
    }

    /// The last record that the learner may be sent now.
    fn horizon(&self, cx: &Context) -> Zxid {
        let last = cx.store.log.last();
        if cx.votes(self.server) {
            last
        } else {
            mutant!("observers-hear-proposals", cx.store.committed(), last)
        }
    }

    /// Starts to send the records after `from`, the learner's last one.
    pub(crate) fn begin_stream(&mut self, cx: &Context, from: Zxid) {
        self.stage = LearnerStage::Streaming(Stream {
            sent: from,
            matched: mutant!("commit-earlier-epoch-by-count", Zxid::ZERO, from),
            target: self.horizon(cx).max(from),
            announcement: Announcement::Due,
            told: Zxid::ZERO,
            flights: VecDeque::new(),
            flight_bytes: 0,
            credit: None,
            readmission: Readmission::After(u64::MAX),
        });
    }

    /// Sends records until the learner has them all or its backlog is full.
    pub(crate) fn pump(&mut self, cx: &mut Context, now: Instant, epoch: Epoch) -> Pumped {
        let link = self.link;
        let limit = cx.settings.learner_backlog_bytes_max;
        let horizon = self.horizon(cx);
        let Some(stream) = self.stream_mut() else {
            return Pumped::Enough;
        };
        loop {
            stream.announce(cx, link, epoch);
            if stream.sent >= horizon {
                return Pumped::Enough;
            }
            if mutant!("backlog-unlimited", stream.flight_bytes >= limit, false) {
                let cannot_ack = stream.announcement == Announcement::Due;
                let wants = cannot_ack && stream.credit.is_none();
                return if wants {
                    Pumped::WantsCredit
                } else {
                    Pumped::Enough
                };
            }
            let Some(record) = cx.store.log.after(stream.sent).cloned() else {
                return Pumped::BehindWindow;
            };
            let bytes = log::cost(&record);
            stream.sent = record.zxid;
            stream.flight_bytes += bytes;
            stream.flights.push_back(Flight {
                zxid: record.zxid,
                bytes,
                sent_at: now,
            });
            cx.send(link, Message::Proposal { record });
        }
    }

    /// Sends the commit point, capped at the last record sent.
    pub(crate) fn send_commit(&mut self, cx: &mut Context) {
        let link = self.link;
        if let Some(stream) = self.stream_mut()
            && stream.announcement
                >= mutant!(
                    "commit-before-newleader-acked",
                    Announcement::Serving,
                    Announcement::Sent
                )
        {
            let zxid = cx.store.committed().min(stream.sent);
            if zxid > stream.told {
                stream.told = zxid;
                cx.send(link, Message::Commit { zxid });
            }
        }
    }

    /// Sends `UPTODATE`, with a commit point that is already durable at the learner.
    pub(crate) fn send_uptodate(&mut self, cx: &mut Context) {
        let link = self.link;
        if let Some(stream) = self.stream_mut()
            && stream.announcement == Announcement::Acked
        {
            stream.announcement = Announcement::Serving;
            let committed = cx.store.committed().min(stream.matched);
            stream.told = committed;
            cx.send(link, Message::UpToDate { committed });
        }
    }

    /// Checks the learner's link with a ping.
    pub(crate) fn ping(&mut self, cx: &mut Context, round: u64) {
        if !self.is_pinged() {
            return;
        }
        let link = self.link;
        let mut committed = Zxid::ZERO;
        if let Some(stream) = self.stream_mut()
            && stream.announcement == Announcement::Serving
        {
            stream.told = stream.told.max(cx.store.committed().min(stream.sent));
            committed = stream.told;
        }
        self.pinged = round;
        cx.send(link, Message::Ping { round, committed });
    }

    /// Sends a heartbeat, if the learner can read it.
    pub(crate) fn send_heartbeat(&self, cx: &mut Context, timeout_ms: u32) {
        if self.reads_heartbeats && self.is_pinged() {
            cx.send(self.link, Message::Heartbeat { timeout_ms });
        }
    }

    /// The answer to the ping of this round proves that earlier bytes have arrived; then the
    /// learner is sent more.
    pub(crate) fn await_credit(&mut self, round: u64) {
        if let Some(stream) = self.stream_mut() {
            stream.credit = Some((round, stream.sent));
        }
    }

    /// Records a pong. Returns whether more records may be sent now.
    pub(crate) fn on_pong(&mut self, now: Instant, round: u64) -> bool {
        self.pong = self.pong.max(round);
        if let Some(stream) = self.stream_mut()
            && let Some((_, zxid)) = stream.credit.filter(|(asked, _)| *asked <= round)
        {
            stream.credit = None;
            stream.on_received(zxid);
            self.progress_at = now;
            return true;
        }
        false
    }

    /// Records an acknowledgement. Fails if it violates the protocol.
    pub(crate) fn on_ack(&mut self, cx: &Context, zxid: Zxid) -> Result<(), ()> {
        let stream = self.stream_mut().ok_or(())?;
        match stream.announcement {
            Announcement::Due => return Err(()),
            Announcement::Sent if zxid == stream.target => {
                stream.announcement = Announcement::Acked;
            }
            Announcement::Sent => return Err(()),
            Announcement::Acked | Announcement::Serving => {
                if zxid <= stream.matched || zxid > stream.sent || !cx.store.log.holds(zxid) {
                    return Err(());
                }
            }
        }
        stream.matched = zxid;
        stream.on_received(zxid);
        Ok(())
    }

    /// Defers readmission until every voter has answered a ping sent after this learner's synchronisation.
    pub(crate) fn await_readmission(&mut self, ping_round: u64) {
        if let Some(stream) = self.stream_mut() {
            stream.readmission = Readmission::After(ping_round + 1);
        }
    }

    /// When the oldest unacknowledged record was sent, if the learner is synchronised.
    pub(crate) fn unacked_since(&self) -> Option<Instant> {
        let stream = self
            .stream()
            .filter(|s| s.announcement >= Announcement::Acked)?;
        stream.flights.front().map(|flight| flight.sent_at)
    }

    /// The reason to drop this learner, if it has timed out.
    pub(crate) fn drop_reason(&self, cx: &Context, now: Instant) -> Option<CloseReason> {
        let init = cx.ticks(cx.settings.init_limit);
        let sync = cx.ticks(cx.settings.sync_limit);
        if self.is_synced() {
            let is_silent =
                now.since(self.heard_at) > mutant!("learner-dropped-early", sync, sync / 2);
            if mutant!("silent-learner-kept", is_silent, false) {
                return Some(CloseReason::Silence);
            }
            let owes = self
                .unacked_since()
                .is_some_and(|since| now.since(since) > sync);
            return owes.then_some(CloseReason::Slow);
        }
        if now.since(self.heard_at) > init {
            return Some(CloseReason::Silence);
        }
        (now.since(self.progress_at) > init + sync).then_some(CloseReason::Slow)
    }

    pub(crate) fn offer_readmission(&mut self, cx: &mut Context) {
        let link = self.link;
        let stream = self
            .stream_mut()
            .expect("a serving learner is sent records");
        stream.readmission = Readmission::Offered;
        cx.send(link, Message::Readmitted);
    }

    /// Handles the learner's confirmation that its readmission is durable.
    pub(crate) fn on_readmitted(
        &mut self,
        epoch: Epoch,
        accepted: Epoch,
        standing: Standing,
    ) -> Result<(), ()> {
        let is_offered = self
            .stream()
            .is_some_and(|stream| stream.readmission == Readmission::Offered);
        let fits = (accepted, standing) == (epoch, Standing::Member);
        if !is_offered || !fits || self.standing != Standing::Amnesiac {
            return Err(());
        }
        self.standing = standing;
        Ok(())
    }

    pub(crate) fn summary(&self, votes: bool) -> LearnerSummary {
        let stream = self.stream();
        let state = match &self.stage {
            LearnerStage::Connected => LearnerState::Connected,
            LearnerStage::Informed | LearnerStage::EpochSent => LearnerState::Informed,
            LearnerStage::Positioned(_) => LearnerState::Positioned,
            LearnerStage::Waiting(_) | LearnerStage::Transfer(_) => LearnerState::Transfer,
            LearnerStage::Streaming(_) if self.is_synced() => LearnerState::Synced,
            LearnerStage::Streaming(_) => LearnerState::Synchronising,
        };
        LearnerSummary {
            server: self.server,
            link: self.link,
            state,
            sent: stream.map_or(Zxid::ZERO, |stream| stream.sent),
            acked: stream.map_or(Zxid::ZERO, |stream| stream.matched),
            counted: votes
                && mutant!("amnesiac-listed-as-counted", self.counts(), true)
                && self.is_synced(),
        }
    }
}

impl Stream {
    fn announce(&mut self, cx: &mut Context, link: LinkId, epoch: Epoch) {
        if self.announcement == Announcement::Due && self.sent >= self.target {
            self.announcement = Announcement::Sent;
            self.sent = mutant!("proposals-during-sync-lost", self.sent, cx.store.log.last());
            cx.send(
                link,
                Message::NewLeader {
                    epoch,
                    target: self.target,
                },
            );
        }
    }

    fn on_received(&mut self, upto: Zxid) {
        while self
            .flights
            .front()
            .is_some_and(|flight| flight.zxid <= upto)
        {
            let flight = self.flights.pop_front().expect("the queue is not empty");
            self.flight_bytes -= flight.bytes;
        }
    }
}

#[cfg(test)]
mod tests;
