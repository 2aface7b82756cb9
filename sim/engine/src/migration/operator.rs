//! The operator of a migration. It redirects the clients one by one and runs `vivarium migrate finish` until that
//! succeeds. While faults last it also makes mistakes: it runs the command too early or twice at once, interrupts it,
//! gets the lists of servers wrong, or aborts the migration and starts over.

mod arguments;
mod call;
mod command;

use self::command::Command;
use crate::migration::apache::Apache;
use crate::world::World;
use crate::world::context;
use ops_core::finish::{Error, Obstacle};
use sim_core::internal::{Micros, Node, Resolution, Rng, SocketEvent, Survival};
use sim_oracles::collections::SortedMap;
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use sim_script::fault::{Crash, CrashKind};
use sim_script::settings::Settings;
use sim_script::settings::migration::Setup;

/// What the operator waits for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum OperatorEvent {
    /// Point a client at the new servers.
    Redirect(usize),
    /// Point every client at the old servers, and stop the new ones.
    Abort,
    /// Start the command.
    Run,
    /// A command's deadline may have come.
    Wake(u64),
    /// Kill a command.
    Interrupt(u64),
    /// The old ensemble has committed a write to the cutover znode: the worst moment for a power failure.
    CutoverCommitted,
    /// The power of a new server fails.
    PowerLoss(usize),
}

#[derive(Clone)]
pub(super) struct Operator {
    pub(super) node: Node,
    setup: Setup,
    rng: Rng,
    makes_mistakes: bool,
    will_abort: bool,
    /// By client.
    is_at_old: Vec<bool>,
    /// The commands that are running, by their number.
    commands: SortedMap<u64, Command>,
    started: u64,
    /// How the last command ended; once `Ok`, it stays so.
    result: Option<Result<(), Error>>,
}

