//! Until when a session cannot expire.
//!
//! Only the leader ends sessions. A follower reports the sessions that it has heard once per half tick, on the link that
//! also carries writes and syncs. So an answer with the leader's help does not prove that this request renewed the session.
//! The answer proves a renewal only by messages that the follower had heard half a tick earlier.

use alloc::collections::VecDeque;
use core::time::Duration;
use zk_types::{Instant, mutant};

/// What the answers of servers prove about a session.
#[derive(Clone, Debug, Default)]
pub(crate) struct Certainty {
    until: Option<Instant>,
    /// The shortest timeout that a server has granted to this session. Servers may have different bounds, and a new leader
    /// goes by the timeout of the session's creation.
    shortest: Option<Duration>,
    /// Some recent messages that the present server answered, the oldest first.
    heard: VecDeque<Heard>,
    /// When the oldest ping without an answer was sent, and how many pings have none.
    pings: Option<(Instant, u64)>,
}

#[derive(Clone, Copy, Debug)]
struct Heard {
    sent: Instant,
    /// When the leader has heard of the message at the latest, if the server reaches the leader at all.
    reported: Instant,
}

impl Certainty {
    pub(crate) fn until(&self) -> Option<Instant> {
        self.until
    }

    /// A connection begins. The last server may never report what it has heard.
    pub(crate) fn on_connection(&mut self) {
        self.heard.clear();
        self.pings = None;
    }

    /// A server has created the session that the client asked for at `sent`. That needs a quorum, unless the session is
    /// local; a local session owns no node.
    pub(crate) fn on_creation(&mut self, sent: Instant, timeout: Duration) {
        self.shortest = Some(timeout);
        self.until = Some(sent + timeout * 2 / 3);
    }

    /// A server has answered the handshake, for which its leader renews the session at once. That proves nothing yet: the
    /// leader asks no quorum, and may be deposed without knowing it.
    pub(crate) fn on_handshake(&mut self, sent: Instant, timeout: Duration) {
        if self.shortest.is_none_or(|shortest| timeout < shortest) {
            self.shortest = Some(timeout);
            self.until = self.until.min(Some(sent + timeout * 2 / 3));
        }
        self.heard.push_back(Heard {
            sent,
            reported: sent,
        });
    }

    pub(crate) fn on_ping(&mut self, now: Instant) {
        self.pings.get_or_insert((now, 0)).1 += 1;
    }

    pub(crate) fn on_pong(&mut self, now: Instant, timeout: Duration) {
        if let Some((sent, count)) = self.pings.take() {
            self.pings = (count > 1).then(|| (sent, count - 1));
            self.on_answer(sent, now, timeout);
        }
    }

    /// The server has answered a message.
    pub(crate) fn on_answer(&mut self, sent: Instant, now: Instant, timeout: Duration) {
        // A few messages per timeout suffice, however busy the client is.
        let is_due = |last: &Heard| sent >= last.sent + timeout / 24;
        if self.heard.back().is_none_or(is_due) {
            if self.heard.len() == HEARD_MAX {
                self.heard.pop_front();
            }
            // A timeout is at least two ticks, so half a tick is at most a quarter of it.
            let reported = now + timeout * 7 / 24;
            self.heard.push_back(Heard { sent, reported });
        }
    }

    /// A write or a sync that was sent then has succeeded.
    pub(crate) fn on_leaders_answer(&mut self, sent: Instant, timeout: Duration) {
        let timeout = self.shortest.unwrap_or(timeout);
        let is_reported = |heard: &&Heard| heard.reported <= sent;
        let reported = self.heard.iter().rfind(is_reported).map(|heard| heard.sent);
        if let Some(renewed) = mutant!("certain-by-the-request-itself", reported, Some(sent)) {
            // A twelfth is left for clocks of different rates.
            let until = (renewed + timeout * 11 / 12).min(sent + timeout * 2 / 3);
            self.until = self.until.max(Some(until));
        }
    }
}

/// Enough for a whole timeout: older messages prove nothing.
const HEARD_MAX: usize = 24;
