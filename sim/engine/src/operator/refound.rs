//! `vivarium refound`: after the loss of a majority, one server's data starts a new ensemble.

use super::id_of;
use super::{Operator, note};
use crate::environment::Effect;
use crate::handle::Handle;
use sim_core::internal::{Rng, SimDisk, Survival};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::fault::{Crash, CrashKind};
use sim_script::members::with_others;
use sim_script::names::server_name;
use wal::{RefoundError, Wal};

impl Operator {
    /// Runs the command on a copy of any server's disk, sometimes with the wrong `myid`.
    pub(super) fn refound_a_copy(&mut self, cx: &mut Handle<'_>) -> Result<(), Violation> {
        let server = self.rng.index(cx.ensemble.hosts.len());
        let host = &cx.ensemble.hosts[server];
        if host.disk.lies().is_some() || host.refusal.is_some() {
            return Ok(());
        }
        let mut copy = after_power_loss(&host.disk, &mut self.rng);
        // The data of a standalone server may take any id.
        let is_foreign = self.rng.percent(20) && !host.is_standalone();
        let me = id_of(server + usize::from(is_foreign));
        let is_incomplete = cx
            .ensemble
            .oracles
            .knows_of_a_loss(server, &cx.ensemble.hosts)?;
        Rule::Refound.checked();
        match Wal::refound(&mut copy, me) {
            Ok(()) if is_foreign || is_incomplete => {
                let seen = format!("server {me} accepts the disk of {}", server_name(server));
                return Err(Rule::Refound.violated(seen).server(server));
            }
            Ok(()) => {}
            Err(error) => {
                let error = error.with_paths(&|file| file.name.clone());
                cx.env.count("operator: refound refused");
                note(format!("sees refound refuse a copy: {error}"), cx.env);
            }
        }
        Ok(())
    }

    /// All disks but one are lost. The survivor has every committed write, so the other rules stay valid.
    pub(super) fn lose_majority_and_refound(
        &mut self,
        cx: &mut Handle<'_>,
    ) -> Result<(), Violation> {
        let survivor = self.rng.index(cx.ensemble.hosts.len());
        if !self.may_be_sole_survivor(survivor, cx)? {
            return Ok(());
        }
        self.stop_for_a_while(survivor, cx);
        let Some(disk) = self.refounded(survivor, cx)? else {
            return Ok(());
        };
        cx.env.count("operator: refound");
        // A forged notification of a member would stop the bootstrap, as a real one would.
        cx.env.effects.push_back(Effect::StopMalformedTraffic);
        let name = server_name(survivor);
        note(
            format!("loses all disks but that of {name}, and runs refound"),
            cx.env,
        );
        for server in (0..cx.ensemble.hosts.len()).filter(|server| *server != survivor) {
            self.stop_for_a_while(server, cx);
            cx.ensemble.wipe(server);
            let mut empty = cx.ensemble.hosts[server].disk.clone();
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
        cx.ensemble.hosts[survivor].disk = disk;
        // The config files of the new ensemble list every server.
        if let Some(members) = cx.ensemble.oracles.on_refound(survivor) {
            let file = with_others(members, cx.ensemble.hosts.len());
            cx.ensemble.hosts[survivor].replace_config_file(file.clone());
            cx.ensemble.reconfigs.refounded(file);
        }
        cx.ensemble.oracles.check_disks(&cx.ensemble.hosts)
    }

    fn may_be_sole_survivor(
        &mut self,
        server: usize,
        cx: &mut Handle<'_>,
    ) -> Result<bool, Violation> {
        let is_away = cx
            .ensemble
            .hosts
            .iter()
            .any(|host| host.refusal.is_some() || host.unmounted.is_some());
        Ok(!is_away
            && cx.ensemble.hosts.len() > 1
            && cx.ensemble.reconfigs.open_requests().next().is_none()
            && cx.ensemble.hosts[server].may_be_refounded()
            && cx
                .ensemble
                .oracles
                .may_survive_alone(server, &cx.ensemble.hosts)?)
    }

    fn stop_for_a_while(&mut self, server: usize, cx: &mut Handle<'_>) {
        let rng = &mut self.rng;
        let crash = Crash {
            kind: CrashKind::Power(Survival::Lost),
            key: rng.next_u64(),
            restart_after: Some(rng.range(1, 4 * cx.env.settings.tick)),
        };
        cx.ensemble.crash(server, crash, cx.env);
    }

    /// The survivor's disk after the command, which may be interrupted and repeated. `None` if the disk fails.
    fn refounded(
        &mut self,
        server: usize,
        cx: &mut Handle<'_>,
    ) -> Result<Option<SimDisk>, Violation> {
        let (rng, me) = (&mut self.rng, id_of(server));
        let mut disk = cx.ensemble.hosts[server].disk.clone();
        disk.crash_after(Some(u32::try_from(rng.below(40)).expect("small")));
        let mut result = Wal::refound(&mut disk, me);
        disk.crash_after(None);
        if result.is_err() {
            disk = after_power_loss(&disk, rng);
            result = Wal::refound(&mut disk, me);
        }
        Rule::Refound.checked();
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
