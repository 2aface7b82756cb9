//! Everything there is: servers, clients, the network between them, and what is due when.

pub mod checkpoint;
pub mod deployment;
mod director;
mod ending;
mod watcher;

use self::deployment::Deployed;
use self::director::Director;
use crate::host::{Host, HostEvent, Step};
use crate::migration::{Migration, MigrationEvent};
use crate::nemesis::Nemesis;
use crate::net::Net;
use crate::operator::Operator;
use crate::workload::client::{ClientEvent, SimClient};
use crate::workload::hostile::Hostile;
use crate::workload::misbehaving::Rude;
use crate::workload::probe::Probes;
use crate::workload::recipe_workload::RecipeWorkload;
use sim_core::internal::{
    ConnNumber, Domain, Micros, Named, NetEvent, Noise, NoiseRules, Queue, SocketEvent, SocketIo,
};
use sim_oracles::checks::Oracles;
use sim_oracles::liveness::{Activity, Recovery};
use sim_oracles::rule::{Rule, Tally};
use sim_oracles::violation::Violation;
use sim_oracles::wire::Tap;
use sim_script::fault::{Crash, CrashKind, Strike};
use sim_script::names::{Machine, server_name};
use sim_script::options::{Options, Profile, Tracing};
use sim_script::script::{Op, Script};
use sim_script::settings::Settings;
use sim_trace::hash::TraceHash;
use sim_trace::notes::Notes;
use sim_trace::shared_list::Log;
use std::sync::Arc;

/// Events after which an endless world is given up.
const EVENTS_MAX: u64 = 20_000_000;

/// Something that is due.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    /// An event of the network, with the name of the connection or machine concerned.
    Net(NetEvent, u64),
    /// An event of a server; void if the server has started again since.
    Host(usize, u64, HostEvent),
    /// Of a client.
    Client(usize, ClientEvent),
    /// Of a client without manners.
    Rude(ConnNumber),
    /// A probe's pause is over.
    Probe(ConnNumber),
    /// New probes connect.
    SendProbes,
    /// A client thinks of something to ask for.
    Think(usize),
    /// What the script asks for next.
    ScriptedOp,
    /// What the script does next.
    ScriptedStrike,
    /// The nemesis strikes.
    Strike,
    /// Servers that look for a leader are told whom to follow.
    Suggest,
    /// An operator changes addresses.
    Deploy,
    /// The nemesis takes something back.
    Heal(usize),
    /// The director looks whether the world has come far enough.
    Look,
    /// Of the old ensemble or the operator of a migration.
    Migration(MigrationEvent),
    /// A timer of the operator may be due.
    Operator,
    /// Somebody looks at the console.
    Watch,
}

impl Named for Event {
    /// What is drawn or written down comes first, in one order whichever of the two it is.
    fn name(&self) -> u64 {
        let number = |index: &usize| u64::try_from(*index).expect("few of them");
        match self {
            Event::Strike
            | Event::Deploy
            | Event::Suggest
            | Event::SendProbes
            | Event::ScriptedStrike => 0,
            Event::Think(_) | Event::ScriptedOp => 1,
            Event::Heal(_) => 2,
            Event::Look => 3,
            Event::Operator => 20,
            Event::Watch => 25,
            Event::Host(index, _, event) => {
                let event = match event {
                    HostEvent::Run => 0,
                    HostEvent::Timer => 1,
                    HostEvent::Start => 2,
                    HostEvent::Resume => 3,
                    HostEvent::Disk(lane) => 4 + number(lane),
                };
                1 << 60 | number(index) << 8 | event
            }
            Event::Client(index, event) => {
                let event = match event {
                    ClientEvent::Timer => 0,
                    ClientEvent::Prove => 1,
                    ClientEvent::NewSession => 2,
                    ClientEvent::Resume => 3,
                };
                2 << 60 | number(index) << 8 | event
            }
            Event::Rude(conn) | Event::Probe(conn) => 3 << 60 | number(conn),
            Event::Net(_, name) => 4 << 60 | name,
            Event::Migration(_) => 7 << 60,
        }
    }
}

/// How far a world has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Faults strike; only safety is asked for.
    Faults,
    /// Everything is whole again: service must come back.
    Healed {
        /// By when.
        until: Micros,
    },
    /// Nobody asks for anything more; everything in flight arrives.
    Quiet {
        /// Until when.
        until: Micros,
    },
    /// The end.
    Over,
}

