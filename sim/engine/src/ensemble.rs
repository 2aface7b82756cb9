//! Starts, steps and crashes the servers of one ensemble. After each step, the oracles check their
//! invariants.

mod addresses;
mod budget;
pub(crate) mod mistakes;
mod promises;
mod reasons;
pub(crate) mod remedies;

use crate::advice;
use crate::environment::Environment;
use crate::event::{Event, HostEvent};
use crate::host::{Context, Host, Refusal, Step, context};
use crate::net::AddressChanges;
use replica::Replica;
use sim_environment::{Domain, Micros};
use sim_oracles::checks::Oracles;
use sim_oracles::reconfig::ReconfigOracle;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_oracles::void::Void;
use sim_script::fault::{Crash, CrashKind};
use sim_script::names::server_name;
use zab_core::Role;
use zk_types::ErrorCode;
use zk_types::Membership;

#[derive(Clone)]
pub(crate) struct Ensemble {
    pub(crate) hosts: Vec<Host>,
    pub(crate) oracles: Oracles,
    pub(crate) reconfigs: ReconfigOracle,
    pub(crate) deployment: AddressChanges,
    /// Whether a disk has lost data that it had reported as durable.
    has_lying_disk: bool,
    /// Whether disks have lost more data for good than the budget allows.
    is_over_budget: bool,
    mistakes: mistakes::Mistakes,
    /// Why the run has left the fault model, if it has.
    pub(crate) void: Option<Void>,
    reasons: Vec<reasons::ReasonChecks>,
}

impl Ensemble {
    pub(crate) fn new(env: &Environment) -> Self {
        let settings = &env.settings;
        let mut oracles = Oracles::new(settings);
        (0..settings.initialized_servers).for_each(|server| oracles.on_marked_new(server));
        Ensemble {
            hosts: (0..settings.servers)
                .map(|server| Host::new(&env.noise, server, settings))
                .collect(),
            oracles,
            reconfigs: ReconfigOracle::default(),
            deployment: AddressChanges::default(),
            has_lying_disk: false,
            is_over_budget: false,
            mistakes: mistakes::Mistakes::new(settings.servers),
            void: None,
            reasons: vec![reasons::ReasonChecks::default(); settings.servers],
        }
    }

    /// Schedules the first start of every server.
    pub(crate) fn begin(&self, env: &mut Environment) {
        for server in 0..self.hosts.len() {
            let is_late = server + env.settings.late_servers >= self.hosts.len();
            let latest = if is_late {
                env.settings.faults_end / 3
            } else {
                env.settings.tick
            };
            let delay = env
                .noise
                .range(Domain::Start, (server as u64, 0), 0, latest);
            self.start_after(server, delay, env);
        }
    }

    fn leave_fault_model(&mut self, void: Void, env: &mut Environment) {
        if self.void < Some(void) {
            self.void = Some(void);
            env.note("all", format!("the run is void: {}", void.reason()));
        }
    }

    pub(crate) fn is_running(&self, server: usize) -> bool {
        self.hosts[server].replica().is_some()
    }

    pub(crate) fn running(&self) -> Vec<usize> {
        (0..self.hosts.len())
            .filter(|server| self.is_running(*server))
            .collect()
    }

    pub(crate) fn role(&self, server: usize) -> Option<Role> {
        self.hosts.get(server)?.replica().map(Replica::role)
    }

    pub(crate) fn is_looking(&self, server: usize) -> bool {
        self.role(server) == Some(Role::Looking)
    }

    pub(crate) fn leader(&self) -> Option<usize> {
        (0..self.hosts.len())
            .find(|server| matches!(self.role(*server), Some(Role::Leading { .. })))
    }

    /// The newest committed member list that a running server knows.
    pub(crate) fn members(&self) -> Membership {
        // A server without a leader may have its list from an edited file, under the version of the
        // logged one.
        let rank = |replica: &&Replica| {
            let is_synchronised = matches!(
                replica.role(),
                Role::Leading { .. } | Role::Following { .. }
            );
            (replica.known_members().0.version(), is_synchronised)
        };
        let newest = self.hosts.iter().filter_map(Host::replica).max_by_key(rank);
        newest.map_or_default(|replica| replica.known_members().0.clone())
    }

