//! The end of a run: faults heal, service returns, and the ensemble becomes idle.

use super::{Event, Handle, Injector, Phase, World, idle, lend};
use crate::ensemble::remedies::message;
use crate::host::{Host, context};
use crate::workload::client::ClientMode;
use replica::Replica;
use sim_environment::{Micros, SECOND};
use sim_oracles::liveness::{Activity, Reached};
use sim_oracles::reconfig::standing_refusal;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::names::{client_name, server_name};
use zab_core::Role;

const CHECKS_PER_TICK: u64 = 8;

#[derive(Clone, Default)]
pub(super) struct Ending {
    healed_at: Micros,
    /// How many records were committed when the faults ended.
    committed_before: usize,
    /// How many epochs had been established when service returned.
    epochs: usize,
    /// The start of the current interval without a proposal or commit.
    idle_since: Option<Activity>,
    /// Whether the operator has done what the servers advised after an outage.
    has_followed_advice: bool,
    /// The version of the members before the final reconfiguration.
    pub(super) members_version: Option<u64>,
}

impl World {
    /// Starts the next phase of the run as soon as the current one is complete.
    pub(super) fn check_phase(&mut self) -> Result<(), Violation> {
        self.ensemble.restore_name_if_needed(&mut self.env);
        if self.env.phase != Phase::Faults {
            self.raise_memory_limits()?;
        }
        match self.env.phase {
            Phase::Faults => self.end_faults(),
            Phase::Healed { until } => self.await_recovery(until)?,
            Phase::Quiet { until } => self.await_idleness(until)?,
            Phase::Over => {}
        }
        self.env
            .queue
            .after(self.env.settings.tick / CHECKS_PER_TICK, Event::CheckPhase);
        Ok(())
    }

    /// Follows the advice of a server that the data has outgrown: restarts it with as much memory
    /// as the largest server has, or with twice its own if it is the largest. If the data fits
    /// again, the server must return by itself.
    fn raise_memory_limits(&mut self) -> Result<(), Violation> {
        for server in 0..self.ensemble.hosts.len() {
            let outgrown = self.ensemble.hosts[server]
                .replica()
                .filter(|it| message(it).contains("restart it with as much memory"));
            if let Some(limit) = outgrown.and_then(|replica| replica.show_memory().limit)
                && !self.ensemble.data_fits(server)
            {
                let host = &mut self.ensemble.hosts[server];
                let limits = self.env.settings.memory_limits.iter().copied();
                let largest = limits.max().filter(|largest| *largest > limit);
                host.raised_memory_limit = Some(largest.unwrap_or(2 * limit));
                Injector::restart(server, lend!(self));
                self.flush()?;
                // The ensemble was not healthy after all, and must recover from the restart.
                if let Phase::Quiet { .. } = self.env.phase {
                    let until = self.env.queue.now() + self.recovery_timeout();
                    (self.env.phase, self.ending.idle_since) = (Phase::Healed { until }, None);
                }
            }
        }
        Ok(())
    }

    fn end_faults(&mut self) {
        let now = self.env.queue.now();
        if let Some(playback) = &mut self.env.playback {
            playback.have_faults_ended = true;
        }
        self.heal();
        self.ending.healed_at = now;
        self.ending.committed_before = self.ensemble.oracles.ledger.entries().len();
        self.env.phase = Phase::Healed {
            until: self.env.net.last_retransmission().unwrap_or(now) + self.recovery_timeout(),
        };
        for client in &mut self.workload.clients {
            client.mode = ClientMode::HealthCheck;
            client.schedule_health_check(context!(self));
            if let Some(recipe) = &mut client.recipe {
                recipe.heal();
            }
        }
        self.env
            .notes
            .add(now, "all".to_owned(), "healed".to_owned());
    }