/// Everything there is.
#[derive(Clone)]
pub(crate) struct World {
    pub(crate) profile: Profile,
    pub(crate) director: Director,
    pub(crate) noise: Noise,
    /// What clients asked for, and what was done to the world.
    pub(crate) ops: Log<Op>,
    pub(crate) strikes: Log<Strike>,
    pub(crate) settings: Settings,
    pub(crate) queue: Queue<Event>,
    pub(crate) net: Net,
    pub(crate) hosts: Vec<Host>,
    pub(crate) clients: Vec<SimClient>,
    pub(crate) hostile: Hostile,
    pub(crate) rude: Rude,
    pub(crate) probes: Probes,
    pub(crate) migration: Option<Box<Migration>>,
    pub(crate) taps: Vec<Tap>,
    pub(crate) trace_hash: TraceHash,
    pub(crate) notes: Notes,
    pub(crate) oracles: Oracles,
    pub(crate) nemesis: Nemesis,
    pub(crate) deployed: Deployed,
    pub(crate) phase: Phase,
    /// Results of the clients' recipes.
    pub(crate) recipe_workload: RecipeWorkload,
    pub(crate) operator: Operator,
    /// When everything had healed, for the bounds.
    healed_at: Micros,
    /// How often the time of faults was made longer.
    pub(crate) prolonged: u32,
    /// Whether the clients have sent the burst of requests that precedes the next fault.
    pub(crate) has_burst: bool,
    /// How long after healing the first leader served, and when all was well.
    pub(crate) recovery: Option<Micros>,
    pub(crate) stages: Recovery,
    /// How many transactions were committed when faults ended.
    to_catch_up: usize,
    /// What had happened when all was well, and when nobody had asked for anything for a while.
    well: Option<Activity>,
    idle: Option<(Micros, Activity)>,
}

/// Lends a host or a client what it touches of the world.
macro_rules! context {
    ($world:expr) => {
        &mut $crate::host::Context {
            queue: &mut $world.queue,
            net: &mut $world.net,
            trace_hash: &mut $world.trace_hash,
            notes: &mut $world.notes,
            oracles: &mut $world.oracles,
            settings: &$world.settings,
            noise: &$world.noise,
            deployed: &$world.deployed,
        }
    };
}

pub(crate) use context;

impl World {
    pub(crate) fn new(options: &Options) -> Self {
        let settings = Settings::draw(options.seed, options.profile);
        let noise = Noise::new(options.seed, &NoiseRules::default());
        let mut world = World::build(noise, options.profile, settings, options.trace);
        if options.profile == Profile::Recipes {
            world.cast(options.seed);
        }
        world
    }

    /// A world of given sizes, driven by hand.
    pub(crate) fn with(seed: u64, settings: Settings, trace: Tracing) -> Self {
        let noise = Noise::new(seed, &NoiseRules::default());
        World::build(noise, Profile::Quiet, settings, trace)
    }

    /// A world that plays a script.
    pub(crate) fn play(script: Arc<Script>, noise: Noise, trace: Tracing) -> Self {
        let knobs = script.knobs.clone();
        let mut world = World::build(noise, script.profile, knobs, trace);
        world.director = Director::of(script);
        world
    }

    fn build(noise: Noise, profile: Profile, settings: Settings, trace: Tracing) -> Self {
        Tally::default().resume();
        let seed = noise.seed();
        let mut machines: Vec<Machine> = (0..settings.servers).map(Machine::Server).collect();
        machines.extend((0..settings.clients).map(Machine::Client));
        machines.extend([Machine::Hostile, Machine::Rude]);
        let nodes = machines.len();
        let migration = Migration::new(seed, &settings, &mut machines);
        let mut world = World {
            profile,
            director: Director::Seed,
            queue: Queue::new(noise.clone()),
            net: Net::new(noise.clone(), machines, settings.net.clone()),
            hosts: (0..settings.servers)
                .map(|index| Host::new(&noise, index, &settings))
                .collect(),
            clients: Vec::new(),
            ops: Log::default(),
            strikes: Log::default(),
            hostile: Hostile::new(nodes - 2, &settings),
            rude: Rude::new(nodes - 1, &settings),
            probes: Probes::new(seed, nodes - 1),
            noise,
            migration,
            taps: Vec::new(),
            trace_hash: TraceHash::default(),
            notes: Notes::new(trace, settings.servers, settings.clients),
            oracles: Oracles::new(&settings),
            nemesis: Nemesis::new(seed),
            deployed: Deployed::new(seed),
            phase: Phase::Faults,
            recipe_workload: RecipeWorkload::default(),
            operator: Operator::new(seed),
            healed_at: 0,
            prolonged: 0,
            has_burst: false,
            recovery: None,
            stages: Recovery::default(),
            to_catch_up: 0,
            well: None,
            idle: None,
            settings,
        };
        for node in world.settings.servers..nodes {
            world.net.up(node, 1);
        }
        for server in 0..world.settings.marked {
            world.oracles.marked(server);
        }
        for index in 0..world.settings.clients {
            let client = SimClient::new(seed, &world.noise, index, &world.settings);
            world.clients.push(client);
        }
        world
    }

