//! The operator of a migration. It redirects the clients one by one and runs
//! `vivarium migrate finish` until that succeeds. While faults last it also makes mistakes: it runs
//! the command too early or twice at once, interrupts it, gets the lists of servers wrong, or
//! aborts the migration and starts over. Or it has tried the new ensemble out, which then refuses
//! to serve until the operator removes `migrate.from`.

mod arguments;
mod call;
mod command;
mod trial;

use self::command::Command;
use crate::environment::Effect;
use crate::event::OperatorEvent;
use crate::handle::Handle;
use crate::host::{Host, context};
use crate::migration::apache::Apache;
use ops_core::finish::{Error, Obstacle};
use sim_environment::{Dials, Micros, Node, Port, Resolution, Rng, SECOND, SocketEvent, Survival};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use sim_script::fault::{Crash, CrashKind};
use sim_script::settings::Settings;
use sim_script::settings::migration::Setup;
use std::collections::BTreeMap;

#[derive(Clone)]
pub(super) struct Operator {
    pub(super) node: Node,
    setup: Setup,
    tick: Micros,
    rng: Rng,
    makes_mistakes: bool,
    will_abort: bool,
    /// Whether a server that was tried out runs with `migrate.from`, or may start with it.
    has_stray_setting: bool,
    /// For each client, whether its DNS names point at the old (Apache) servers.
    is_at_old: Vec<bool>,
    /// The commands that are running, by their number.
    commands: BTreeMap<u64, Command>,
    started: u64,
    /// How often new servers had started at the last write to the cutover znode.
    starts_at_cutover: u64,
    /// How the last command ended; once `Ok`, it stays so. It is also `Ok` once the operator has
    /// compared the data, because the command could not tell.
    result: Option<Result<(), Error>>,
}

impl Operator {
    pub(super) fn new(seed: u64, settings: &Settings, setup: Setup, node: Node) -> Operator {
        Operator {
            node,
            setup,
            tick: settings.tick,
            rng: Rng::new(seed, Stream::Migration, 2),
            makes_mistakes: true,
            will_abort: setup.aborts,
            has_stray_setting: setup.has_served,
            is_at_old: vec![false; settings.clients],
            commands: BTreeMap::new(),
            started: 0,
            starts_at_cutover: 0,
            result: None,
        }
    }

    /// Whether the client is at the old servers, or will return to them.
    pub(super) fn may_use_old_servers(&self, client: usize) -> bool {
        self.will_abort || self.is_at_old.get(client) == Some(&true)
    }

    pub(super) fn has_finished(&self) -> bool {
        self.result == Some(Ok(()))
    }

    pub(super) fn unfinished(&self) -> Option<String> {
        if self.has_stray_setting {
            return Some("a server that was tried out still has migrate.from".to_owned());
        }
        match &self.result {
            Some(Err(error)) => Some(format!("migrate finish fails: {error}")),
            Some(Ok(())) if self.commands.is_empty() => None,
            Some(Ok(())) | None => Some("migrate finish has not ended".to_owned()),
        }
    }

    pub(super) fn begin(&mut self, apache: &Apache, cx: &mut Handle<'_>) {
        cx.env.net.up(self.node, 1);
        if let Some(port) = self.setup.firewall {
            cx.env.net.dials(0, 1, port, Dials::Refused);
        }
        if self.setup.has_served {
            cx.env.queue.after(self.tick, OperatorEvent::Inspect.into());
            let at = self.tick * 4 + self.rng.below(cx.env.settings.faults_end / 3);
            return cx.env.queue.after(at, OperatorEvent::EndTrial.into());
        }
        for client in 0..self.is_at_old.len() {
            if self.rng.percent(60) {
                self.point_at_old(client, apache, cx);
            }
        }
        if self.will_abort {
            let at = self
                .rng
                .range(self.tick * 4, cx.env.settings.faults_end / 4);
            cx.env.queue.after(at, OperatorEvent::Abort.into());
        } else {
            self.plan(self.tick * 4, cx);
        }
    }

    /// Plans the redirections and the first command, in any order.
    fn plan(&mut self, not_before: Micros, cx: &mut Handle<'_>) {
        let redirects = (0..self.is_at_old.len()).map(OperatorEvent::Redirect);
        for event in redirects.chain([OperatorEvent::Run]) {
            let delay = not_before + self.rng.below(cx.env.settings.faults_end / 3);
            cx.env.queue.after(delay, event.into());
        }
    }

    pub(super) fn heal(&mut self, cx: &mut Handle<'_>) {
        (self.makes_mistakes, self.will_abort) = (false, false);
        self.open_firewall(cx);
        self.point_all_at_new(cx);
        cx.env.queue.after(0, OperatorEvent::Run.into());
    }

    fn open_firewall(&mut self, cx: &mut Handle<'_>) {
        if let Some(port) = self.setup.firewall.take() {
            note("opens the firewall", cx);
            cx.env.net.dials(0, 1, port, Dials::Accepted);
        }
    }

