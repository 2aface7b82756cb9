//! `vivarium refound`: after the loss of a majority, one server's data starts a new ensemble.

use super::{Operator, id_of, note, true_wall};
use crate::environment::Effect;
use crate::handle::Handle;
use crate::host::Host;
use crate::host::crash_points::crash_points;
use sim_environment::{Rng, SimDisk, Survival};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::fault::{Crash, CrashKind};
use sim_script::members::with_others;
use sim_script::names::server_name;
use wal::{Losses, RefoundError, Wal};
use zk_types::WallTime;

impl Operator {
    /// Runs the command on a copy of any server's disk, sometimes with another server's `myid`.
    pub(super) fn refound_a_copy(&mut self, cx: &mut Handle<'_>) -> Result<(), Violation> {
        let server = self.rng.index(cx.ensemble.hosts.len());
        let host = &cx.ensemble.hosts[server];
        if host.disk.lies().is_some() || host.refusal.is_some() {
            return Ok(());
        }
        let mut copy = after_power_loss(&host.disk, &mut self.rng);
        let me = id_of(server + usize::from(self.rng.percent(20)));
        let ensemble = &mut *cx.ensemble;
        let is_incomplete = ensemble.oracles.knows_of_a_loss(server, &ensemble.hosts)?
            || copy.has_defect(id_of(server));
        Rule::Refound.checked();
        match Wal::refound(&mut copy, me) {
            Ok(()) if is_incomplete => {
                let seen = format!("server {me} accepts the disk of {}", server_name(server));
                return Err(Rule::Refound.violated(seen).server(server));
            }
            Ok(())
                if Wal::identity(&mut copy).is_ok_and(|it| it.is_none_or(|it| it.server != me)) =>
            {
                let seen = format!("server {me} does not own the disk that it has accepted");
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

    /// Wipes all disks but one, and runs the command on it. That disk has every committed write, so
    /// no rule is broken.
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
        // A forged vote that claims to come from an existing member would block the new ensemble's
        // bootstrap.
        cx.env.effects.push_back(Effect::StopMalformedTraffic);
        let name = server_name(survivor);
        let text = format!("loses all disks but that of {name}, and runs refound");
        note(text, cx.env);
        for server in (0..cx.ensemble.hosts.len()).filter(|server| *server != survivor) {
            self.stop_for_a_while(server, cx);
            // Wiping also replaces the config file, which must not be judged together with the old
            // disk.
            cx.ensemble.oracles.check_disks(&cx.ensemble.hosts)?;
            cx.ensemble.wipe(server);
            cx.ensemble.oracles.check_disks(&cx.ensemble.hosts)?;
            let mut empty = cx.ensemble.hosts[server].disk.clone();
            empty.stop_faults();
            let result = Wal::refound(&mut empty, id_of(server));
            if !matches!(result, Err(RefoundError::Empty)) {
                let name = server_name(server);
                let seen = format!("the empty disk of {name} is not called empty");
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
        let ensemble = &mut *cx.ensemble;
        let hosts = &ensemble.hosts;
        Ok(hosts.iter().all(Host::has_own_files)
            && hosts.len() > 1
            && ensemble.reconfigs.open_requests().next().is_none()
            && hosts[server].may_be_refounded()
            && ensemble.oracles.may_survive_alone(server, hosts)?)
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

    /// The survivor's disk after the command, which may be interrupted and repeated. `None` if the
    /// disk fails.
    fn refounded(
        &mut self,
        server: usize,
        cx: &mut Handle<'_>,
    ) -> Result<Option<SimDisk>, Violation> {
        let (rng, me) = (&mut self.rng, id_of(server));
        let mut disk = cx.ensemble.hosts[server].disk.clone();
        // The disk may have lain in a drawer for up to two years.
        let age = i64::try_from(rng.log_uniform(1, 1 << 36)).expect("it is small");
        let now = WallTime(true_wall(cx.env.queue.now()).0 + age);
        let refound = |disk: &mut SimDisk| replica::refound(disk, me, Losses::Refused, now);
        let points = crash_points(&disk, |copy| {
            replica::refound(copy, me, Losses::Refused, now)
        });
        disk.crash_after(points.get(rng.index(points.len().max(1))).copied());
        let mut result = refound(&mut disk);
        disk.crash_after(None);
        if result.is_err() {
            disk = after_power_loss(&disk, rng);
            result = refound(&mut disk);
        }
        Rule::Refound.checked();
        match result {
            Ok(()) if Wal::is_new(&mut disk.clone(), me).is_ok_and(|is_new| !is_new) => {
                Ok(Some(disk))
            }
            Ok(()) | Err(_) if disk.failed().is_some() || disk.has_lost_directory() => Ok(None),
            Ok(()) => Err(Rule::Refound.violated("the result counts as a new disk".to_owned())),
            Err(error) => {
                let name = server_name(server);
                let seen = format!("the complete data of {name} is refused: {error}");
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