    /// Runs from the first event to the verdict.
    pub(crate) fn run(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.finish()
    }

    /// Runs on to the verdict.
    pub(crate) fn finish(&mut self) -> Result<(), Violation> {
        while self.phase != Phase::Over {
            self.step()?;
        }
        self.verdict()
    }

    /// Ends the time of faults now, and runs to the verdict.
    pub(crate) fn end(&mut self) -> Result<(), Violation> {
        self.look()?;
        self.finish()
    }

    pub(crate) fn verdict(&self) -> Result<(), Violation> {
        let end = (self.queue.now(), self.settings.tick);
        let moves = &self.rude.moves;
        let is_healthy = self.recovery.is_some() || !self.settings.beyond;
        let held = (0..self.hosts.len()).map(|server| self.net.client_connections(server));
        self.oracles.verdict(
            (&self.taps, &held.collect::<Vec<usize>>()),
            &self.clients,
            moves,
            &self.hosts,
            (end, is_healthy),
        )
    }

    /// Starts everything.
    pub(crate) fn begin(&mut self) -> Result<(), Violation> {
        for index in 0..self.hosts.len() {
            let key = (u64::try_from(index).expect("few servers"), 0);
            let is_late = index + self.settings.late >= self.hosts.len();
            let last = if is_late {
                self.settings.safety / 3
            } else {
                self.settings.tick
            };
            let delay = self.noise.range(Domain::Start, key, 0, last);
            self.queue
                .at(delay, Event::Host(index, 0, HostEvent::Start));
        }
        self.begin_migration()?;
        for index in 0..self.clients.len() {
            self.clients[index].start(&mut self.taps, context!(self))?;
        }
        self.direct();
        if self.settings.is_watched {
            self.queue.at(self.settings.tick, Event::Watch);
        }
        self.queue.at(self.settings.safety, Event::Look);
        self.flush()
    }

    /// Lets the next event happen.
    pub(crate) fn step(&mut self) -> Result<(), Violation> {
        let event = self
            .queue
            .pop()
            .expect("somebody always waits for something");
        let now = self.queue.now();
        self.notes.record(|recorder| recorder.step(now));
        let ordinary = matches!(
            event,
            Event::Net(..) | Event::Host(..) | Event::Client(..) | Event::Think(_)
        );
        let done = self.happen(&event, now);
        self.show(!ordinary);
        done
    }

    fn happen(&mut self, event: &Event, now: Micros) -> Result<(), Violation> {
        self.net.set_now(now);
        match *event {
            Event::Net(event, _) => self.net.handle(event),
            Event::Host(index, process, event) => self.host_event(index, process, event)?,
            Event::Client(index, event) => {
                self.clients[index].event(event, &mut self.taps, context!(self))?;
            }
            Event::Rude(conn) => {
                let when = (self.trace_hash.events(), now);
                self.rude.due(conn, when, &mut self.taps, &mut self.net);
            }
            Event::Probe(conn) => self.probes.due(conn, &mut self.taps, context!(self)),
            Event::SendProbes => self.send_probes()?,
            Event::Think(index) => self.think(index)?,
            Event::ScriptedOp => self.scripted_op()?,
            Event::ScriptedStrike => self.scripted_strike()?,
            Event::Strike => self.strike_after_burst()?,
            Event::Deploy => self.change_deployment()?,
            Event::Suggest => self.suggest()?,
            Event::Heal(number) => self.heal_one(number),
            Event::Look => self.look()?,
            Event::Migration(event) => self.migration_event(event)?,
            Event::Operator => {}
            Event::Watch => self.watch()?,
        }
        self.oracles.look_at_disks(&self.hosts)?;
        self.flush()?;
        if self.profile == Profile::Recipes {
            self.judge_recipes()?;
        }
        if self.profile == Profile::Operator {
            self.operate()?;
        }
        if self.trace_hash.events() > EVENTS_MAX {
            let seen = format!("{EVENTS_MAX} events in {} s", now / 1_000_000);
            return Err(Rule::Termination.violated(seen));
        }
        Ok(())
    }

    /// Hands on what the network has to say.
    pub(crate) fn flush(&mut self) -> Result<(), Violation> {
        loop {
            for (time, name, event) in self.net.due.drain(..) {
                self.queue.at(time, Event::Net(event, name));
            }
            for (delay, conn) in self.rude.later.drain(..) {
                self.queue.after(delay, Event::Rude(conn));
            }
            let Some(told) = self.net.socket_events.pop_front() else {
                return Ok(());
            };
            self.told(told)?;
        }
    }

