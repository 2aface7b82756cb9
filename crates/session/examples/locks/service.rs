//! A lock service. A client may use the lock for as long as it keeps hearing from its server.

use session::lease::Member;
use session::{Instant, ServerId, SessionId};
use std::collections::VecDeque;
use std::time::Duration;

const TICK: Duration = Duration::from_millis(500);
const TIMEOUT_MS: u16 = 3_000;
const TIMEOUT: Duration = Duration::from_millis(TIMEOUT_MS as u64);

/// What the consensus protocol replicates.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Command {
    /// Opens a session, which queues for the lock.
    Open(SessionId),
    Close(SessionId),
}

pub(crate) struct Server {
    /// The caller tells it of each new leader, and carries its messages.
    pub(crate) member: Member,
    /// The first session holds the lock.
    queue: VecDeque<SessionId>,
    unanswered: Vec<SessionId>,
}

impl Server {
    pub(crate) fn new(me: ServerId, voters: [ServerId; 3]) -> Server {
        Server {
            member: Member::new(me, voters, TICK),
            queue: VecDeque::new(),
            unanswered: Vec::new(),
        }
    }

    pub(crate) fn apply(&mut self, command: Command, now: Instant) {
        match command {
            Command::Open(session) => {
                self.member.open(session, TIMEOUT_MS.into(), now);
                self.queue.push_back(session);
            }
            Command::Close(session) => {
                self.member.close(session);
                self.queue.retain(|waiting| *waiting != session);
                self.unanswered.retain(|waiting| *waiting != session);
            }
        }
    }

    pub(crate) fn on_ping(&mut self, session: SessionId, now: Instant) {
        self.member.touch(session, now);
        self.unanswered.push(session);
    }

    /// The commands to propose.
    pub(crate) fn advance(&mut self, now: Instant) -> Vec<Command> {
        let expired = self.member.advance(now);
        expired.into_iter().map(Command::Close).collect()
    }

    /// The replies to send, each of which says whether its session holds the lock. A server that
    /// is cut off has an outdated queue, so it answers only while the lease allows it.
    pub(crate) fn replies(&mut self, now: Instant) -> Vec<(SessionId, bool)> {
        let ready = (self.unanswered).extract_if(.., |it| self.member.may_answer(*it, now));
        let reply = |session| (session, self.queue.front() == Some(&session));
        ready.map(reply).collect()
    }
}

pub(crate) struct Client {
    pub(crate) session: SessionId,
    heard_at: Instant,
    next_ping: Instant,
    is_first: bool,
}

impl Client {
    pub(crate) fn new(session: SessionId, now: Instant) -> Client {
        Client {
            session,
            heard_at: now,
            next_ping: now,
            is_first: false,
        }
    }

    pub(crate) fn should_ping(&mut self, now: Instant) -> bool {
        let is_due = now >= self.next_ping;
        if is_due {
            self.next_ping = now + TIMEOUT / 3;
        }
        is_due
    }

    pub(crate) fn on_reply(&mut self, is_first: bool, now: Instant) {
        (self.is_first, self.heard_at) = (is_first, now);
    }

    pub(crate) fn has_timed_out(&self, now: Instant) -> bool {
        now >= self.heard_at + TIMEOUT * 2 / 3
    }

    pub(crate) fn holds_the_lock(&self, now: Instant) -> bool {
        self.is_first && !self.has_timed_out(now)
    }
}
