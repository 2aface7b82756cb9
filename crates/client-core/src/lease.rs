//! The session lease: a time before which the session cannot expire. Lock holders rely on it.
//!
//! Only the leader expires sessions. A follower reports its active sessions once per half tick, on
//! the link that also carries writes and syncs. So a successful write or sync does not prove that
//! it renewed the session itself. It proves that the leader knows of the messages that the follower
//! received at least half a tick earlier.

use alloc::collections::VecDeque;
use core::time::Duration;
use zk_types::{Instant, mutant};

/// Computes the lease from the timing of replies.
#[derive(Clone, Debug, Default)]
pub(crate) struct SessionLease {
    until: Option<Instant>,
    /// The shortest timeout that any server has granted to this session. Servers may have different
    /// bounds, and a new leader uses the timeout that the session was created with.
    shortest_timeout: Option<Duration>,
    /// A sample of the messages that the current server has answered, oldest first.
    answered: VecDeque<Answered>,
    /// The send time of the oldest unanswered ping, and the number of unanswered pings.
    pings: Option<(Instant, u64)>,
}

#[derive(Clone, Copy, Debug)]
struct Answered {
    sent: Instant,
    /// The latest time at which the server reports the message to the leader, if it can reach it.
    reported: Instant,
}

impl Answered {
    fn new(sent: Instant, now: Instant, timeout: Duration) -> Answered {
        // A timeout is at least two ticks, so half a tick is at most 6/24 of it. The rest is a
        // margin.
        let reported = now + timeout * 7 / 24;
        Answered { sent, reported }
    }

    /// How long the session lasts once the leader knows of the message.
    fn renews_until(&self, timeout: Duration) -> Instant {
        // One twelfth of the timeout is a margin for clock drift.
        self.sent + timeout * 11 / 12
    }
}

impl SessionLease {
    pub(crate) fn until(&self) -> Option<Instant> {
        self.until
    }

    /// Forgets the previous connection's messages, which its server may never report.
    pub(crate) fn on_connection(&mut self) {
        self.answered.clear();
        self.pings = None;
    }

    /// A server has created the session that the client asked for at `sent`. That needs a quorum,
    /// unless the session is local; a local session owns no node.
    pub(crate) fn on_creation(&mut self, sent: Instant, timeout: Duration) {
        self.shortest_timeout = Some(timeout);
        self.until = Some(sent + timeout * 2 / 3);
    }

    /// The handshake succeeded, so the leader has renewed the session. That does not extend the
    /// lease yet: the leader consults no quorum for it, and may already be deposed.
    pub(crate) fn on_handshake(&mut self, sent: Instant, timeout: Duration) {
        if self
            .shortest_timeout
            .is_none_or(|shortest_timeout| timeout < shortest_timeout)
        {
            self.shortest_timeout = Some(timeout);
            self.until = self.until.min(Some(sent + timeout * 2 / 3));
        }
        self.answered.push_back(Answered {
            sent,
            reported: sent,
        });
    }

    pub(crate) fn on_ping(&mut self, now: Instant) {
        let (_, count) = self.pings.get_or_insert((now, 0));
        *count += 1;
    }

    pub(crate) fn on_pong(&mut self, now: Instant, timeout: Duration) {
        if let Some((sent, count)) = self.pings.take() {
            self.pings = (count > 1).then(|| (sent, count - 1));
            self.on_answer(sent, now, timeout);
        }
    }

    pub(crate) fn on_answer(&mut self, sent: Instant, now: Instant, timeout: Duration) {
        // Keep at most 24 samples per timeout, however busy the client is.
        let should_sample = |last: &Answered| sent >= last.sent + timeout / 24;
        if self.answered.back().is_none_or(should_sample) {
            if self.answered.len() == ANSWERED_MAX {
                self.answered.pop_front();
            }
            self.answered.push_back(Answered::new(sent, now, timeout));
        }
    }

    /// Extends the lease after a successful write or sync.
    pub(crate) fn on_leader_reply(&mut self, sent: Instant, timeout: Duration) {
        let timeout = self.shortest_timeout.unwrap_or(timeout);
        let is_reported = |answered: &&Answered| answered.reported <= sent;
        let reported = self.answered.iter().rfind(is_reported).copied();
        mutant!(
            "certain-by-the-request-itself",
            reported = Some(Answered::new(sent, sent, timeout))
        );
        if let Some(renewed) = reported {
            let until = renewed.renews_until(timeout).min(sent + timeout * 2 / 3);
            self.until = self.until.max(Some(until));
        }
    }

    /// Whether each message that will extend the lease, up to one sent now, is reported early
    /// enough for a sync to confirm it. After a stall, the lease may end before the next report.
    pub(crate) fn can_be_kept(&self, now: Instant, timeout: Duration) -> bool {
        let shortest = self.shortest_timeout.unwrap_or(timeout);
        let mut until = self.until.unwrap_or(Instant::ZERO);
        let next = Answered::new(now, now, timeout);
        self.answered.iter().chain([&next]).all(|message| {
            // A twelfth of the timeout covers the pause between two syncs, and their round trips.
            let is_in_time = message.reported + shortest / 12 <= until;
            until = until.max(message.renews_until(shortest));
            is_in_time
        })
    }
}

/// Enough for a whole timeout: older messages prove nothing.
const ANSWERED_MAX: usize = 24;