impl Operator {
    pub(super) fn new(seed: u64, settings: &Settings, setup: Setup, node: Node) -> Operator {
        Operator {
            node,
            setup,
            rng: Rng::new(seed, Stream::Migration, 2),
            makes_mistakes: true,
            will_abort: setup.aborts,
            is_at_old: vec![false; settings.clients],
            commands: SortedMap::new(),
            started: 0,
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

    pub(super) fn missing(&self) -> Option<String> {
        match &self.result {
            Some(Err(error)) => Some(format!("migrate finish fails: {error}")),
            Some(Ok(())) if self.commands.is_empty() => None,
            Some(Ok(())) | None => Some("migrate finish has not ended".to_owned()),
        }
    }

    pub(super) fn begin(&mut self, apache: &Apache, world: &mut World) {
        world.net.up(self.node, 1);
        for client in 0..self.is_at_old.len() {
            if self.rng.percent(60) {
                self.point_at_old(client, apache, world);
            }
        }
        if self.will_abort {
            let at = self
                .rng
                .range(world.settings.tick * 4, world.settings.safety / 4);
            world.queue.after(at, OperatorEvent::Abort.into());
        } else {
            self.plan(world.settings.tick * 4, world);
        }
    }

    /// Plans the redirections and the first command, in any order.
    fn plan(&mut self, not_before: Micros, world: &mut World) {
        let redirects = (0..self.is_at_old.len()).map(OperatorEvent::Redirect);
        for event in redirects.chain([OperatorEvent::Run]) {
            let delay = not_before + self.rng.below(world.settings.safety / 3);
            world.queue.after(delay, event.into());
        }
    }

    pub(super) fn heal(&mut self, world: &mut World) {
        (self.makes_mistakes, self.will_abort) = (false, false);
        self.point_all_at_new(world);
        world.queue.after(0, OperatorEvent::Run.into());
    }

    pub(super) fn event(
        &mut self,
        event: OperatorEvent,
        apache: &mut Apache,
        world: &mut World,
    ) -> Result<(), Violation> {
        let has_faults = self.makes_mistakes && !world.settings.faults.is_empty();
        match event {
            OperatorEvent::Redirect(client) => self.point_at_new(client, world),
            OperatorEvent::Abort if self.will_abort => self.abort(apache, world),
            OperatorEvent::Run => return self.run(apache, world),
            OperatorEvent::Wake(number) => return self.advance(number, apache, world),
            OperatorEvent::Interrupt(number) => {
                if let Some(command) = self.commands.remove(&number) {
                    note("interrupts migrate finish", world);
                    command.kill(world);
                    self.run_later(world);
                }
            }
            OperatorEvent::CutoverCommitted if has_faults => {
                let share = self.rng.pick(&[0, 0, 50, 100]);
                let within = self.rng.log_uniform(100, world.settings.tick / 2);
                for server in 0..world.hosts.len() {
                    if self.rng.percent(share) {
                        let event = OperatorEvent::PowerLoss(server);
                        world.queue.after(self.rng.below(within), event.into());
                    }
                }
            }
            OperatorEvent::PowerLoss(server) if has_faults => {
                let downtime = self
                    .rng
                    .log_uniform(world.settings.tick / 4, world.settings.tick * 24);
                self.restart(server, CrashKind::Power(Survival::Mixed), downtime, world);
                world
                    .queue
                    .after(downtime + world.settings.tick, OperatorEvent::Run.into());
            }
            OperatorEvent::Abort
            | OperatorEvent::CutoverCommitted
            | OperatorEvent::PowerLoss(_) => {}
        }
        Ok(())
    }

    pub(super) fn told(
        &mut self,
        told: SocketEvent,
        apache: &mut Apache,
        world: &mut World,
    ) -> Result<(), Violation> {
        let mut commands = self.commands.iter_mut();
        let Some((number, command)) = commands.find(|(_, command)| command.owns(told.conn)) else {
            return Ok(());
        };
        let number = *number;
        command.told(told, world);
        self.advance(number, apache, world)
    }

    fn abort(&mut self, apache: &Apache, world: &mut World) {
        note("aborts the migration", world);
        self.will_abort = false;
        for client in 0..self.is_at_old.len() {
            self.point_at_old(client, apache, world);
        }
        let downtime = self
            .rng
            .range(world.settings.tick, world.settings.tick * 10);
        for server in 0..world.hosts.len() {
            self.restart(server, CrashKind::Process, downtime, world);
        }
        self.plan(downtime, world);
    }

    fn run(&mut self, apache: &mut Apache, world: &mut World) -> Result<(), Violation> {
        let at_once = if self.makes_mistakes { 2 } else { 1 };
        if self.commands.len() >= at_once || self.has_finished() && !self.makes_mistakes {
            return Ok(());
        }
        self.started += 1;
        let mut options = arguments::correct(self.setup, world.hosts.len(), &mut self.rng);
        if self.makes_mistakes {
            let runs = |name: &String| {
                world.hosts[arguments::resolve(name, apache)]
                    .replica()
                    .is_some()
            };
            if world.oracles.cutovers() > 0 && !options.new.iter().all(runs) && self.rng.percent(70)
            {
                // The command waits for a server that is down, so leaving that server out looks like a way forward.
                options.new.retain(runs);
            } else {
                arguments::slip(&mut options, self.setup, &mut self.rng);
            }
            for (chance, event) in [
                (20, OperatorEvent::Interrupt(self.started)),
                (20, OperatorEvent::Run),
            ] {
                if self.rng.percent(chance) {
                    world.queue.after(self.rng.below(600_000), event.into());
                }
            }
        }
        let (new, old) = (options.new.join(","), options.old.join(","));
        note(&format!("runs migrate finish -s {new} --old {old}"), world);
        let command = Command::new(self.started, options, self.setup, world.queue.now());
        self.commands.insert(self.started, command);
        self.advance(self.started, apache, world)
    }

    fn run_later(&mut self, world: &mut World) {
        let delay = self
            .rng
            .range(world.settings.tick / 2, world.settings.tick * 3);
        world.queue.after(delay, OperatorEvent::Run.into());
    }

    fn advance(
        &mut self,
        number: u64,
        apache: &mut Apache,
        world: &mut World,
    ) -> Result<(), Violation> {
        let Some(command) = self.commands.get_mut(&number) else {
            return Ok(());
        };
        let result = command.advance((self.node, apache), &mut self.rng, world)?;
        if command.has_requested_cutover {
            // A client between two connections is invisible to the command, and would lose its writes.
            self.point_all_at_new(world);
        }
        let Some(result) = result else {
            return Ok(());
        };
        self.commands.remove(&number);
        match &result {
            Ok(()) => {
                note("has finished the migration", world);
                world.oracles.migration_finished()?;
                if self.rng.percent(30) {
                    apache.stop(context!(world));
                }
            }
            Err(error) => note(&format!("is told: {error}"), world),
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
                world,
            );
        }
        if result.is_err() || self.rng.percent(30) {
            self.run_later(world);
        }
        if !self.has_finished() {
            self.result = Some(result);
        }
        Ok(())
    }

    fn restart(&mut self, server: usize, death: CrashKind, downtime: Micros, world: &mut World) {
        if world.hosts[server].replica().is_some() {
            let (key, restart_after) = (self.rng.next_u64(), Some(downtime));
            world.kill(
                server,
                Crash {
                    death,
                    key,
                    restart_after,
                },
            );
            world.start_after(server, downtime);
        }
    }

    /// Clients are moved by DNS: they keep their connect string and their session.
    fn point_at_old(&mut self, client: usize, apache: &Apache, world: &mut World) {
        self.is_at_old[client] = true;
        let servers = world.hosts.len();
        for server in 0..servers {
            let old = apache.node(self.rng.index(self.setup.servers()));
            world
                .net
                .resolve_to(servers + client, server, Resolution::To(old));
        }
    }

    fn point_at_new(&mut self, client: usize, world: &mut World) {
        if !std::mem::take(&mut self.is_at_old[client]) {
            return;
        }
        note(&format!("points c{} at the new servers", client + 1), world);
        let servers = world.hosts.len();
        for server in 0..servers {
            world
                .net
                .resolve_to(servers + client, server, Resolution::Correct);
        }
        if let Some(conn) = world.clients[client].conn() {
            world.net.reset(conn);
        }
    }

    fn point_all_at_new(&mut self, world: &mut World) {
        for client in 0..self.is_at_old.len() {
            self.point_at_new(client, world);
        }
    }
}

fn note(words: &str, world: &mut World) {
    let words = format!("the operator {words}");
    world.notes.add(world.queue.now(), "all".to_owned(), words);
}
