//! Plays a script: the event loop, the faults, and the deadlines of the liveness rules.

use crate::clients::Clients;
use crate::draw::create;
use crate::machines::Machines;
use crate::mistake::{Mistake, Pending};
use crate::site::Site;
use sim_engine::playback::Playback;
use sim_engine::report::Report;
use sim_engine::{panics, running_state};
use sim_environment::{Event, Micros};
use sim_oracles::ledger::Ledger;
use sim_oracles::liveness::Recovery;
use sim_oracles::rule::{Rule, Tally};
use sim_oracles::violation::Violation;
use sim_oracles::void::{self, Void};
use sim_script::fault::{CrashKind, Fault, Injection, Partition};
use sim_script::options::{Options, Tracing};
use sim_script::script::{Op, Script};
use sim_trace::notes::Notes;
use sim_trace::story;
use sim_trace::trace::{LaneId, ServerState, State, Status};
use std::collections::BTreeMap;
use zab_core::Role;

/// A run with more events is considered endless.
const EVENTS_MAX: u64 = 5_000_000;
const CHECKS_PER_TICK: u64 = 4;
/// How often `initLimit` and `syncLimit` may both pass before the servers must have reacted.
const TIMEOUTS_MAX: u64 = 3;

pub struct Played {
    pub report: Report,
    pub notes: Notes,
    pub playback: Playback,
}

/// Runs a script to its verdict. `hash_salt` keys the hash tables of the servers, and must not
/// change the run.
pub fn play(script: &Script, trace: Tracing, hash_salt: u64) -> Played {
    play_as(script, &script.options(trace), hash_salt)
}

/// Draws the script of a seed, and plays it.
pub fn record(options: &Options, hash_salt: u64) -> (Report, Script) {
    let script = Script {
        seed: options.seed,
        ..crate::draw::draw(options.settings_seed())
    };
    (play_as(&script, options, hash_salt).report, script)
}

/// `options` name the run in its report.
fn play_as(script: &Script, options: &Options, hash_salt: u64) -> Played {
    Tally::default().resume();
    let trace = options.trace;
    let servers = script.knobs.server_machines();
    let mut notes = Notes::new(trace, servers, servers);
    notes.transcript.keep();
    let mut run = Run {
        site: Site::new(Machines::new(
            script.seed,
            script.knobs.clone(),
            notes,
            hash_salt,
        )),
        clients: Clients::default(),
        mistake: None,
        groups: Default::default(),
        partitioned_until: 0,
        disturbed_until: 0,
        stopped_serving: vec![0; servers],
        hidden_until: vec![0; servers],
        events: 0,
        counters: BTreeMap::new(),
    };
    let report = panics::catch(|| {
        let outcome = run.play(script);
        run.report(options, outcome.err().as_ref())
    });
    Played {
        report: report.unwrap_or_else(|panic| Report::of_harness(options, &panic)),
        playback: run.clients.into_playback(&mut run.site.machines),
        notes: run.site.machines.notes,
    }
}

struct Run {
    site: Site,
    clients: Clients,
    mistake: Option<Mistake>,
    groups: [Group; 3],
    partitioned_until: Micros,
    /// When the last crash or partition ends.
    disturbed_until: Micros,
    /// By server: when it last started, or lost its leader.
    stopped_serving: Vec<Micros>,
    /// By server: until when one of its peers may believe that it is down.
    hidden_until: Vec<Micros>,
    events: u64,
    counters: BTreeMap<&'static str, u64>,
}

#[derive(Default)]
struct Group {
    /// When the servers will have noticed all crashes and partitions so far.
    calm_from: Micros,
    /// Whether the servers that the mistake does not involve have settled on a leader among
    /// themselves.
    is_steady: bool,
}

impl Run {
    fn play(&mut self, script: &Script) -> Result<(), Violation> {
        let end = script.knobs.faults_end;
        let mut ops = script.ops.iter().filter(|op| op.at <= end).peekable();
        let mut faults = script.faults.iter().filter(|it| it.at <= end).peekable();
        loop {
            let next_fault = faults.peek().map_or(end, |injection| injection.at);
            if let Some(op) = ops.next_if(|op| op.at <= next_fault) {
                self.run_until(op.at)?;
                self.submit(op);
            } else if let Some(injection) = faults.next() {
                self.run_until(injection.at)?;
                self.inject(injection);
            } else {
                self.run_until(end)?;
                return self.finish();
            }
        }
    }

    fn submit(&mut self, op: &Op) {
        self.clients.playback.ops += 1;
        (self.clients.playback).on_turn(&self.site.machines.notes.transcript, &op.line);
        (self.clients).submit(op.client, &op.ask, Some(op), &mut self.site);
    }

