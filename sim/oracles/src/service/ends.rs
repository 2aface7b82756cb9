//! Checks that a session is not served where it has ended, or from where it has moved. Its client
//! would go on trusting its locks.

use super::idle::IdleMoment;
use super::{Process, Service};
use crate::quorum_model::bit;
use crate::rule::Rule;
use crate::sessions::{Lifetimes, home_of};
use crate::violation::Violation;
use sim_script::names::server_name;
use sim_script::settings::Locality;
use std::collections::{BTreeMap, BTreeSet};

impl Service {
    /// The idle servers have applied every close, and have heard of every move.
    pub(super) fn check_served_sessions(
        &mut self,
        moment: IdleMoment,
        processes: &[impl Process],
    ) -> Result<(), Violation> {
        let mut served = BTreeMap::new();
        for (server, port) in self.ports.iter_mut().enumerate() {
            let is_settled = !port.status.is_applying && !port.status.is_loading;
            if moment.servers & bit(server) == 0 || !is_settled || port.open.is_empty() {
                continue;
            }
            let open = BTreeSet::from_iter(processes[server].sessions().map(|(id, _)| id));
            for connection in port.open.values_mut() {
                let session = connection.session().filter(|_| connection.grant.is_some());
                let Some(id) = session.filter(|_| !connection.is_waiting()) else {
                    continue;
                };
                connection.was_global |=
                    self.settings.locality == Locality::Global || open.contains(&id);
                if connection.was_global {
                    Rule::FinalEnd.checked();
                    if !open.contains(&id) {
                        let what = "keeps the connection of a session that has ended";
                        return Err(connection.violation(Rule::FinalEnd, what));
                    }
                }
                // Apache's leader tells no server of a move.
                if !connection.is_migrating
                    && let Some(other) = served.insert(id, server)
                {
                    let what = format!("serves a session that {} serves too", server_name(other));
                    return Err(connection.violation(Rule::MovedSession, &what));
                }
            }
        }
        Ok(())
    }

    /// A server that has applied the end of a session does not resume it. E18 covers one that lags.
    pub(super) fn check_resumptions(&self, lifetimes: &Lifetimes) -> Result<(), Violation> {
        for connection in self.connections() {
            let (Some(handshake), Some(grant)) = (connection.handshake, connection.grant) else {
                continue;
            };
            if handshake.session == 0 || grant.session == 0 {
                continue;
            }
            Rule::FinalEnd.checked();
            let mut ended = lifetimes.ended_in(0..=handshake.applied);
            if ended.any(|session| session == grant.session) {
                let what = "resumed a session whose end it had applied";
                return Err(connection
                    .violation(Rule::FinalEnd, what)
                    .by_step(grant.time));
            }
            // Read-only mode has no lease, so it must not serve a session that may hold a lock.
            let is_local = home_of(grant.session) == Some(connection.server)
                && !lifetimes.is_global_at(grant.session, handshake.applied);
            if grant.is_read_only && !is_local {
                let what = "resumed a session in read-only mode that is not local to it";
                return Err(connection
                    .violation(Rule::ReadOnlyMode, what)
                    .by_step(grant.time));
            }
        }
        Ok(())
    }
}
