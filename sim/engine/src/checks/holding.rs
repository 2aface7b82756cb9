//! What the oracles of held connections are shown. A migrating server serves without a leader of its own, so they are
//! shown nothing of such runs.

use super::Oracles;
use crate::host::Host;
use replica::{HoldFailure, Notice, Replica};
use sim_core::internal::{ConnNumber, Micros};
use sim_oracles::holding::Loss;
use sim_oracles::violation::Violation;
use zab_core::Role;
use zab_core::io::Note;
use zk_types::Instant;

impl Oracles {
    /// A server is about to send bytes to a client.
    pub(crate) fn answered(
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

    /// A server reports something, when its clock shows `local`.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other notice counts")]
    pub(crate) fn reported(
        &mut self,
        (server, replica): (usize, &mut Replica),
        (now, local): (Micros, Instant),
        notice: &Notice,
    ) {
        match notice {
            Notice::Role(Role::Leading { .. } | Role::Following { .. }) => {
                self.holds.found_leader(server);
            }
            Notice::Role(_) => {
                let is_standalone = replica.members().is_empty();
                let unconfirmed = local.micros_since(replica.hooks().confirmed_at());
                let loss = Loss {
                    time: now,
                    epoch: replica.applied().epoch().0,
                    unconfirmed: if is_standalone { 0 } else { unconfirmed },
                };
                self.holds.lost_leader(server, loss);
            }
            Notice::PeerRejected { .. } => self.peers.failover.rejects(server),
            Notice::Removed
            | Notice::Diverged { .. }
            | Notice::Note(Note::DiskStalled)
            | Notice::ConnectionsClosed {
                why: HoldFailure::Snapshot | HoldFailure::NotServing,
                ..
            } => self.is_dismissing = true,
            _ => {}
        }
    }

    /// A server has taken a step, in which it closed the connections in `self.closing`.
    pub(super) fn check_holds(
        &mut self,
        server: usize,
        now: Micros,
        host: &Host,
    ) -> Result<(), Violation> {
        let is_dismissing = std::mem::take(&mut self.is_dismissing);
        let Some(replica) = host.replica() else {
            return Ok(());
        };
        let members = replica.members();
        let is_member = members.is_empty() || members.get(replica.config().me).is_some();
        for conn in self.closing.iter().filter(|_| is_member && !is_dismissing) {
            self.holds.closed((server, *conn), now, replica.applied().0);
        }
        if host.is_behind(now) {
            return Ok(());
        }
        self.holds
            .check_deadlines((server, host.clock_rate()), now, host.client_conns())
    }
}