    fn told(&mut self, told: SocketEvent) -> Result<(), Violation> {
        let now = self.queue.now();
        let node = u64::try_from(told.node).expect("few machines");
        let conn = told.conn.to_be_bytes();
        let (kind, bytes): (u8, &[u8]) = match &told.io {
            SocketIo::Bytes(bytes) => (10, bytes),
            SocketIo::Accepted(_) => (11, &conn),
            SocketIo::Connected => (12, &conn),
            SocketIo::Sent(_) => (13, &conn),
            SocketIo::Closed => (14, &conn),
        };
        self.trace_hash.push(now, kind, node, bytes);
        if let SocketIo::Bytes(bytes) = &told.io {
            self.notes
                .record(|r| r.arrived(told.conn, told.side.other(), bytes.len()));
        }
        if self.migration.as_ref().is_some_and(|it| it.has(told.node)) {
            return self.migration_told(told);
        }
        let Some(told) = self.operator.intercept(told) else {
            return Ok(());
        };
        let servers = self.hosts.len();
        let nonsense = servers + self.clients.len();
        if let Some(host) = self.hosts.get_mut(told.node) {
            host.told(told, context!(self));
            return Ok(());
        }
        match self.clients.get_mut(told.node - servers) {
            Some(client) => client.told(told, &mut self.taps, context!(self)),
            None if told.node == nonsense => self.hostile.told(&told, &mut self.net),
            None if self.probes.owns(told.conn) => {
                self.probes.told(told, &mut self.taps, context!(self))
            }
            None => {
                let when = (self.trace_hash.events(), now);
                self.rude.told(told, when, &mut self.taps, &mut self.net)
            }
        }
    }

    // Servers.

    fn host_event(
        &mut self,
        index: usize,
        process: u64,
        event: HostEvent,
    ) -> Result<(), Violation> {
        if event == HostEvent::Start {
            return self.start(index);
        }
        let now = self.queue.now();
        let host = &mut self.hosts[index];
        if host.process != process || host.replica().is_none() {
            return Ok(());
        }
        let step = match event {
            HostEvent::Run => host.run(context!(self))?,
            HostEvent::Timer if host.is_timer_current(now) => host.timer(context!(self))?,
            HostEvent::Timer | HostEvent::Start => Step::Alive,
            HostEvent::Disk(lane) => host.disk_done(lane, context!(self))?,
            HostEvent::Resume => {
                host.resume(context!(self));
                Step::Alive
            }
        };
        self.after_step(index, step)
    }

    pub(crate) fn after_step(&mut self, index: usize, step: Step) -> Result<(), Violation> {
        let host = &self.hosts[index];
        // A server that dies in the middle of a step had no chance to close anything.
        let is_open = |conn| step == Step::Alive && host.keeps(conn);
        self.oracles.check_unauthenticated(index, is_open)?;
        self.hosts[index].check_step(context!(self))?;
        self.judge_addresses(index)?;
        match step {
            Step::Alive => Ok(()),
            Step::Dies(fate) => {
                self.kill(index, fate);
                self.nemesis.count("deaths at an effect");
                if let Some(delay) = fate.restart_after {
                    self.start_after(index, delay);
                }
                Ok(())
            }
        }
    }

    /// Ends a server's process, and what the world knows of it.
    pub(crate) fn kill(&mut self, index: usize, fate: Crash) {
        self.hosts[index].die(fate, context!(self));
    }

    /// A server will start after a while.
    pub(crate) fn start_after(&mut self, index: usize, delay: Micros) {
        let process = self.hosts[index].process;
        self.queue
            .after(delay, Event::Host(index, process, HostEvent::Start));
    }

    fn start(&mut self, index: usize) -> Result<(), Violation> {
        if self.hosts[index].replica().is_some() {
            return Ok(());
        }
        self.net.power_on(index);
        self.unveil(index)?;
        let now = self.queue.now();
        self.oracles.before_start(index, now, &self.hosts[index])?;
        let step = self.hosts[index].start(context!(self))?;
        if let Some(replica) = self.hosts[index].replica() {
            for finding in replica.findings() {
                self.notes.add(now, server_name(index), finding.to_string());
            }
            self.oracles
                .started(index, &self.hosts[index], replica.findings())?;
        }
        if let Step::Dies(Crash {
            death: CrashKind::Refusal,
            ..
        }) = step
        {
            self.refused(index)?;
        }
        self.after_step(index, step)
    }
}
