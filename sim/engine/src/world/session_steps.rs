//! Follows the short steps of the clients' sessions, for the nemesis to strike at.

use super::{World, lend};
use crate::handle::Handle;
use crate::nemesis::Strike;
use sim_oracles::violation::Violation;
use sim_script::fault::SessionStep;
use zk_types::probe;

impl World {
    fn session_step(&self, client: usize) -> Option<SessionStep> {
        let client = &self.workload.clients[client];
        let session = client.session();
        let mut replicas = self.ensemble.hosts.iter().filter_map(|it| it.replica());
        let at_server = replicas.find_map(|replica| {
            let upgrade = replica
                .is_upgrading(session)
                .then_some(SessionStep::Upgrade);
            upgrade.or(replica.is_closing(session).then_some(SessionStep::Close))
        });
        let steps = [client.awaited_step(&self.env.taps), at_server];
        let targets = &self.env.settings.session_targets;
        steps.into_iter().flatten().find(|it| targets.contains(it))
    }

    pub(super) fn follow_sessions(&mut self) {
        for client in 0..self.session_steps.len() {
            let step = self.session_step(client);
            let before = std::mem::replace(&mut self.session_steps[client], step);
            if let Some(step) = step.filter(|_| step != before) {
                self.nemesis.aim_at_session(client, step, lend!(self));
            }
        }
    }

    pub(super) fn strike_session(
        &mut self,
        client: usize,
        step: SessionStep,
    ) -> Result<(), Violation> {
        if self.session_step(client) != Some(step) {
            return Ok(());
        }
        let client = &self.workload.clients[client];
        let Some((strike, faults)) = self.nemesis.strike_session(client, lend!(self)) else {
            return Ok(());
        };
        for fault in &faults {
            if !self.inject(fault, None)? {
                return Ok(());
            }
        }
        probe_strike(strike, step);
        Ok(())
    }
}

#[rustfmt::skip]
fn probe_strike(strike: Strike, step: SessionStep) {
    use SessionStep::{Close, Creation, Resumption, Upgrade, WatchRestoration};
    match (strike, step) {
        (Strike::Reset, Creation) => probe!("reset-in-session-creation"),
        (Strike::Reset, Resumption) => probe!("reset-in-session-resumption"),
        (Strike::Reset, Upgrade) => probe!("reset-in-session-upgrade"),
        (Strike::Reset, Close) => probe!("reset-in-session-close"),
        (Strike::Reset, WatchRestoration) => probe!("reset-in-session-watches"),
        (Strike::Failover, Creation) => probe!("failover-in-session-creation"),
        (Strike::Failover, Resumption) => probe!("failover-in-session-resumption"),
        (Strike::Failover, Upgrade) => probe!("failover-in-session-upgrade"),
        (Strike::Failover, Close) => probe!("failover-in-session-close"),
        (Strike::Failover, WatchRestoration) => probe!("failover-in-session-watches"),
        (Strike::Isolation, Creation) => probe!("isolation-in-session-creation"),
        (Strike::Isolation, Resumption) => probe!("isolation-in-session-resumption"),
        (Strike::Isolation, Upgrade) => probe!("isolation-in-session-upgrade"),
        (Strike::Isolation, Close) => probe!("isolation-in-session-close"),
        (Strike::Isolation, WatchRestoration) => probe!("isolation-in-session-watches"),
    }
}
