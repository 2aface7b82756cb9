//! An ensemble that was tried out gets `migrate.from`. Its servers must refuse to serve, and the
//! operator then follows their advice to remove the setting: the oracles know only one history.

use super::{Operator, note};
use crate::ensemble::remedies::message;
use crate::event::OperatorEvent;
use crate::handle::Handle;
use crate::host::Host;
use sim_oracles::availability::DIAL_TIMEOUT;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::fault::CrashKind;

impl Operator {
    pub(super) fn end_trial(&mut self, cx: &mut Handle<'_>) {
        if cx.ensemble.oracles.epochs() == 0 {
            return cx
                .env
                .queue
                .after(self.tick, OperatorEvent::EndTrial.into());
        }
        note("adds migrate.from to the ensemble that was tried out", cx);
        let downtime = self.rng.range(self.tick / 4, self.tick * 2);
        for server in 0..cx.ensemble.hosts.len() {
            self.restart(server, CrashKind::Process, downtime, cx);
        }
        let delay = downtime + self.rng.below(self.tick * 6);
        cx.env.queue.after(delay, OperatorEvent::Run.into());
    }

    pub(super) fn inspect(&mut self, cx: &mut Handle<'_>) -> Result<(), Violation> {
        let has_setting = |host: &Host| host.started_with_migrate_from && host.replica().is_some();
        let hosts = &cx.ensemble.hosts;
        let affected = Vec::from_iter((0..hosts.len()).filter(|it| has_setting(&hosts[*it])));
        let replicas = || {
            affected
                .iter()
                .filter_map(|it| Some((*it, hosts[*it].replica()?)))
        };
        let settings = &cx.env.settings;
        let timeouts = u64::from(settings.init_limit + settings.sync_limit);
        let answered_by = settings.faults_end + DIAL_TIMEOUT + self.tick * 2 * timeouts;
        let serving = replicas().find(|(_, it)| it.is_serving());
        if !affected.is_empty() {
            Rule::UnmigratedData.checked();
        }
        if let Some((server, _)) = serving.filter(|_| cx.env.queue.now() > answered_by) {
            let what = "serves its own data beside an old ensemble that has had no cutover";
            return Err(Rule::UnmigratedData.violated_by(server, what));
        }
        let is_advised = serving.is_none()
            && replicas().any(|(_, it)| message(it).contains("remove `migrate.from`"));
        let is_unused = affected.is_empty() && !self.makes_mistakes;
        let acts = is_unused || is_advised && self.rng.percent(30);
        if !acts {
            cx.env.queue.after(self.tick, OperatorEvent::Inspect.into());
            return Ok(());
        }
        note("removes migrate.from", cx);
        self.has_stray_setting = false;
        for host in &mut cx.ensemble.hosts {
            host.lacks_migrate_from = true;
        }
        for server in affected {
            self.restart(server, CrashKind::Process, self.tick / 4, cx);
        }
        Ok(())
    }
}