    /// Waits until the last mistake is corrected, and then until every server has acknowledged a
    /// write.
    fn finish(&mut self) -> Result<(), Violation> {
        while self.mistake.is_some() {
            self.run_until(self.next_check())?;
        }
        let since = self.now();
        loop {
            let has_written = |server: &usize| {
                self.clients
                    .last_write
                    .get(server)
                    .is_some_and(|at| *at >= since)
            };
            let waiting: Vec<usize> = self
                .site
                .machines
                .members()
                .filter(|it| !has_written(it))
                .collect();
            Rule::MistakeCorrected.checked();
            let Some(first) = waiting.first() else {
                return Ok(());
            };
            self.wait(
                since,
                Rule::MistakeCorrected.violated_by(*first, "acknowledges no write"),
            )?;
            for server in waiting {
                if !self.clients.is_calling(server) {
                    let write = create(&format!("final{}-{}", server + 1, self.now() / 1_000));
                    self.clients.submit(server, &write, None, &mut self.site);
                }
            }
            self.run_until(self.next_check())?;
        }
    }

    fn now(&self) -> Micros {
        self.site.machines.now()
    }

    fn is_calm(&self) -> bool {
        self.groups
            .iter()
            .all(|group| group.calm_from <= self.now())
    }

    fn next_check(&self) -> Micros {
        (self.now() + 1)
            .next_multiple_of(self.site.machines.settings.tick.div_ceil(CHECKS_PER_TICK))
    }

    fn run_until(&mut self, time: Micros) -> Result<(), Violation> {
        while self.now() < time {
            self.site.start_due_servers();
            let check = self.next_check();
            let until = self
                .site
                .starts
                .values()
                .copied()
                .fold(check.min(time), Micros::min);
            while let Some((machine, event)) = self.site.machines.env.next(until) {
                self.handle(machine, event)?;
            }
            self.begin_trace_step();
            if self.partitioned_until <= until {
                self.site.machines.env.heal_partitions();
            }
            if until == check {
                self.clients.time_out(&mut self.site);
                self.check()?;
            }
        }
        Ok(())
    }

    fn handle(&mut self, machine: usize, event: Event) -> Result<(), Violation> {
        self.events += 1;
        if self.events > EVENTS_MAX {
            return Err(Rule::Termination.violated(format!(
                "{EVENTS_MAX} events in {} s",
                self.now() / 1_000_000
            )));
        }
        self.begin_trace_step();
        self.site.machines.trace_input(machine, &event);
        let now = self.now();
        let Some(server) = self.site.servers.get_mut(machine) else {
            let mistake = self.mistake.as_ref();
            return self.clients.handle(machine, event, mistake, &mut self.site);
        };
        let (was_serving, was_leading) = (server.is_serving(), server.is_leading());
        if was_serving || event == Event::Start {
            self.stopped_serving[machine] = now;
        }
        panics::catch(|| server.handle(event, &mut self.site.machines)).map_err(|panic| {
            Rule::NoServerPanic.violated_by(machine, &format!("panicked: {panic}"))
        })??;
        let is_serving = server.is_serving();
        self.trace_state(machine);
        if let Some(mistake) = &mut self.mistake {
            mistake.on_step(machine, &mut self.site)?;
        }
        let size = self.site.machines.settings.servers;
        if is_serving && !was_serving {
            if let Some(mistake) = &mut self.mistake {
                mistake.on_serving(machine, &mut self.site, |server| {
                    now < self.hidden_until[server]
                })?;
            }
            self.site
                .check_first_tree(machine, self.stopped_serving[machine])?;
        }
        if was_serving
            && !is_serving
            && self.groups[machine / size].is_steady
            && self
                .mistake
                .as_ref()
                .is_some_and(|it| !it.involved.contains(&machine))
        {
            let what = if was_leading {
                "stops leading a healthy majority"
            } else {
                "loses its healthy leader"
            };
            return Err(Rule::NoForcedElection.violated_by(machine, what));
        }
        Ok(())
    }

    fn check(&mut self) -> Result<(), Violation> {
        for server in self.site.machines.members() {
            if !self
                .mistake
                .as_ref()
                .is_some_and(|it| it.has_wrong_file(server))
            {
                self.site.check_addresses(server)?;
            }
        }
        let (now, is_calm) = (self.now(), self.is_calm());
        if let Some(mistake) = &mut self.mistake {
            mistake.watch(is_calm, &mut self.site)?;
        }
        if let Some(mistake) = self
            .mistake
            .as_ref()
            .filter(|it| it.until.max(self.disturbed_until) <= now)
        {
            if let Some(pending) = mistake.pending(&self.site, &self.clients) {
                self.wait(mistake.until, pending)?;
            } else if let Some(mistake) = self.mistake.take() {
                self.mistake = mistake.advance(&mut self.site)?;
            }
        }
        self.update_groups();
        Ok(())
    }

