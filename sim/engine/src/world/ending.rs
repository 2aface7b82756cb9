//! The end of a world: everything is whole again, service comes back, and all is quiet.

use super::{Event, Phase, World};
use crate::host::Host;
use crate::workload::client::Aim;
use crate::world::context;
use replica::{Metric, MetricValue, Replica};
use sim_core::internal::Micros;
use sim_oracles::liveness::{
    Activity, Seen, idle_servers_are_quiet, idle_servers_have_forgotten, one_leader_stays,
};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::names::server_name;
use zab_core::Role;

impl World {
    /// Whether the world has come far enough for what follows.
    pub(super) fn look(&mut self) -> Result<(), Violation> {
        if self.injects_faults() && self.prolong() {
            return Ok(());
        }
        let now = self.queue.now();
        self.restore_name_if_needed();
        match self.phase {
            Phase::Faults => {
                self.correct_files();
                self.heal();
                self.heal_migration()?;
                self.healed_at = now;
                self.to_catch_up = self.oracles.ledger.entries().len();
                let until = now + self.bound();
                self.phase = Phase::Healed { until };
                for index in 0..self.clients.len() {
                    self.clients[index].aim = Aim::Proof;
                    self.clients[index].prove_soon(context!(self));
                    if let Some(player) = &mut self.clients[index].player {
                        player.heal();
                    }
                }
                self.notes.add(now, "all".to_owned(), "healed".to_owned());
            }
            Phase::Healed { until } => match self.note_recovery() {
                None => {
                    self.recovery = Some(now - self.healed_at);
                    self.well = Some(self.activity());
                    let quiet = self.settings.tick + 20 * self.settings.net.latency_max + 500_000;
                    self.phase = Phase::Quiet { until: now + quiet };
                    for client in &mut self.clients {
                        client.aim = Aim::Rest;
                    }
                }
                Some(_) if now > until && self.settings.beyond => {
                    self.stop_has_a_reason()?;
                    self.phase = Phase::Over;
                }
                Some(missing) if now > until => {
                    let ms = (now - self.healed_at) / 1_000;
                    return Err(Rule::Recovery.violated(format!("{missing}, {ms} ms later")));
                }
                Some(_) => {}
            },
            Phase::Quiet { until } => {
                let span = 2 * self.settings.tick;
                let missing = self.what_is_missing().or_else(|| self.what_goes_on(span));
                let is_late = now > until + self.bound();
                if let Some((since, idle)) = self.idle
                    && now > since + span
                    && missing.is_none()
                {
                    match self.all_is_quiet(idle)? {
                        Ok(()) => {
                            self.log_has_the_addresses()?;
                            self.check_data_limit()?;
                            self.phase = Phase::Over;
                        }
                        Err(violation) if is_late => return Err(violation),
                        // A snapshot, say, is still on its way to a slow disk.
                        Err(_) => self.idle = Some((now, self.activity())),
                    }
                } else if now > until && self.idle.is_none() {
                    self.idle = Some((now, self.activity()));
                } else if let Some(seen) = missing.filter(|_| is_late) {
                    return Err(Rule::Convergence.violated(seen));
                }
            }
            Phase::Over => {}
        }
        let often = match self.phase {
            Phase::Healed { .. } => 8,
            Phase::Faults | Phase::Quiet { .. } | Phase::Over => 2,
        };
        self.queue.after(self.settings.tick / often, Event::Look);
        Ok(())
    }

    /// Notes how far service has come back; says what is missing.
    fn note_recovery(&mut self) -> Option<String> {
        let missing = self.what_is_missing();
        let roles = || {
            self.hosts
                .iter()
                .filter_map(Host::replica)
                .map(Replica::role)
        };
        let leads = |role: &Role| matches!(role, Role::Leading { .. });
        let serves = |role: &Role| leads(role) || matches!(role, Role::Following { .. });
        let seen = Seen {
            leader: roles().filter(leads).count() == 1,
            serving: roles().filter(serves).count() == self.hosts.len(),
            caught_up: self.oracles.ledger.all_reached(self.to_catch_up),
            first_write: self.clients.iter().any(|client| client.proofs > 0),
            complete: missing.is_none(),
        };
        let passed = self.queue.now() - self.healed_at;
        self.stages.note(seen, passed, self.settings.tick);
        missing
    }

    /// The last record that any server has in its log, on disk or not.
    fn last_logged(&self) -> u64 {
        let running = self.hosts.iter().filter_map(Host::replica);
        running
            .map(|replica| replica.observe().zab.last.0)
            .max()
            .unwrap_or_default()
    }

    fn activity(&self) -> Activity {
        Activity {
            epochs: self.oracles.epochs(),
            txns: self.oracles.ledger.entries().len(),
            logged: self.last_logged(),
            writes: self.hosts.iter().map(|host| host.disk.last_write()).sum(),
            messages: self.oracles.messages(),
        }
    }

