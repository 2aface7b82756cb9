//! The fault budget: the data loss that an ensemble must survive. No protocol is correct beyond it.
//! The profile `beyond` exceeds it; there an ensemble may stop serving, but must not answer wrongly
//! after damage that it could detect.

use super::Ensemble;
use crate::environment::Environment;
use sim_environment::{LieKind, SimDisk};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_oracles::void::Void;
use sim_script::names::server_name;

impl Ensemble {
    /// Whether every quorum that may decide still has its data if this server loses its own.
    pub(crate) fn may_lose_data(
        &mut self,
        server: usize,
        env: &mut Environment,
    ) -> Result<bool, Violation> {
        if self.hosts[server].refusal.is_some() {
            return Ok(false);
        }
        // A leader may accept a request before it can know of the loss: the server may have just
        // answered its ping.
        let replicas = self.hosts.iter().filter_map(|host| host.replica());
        let requested = replicas.flat_map(|replica| replica.requested_members());
        for members in self.reconfigs.open_requests().chain(requested) {
            if !self
                .oracles
                .has_quorum_without(server, members, &self.hosts)?
            {
                return Ok(false);
            }
        }
        // Until a migration ends, the new ensemble has no leader that could repair a server.
        if env.settings.migration.is_some() && self.oracles.epochs() == 0 {
            return Ok(false);
        }
        let is_allowed = env.settings.beyond || self.oracles.may_lose(server, &self.hosts)?;
        if !is_allowed {
            env.count("spared by the budget");
        }
        Ok(is_allowed)
    }

    /// Whether another voter's disk shows that the ensemble exists. Empty disks alone look like a
    /// new installation.
    pub(crate) fn is_remembered_without(
        &mut self,
        server: usize,
        env: &Environment,
    ) -> Result<bool, Violation> {
        Ok(!env.settings.beyond || self.oracles.is_remembered_without(server, &self.hosts)?)
    }

    /// A server is about to be wiped. No rule can keep a history of which no disk has a record.
    pub(crate) fn count_wipe(&mut self, server: usize, env: &mut Environment) {
        if env.settings.beyond && self.oracles.may_start_over_without(server, &self.hosts) {
            self.leave_fault_model(Void::AllDisksLost, env);
        }
    }

    /// A server is about to lose data. Beyond the budget, that may be the last copy of what a lying
    /// disk has dropped.
    pub(crate) fn count_data_loss(
        &mut self,
        server: usize,
        env: &mut Environment,
    ) -> Result<(), Violation> {
        self.mistakes.has_real_loss[server] = true;
        if env.settings.beyond && !self.oracles.may_lose(server, &self.hosts)? {
            env.count("beyond the budget");
            self.is_over_budget = true;
            if self.has_lying_disk {
                self.leave_fault_model(Void::UndetectableDamage, env);
            }
        }
        Ok(())
    }

    /// A member that cannot read a directory is not whole, and may give up all its data. Where the
    /// budget forbids that, the directory cannot even be opened, and the shell refuses to start.
    pub(super) fn may_start_without_directory(
        &mut self,
        server: usize,
        env: &mut Environment,
    ) -> Result<bool, Violation> {
        if self.hosts.len() == 1 || !self.hosts[server].disk.has_lost_directory() {
            return Ok(true);
        }
        let is_allowed = self.may_lose_data(server, env)?;
        if is_allowed {
            self.count_data_loss(server, env)?;
        }
        Ok(is_allowed)
    }

    /// Whether a disk may return to an earlier state. Its server cannot detect that, so no quorum
    /// may rely on the difference.
    pub(super) fn may_roll_back(
        &mut self,
        server: usize,
        earlier: &SimDisk,
        env: &mut Environment,
    ) -> Result<bool, Violation> {
        if self.oracles.relies_on(server, earlier, &self.hosts)? {
            if !env.settings.beyond {
                env.count("spared by the budget");
                return Ok(false);
            }
            env.count("a lie that somebody relied on");
            self.leave_fault_model(Void::UndetectableDamage, env);
        }
        self.has_lying_disk = true;
        Ok(true)
    }

    /// Before a start, drops what a lying disk had reported as durable.
    pub(super) fn reveal_lost_writes(
        &mut self,
        server: usize,
        env: &mut Environment,
    ) -> Result<(), Violation> {
        let Some((actual, kind)) = self.hosts[server].disk.reveal_lie() else {
            return Ok(());
        };
        if !self.may_roll_back(server, &actual, env)? {
            return Ok(());
        }
        self.hosts[server].disk = actual;
        self.oracles.on_damaged(server, false);
        if matches!(kind, LieKind::PhantomWrite | LieKind::LyingSync) {
            // Holes below a snapshot stay in the log until their segment is removed.
            let files = self.hosts[server].disk.durable_files();
            for (file, _) in files.filter(|(file, _)| file.name.starts_with("log.")) {
                self.oracles.on_corrupted(server, file);
            }
        }
        env.note("fault", format!("{}: {}", kind.name(), server_name(server)));
        Ok(())
    }

    /// Service has not returned. That is correct only if too few voters have their data.
    pub(crate) fn check_outage(&mut self, env: &mut Environment) -> Result<(), Violation> {
        Rule::JustifiedOutage.checked();
        if self.leader().is_none() && self.oracles.has_intact_quorum(&self.hosts)? {
            let seen = "enough disks are undamaged, and no server leads".to_owned();
            return Err(Rule::JustifiedOutage.violated(seen));
        }
        env.count("a stop with a reason");
        Ok(())
    }
}
