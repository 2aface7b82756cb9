//! `vivarium refound`: after the loss of a majority, one server's data starts a new ensemble.

use super::id_of;
use crate::world::World;
use sim_core::internal::{Rng, SimDisk, Survival};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::fault::{Crash, CrashKind};
use sim_script::members::with_others;
use sim_script::names::server_name;
use wal::{RefoundError, Wal};

impl World {
    /// Runs the command on a copy of any server's disk, sometimes with the wrong `myid`.
    pub(super) fn refound_a_copy(&mut self) -> Result<(), Violation> {
        let server = self.operator.rng.index(self.hosts.len());
        let host = &self.hosts[server];
        if host.disk.lies().is_some() || host.refusal.is_some() {
            return Ok(());
        }
        let mut copy = after_power_loss(&host.disk, &mut self.operator.rng);
        // The data of a standalone server may take any id.
        let is_foreign = self.operator.rng.percent(20) && !host.is_standalone();
        let me = id_of(server + usize::from(is_foreign));
        let is_incomplete = self.oracles.knows_of_a_loss(server, &self.hosts)?;
        match Wal::refound(&mut copy, me) {
            Ok(()) if is_foreign || is_incomplete => {
                let seen = format!("server {me} accepts the disk of {}", server_name(server));
                return Err(Rule::Refound.violated(seen).server(server));
            }
            Ok(()) => {}
            Err(error) => {
                let error = error.with_paths(&|file| file.name.clone());
                self.nemesis.count("operator: refound refused");
                self.note_operator(format!("sees refound refuse a copy: {error}"));
            }
        }
        Ok(())
    }

    /// All disks but one are lost. The survivor has every committed write, so the other rules stay valid.
    pub(super) fn lose_majority_and_refound(&mut self) -> Result<(), Violation> {
        let survivor = self.operator.rng.index(self.hosts.len());
        if !self.may_be_sole_survivor(survivor)? {
            return Ok(());
        }
        self.stop_for_a_while(survivor);
        let Some(disk) = self.refounded(survivor)? else {
            return Ok(());
        };
        self.nemesis.count("operator: refound");
        // A forged notification of a member would stop the bootstrap, as a real one would.
        self.hostile.stop(&mut self.net);
        let name = server_name(survivor);
        self.note_operator(format!(
            "loses all disks but that of {name}, and runs refound"
        ));
        for server in (0..self.hosts.len()).filter(|server| *server != survivor) {
            self.stop_for_a_while(server);
            self.hosts[server].is_marked = false;
            self.replace_disk(server);
            let mut empty = self.hosts[server].disk.clone();
            empty.stop_faults();
            let is_refused = matches!(
                Wal::refound(&mut empty, id_of(server)),
                Err(RefoundError::Empty)
            );
            if !is_refused {
                let seen = format!(
                    "the empty disk of {} is not called empty",
                    server_name(server)
                );
                return Err(Rule::Refound.violated(seen).server(server));
            }
        }
        self.hosts[survivor].disk = disk;
        // The config files of the new ensemble list every server.
        if let Some(members) = self.oracles.refounded(survivor) {
            let file = with_others(members, self.hosts.len());
            self.hosts[survivor].replace_config_file(file.clone());
            self.operator.oracle.refounded(file);
        }
        self.oracles.look_at_disks(&self.hosts)
    }

    fn may_be_sole_survivor(&mut self, server: usize) -> Result<bool, Violation> {
        let is_away = self.hosts.iter().any(|host| host.refusal.is_some());
        Ok(!is_away
            && self.hosts.len() > 1
            && !self.operator.awaits_reconfig()
            && self.hosts[server].may_be_refounded()
            && self.oracles.may_survive_alone(server, &self.hosts)?)
    }

    fn stop_for_a_while(&mut self, server: usize) {
        let rng = &mut self.operator.rng;
        let fate = Crash {
            death: CrashKind::Power(Survival::Lost),
            key: rng.next_u64(),
            restart_after: Some(rng.range(1, 4 * self.settings.tick)),
        };
        self.crash(server, fate);
    }

    /// The survivor's disk after the command, which may be interrupted and repeated. `None` if the disk fails.
    fn refounded(&mut self, server: usize) -> Result<Option<SimDisk>, Violation> {
        let (rng, me) = (&mut self.operator.rng, id_of(server));
        let mut disk = self.hosts[server].disk.clone();
        disk.crash_after(Some(u32::try_from(rng.below(40)).expect("small")));
        let mut result = Wal::refound(&mut disk, me);
        disk.crash_after(None);
        if result.is_err() {
            disk = after_power_loss(&disk, rng);
            result = Wal::refound(&mut disk, me);
        }
        match result {
            Ok(()) if Wal::is_new(&mut disk.clone(), me).is_ok_and(|is_new| !is_new) => {
                Ok(Some(disk))
            }
            Ok(()) | Err(_) if disk.failed().is_some() => Ok(None),
            Ok(()) => Err(Rule::Refound.violated("the result counts as a new disk".to_owned())),
            Err(error) => {
                let seen = format!(
                    "the complete data of {} is refused: {error}",
                    server_name(server)
                );
                Err(Rule::Refound.violated(seen).server(server))
            }
        }
    }
}

pub(super) fn after_power_loss(disk: &SimDisk, rng: &mut Rng) -> SimDisk {
    let mut copy = disk.clone();
    copy.power_lost(&[], Survival::Lost, rng);
    copy
}