    /// Fails if the servers have had enough undisturbed time.
    fn wait(&self, since: Micros, pending: Pending) -> Result<(), Violation> {
        let settings = &self.site.machines.settings;
        let limit =
            TIMEOUTS_MAX * u64::from(settings.init_limit + settings.sync_limit) * settings.tick;
        if self.now() > since.max(self.disturbed_until) + limit {
            Err(pending)
        } else {
            Ok(())
        }
    }

    fn update_groups(&mut self) {
        let (site, now) = (&self.site, self.site.machines.now());
        let mistake = self.mistake.as_ref().filter(|it| it.forbids_elections());
        for (number, group) in self.groups.iter_mut().enumerate() {
            group.is_steady = mistake.is_some_and(|mistake| {
                let servers = site
                    .machines
                    .group_of(number * site.machines.settings.servers);
                let roles = servers
                    .filter(|it| !mistake.involved.contains(it))
                    .map(|it| site.servers[it].role());
                share_a_leader(&roles.collect::<Vec<_>>())
            });
            if group.is_steady && now < group.calm_from {
                Rule::NoForcedElection.excused("because a crash or a partition was recent");
                group.is_steady = false;
            } else if group.is_steady {
                Rule::NoForcedElection.checked();
            }
        }
    }

    fn inject(&mut self, injection: &Injection) {
        let fault = &injection.fault;
        self.clients.playback.faults += 1;
        (self.clients.playback).on_turn(&self.site.machines.notes.transcript, &injection.line);
        if let Some(why) = self.refusal_of(fault) {
            self.clients
                .skip(&injection.line, why, &mut self.site.machines);
            *self.counters.entry("skipped with neighbours").or_default() += 1;
            return;
        }
        self.site.machines.note("fault", fault.to_string());
        *self
            .counters
            .entry(counter(fault, &self.site.machines))
            .or_default() += 1;
        self.apply(fault);
        self.update_groups();
    }

    /// Why the fault cannot happen now.
    fn refusal_of(&mut self, fault: &Fault) -> Option<&'static str> {
        if *fault == Fault::RestateMembers && !self.site.machines.settings.reconfigures {
            return Some("it needs `knob reconfigures = true`");
        }
        let (servers, site) = (fault.servers(), &mut self.site);
        if servers.iter().any(|server| *server >= site.servers.len()) {
            return Some("there is no such server");
        }
        if let Fault::Crash { .. } | Fault::Partition { .. } | Fault::RestateMembers = fault {
            if servers.iter().any(|it| site.servers[*it].replica.is_none()) {
                return Some("the server was down");
            }
            let is_tolerated = self
                .mistake
                .as_ref()
                .is_none_or(|it| it.tolerates_faults(site));
            return (!is_tolerated).then_some("the operator's mistake allowed no other fault");
        }
        if self.mistake.as_ref().is_some_and(|it| !it.can_add(fault)) {
            return Some("an earlier mistake had not been corrected");
        }
        if self.disturbed_until > self.now() && !Mistake::is_edit(fault) {
            return Some("a crash or a partition had not ended");
        }
        let is_possible = Mistake::is_possible(fault, self.is_calm(), &mut self.site);
        (!is_possible).then_some("the servers were not in a state in which this mistake is made")
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other faults are mistakes"
    )]
    fn apply(&mut self, fault: &Fault) {
        let now = self.now();
        let site = &mut self.site;
        match *fault {
            Fault::Crash { server, crash } => {
                let is_silent = matches!(crash.kind, CrashKind::Power(_));
                if is_silent {
                    site.machines
                        .env
                        .inflict(sim_environment::Fault::PowerLoss(server));
                }
                let downtime = crash
                    .restart_after
                    .unwrap_or(site.machines.settings.faults_end - now);
                site.restart(server, downtime);
                self.disturb(server, now + downtime, is_silent);
            }
            Fault::Partition {
                partition: Partition::Isolate(server),
                duration,
            } => {
                site.machines
                    .env
                    .inflict(sim_environment::Fault::Isolate(server));
                // Partitions that overlap end together, when the first one does.
                if self.partitioned_until <= now {
                    self.partitioned_until = now + duration;
                }
                self.disturb(server, self.partitioned_until, true);
                // The isolated server cannot reach any of its peers either.
                let until = self.hidden_until[server];
                self.hidden_until[self.site.machines.group_of(server)].fill(until);
            }
            Fault::RestateMembers => {
                for (index, server) in site.servers.iter_mut().enumerate() {
                    let has_typo = self
                        .mistake
                        .as_ref()
                        .is_some_and(|it| it.has_wrong_file(index));
                    if server.is_leading()
                        && !server.is_standalone
                        && server.restate_members(has_typo, &mut site.machines)
                    {
                        *self.counters.entry("members in the log").or_default() += 1;
                    }
                }
            }
            _ => self.mistake = Some(Mistake::make(fault, self.mistake.take(), site)),
        }
    }

    /// Notes a crash or a partition. A silent one closes no connection, so only a timeout reveals
    /// it.
    fn disturb(&mut self, server: usize, until: Micros, is_silent: bool) {
        let settings = &self.site.machines.settings;
        let ticks = 1 + if is_silent { settings.sync_limit } else { 0 };
        let group = &mut self.groups[server / settings.servers];
        group.calm_from = group
            .calm_from
            .max(until + u64::from(ticks) * settings.tick);
        self.hidden_until[server] = group.calm_from;
        self.disturbed_until = self.disturbed_until.max(until);
    }

    fn begin_trace_step(&mut self) {
        let now = self.now();
        self.site
            .machines
            .notes
            .record(|recorder| recorder.step(now));
    }

    fn trace_state(&mut self, machine: usize) {
        let Machines { notes, env, .. } = &mut self.site.machines;
        let server = &self.site.servers[machine];
        notes.record(|recorder| {
            recorder.disk_seen(machine, env.disk(machine));
            let mut state = ServerState {
                starts: server.starts,
                on_disk: recorder.on_disk(machine),
                ..ServerState::default()
            };
            if let Some(replica) = &server.replica {
                state = running_state(replica, Status::Up, &state);
            }
            recorder.state(
                LaneId::try_from(machine).expect("few machines"),
                State::Server(Box::new(state)),
            );
        });
    }

    fn report(&mut self, options: &Options, violation: Option<&Violation>) -> Report {
        let verdict = void::verdict(self.site.void, violation);
        let violation = violation.filter(|_| verdict.is_failure());
        let machines = &mut self.site.machines;
        let drawn = machines.settings.describe();
        let mut report = Report {
            seed: options.seed,
            profile: options.profile,
            variant: options.variant,
            verdict,
            void_reason: self.site.void.map(Void::reason),
            rule: violation.map(|it| it.rule.to_string()),
            signature: violation.map(Violation::signature),
            trace_hash: u128::from(machines.env.trace_hash()) << 64 | u128::from(self.events),
            events: self.events,
            sim_ms: machines.now() / 1_000,
            violated_at: violation.and_then(|it| Some(it.offence?.time)),
            client_ops: self.clients.answered,
            txns: self.clients.answered,
            recovery_ms: None,
            recovery: Recovery::default(),
            faults: std::mem::take(&mut self.counters),
            rules: Tally::take(),
            story: violation.map_or_default(|it| {
                story::lines(options, &drawn, it, &machines.notes, machines.now())
            }),
            drawn,
            trace: None,
        };
        if let Some(mut recorder) = machines.notes.recorder.take() {
            report.attach(
                Box::new(recorder.finish(violation, &Ledger::default())),
                options,
                violation,
            );
        }
        report
    }
}

