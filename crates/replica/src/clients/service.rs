//! Whether the server serves all clients, read-only clients or none.
//!
//! In read-only mode, a server without a quorum serves its applied state. Nothing is applied during
//! an election, so that state is committed and does not change. A server that has lost data never
//! enters this mode. Read-only sessions are local, and end as soon as the server finds a leader.
//! Source: `client-protocol.md` §10.3.

use super::connection::{Connection, Phase};
use super::{Clients, Stream};
use crate::report::Mode;
use crate::rules::ReadOnlyMode;
use alloc::boxed::Box;
use core::time::Duration;
use session::{LocalTable, Sessions};
use zab_core::Role;
use zk_types::Instant;

/// The minimum time without a leader before read-only mode begins.
const READ_ONLY_DELAY_MIN: Duration = Duration::from_secs(2);

/// How long handshakes wait after the server started, or lost its leader. Most elections take a tenth
/// of that. A client that is closed at once tries every server, and then pauses for up to a second.
const HANDSHAKE_DELAY: Duration = Duration::from_millis(500);

/// The clients that a server serves.
#[derive(Clone)]
pub(super) enum Service {
    Open,
    Closed,
    /// No clients yet. Read-only mode begins if there is still no quorum at `until`.
    WithoutQuorum {
        until: Instant,
    },
    /// Clients that only read, with these sessions.
    ReadOnly(Box<LocalTable>),
}

impl Service {
    /// When read-only mode begins, or the next read-only session expires.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        match self {
            Service::Open | Service::Closed => None,
            Service::WithoutQuorum { until } => Some(*until),
            Service::ReadOnly(readers) => readers.next_deadline(),
        }
    }
}

impl Clients {
    pub(crate) fn mode(&self) -> Mode {
        match &self.service {
            Service::Open => Mode::Open,
            Service::Closed | Service::WithoutQuorum { .. } => Mode::Closed,
            Service::ReadOnly(_) => Mode::ReadOnly,
        }
    }

    /// Handles a role change. The existing connections have already been held or closed.
    pub(crate) fn on_role(&mut self, now: Instant, role: Role) {
        self.read_rounds.abandon();
        if self.mode() == Mode::Open {
            let until = now + HANDSHAKE_DELAY;
            zk_types::mutant!("handshakes-do-not-wait", until = now);
            self.delay_handshakes_until = Some(until);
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
        self.next_touch_report = now + self.config.tick / 2;
    }

    /// The delay of a starting server begins with its first batch, because recovery may outlast it.
    pub(crate) fn delay_first_handshakes(&mut self, now: Instant) {
        if core::mem::take(&mut self.is_starting) && self.mode() == Mode::Closed {
            self.delay_handshakes_until = Some(now + HANDSHAKE_DELAY);
        }
    }

    /// Rejects all clients, because this server is not a member of the ensemble.
    pub(crate) fn stop_serving(&mut self) {
        self.service = Service::Closed;
        self.delay_handshakes_until = None;
        zk_types::mutant!("removed-server-keeps-its-touches", return);
        // Only a later leader would be told, and would take this activity for new.
        self.touches.take();
    }

    /// Whether a connect request should wait: there may soon be a leader, or this server has just
    /// found one, and does not know yet which timeouts it can grant. Four-letter words do not wait.
    #[inline]
    pub(crate) fn must_delay_handshake(
        &self,
        stream: &Stream<'_>,
        knows_timeouts: impl FnOnce() -> bool,
    ) -> bool {
        let is_new = |connection: &Connection| matches!(connection.phase, Phase::Handshake { .. });
        let is_early = match self.mode() {
            Mode::Open => !knows_timeouts(),
            Mode::Closed => self.delay_handshakes_until.is_some(),
            Mode::ReadOnly => false,
        };
        is_early
            && stream.begins_with_length()
            && self.connections.get(stream.conn()).is_some_and(is_new)
    }

    /// The tree was replaced. Read-only clients have already been disconnected.
    pub(crate) fn on_state_replaced(&mut self, now: Instant, sessions: &Sessions) {
        self.end_read_only_mode(now);
        self.locals.meet(|session| sessions.contains(session));
    }

    pub(crate) fn end_read_only_mode(&mut self, now: Instant) {
        if self.mode() == Mode::ReadOnly {
            self.wait_for_a_quorum(now);
        }
    }

    /// Enters read-only mode if there has been no quorum for long enough, and the data is intact.
    pub(crate) fn enter_read_only_if_due(&mut self, now: Instant, has_data: impl FnOnce() -> bool) {
        let Service::WithoutQuorum { until } = self.service else {
            return;
        };
        if until > now {
            return;
        }
        if has_data() {
            self.service = Service::ReadOnly(Box::new(LocalTable::new(self.config.tick, now)));
        } else {
            self.wait_for_a_quorum(now);
        }
    }

    pub(super) fn wait_for_a_quorum(&mut self, now: Instant) {
        let serves_readers = self.config.sessions.read_only == ReadOnlyMode::On && self.has_peers;
        self.service = if serves_readers {
            let until = now + self.config.tick.max(READ_ONLY_DELAY_MIN);
            zk_types::mutant!("read-only-too-soon", until = now + self.config.tick / 2);
            Service::WithoutQuorum { until }
        } else {
            Service::Closed
        };
    }
}