    pub(crate) fn handle_event(
        &mut self,
        server: usize,
        process: u64,
        event: HostEvent,
        env: &mut Environment,
    ) -> Result<(), Violation> {
        if event == HostEvent::Start {
            return self.start(server, env);
        }
        if self.hosts[server].process != process {
            return Ok(());
        }
        if let HostEvent::Disk(_) = event {
            self.end_if_covered(server, env);
        }
        if !self.is_running(server) {
            return Ok(());
        }
        self.step(server, env, |host, cx| match event {
            HostEvent::Run => host.run_batch(cx),
            HostEvent::Timer if host.is_timer_current(cx.queue.now()) => host.on_timer(cx),
            HostEvent::Timer | HostEvent::Start => Ok(Step::Alive),
            HostEvent::Disk(lane) => host.on_disk_done(lane, cx),
            HostEvent::Kerberos => {
                host.wake(cx);
                Ok(Step::Alive)
            }
            HostEvent::Resume => {
                host.resume(cx);
                Ok(Step::Alive)
            }
        })
    }

    /// Lets a server take one step, and checks the result.
    pub(crate) fn step(
        &mut self,
        server: usize,
        env: &mut Environment,
        step: impl FnOnce(&mut Host, &mut Context<'_>) -> Result<Step, Violation>,
    ) -> Result<(), Violation> {
        let step = step(&mut self.hosts[server], context!(env, self))?;
        self.after_step(server, step, env)
    }

    /// Asks a leader for these members, without a client.
    pub(crate) fn reconfigure(
        &mut self,
        leader: usize,
        next: &Membership,
        may_be_invalid: bool,
        env: &mut Environment,
    ) -> Result<(), Violation> {
        if self.hosts[leader].is_paused() {
            env.miss("the leader was paused");
            return Ok(());
        }
        let mut refusal = None;
        self.step(leader, env, |host, cx| {
            host.propose_members(&next.to_string(), |code| refusal = Some(code), cx)
        })?;
        let Some(code) = refusal else {
            return Ok(());
        };
        env.miss(&format!("the leader refused it: {code}"));
        if code == ErrorCode::BadArguments && may_be_invalid {
            return Ok(());
        }
        self.oracles
            .refusal_causes(leader, None, next)
            .check(code, next)
    }

    /// Says where each of two servers that disagree got its state.
    fn with_loaded_files(&self, mut violation: Violation) -> Violation {
        for (server, host) in self.hosts.iter().enumerate() {
            let name = server_name(server);
            if let (Rule::StateDeterminism, Some(files)) = (violation.rule, &host.loaded_from)
                && violation.who.contains(&name)
            {
                violation.seen += &format!("; {name} loaded its state from {files}");
            }
        }
        violation
    }

    fn after_step(
        &mut self,
        server: usize,
        step: Step,
        env: &mut Environment,
    ) -> Result<(), Violation> {
        let host = &self.hosts[server];
        // A server that crashes in the middle of a step had no chance to close anything.
        let is_open = |conn| step == Step::Alive && host.is_reading(conn);
        self.oracles.check_unauthenticated(server, is_open)?;
        if let Some(replica) = host.replica() {
            let (current, pending) = replica.known_members();
            let lists = [current].into_iter().chain(pending);
            self.oracles
                .set_named(server, lists.chain(replica.requested_members()));
        }
        let checked = self.hosts[server].check_step(context!(env, self));
        checked.map_err(|violation| self.with_loaded_files(violation))?;
        self.reconfigs.on_step(server, &self.oracles);
        if step == Step::Alive {
            self.oracles
                .check_client_ports(server, env.queue.now(), &self.hosts)?;
            self.check_promises(server, env)?;
            self.check_reason(server, env)?;
        }
        self.watch_moved_server(server);
        self.check_addresses(server, env)?;
        if let Step::Crashes(crash) = step {
            env.count("deaths at an effect");
            if let Some(playback) = &mut env.playback {
                playback.on_crash(server, crash);
            }
            self.stop(server, crash, env);
        }
        Ok(())
    }

    /// Does nothing to a server that is down.
    pub(crate) fn crash(&mut self, server: usize, crash: Crash, env: &mut Environment) {
        if self.is_running(server) {
            self.stop(server, crash, env);
        }
    }

    fn stop(&mut self, server: usize, crash: Crash, env: &mut Environment) {
        self.hosts[server].crash(crash, context!(env, self));
        if let Some(delay) = crash.restart_after {
            self.start_after(server, delay, env);
        }
    }

    pub(crate) fn start_after(&self, server: usize, delay: Micros, env: &mut Environment) {
        env.queue.after(
            delay,
            Event::Host(server, self.hosts[server].process, HostEvent::Start),
        );
    }

    fn start(&mut self, server: usize, env: &mut Environment) -> Result<(), Violation> {
        if self.is_running(server) {
            return Ok(());
        }
        if let Some(playback) = &mut env.playback {
            playback.on_start(server, env.queue.now());
        }
        env.net.power_on(server);
        self.follow_mistakes(env)?;
        self.recall_mistake(server);
        self.reveal_lost_writes(server, env)?;
        self.reasons[server] = reasons::ReasonChecks::default();
        let may_start = self.may_start_without_directory(server, env)?;
        let host = &mut self.hosts[server];
        self.oracles.before_start(server, env.queue.now(), &*host)?;
        let step = if may_start {
            host.start(context!(env, self))?
        } else {
            let message = "a directory cannot be opened".to_owned();
            host.refuse(message, context!(env, self))
        };
        if let Some(replica) = host.replica() {
            for finding in replica.findings() {
                env.note(&server_name(server), finding.to_string());
            }
            self.oracles
                .check_recovery(server, &*host, replica.findings())?;
        }
        if matches!(step, Step::Crashes(crash) if crash.kind == CrashKind::Refusal) {
            env.count("refused to start");
            self.follow_advice(server, env)?;
        }
        self.after_step(server, step, env)
    }

    /// Cancels planned crashes, and resumes or starts every server.
    pub(crate) fn heal(&mut self, env: &mut Environment) {
        for server in 0..self.hosts.len() {
            self.hosts[server].cancel_faults();
            self.hosts[server].resume(context!(env, self));
            if !self.is_running(server) {
                self.start_after(server, 0, env);
            }
        }
    }

    /// Gives a stopped server an empty disk without an `initialize` file.
    pub(crate) fn wipe(&mut self, server: usize) {
        self.hosts[server].has_initialize_file = false;
        self.replace_disk(server);
    }

    fn replace_disk(&mut self, server: usize) {
        let servers = self.hosts.len();
        self.hosts[server].unmounted = None;
        self.hosts[server].mistake = None;
        self.hosts[server].replace_disk(self.oracles.on_disk_lost(server), servers);
    }

    /// Does what the error message of a refused start says. Besides the message, the operator knows
    /// only the deployment: who votes, and whether the other servers have data. The server is
    /// started again in any case, which is all that a message about a failing disk asks for.
    fn follow_advice(&mut self, server: usize, env: &mut Environment) -> Result<(), Violation> {
        let servers = self.hosts.len();
        let host = &mut self.hosts[server];
        let message = host.complaint.take().unwrap_or_default();
        // The operator undoes a mistake before anything else. The fault's end stands for the time
        // it takes.
        if host.refusal == Some(Refusal::Foreign) || host.mistake.is_some() {
            return Ok(());
        }
        if advice::says_to_list_members(&message) && host.config_omits_other_voters() {
            host.list_members(self.oracles.write_file(server), servers);
            env.note(
                "operator",
                format!("lists the voters for {}", server_name(server)),
            );
        } else if advice::says_to_give_up(&message)
            && self.oracles.is_remembered_without(server, &self.hosts)?
        {
            self.hosts[server].refusal = None;
            self.replace_disk(server);
            env.count("disk replaced");
            env.note(
                "operator",
                format!("moves the files of {} away", server_name(server)),
            );
        }
        Ok(())
    }

    /// Exchanges the disks of two stopped servers.
    pub(crate) fn swap_disks(&mut self, one: usize, other: usize, refusal: Option<Refusal>) {
        self.oracles.on_disks_exchanged(one, other);
        let [one, other] = self
            .hosts
            .get_disjoint_mut([one, other])
            .expect("two different servers");
        one.disk.exchange(&mut other.disk);
        (one.refusal, other.refusal) = (refusal, refusal);
    }
}