/// Whether one of the servers leads, and all others follow in its epoch.
fn share_a_leader(roles: &[Option<Role>]) -> bool {
    roles.iter().any(|leader| {
        let Some(Role::Leading { epoch: led }) = leader else {
            return false;
        };
        roles.iter().all(|role| {
            role == leader || matches!(role, Some(Role::Following { epoch, .. }) if epoch == led)
        })
    })
}

/// The name under which reports and `sim/faults.txt` list a fault.
#[expect(clippy::wildcard_enum_match_arm, reason = "no other fault is played")]
fn counter(fault: &Fault, machines: &Machines) -> &'static str {
    match fault {
        Fault::Crash { crash, .. } if crash.kind == CrashKind::Process => "process crash",
        Fault::Crash { .. } => "power loss",
        Fault::Partition { .. } => "partition",
        Fault::SwapDisks { with, .. } if machines.spares().contains(with) => "volume of a fork",
        Fault::SwapDisks { .. } => "foreign volume",
        Fault::VolumeWithoutId { .. } => "volume without an id",
        Fault::Misaddress { .. } => "wrong address",
        Fault::Unreachable { .. } | Fault::UnreachablePort { .. } => "unreachable server",
        Fault::CloneServer { .. } => "cloned server",
        Fault::CloneEnsemble { .. } => "cloned ensemble",
        Fault::Standalone { .. } | Fault::StandaloneEnsemble { .. } => "standalone member",
        Fault::EditList { .. } => "edited member list",
        Fault::Unmount { .. } => "replaced volume",
        Fault::Refound { .. } => "refound with fewer voters",
        Fault::ShrinkTo { .. } | Fault::UpgradeAndShrinkTo { .. } => "shrunk to one server",
        Fault::RestoreVolumes { .. } => "restored volumes",
        Fault::StaleFiles { .. } => "stale dynamic files",
        Fault::Grow { .. } => "growth from standalone",
        _ => "members restated",
    }
}
