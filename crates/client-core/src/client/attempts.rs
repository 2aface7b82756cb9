//! Connection attempts: which address to dial, how long to wait, and when to give up.
//!
//! The timeline counts from a server's last answer, in fractions of the session timeout:
//!
//! ```text
//! 0                 Attempts begin when the connection breaks, or at 2/3 if it is silent.
//!                   A dial, a handshake and a pause each get at most STEP (1/3). Once every
//!                   address has timed out, the link may be slow, and only `full_limit` bounds
//!                   the first two.
//! 1                 The session may expire. It survives if the ensemble has had no leader.
//! 4/3  LAST_EFFORT  A whole attempt and a pause each get at most HURRIED_STEP (1/12).
//! 5/3  GIVE_UP      The client treats the session as expired.
//! ```
//!
//! A client that keeps trying, or has never been connected, stays in the first stage, and only the
//! backoff limits its pauses.

use super::{Client, Closing};
use crate::addresses::Failure;
use crate::api::Loss;
use crate::config::Unreachable;
use crate::link::Phase;
use core::net::SocketAddr;
use core::time::Duration;
use zk_types::Instant;

const STEP: Fraction = Fraction(1, 3);
const LAST_EFFORT: Fraction = Fraction(4, 3);
const HURRIED_STEP: Fraction = Fraction(1, 12);
const GIVE_UP: Fraction = Fraction(5, 3);

/// No attempt gets less, unless the session timeout is shorter.
const ATTEMPT_MIN: Duration = Duration::from_millis(500);

/// A numerator and a denominator.
#[derive(Clone, Copy)]
struct Fraction(u32, u32);

impl Fraction {
    fn of(self, timeout: Duration) -> Duration {
        timeout * self.0 / self.1
    }
}

impl Client {
    /// Tells the client the addresses of the server in the last [`crate::Output::Connect`]. Then
    /// dial [`Client::next_address`]. Without these calls, each server counts as one address.
    pub fn resolved(&mut self, addresses: &[SocketAddr]) {
        if let Phase::Connecting { server, .. } = self.phase {
            self.addresses.on_resolved(server, addresses);
        }
    }

    /// The address to dial after [`Client::resolved`], and again whenever the dial fails. When
    /// there is none left, pass [`crate::Input::ConnectFailed`]. A server's next attempt begins at
    /// its next address. This may change [`Client::next_deadline`].
    pub fn next_address(&mut self, now: Instant) -> Option<SocketAddr> {
        let Phase::Connecting { server, .. } = self.phase else {
            return None;
        };
        self.dialled_at = now;
        self.addresses.next(server)
    }

    /// The fewest attempts that must still fail, the current one included, until every address has
    /// failed since the last connection. An attempt that was cut short before a slow link could
    /// answer does not count as a failure. At 0 the client still keeps trying.
    ///
    /// Only for `vivarium-client`, whose `open` fails when no attempt is left.
    #[doc(hidden)]
    pub fn attempts_left(&self) -> usize {
        self.addresses.attempts_left(self.server())
    }

    /// When the attempt fails whose dial or handshake began at `since`.
    pub(super) fn attempt_ends_at(&self, since: Instant) -> Instant {
        let mut end = since + self.full_limit();
        let may_be_slow = self.addresses.have_timed_out();
        zk_types::mutant!("attempts-are-never-lengthened", may_be_slow = false);
        if !may_be_slow {
            // One silent address must leave time to reach another before the session expires.
            end = end.min(self.dialled_at.max(since) + self.attempt_limit(STEP));
        }
        self.hurry(end, self.dialled_at + self.attempt_limit(HURRIED_STEP))
    }

    /// Classifies the end of an attempt whose dial or handshake began at `since`.
    pub(super) fn failure(&self, since: Instant, loss: Loss) -> Failure {
        match loss {
            Loss::HandshakeTimeout if self.attempt_ends_at(since) < since + self.full_limit() => {
                Failure::CutShort
            }
            Loss::HandshakeTimeout => Failure::TimedOut,
            Loss::ConnectFailed | Loss::Closed | Loss::ReadTimeout | Loss::Protocol => {
                Failure::Rejected
            }
        }
    }

    /// When the next attempt is due, after one has failed or a connection was lost.
    pub(super) fn pause_ends_at(&mut self, now: Instant) -> Instant {
        let timeout = self.session.timeout;
        let mut pause = self.servers.pause(&mut self.rng);
        if self.give_up_at().is_some() {
            // A short session would otherwise expire between two attempts.
            pause = pause.min(STEP.of(timeout));
        }
        self.hurry(now + pause, now + HURRIED_STEP.of(timeout))
    }

    /// When the client ends, unless it has reconnected.
    pub(super) fn give_up_at(&self) -> Option<Instant> {
        let unreachable = self.unanswered_for(GIVE_UP);
        zk_types::mutant!(
            "client-gives-up-early",
            unreachable = self.unanswered_for(LAST_EFFORT)
        );
        match self.closing {
            Closing::No => unreachable,
            Closing::Until(until) => Some(unreachable.map_or(until, |at| at.min(until))),
        }
    }

    /// The most time for a dial, and again for its handshake.
    fn full_limit(&self) -> Duration {
        let servers = u32::try_from(self.servers.count()).unwrap_or(u32::MAX);
        self.attempt_limit(Fraction(1, servers))
    }

    fn attempt_limit(&self, fraction: Fraction) -> Duration {
        let timeout = self.session.timeout;
        fraction.of(timeout).max(ATTEMPT_MIN).min(timeout)
    }

    /// A wait that reaches into the last effort ends when that begins, or at `earliest`. Otherwise
    /// the client could give up while it waits for a silent server, although others serve again.
    fn hurry(&self, end: Instant, earliest: Instant) -> Instant {
        let last_effort = self.unanswered_for(LAST_EFFORT);
        last_effort.map_or(end, |begin| end.min(begin.max(earliest)))
    }

    /// When no server will have answered for this fraction of the timeout. `None` for a client
    /// that keeps trying, or has never been connected.
    fn unanswered_for(&self, fraction: Fraction) -> Option<Instant> {
        match self.config.unreachable {
            Unreachable::GiveUp => {
                Some(self.session.last_received? + fraction.of(self.session.timeout))
            }
            Unreachable::KeepTrying => None,
        }
    }
}