    /// Checks that a healthy ensemble stays quiet while clients are silent.
    fn all_is_quiet(&self, idle: Activity) -> Result<Result<(), Violation>, Violation> {
        let now = self.activity();
        // An epoch that is full by plan ends at any time, and so does that of a leader with a wrong tree.
        let stays = self.settings.counter_max > 1_000_000 && !self.oracles.has_misapplied();
        if let Some(well) = self.well.filter(|_| stays) {
            one_leader_stays(well, now)?;
        }
        let learners = u64::try_from(self.hosts.len() - 1).expect("few servers");
        let (tick, timeout) = (self.settings.tick, self.settings.failover_timeout);
        let heartbeats = timeout.map_or(0, |timeout| (tick * 10).div_ceil(timeout));
        let running = self.hosts.iter().enumerate();
        let left_over =
            running.filter_map(|(index, host)| host.replica().map(|one| (index, one.left_over())));
        // A server that holds connections confirms its leader up to three times per tick: a sync, perhaps relayed, and a
        // round of pings.
        let holders =
            (0..self.hosts.len()).filter(|server| self.settings.holding.is_on_at(*server));
        let confirmations: u64 = holders.map(|_| 7 * (4 + 2 * learners)).sum();
        let messages = now
            .messages
            .saturating_sub(confirmations + self.status_messages_max(3 * tick));
        // Servers keep comparing trees that no majority can decide between.
        let messages = if self.oracles.has_misapplied() {
            0
        } else {
            messages
        };
        let now = Activity {
            messages: messages.max(idle.messages),
            ..now
        };
        Ok(idle_servers_are_quiet(idle, now, (learners, heartbeats))
            .and_then(|()| idle_servers_have_forgotten(left_over))
            .and_then(|()| self.check_views()))
    }

    /// By now the leader has heard the memory limit of every voter that states it.
    fn check_data_limit(&self) -> Result<(), Violation> {
        let settings = &self.settings;
        let is_judged = |leader: &usize| {
            settings.shares_status(*leader) && settings.data_limit(*leader).is_some()
        };
        let Some(leader) = self.leader().filter(is_judged) else {
            return Ok(());
        };
        let replica = self.hosts[leader].replica().expect("a leader runs");
        let voters = replica.known_members().0.voters();
        let voters = voters.filter_map(|(id, _)| usize::try_from(id.0 - 1).ok());
        let stating = voters
            .filter(|voter| settings.shares_status(*voter))
            .chain([leader]);
        let smallest = stating
            .filter_map(|voter| settings.data_limit(voter))
            .min()
            .unwrap_or_default();
        let is_right = |metric: &Metric| {
            metric.name == "memory_data_limit_bytes"
                && metric.value == MetricValue::Gauge(smallest as i128)
        };
        if replica.metrics().iter().any(is_right) {
            return Ok(());
        }
        let seen = format!(
            "{} does not apply the limit of {smallest} bytes",
            server_name(leader)
        );
        Err(Rule::MemoryLimit.violated(seen).server(leader))
    }

    /// How long service may take to come back.
    fn bound(&self) -> Micros {
        let limits = u64::from(self.settings.init_limit + self.settings.sync_limit);
        let ensemble = self.settings.tick * (4 * limits + 40) + 30_000_000;
        ensemble + 4 * self.settings.session_timeout.1
    }

    /// The last change, if it is so new that a client may not have been told yet.
    fn what_goes_on(&self, span: Micros) -> Option<String> {
        let last = self.oracles.ledger.entries().last()?;
        let is_new = self.queue.now() <= last.time + span;
        is_new.then(|| format!("{:?} was just committed", last.record.zxid))
    }

    fn what_is_missing(&self) -> Option<String> {
        if let Some(missing) = self.migration.as_ref().and_then(|it| it.missing()) {
            return Some(missing);
        }
        let leads = |host: &Host| {
            host.replica()
                .is_some_and(|replica| matches!(replica.role(), Role::Leading { .. }))
        };
        let leaders = self.hosts.iter().filter(|host| leads(host)).count();
        if leaders != 1 {
            return Some(format!("{leaders} servers lead"));
        }
        for (index, host) in self.hosts.iter().enumerate() {
            let serves = host.replica().is_some_and(|replica| {
                matches!(
                    replica.role(),
                    Role::Leading { .. } | Role::Following { .. }
                )
            });
            if !serves {
                return Some(format!("{} does not serve", server_name(index)));
            }
        }
        if let Some(client) = self.clients.iter().find(|client| !client.is_satisfied()) {
            let rounds = client.proofs;
            return Some(format!(
                "c{} was served {rounds} rounds only",
                client.index + 1
            ));
        }
        if self.clients.iter().any(|client| !client.is_idle()) {
            return Some("a request was not answered".to_owned());
        }
        if let Some(unfinished) = self.operator.unfinished() {
            return Some(unfinished);
        }
        let disagreement = self.oracles.disagreement(&self.hosts);
        let unrepaired = || {
            self.settings
                .scrub_interval
                .and_then(|_| self.oracles.unrepaired(&self.hosts))
        };
        disagreement
            .or_else(|| self.oracles.unhealed(&self.hosts))
            .or_else(unrepaired)
            .or_else(|| self.recipes_missing())
    }
}
