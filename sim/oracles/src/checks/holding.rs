//! What the oracles of held connections are shown. A migrating server serves without a leader of its own, so they are
//! shown nothing of such runs.

use super::Oracles;
use crate::holding::Loss;
use crate::observation::{Notice, Observation, Server};
use crate::violation::Violation;
use sim_core::internal::{ConnNumber, Micros};
use zab_core::Role;
use zab_core::io::Note;

impl Oracles {
    /// A server is about to send bytes to a client.
    pub fn answered(
        &mut self,
        (server, conn): (usize, ConnNumber),
        now: Micros,
        bytes: &[u8],
    ) -> Result<(), Violation> {
        if self.migrates {
            return Ok(());
        }
        self.holds.check_silence((server, conn), now, bytes)
    }

    /// A server logs a notice.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other notice counts")]
    pub(super) fn track_holds(
        &mut self,
        server: usize,
        now: Micros,
        observed: &Observation<'_>,
        notice: Notice<'_>,
    ) {
        match notice {
            Notice::Role {
                role: Role::Leading { .. } | Role::Following { .. },
                ..
            } => self.holds.found_leader(server),
            Notice::Role { unconfirmed, .. } => {
                let is_standalone = observed.members.is_empty();
                let loss = Loss {
                    time: now,
                    epoch: observed.applied.epoch().0,
                    unconfirmed: if is_standalone { 0 } else { unconfirmed },
                };
                self.holds.lost_leader(server, loss);
            }
            Notice::DismissesClients | Notice::Diverged | Notice::Protocol(Note::DiskStalled) => {
                self.is_dismissing = true
            }
            _ => {}
        }
    }

    /// A server has taken a step, in which it closed the connections in `self.closing`.
    pub(super) fn check_holds(
        &mut self,
        server: usize,
        now: Micros,
        host: &impl Server,
        observed: Option<&Observation<'_>>,
    ) -> Result<(), Violation> {
        let is_dismissing = std::mem::take(&mut self.is_dismissing);
        let Some(observed) = observed else {
            return Ok(());
        };
        let members = observed.members;
        let is_member = members.is_empty() || members.get(observed.zab.me).is_some();
        for conn in self.closing.iter().filter(|_| is_member && !is_dismissing) {
            self.holds.closed((server, *conn), now, observed.applied.0);
        }
        if host.is_behind(now) {
            return Ok(());
        }
        self.holds
            .check_deadlines((server, host.clock_rate()), now, host.client_conns())
    }
}