    pub(super) fn on_event(
        &mut self,
        event: OperatorEvent,
        apache: &mut Apache,
        cx: &mut Handle<'_>,
    ) -> Result<(), Violation> {
        let has_faults = self.makes_mistakes && !cx.env.settings.faults.is_empty();
        if let OperatorEvent::CutoverCommitted = event {
            self.starts_at_cutover = starts(cx);
        }
        match event {
            OperatorEvent::EndTrial if self.makes_mistakes && self.has_stray_setting => {
                self.end_trial(cx);
            }
            OperatorEvent::Inspect => return self.inspect(cx),
            OperatorEvent::Redirect(client) => self.point_at_new(client, cx),
            OperatorEvent::Abort if self.will_abort => self.abort(apache, cx),
            OperatorEvent::Run => return self.start_command(apache, cx),
            OperatorEvent::Wake(number) => return self.advance(number, apache, cx),
            OperatorEvent::Interrupt(number) => {
                if let Some(command) = self.commands.remove(&number) {
                    note("interrupts migrate finish", cx);
                    command.kill(cx);
                    self.run_later(cx);
                }
            }
            OperatorEvent::CutoverCommitted if has_faults => {
                let share = self.rng.pick(&[0, 0, 50, 100]);
                let within = self.rng.log_uniform(100, self.tick / 2);
                for server in 0..cx.ensemble.hosts.len() {
                    if self.rng.percent(share) {
                        let event = OperatorEvent::PowerLoss(server);
                        cx.env.queue.after(self.rng.below(within), event.into());
                    }
                }
            }
            OperatorEvent::PowerLoss(server) if has_faults => {
                let downtime = self.rng.log_uniform(self.tick / 4, self.tick * 24);
                self.restart(server, CrashKind::Power(Survival::Mixed), downtime, cx);
                cx.env
                    .queue
                    .after(downtime + self.tick, OperatorEvent::Run.into());
            }
            OperatorEvent::Abort
            | OperatorEvent::EndTrial
            | OperatorEvent::CutoverCommitted
            | OperatorEvent::PowerLoss(_) => {}
        }
        Ok(())
    }

    pub(super) fn receive(
        &mut self,
        event: SocketEvent,
        apache: &mut Apache,
        cx: &mut Handle<'_>,
    ) -> Result<(), Violation> {
        let mut commands = self.commands.iter_mut();
        let Some((number, command)) = commands.find(|(_, command)| command.owns(event.conn)) else {
            return Ok(());
        };
        let number = *number;
        command.receive(event, cx);
        self.advance(number, apache, cx)
    }

    fn abort(&mut self, apache: &Apache, cx: &mut Handle<'_>) {
        note("aborts the migration", cx);
        self.will_abort = false;
        for client in 0..self.is_at_old.len() {
            self.point_at_old(client, apache, cx);
        }
        let downtime = self.rng.range(self.tick, self.tick * 10);
        for server in 0..cx.ensemble.hosts.len() {
            self.restart(server, CrashKind::Process, downtime, cx);
        }
        self.plan(downtime, cx);
    }

    fn start_command(&mut self, apache: &mut Apache, cx: &mut Handle<'_>) -> Result<(), Violation> {
        let commands_max = if self.makes_mistakes { 2 } else { 1 };
        if self.commands.len() >= commands_max || self.has_finished() && !self.makes_mistakes {
            return Ok(());
        }
        self.started += 1;
        let mut options = arguments::correct(self.setup, cx.ensemble.hosts.len(), &mut self.rng);
        if self.makes_mistakes {
            let is_running = |name: &String| {
                cx.ensemble.hosts[arguments::resolve(name, apache)]
                    .replica()
                    .is_some()
            };
            if cx.ensemble.oracles.cutovers() > 0
                && !options.new.iter().all(is_running)
                && self.rng.percent(70)
            {
                // The command waits for a server that is down, so leaving that server out looks
                // like a way forward.
                options.new.retain(is_running);
            } else {
                arguments::add_mistake(&mut options, &mut self.rng);
            }
            for (chance, event) in [
                (20, OperatorEvent::Interrupt(self.started)),
                (20, OperatorEvent::Run),
            ] {
                if self.rng.percent(chance) {
                    cx.env.queue.after(self.rng.below(600_000), event.into());
                }
            }
        }
        let (new, old) = (options.new.join(","), options.old.join(","));
        note(&format!("runs migrate finish -s {new} --old {old}"), cx);
        let is_named = |server| {
            let mut names = options.new.iter();
            names.any(|name| arguments::resolve(name, apache) == server)
        };
        let names_all = (0..cx.ensemble.hosts.len()).all(is_named);
        let mut command = Command::new(self.started, options, cx.env.queue.now());
        command.names_all_new_servers = names_all;
        self.commands.insert(self.started, command);
        self.advance(self.started, apache, cx)
    }

    fn run_later(&mut self, cx: &mut Handle<'_>) {
        let delay = self.rng.range(self.tick / 2, self.tick * 3);
        cx.env.queue.after(delay, OperatorEvent::Run.into());
    }

