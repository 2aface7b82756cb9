//! Infers which events an idle client with persistent watches has received, so that no server
//! replays those after a reconnect.
//!
//! Neither events nor pings advance the Java client's last zxid. But it drops a connection that is
//! silent for two thirds of the session timeout, so each ping shows that it has received what was
//! sent before then.

use crate::api::{Config, ConnId};
use crate::watch_history::WatchHistory;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;
use zk_types::{Instant, SessionId, Zxid, mutant};

#[derive(Clone, Default)]
pub(crate) struct Receipts {
    by_conn: BTreeMap<ConnId, Listener>,
    /// Recent times, each with the last zxid that was applied by then.
    applied: VecDeque<(Instant, Zxid)>,
    unreported: Vec<(SessionId, Zxid)>,
}

#[derive(Clone)]
struct Listener {
    /// Since when the connection has had the same persistent watches, and regular pings.
    since: Instant,
    last_ping: Instant,
}

/// A client's ping.
pub(crate) struct Ping {
    pub(crate) conn: ConnId,
    pub(crate) session: SessionId,
    pub(crate) timeout: Duration,
    /// Whether output for the client has yet to be sent.
    pub(crate) has_backlog: bool,
}

impl Receipts {
    pub(crate) fn on_watches_added(&mut self, now: Instant, conn: ConnId) {
        let listener = Listener {
            since: now,
            last_ping: now,
        };
        self.by_conn.insert(conn, listener);
    }

    pub(crate) fn on_closed(&mut self, conn: ConnId) {
        self.by_conn.remove(&conn);
    }

    pub(crate) fn on_commit(&mut self, now: Instant, zxid: Zxid, config: &Config) {
        match self.applied.back_mut() {
            Some((until, last)) if now < *until => *last = zxid,
            Some(_) | None => {
                let is_old = |(at, _): &(Instant, Zxid)| *at + config.session_timeout_max < now;
                while self.applied.get(1).is_some_and(is_old) {
                    self.applied.pop_front();
                }
                self.applied.push_back((now + config.tick / 8, zxid));
            }
        }
    }

    /// Notes in the `history` what a ping proves.
    pub(crate) fn on_ping(
        &mut self,
        now: Instant,
        ping: &Ping,
        tick: Duration,
        history: &mut WatchHistory,
    ) {
        let Some(listener) = self.by_conn.get_mut(&ping.conn) else {
            return;
        };
        // A late ping may have been sent long ago, and events in a backlog have not been sent at
        // all.
        if now.since(listener.last_ping) > ping.timeout / 2 || ping.has_backlog {
            listener.since = now;
        }
        listener.last_ping = now;
        // As in the session lease, a quarter of a tick allows for network delay and clock drift.
        let delay = ping.timeout * 2 / 3 + tick / 4;
        mutant!("sent-events-count-as-received", delay = Duration::ZERO);
        let received = self.applied.partition_point(|(at, _)| *at + delay <= now);
        if listener.since + delay <= now
            && let Some(&(_, zxid)) = self.applied.range(..received).next_back()
            && history.on_received(ping.session, zxid)
        {
            self.unreported.push((ping.session, zxid));
        }
    }

    /// What the other servers have yet to learn.
    pub(crate) fn take_unreported(&mut self) -> Vec<(SessionId, Zxid)> {
        core::mem::take(&mut self.unreported)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_types::ServerId;

    #[test]
    fn only_regular_pings_without_a_backlog_prove_a_receipt() {
        let (conn, session, config) = (ConnId(1), SessionId(7), Config::new(ServerId(1)));
        let at = |seconds: u64| Instant::from_millis(seconds * 1_000);
        let proven = |pings: &[(u64, bool)]| {
            let (mut receipts, mut history) = (Receipts::default(), WatchHistory::new(Zxid::ZERO));
            receipts.on_watches_added(at(0), conn);
            receipts.on_commit(at(1), Zxid(5), &config);
            receipts.on_commit(at(9), Zxid(6), &config);
            for &(seconds, has_backlog) in pings {
                let timeout = Duration::from_secs(30);
                let ping = Ping {
                    conn,
                    session,
                    timeout,
                    has_backlog,
                };
                receipts.on_ping(at(seconds), &ping, config.tick, &mut history);
            }
            receipts.take_unreported()
        };
        assert_eq!(proven(&[(10, false), (20, false)]), []);
        assert_eq!(
            proven(&[(10, false), (25, false), (26, false)]),
            [(session, Zxid(5))]
        );
        assert_eq!(proven(&[(10, true), (25, false)]), []);
        assert_eq!(proven(&[(9, false), (25, false)]), []);
    }
}