    fn await_recovery(&mut self, deadline: Micros) -> Result<(), Violation> {
        let now = self.env.queue.now();
        let elapsed = now - self.ending.healed_at;
        if elapsed > self.init_and_sync_timeout() {
            self.ensemble.list_members_if_advised(&mut self.env);
            self.ensemble.name_wildcard_leader(&mut self.env);
            self.ensemble.list_moved_servers_if_advised(&mut self.env);
            self.ensemble.correct_ports_of_non_members(&mut self.env);
        }
        let are_all_members = self.add_waiting_servers()?;
        let mut health = self.check_health();
        if health.is_ok() && !are_all_members {
            health = Err(Rule::EveryServerServes.violated("a server still waits to be added"));
        }
        self.record_stages(elapsed, health.is_ok());
        let settings = &self.env.settings;
        let reconfigures = settings.ends_with_reconfig && standing_refusal(settings).is_none();
        if health.is_ok() && reconfigures && !self.reconfigure_at_last()? {
            health =
                Err(Rule::ValidReconfig.violated("a healthy ensemble commits no reconfiguration"));
        }
        match health {
            Ok(()) => {
                for rule in [
                    Rule::Recovery,
                    Rule::EveryServerServes,
                    Rule::RequestsAnswered,
                    Rule::Convergence,
                ] {
                    rule.checked();
                }
                if self.ensemble.owes_recovery_from_mistakes() {
                    Rule::UndoneLeavesNoTrace.checked();
                }
                self.recovery = Some(elapsed);
                self.ending.epochs = self.ensemble.oracles.epochs();
                self.env.phase = Phase::Quiet {
                    until: now + self.recovery_timeout(),
                };
                for client in &mut self.workload.clients {
                    client.mode = ClientMode::Rest;
                }
            }
            Err(violation) if self.ending.has_followed_advice => {
                if now > deadline {
                    let seen = format!("{}, after the advice was followed", violation.seen);
                    return Err(Rule::WorkingAdvice.violated(seen));
                }
            }
            Err(violation)
                if self.ensemble.owes_recovery_from_mistakes()
                    && matches!(violation.rule, Rule::Recovery | Rule::EveryServerServes) =>
            {
                if now > deadline {
                    self.ensemble.check_nothing_destroyed()?;
                    let seen = format!("{}, after all mistakes were undone", violation.seen);
                    return Err(Rule::UndoneLeavesNoTrace.violated(seen));
                }
            }
            Err(violation) if self.env.settings.beyond => {
                if now > deadline
                    || elapsed > self.init_and_sync_timeout() && self.lacks_quorum_of_disks()?
                {
                    self.ensemble.check_outage(&mut self.env)?;
                    if self.ensemble.refound_if_advised(&mut self.env)? {
                        self.ending.has_followed_advice = true;
                        let until = now + self.recovery_timeout();
                        self.env.phase = Phase::Healed { until };
                        return Ok(());
                    }
                    violation
                        .rule
                        .excused("because faults beyond the budget stopped the recovery");
                    self.env.phase = Phase::Over;
                }
            }
            Err(mut violation) if now > deadline => {
                violation.seen = format!(
                    "{}, {} ms after the faults ended",
                    violation.seen,
                    elapsed / 1_000
                );
                return Err(violation);
            }
            Err(_) => {}
        }
        Ok(())
    }

    fn lacks_quorum_of_disks(&mut self) -> Result<bool, Violation> {
        let ensemble = &mut self.ensemble;
        Ok(ensemble.leader().is_none() && !ensemble.oracles.has_intact_quorum(&ensemble.hosts)?)
    }

    /// A violation counts only at the deadline, because a snapshot or a status report may still be
    /// on its way.
    fn await_idleness(&mut self, deadline: Micros) -> Result<(), Violation> {
        let is_late = self.env.queue.now() > deadline;
        match self.is_idle() {
            Ok(true) => {
                self.ensemble
                    .oracles
                    .check_stable_leader(self.ending.epochs)?;
                self.env.phase = Phase::Over;
            }
            Ok(false) => {}
            Err(violation) if is_late => return Err(violation),
            Err(_) => self.ending.idle_since = None,
        }
        Ok(())
    }

    /// Whether the ensemble has been healthy and idle for long enough that all replies and events
    /// have arrived.
    fn is_idle(&mut self) -> Result<bool, Violation> {
        self.check_health()?;
        if self.env.queue.now() < self.env.delayed_until {
            return Ok(false);
        }
        let settings = &self.env.settings;
        let now = idle::activity(&self.ensemble, self.env.queue.now());
        let before = *self.ending.idle_since.get_or_insert(now);
        if (now.committed, now.logged) != (before.committed, before.logged) {
            return Err(
                Rule::Convergence.violated("the log keeps growing, although no client writes")
            );
        }
        if now.time - before.time < settings.tick.max(20 * settings.net.latency_max) {
            return Ok(false);
        }
        idle::check(&self.ensemble, settings, before, now)?;
        self.ensemble.check_logged_addresses(&self.env.net)?;
        Ok(true)
    }