    fn advance(
        &mut self,
        number: u64,
        apache: &mut Apache,
        cx: &mut Handle<'_>,
    ) -> Result<(), Violation> {
        let Some(command) = self.commands.get_mut(&number) else {
            return Ok(());
        };
        let result = command.advance(self.node, apache, &mut self.rng, cx)?;
        let names_all = command.names_all_new_servers;
        if command.has_requested_cutover {
            Rule::VotersHaveMet.checked();
            if self.setup.firewall.is_some() && is_first_check_unanswered(cx) {
                Rule::VotersHaveMet.excused("because the first attempt has yet to time out");
                self.open_firewall(cx);
            } else if self.setup.firewall.is_some() {
                let seen = "migrate finish requests the cutover, and a firewall keeps s1 from s2";
                return Err(Rule::VotersHaveMet.violated(seen));
            }
            // A client between two connections is invisible to the command, and would lose its
            // writes.
            self.point_all_at_new(cx);
        }
        let Some(mut result) = result else {
            return Ok(());
        };
        self.commands.remove(&number);
        match &result {
            Ok(()) => {
                note("has finished the migration", cx);
                cx.ensemble.oracles.migration_finished()?;
                if self.rng.percent(30) {
                    apache.stop(context!(cx));
                }
            }
            Err(error) => note(&format!("reads: {error}"), cx),
        }
        if let Err(Error::Refused(Obstacle::Unreached(..))) = result {
            self.open_firewall(cx);
        }
        if names_all
            && matches!(result, Err(Error::CannotTell(Obstacle::NotMigrating(_))))
            && self.accepts_cannot_tell(cx)?
        {
            note("compares the data", cx);
            result = Ok(());
        }
        if let Err(
            Error::Refused(Obstacle::Diverged(server))
            | Error::TimedOut(Obstacle::Diverged(server)),
        ) = &result
        {
            self.restart(
                arguments::resolve(server, apache),
                CrashKind::Process,
                1,
                cx,
            );
        }
        if result.is_err() || self.rng.percent(30) {
            self.run_later(cx);
        }
        if !self.has_finished() {
            self.result = Some(result);
        }
        Ok(())
    }

    /// Every new server has answered, and none has stated a migration. That ends the operator's
    /// work only if the evidence is really gone; otherwise a later command must find it.
    fn accepts_cannot_tell(&self, cx: &Handle<'_>) -> Result<bool, Violation> {
        Rule::MigrationFinished.checked();
        let has_restarted =
            cx.ensemble.oracles.has_cut_over() && starts(cx) > self.starts_at_cutover;
        if !has_restarted && !self.setup.has_served {
            let seen =
                "migrate finish cannot tell, and no new server has restarted since a cutover";
            return Err(Rule::MigrationFinished.violated(seen));
        }
        let mut running = cx.ensemble.hosts.iter().filter_map(Host::replica);
        Ok(running.all(|replica| replica.migration().is_none()))
    }

    fn restart(&mut self, server: usize, kind: CrashKind, downtime: Micros, cx: &mut Handle<'_>) {
        if cx.ensemble.hosts[server].replica().is_some() {
            let (key, restart_after) = (self.rng.next_u64(), Some(downtime));
            cx.ensemble.crash(
                server,
                Crash {
                    kind,
                    key,
                    restart_after,
                },
                cx.env,
            );
        }
    }

    /// Clients are moved by DNS: they keep their connect string and their session.
    fn point_at_old(&mut self, client: usize, apache: &Apache, cx: &mut Handle<'_>) {
        self.is_at_old[client] = true;
        let servers = cx.ensemble.hosts.len();
        for server in 0..servers {
            let old = apache.node(self.rng.index(self.setup.servers()));
            cx.env
                .net
                .resolve_to(servers + client, server, Resolution::To(old));
        }
    }

    fn point_at_new(&mut self, client: usize, cx: &mut Handle<'_>) {
        if !std::mem::take(&mut self.is_at_old[client]) {
            return;
        }
        note(&format!("points c{} at the new servers", client + 1), cx);
        let servers = cx.ensemble.hosts.len();
        for server in 0..servers {
            cx.env
                .net
                .resolve_to(servers + client, server, Resolution::Correct);
        }
        cx.env.effects.push_back(Effect::Disconnect { client });
    }

    fn point_all_at_new(&mut self, cx: &mut Handle<'_>) {
        for client in 0..self.is_at_old.len() {
            self.point_at_new(client, cx);
        }
    }
}

/// How often new servers have started.
fn starts(cx: &Handle<'_>) -> u64 {
    cx.ensemble.hosts.iter().map(|host| host.process).sum()
}

fn note(text: &str, cx: &mut Handle<'_>) {
    cx.env.note("all", format!("the operator {text}"));
}

/// Whether `s1` dialled `s2` before that machine was up, and still waits. The manual allows ten
/// seconds for noticing lost packets.
fn is_first_check_unanswered(cx: &Handle<'_>) -> bool {
    let is_unanswered = |conn| {
        cx.env.net.ends(conn) == Some((0, 1, Port::Election))
            && !cx.ensemble.hosts[1].has_peer(conn)
    };
    cx.env.queue.now() < 10 * SECOND + cx.env.settings.tick
        && cx.env.net.open().into_iter().any(is_unanswered)
}
