//! The end of a world: everything is whole again, service comes back, and all is quiet.

use super::{Event, Phase, World};
use crate::host::Host;
use crate::host::context;
use crate::workload::client::Aim;
use replica::{Metric, MetricValue, Replica};
use sim_core::internal::Micros;
use sim_oracles::checks::views::views_agree;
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
        if self.env.injects_faults() && self.prolong() {
            return Ok(());
        }
        let now = self.env.queue.now();
        self.ensemble.restore_name_if_needed();
        match self.env.phase {
            Phase::Faults => {
                self.heal();

                self.healed_at = now;
                self.to_catch_up = self.ensemble.oracles.ledger.entries().len();
                let until = now + self.bound();
                self.env.phase = Phase::Healed { until };
                for index in 0..self.workload.clients.len() {
                    self.workload.clients[index].aim = Aim::Proof;
                    self.workload.clients[index].prove_soon(context!(self));
                    if let Some(player) = &mut self.workload.clients[index].player {
                        player.heal();
                    }
                }
                self.env
                    .notes
                    .add(now, "all".to_owned(), "healed".to_owned());
            }
            Phase::Healed { until } => match self.note_recovery() {
                None => {
                    self.recovery = Some(now - self.healed_at);
                    self.well = Some(self.activity());
                    let quiet =
                        self.env.settings.tick + 20 * self.env.settings.net.latency_max + 500_000;
                    self.env.phase = Phase::Quiet { until: now + quiet };
                    for client in &mut self.workload.clients {
                        client.aim = Aim::Rest;
                    }
                }
                Some(_) if now > until && self.env.settings.beyond => {
                    self.ensemble.check_outage(&mut self.env)?;
                    self.env.phase = Phase::Over;
                }
                Some(missing) if now > until => {
                    let ms = (now - self.healed_at) / 1_000;
                    return Err(Rule::Recovery.violated(format!("{missing}, {ms} ms later")));
                }
                Some(_) => {}
            },
            Phase::Quiet { until } => {
                let span = 2 * self.env.settings.tick;
                let missing = self.what_is_missing().or_else(|| self.what_goes_on(span));
                let is_late = now > until + self.bound();
                if let Some((since, idle)) = self.idle
                    && now > since + span
                    && missing.is_none()
                {
                    match self.all_is_quiet(idle)? {
                        Ok(()) => {
                            self.ensemble.check_logged_addresses(&self.env.net)?;
                            self.check_data_limit()?;
                            self.env.phase = Phase::Over;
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
        let often = match self.env.phase {
            Phase::Healed { .. } => 8,
            Phase::Faults | Phase::Quiet { .. } | Phase::Over => 2,
        };
        self.env
            .queue
            .after(self.env.settings.tick / often, Event::Look);
        Ok(())
    }

    /// Notes how far service has come back; says what is missing.
    fn note_recovery(&mut self) -> Option<String> {
        let missing = self.what_is_missing();
        let roles = || {
            self.ensemble
                .hosts
                .iter()
                .filter_map(Host::replica)
                .map(Replica::role)
        };
        let leads = |role: &Role| matches!(role, Role::Leading { .. });
        let serves = |role: &Role| leads(role) || matches!(role, Role::Following { .. });
        let seen = Seen {
            leader: roles().filter(leads).count() == 1,
            serving: roles().filter(serves).count() == self.ensemble.hosts.len(),
            caught_up: self.ensemble.oracles.ledger.all_reached(self.to_catch_up),
            first_write: self.workload.clients.iter().any(|client| client.proofs > 0),
            complete: missing.is_none(),
        };
        let passed = self.env.queue.now() - self.healed_at;
        self.stages.note(seen, passed, self.env.settings.tick);
        missing
    }

    /// The last record that any server has in its log, on disk or not.
    fn last_logged(&self) -> u64 {
        let running = self.ensemble.hosts.iter().filter_map(Host::replica);
        running
            .map(|replica| replica.observe().zab.last.0)
            .max()
            .unwrap_or_default()
    }

    fn activity(&self) -> Activity {
        Activity {
            epochs: self.ensemble.oracles.epochs(),
            txns: self.ensemble.oracles.ledger.entries().len(),
            logged: self.last_logged(),
            writes: self
                .ensemble
                .hosts
                .iter()
                .map(|host| host.disk.last_write())
                .sum(),
            messages: self.ensemble.oracles.messages(),
        }
    }

    /// Checks that a healthy ensemble stays quiet while clients are silent.
    fn all_is_quiet(&self, idle: Activity) -> Result<Result<(), Violation>, Violation> {
        let now = self.activity();
        // An epoch that is full by plan ends at any time, and so does that of a leader with a wrong tree.
        let stays =
            self.env.settings.counter_max > 1_000_000 && !self.ensemble.oracles.has_misapplied();
        if let Some(well) = self.well.filter(|_| stays) {
            one_leader_stays(well, now)?;
        }
        let learners = u64::try_from(self.ensemble.hosts.len() - 1).expect("few servers");
        let (tick, timeout) = (self.env.settings.tick, self.env.settings.failover_timeout);
        let heartbeats = timeout.map_or(0, |timeout| (tick * 10).div_ceil(timeout));
        let running = self.ensemble.hosts.iter().enumerate();
        let left_over =
            running.filter_map(|(index, host)| host.replica().map(|one| (index, one.left_over())));
        // A server that holds connections confirms its leader up to three times per tick: a sync, perhaps relayed, and a
        // round of pings.
        let holders = (0..self.ensemble.hosts.len())
            .filter(|server| self.env.settings.holding.is_on_at(*server));
        let confirmations: u64 = holders.map(|_| 7 * (4 + 2 * learners)).sum();
        let messages = now
            .messages
            .saturating_sub(confirmations + self.status_messages_max(3 * tick));
        // Servers keep comparing trees that no majority can decide between.
        let messages = if self.ensemble.oracles.has_misapplied() {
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
        let settings = &self.env.settings;
        let is_judged = |leader: &usize| {
            settings.shares_status(*leader) && settings.data_limit(*leader).is_some()
        };
        let Some(leader) = self.ensemble.leader().filter(is_judged) else {
            return Ok(());
        };
        let replica = self.ensemble.hosts[leader]
            .replica()
            .expect("a leader runs");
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
        let limits = u64::from(self.env.settings.init_limit + self.env.settings.sync_limit);
        let ensemble = self.env.settings.tick * (4 * limits + 40) + 30_000_000;
        ensemble + 4 * self.env.settings.session_timeout.1
    }

    /// The last change, if it is so new that a client may not have been told yet.
    fn what_goes_on(&self, span: Micros) -> Option<String> {
        let last = self.ensemble.oracles.ledger.entries().last()?;
        let is_new = self.env.queue.now() <= last.time + span;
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
        let leaders = self
            .ensemble
            .hosts
            .iter()
            .filter(|host| leads(host))
            .count();
        if leaders != 1 {
            return Some(format!("{leaders} servers lead"));
        }
        for (index, host) in self.ensemble.hosts.iter().enumerate() {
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
        if let Some(client) = self
            .workload
            .clients
            .iter()
            .find(|client| !client.is_satisfied())
        {
            let rounds = client.proofs;
            return Some(format!(
                "c{} was served {rounds} rounds only",
                client.index + 1
            ));
        }
        if self.workload.clients.iter().any(|client| !client.is_idle()) {
            return Some("a request was not answered".to_owned());
        }
        if let Some(unfinished) = self.operator.unfinished() {
            return Some(unfinished);
        }
        let disagreement = self.ensemble.oracles.disagreement(&self.ensemble.hosts);
        let unrepaired = || {
            self.env
                .settings
                .scrub_interval
                .and_then(|_| self.ensemble.oracles.unrepaired(&self.ensemble.hosts))
        };
        disagreement
            .or_else(|| self.ensemble.oracles.unhealed(&self.ensemble.hosts))
            .or_else(unrepaired)
            .or_else(|| self.workload.recipes_missing(&self.ensemble))
    }

    /// All servers are serving, and nothing has been written for a while.
    fn check_views(&self) -> Result<(), Violation> {
        let all_share =
            (0..self.ensemble.hosts.len()).all(|server| self.env.settings.shares_status(server));
        // Figures take seconds to arrive, and most runs should not wait for them.
        views_agree(
            &self.ensemble.hosts,
            all_share,
            self.env.settings.is_watched,
        )
    }

    /// The most status messages within a time: a report and a table per learner and second, and the table again where an
    /// observer master passes it on.
    fn status_messages_max(&self, time: Micros) -> u64 {
        let sharing = (0..self.ensemble.hosts.len())
            .filter(|server| self.env.settings.shares_status(*server));
        3 * (time / 950_000 + 1) * sharing.count() as u64
    }
}
