//! The service for clients in each role of the server.
//!
//! A server without a quorum shows its applied state to readers. Nothing is applied while a server
//! looks for a leader, so what it shows is committed and does not change. A server that lost a part
//! of its disk shows nothing. Sessions of readers are known here alone, and end as soon as the
//! server finds a leader. Source: `client-protocol.md` §10.3.

use super::connection::{Connection, Phase};
use super::{Clients, Stream};
use crate::report::Mode;
use crate::rules::ReadOnlyMode;
use core::time::Duration;
use session::{LocalTable, Sessions};
use zab_core::Role;
use zk_types::{Instant, Standing};

/// A server looks for a leader at least so long before it serves readers.
const PATIENCE_MIN: Duration = Duration::from_secs(2);

/// How long handshakes wait after the server lost its leader. Most elections take a tenth of that. A client that is
/// closed at once tries every server, and then pauses for up to a second.
const HANDSHAKES_WAIT: Duration = Duration::from_millis(500);

/// The clients that a server serves.
#[derive(Clone)]
pub(super) enum Service {
    /// Every client.
    Open,
    /// No clients.
    Closed,
    /// No clients; but clients that only read, if there is still no quorum at `until`.
    WithoutQuorum { until: Instant },
    /// Clients that only read, with these sessions.
    ReadOnly(LocalTable),
}

impl Service {
    /// The time at which the service changes, or a session of a reader expires.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        match self {
            Service::Open | Service::Closed => None,
            Service::WithoutQuorum { until } => Some(*until),
            Service::ReadOnly(readers) => readers.next_deadline(),
        }
    }
}

impl Clients {
    /// The clients that this server serves now.
    pub(crate) fn mode(&self) -> Mode {
        match &self.service {
            Service::Open => Mode::Open,
            Service::Closed | Service::WithoutQuorum { .. } => Mode::Closed,
            Service::ReadOnly(_) => Mode::ReadOnly,
        }
    }

    /// The role is another one: whoever was served before is held, or has been turned away.
    pub(crate) fn on_role(&mut self, now: Instant, role: Role) {
        self.read_rounds.abandon();
        if self.mode() == Mode::Open {
            self.touches.clear();
            self.handshakes_wait = Some(now + HANDSHAKES_WAIT);
        }
        match role {
            Role::Looking => self.wait_for_a_quorum(now),
            Role::LeadingPrepare { .. } | Role::FollowingPrepare { .. } => {
                self.service = Service::Closed;
            }
            Role::Leading { .. } | Role::Following { .. } => {
                self.service = Service::Open;
                self.locals.restart_all(now);
            }
        }
        self.touch_at = now + self.config.tick / 2;
    }

    /// This server is no member of the ensemble: it serves nobody.
    pub(crate) fn serve_nobody(&mut self) {
        self.service = Service::Closed;
        self.handshakes_wait = None;
    }

    /// Whether a client that has said nothing yet is to wait with its handshake, because there may soon be a leader.
    /// Four-letter words do not wait.
    pub(crate) fn is_early(&self, stream: &Stream<'_>) -> bool {
        let is_new = |connection: &Connection| matches!(connection.phase, Phase::Handshake { .. });
        self.handshakes_wait.is_some()
            && self.mode() == Mode::Closed
            && stream.begins_with_length()
            && self.connections.get(stream.conn()).is_some_and(is_new)
    }

    /// Another state takes the place of the one that readers were shown; they have been turned away.
    pub(crate) fn on_state_replaced(&mut self, now: Instant, sessions: &Sessions) {
        if self.mode() == Mode::ReadOnly {
            self.wait_for_a_quorum(now);
        }
        self.locals.meet(|session| sessions.contains(session));
    }

    /// Serves readers if no quorum has been found for long enough.
    pub(crate) fn serve_readers_if_due(
        &mut self,
        now: Instant,
        standing: impl FnOnce() -> Standing,
    ) {
        let Service::WithoutQuorum { until } = self.service else {
            return;
        };
        if until > now {
            return;
        }
        if standing() == Standing::Member {
            self.service = Service::ReadOnly(LocalTable::new(self.config.tick, now));
        } else {
            self.wait_for_a_quorum(now);
        }
    }

    pub(super) fn wait_for_a_quorum(&mut self, now: Instant) {
        let serves_readers = self.config.sessions.read_only == ReadOnlyMode::On && self.has_peers;
        self.service = if serves_readers {
            let until = now + self.config.tick.max(PATIENCE_MIN);
            Service::WithoutQuorum { until }
        } else {
            Service::Closed
        };
    }
}