    fn record_stages(&mut self, elapsed: Micros, is_healthy: bool) {
        let hosts = &self.ensemble.hosts;
        let seen = Reached {
            leader: count_leaders(hosts) == 1,
            serving: hosts.iter().all(serves),
            caught_up: self
                .ensemble
                .oracles
                .ledger
                .all_reached(self.ending.committed_before),
            first_write: self
                .workload
                .clients
                .iter()
                .any(|client| client.healthy_rounds > 0),
            complete: is_healthy,
        };
        self.stages.note(seen, elapsed, self.env.settings.tick);
    }

    fn init_and_sync_timeout(&self) -> Micros {
        let settings = &self.env.settings;
        settings.tick * u64::from(settings.init_limit + settings.sync_limit)
    }

    /// Only a failing run lasts this long. The seconds cover back-offs that do not scale with the
    /// tick.
    fn recovery_timeout(&self) -> Micros {
        let settings = &self.env.settings;
        4 * (self.init_and_sync_timeout() + settings.session_timeout.1)
            + 40 * settings.tick
            + 30 * SECOND
    }

    /// Returns the first liveness rule that does not hold yet.
    fn check_health(&self) -> Result<(), Violation> {
        let (hosts, oracles) = (&self.ensemble.hosts, &self.ensemble.oracles);
        let check = |rule: Rule, missing: Option<String>| {
            missing.map_or(Ok(()), |seen| Err(rule.violated(seen)))
        };
        check(
            Rule::Recovery,
            self.migration
                .as_ref()
                .and_then(|migration| migration.unfinished()),
        )?;
        let leaders = count_leaders(hosts);
        if leaders != 1 {
            return Err(Rule::Recovery.violated(format!("{leaders} servers lead")));
        }
        if let Some(server) = hosts.iter().position(|host| !serves(host)) {
            let seen = format!("{} does not serve", server_name(server));
            return Err(Rule::EveryServerServes.violated(seen).server(server));
        }
        if let Some(server) = hosts.iter().position(Host::is_retrying_for_space) {
            return Err(Rule::EveryServerServes.violated_by(server, "still waits for disk space"));
        }
        if let Some(server) = hosts.iter().position(Host::has_delayed_disk_operation) {
            return Err(Rule::EveryServerServes.violated_by(server, "still waits for its disk"));
        }
        if self.env.net.last_retransmission().is_some() {
            return Err(Rule::Recovery.violated("a connection still waits for a retransmission"));
        }
        oracles.check_votes_regained()?;
        // A recipe may finish without a request, and so without noticing that its server has lost
        // power.
        let is_half_open = |conn| !hosts.iter().any(|host| host.has_client(conn));
        if let Some(client) = self.workload.clients.iter().find(|client| {
            !client.has_passed_health_check()
                || !client.is_idle()
                || client.open_connection().is_some_and(is_half_open)
        }) {
            let watch = client.awaited_watch();
            let seen = format!(
                "{} still waits{}, after {} rounds of requests",
                client_name(client.index),
                watch.map_or_default(|path| format!(" for its watch on {path}")),
                client.healthy_rounds
            );
            return Err(Rule::RequestsAnswered.violated(seen).client(client.index));
        }
        check(Rule::Recovery, self.operator.unfinished())?;
        check(Rule::Convergence, oracles.disagreement(hosts))?;
        check(Rule::DivergenceHealed, oracles.unhealed(hosts))?;
        if self.env.settings.scrubs_in_time() {
            check(Rule::ScrubRepair, oracles.unrepaired(hosts))?;
        }
        self.workload
            .unfinished_recipe(&self.ensemble)
            .map_or(Ok(()), Err)
    }
}

fn count_leaders(hosts: &[Host]) -> usize {
    let replicas = hosts.iter().filter_map(Host::replica);
    replicas
        .filter(|replica| matches!(replica.role(), Role::Leading { .. }))
        .count()
}

fn serves(host: &Host) -> bool {
    matches!(
        host.replica().map(Replica::role),
        Some(Role::Leading { .. } | Role::Following { .. })
    )
}
