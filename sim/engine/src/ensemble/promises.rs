//! Checks what a server promises to others: to probes that it is ready, and to clients that their
//! sessions outlast its answers.

use super::Ensemble;
use super::reasons::has_leader;
use crate::environment::Environment;
use replica::Replica;
use sim_environment::{Micros, SECOND};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::members::id;
use std::collections::BTreeMap;
use zab_core::Role;
use zk_types::Standing;

/// Deadlines and leases are computed from whole milliseconds.
const ROUNDING: Micros = 1_000;

impl Ensemble {
    pub(super) fn check_promises(&self, server: usize, env: &Environment) -> Result<(), Violation> {
        let Some(replica) = self.hosts[server].replica() else {
            return Ok(());
        };
        let is_due = self.reasons[server].due <= env.queue.now();
        // A voter usually regains its vote within a tick.
        if is_due || replica.is_serving() && !self.oracles.is_member(server) {
            check_readiness(server, replica)?;
        }
        if is_due {
            self.check_leases(server, replica, env)?;
        }
        Ok(())
    }

    /// E18 sees a lease that is too long only if a partition makes the session expire.
    fn check_leases(
        &self,
        server: usize,
        replica: &Replica,
        env: &Environment,
    ) -> Result<(), Violation> {
        let (Role::Leading { epoch } | Role::Following { epoch, .. }) = replica.role() else {
            return Ok(());
        };
        let leader = self.hosts.iter().find_map(|host| {
            let leads = |it: &&Replica| it.role() == Role::Leading { epoch };
            Some((host, host.replica().filter(leads)?))
        });
        let Some((leader_host, leader)) = leader else {
            return Ok(());
        };
        let leases = replica.lease_ends();
        let leases: BTreeMap<_, _> = leases.map(|(id, ms, until)| (id, (ms, until))).collect();
        if leases.is_empty() {
            return Ok(());
        }
        let (settings, own_host) = (&env.settings, &self.hosts[server]);
        for (session, deadline) in leader.session_deadlines() {
            let (Some(&(granted_ms, until)), Some(created_ms)) =
                (leases.get(&session), leader.sessions().timeout_ms(session))
            else {
                continue;
            };
            let (until, deadline) = (own_host.true_time(until), leader_host.true_time(deadline));
            // The guarantee excludes a session that is resumed with a longer timeout.
            if until <= env.queue.now() || granted_ms > created_ms {
                continue;
            }
            Rule::LeaseWithinDeadline.checked();
            let timeout = Micros::from(granted_ms.unsigned_abs()) * 1_000;
            let drift = (timeout + settings.tick) * 2 * settings.drift_ppm / SECOND + ROUNDING;
            if until + timeout * 2 / 3 + settings.shortest_tick() / 4 > deadline + drift {
                let what = format!(
                    "may answer session {session} with a timeout of {granted_ms} ms until {} ms, and its leader would expire it at {} ms",
                    until / 1_000,
                    deadline / 1_000
                );
                return Err(Rule::LeaseWithinDeadline.violated_by(server, &what));
            }
        }
        Ok(())
    }
}

fn check_readiness(server: usize, replica: &Replica) -> Result<(), Violation> {
    Rule::Readiness.checked();
    let mut voters = replica.known_members().0.voters();
    let lacks_vote = replica.summary().standing != Standing::Member
        && has_leader(replica)
        && voters.any(|(voter, _)| voter == id(server));
    let reason = replica.availability().reason;
    let is_ready = reason.as_ref().is_none_or(|reason| reason.is_ready);
    let what = match (is_ready, replica.is_serving(), lacks_vote) {
        (true, false, _) => "is ready, but serves no clients",
        (true, true, true) => "is ready, but has no vote",
        (false, true, false) => "is not ready, but serves and lacks no vote",
        _ => return Ok(()),
    };
    Err(Rule::Readiness.violated_by(server, what))
}
