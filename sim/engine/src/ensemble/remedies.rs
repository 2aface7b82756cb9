//! An operator who reads the message of a waiting server, and does what it says.

use super::Ensemble;
use crate::advice::says_to_list_members;
use crate::environment::Environment;
use crate::host::Host;
use replica::Replica;
use sim_environment::Survival;
use sim_oracles::quorum_model::is_quorum_of;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::fault::{Crash, CrashKind};
use sim_script::members::{id, with_others};
use wal::Wal;
use zk_types::ServerId;

pub(crate) fn message(replica: &Replica) -> String {
    let reason = replica.availability().reason;
    reason.map_or_default(|reason| reason.message)
}

/// Whether a server's message says to check its address for `peer`.
pub(super) fn doubts_address(replica: &Replica, peer: ServerId) -> bool {
    let message = message(replica);
    let mut clauses = message.split(';');
    let names_peer = |clause: &str| {
        let mut words = clause.split([' ', ',']);
        clause.starts_with("cannot reach") && words.any(|word| word == peer.to_string())
    };
    clauses.next().is_some_and(names_peer)
        && clauses.next().is_some_and(|it| it.contains("`server.N`"))
        || message.contains(&format!("`server.{peer}` line"))
}

impl Ensemble {
    /// Lists the members in the config file of each running server that asks for that. One that was
    /// started with other voters is about to ask them for a leader, and a restart would delay that.
    pub(crate) fn list_members_if_advised(&mut self, env: &mut Environment) {
        let servers = self.hosts.len();
        for server in 0..servers {
            let host = &mut self.hosts[server];
            let asks = |replica| says_to_list_members(&message(replica));
            if !host.started_with_other_voters && host.replica().is_some_and(asks) {
                host.list_members(self.oracles.write_file(server), servers);
                env.count("operator: members listed as advised");
                self.restart(server, env);
            }
        }
    }

    /// Runs the procedure with `vivarium refound` if every voter asks for it, and returns whether
    /// it did. The history of a run cannot go on without a committed write, so some disk must still
    /// have them all.
    pub(crate) fn refound_if_advised(&mut self, env: &mut Environment) -> Result<bool, Violation> {
        let all = 0..self.hosts.len();
        let mut survivors = Vec::new();
        for server in all.clone() {
            let survives = self.oracles.may_survive_alone(server, &self.hosts)?;
            survivors.extend(survives.then(|| id(server)));
        }
        let members = self.members();
        let replicas: Option<Vec<&Replica>> = self.hosts.iter().map(Host::replica).collect();
        let Some(mut voters) = replicas.filter(|_| !survivors.is_empty()) else {
            return Ok(false);
        };
        voters.retain(|it| members.voters().any(|(id, _)| id == it.config().me));
        let asks = |it: &&Replica| message(it).contains("`vivarium refound zoo.cfg` on each");
        if is_quorum_of(survivors.into_iter(), &members) || !voters.iter().all(asks) {
            return Ok(false);
        }
        Rule::WorkingAdvice.checked();
        env.count("operator: refound as advised");
        env.note("operator", "runs refound, as the servers advise".to_owned());
        for server in all.clone() {
            let crash = Crash {
                kind: CrashKind::Power(Survival::Lost),
                key: 0,
                restart_after: Some(env.settings.tick),
            };
            self.crash(server, crash, env);
        }
        let mut refounded = Vec::new();
        for server in all {
            self.oracles.check_disks(&self.hosts)?;
            let mut disk = self.hosts[server].disk.clone();
            if self.hosts[server].may_be_refounded() && Wal::refound(&mut disk, id(server)).is_ok()
            {
                refounded.push((server, disk));
            } else {
                self.wipe(server);
            }
        }
        self.oracles.check_disks(&self.hosts)?;
        for (server, disk) in refounded {
            self.hosts[server].disk = disk;
            if let Some(members) = self.oracles.on_refound(server) {
                let file = with_others(members, self.hosts.len());
                self.hosts[server].replace_config_file(file.clone());
                self.reconfigs.refounded(file);
            }
        }
        self.oracles.check_disks(&self.hosts)?;
        Ok(true)
    }
}
