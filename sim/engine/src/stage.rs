//! [`Stage`] lets a test drive a simulated ensemble step by step: send a request, crash a server,
//! wait for a leader. Simulated time passes only inside its methods, while the oracles check their
//! invariants as in any other run.

use crate::ensemble::Ensemble;
use crate::report::Report;
use crate::run;
use crate::workload::client::ClientMode;
use crate::world::World;
use client_core::{ClientError, ClientRequest, Response};
use sim_environment::{Micros, NetKnobs, Volume};
use sim_oracles::violation::Violation;
use sim_script::fault::FaultKind;
use sim_script::fault::{Crash, CrashKind, Fault, MemberRole, Partition};
use sim_script::options::{Options, Profile, Tracing};
use sim_script::script::Ask;
use sim_script::settings::{Locality, ReadOnly, Rollout, Settings};
use sim_trace::story;

/// The timeout of every wait, in simulated milliseconds.
const TIMEOUT_MS: u64 = 120_000;

/// A run that a test drives, with all oracles enabled.
///
/// Servers and clients count from 0. Every method panics if a rule is violated or a wait times out.
pub struct Stage {
    world: World,
    options: Options,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StageOptions {
    /// Servers, 1 to 5.
    pub servers: usize,
    /// The number of observers; the last servers are the observers.
    pub observers: usize,
    pub observer_masters: bool,
    pub reconfigures: bool,
    /// The first N servers have an `initialize` file.
    pub initialized_servers: usize,
    pub clients: usize,
    /// Transactions between snapshots.
    pub snapshot_txns: u32,
    /// Bytes of a segment of the log; chosen by the seed if `None`.
    pub segment_bytes: Option<u64>,
    pub volume: Volume,
    /// Bytes of log that a leader keeps in memory for learners.
    pub window_bytes_max: usize,
    pub locality: Locality,
    pub read_only: ReadOnly,
    /// Whether faults may exceed the fault budget, which is the data loss that an ensemble must
    /// survive.
    pub beyond: bool,
    /// `syncLimit`, in ticks of 200 ms; chosen by the seed if `None`.
    pub sync_limit: Option<u32>,
    /// The failover timeout; `None` without heartbeats.
    pub failover_ms: Option<u64>,
    /// The scrub interval; `None` without scrubbing.
    pub scrub_ms: Option<u64>,
}

impl Default for StageOptions {
    fn default() -> Self {
        StageOptions {
            servers: 3,
            observers: 0,
            observer_masters: false,
            reconfigures: false,
            initialized_servers: 0,
            clients: 2,
            snapshot_txns: 10_000,
            segment_bytes: None,
            volume: Volume::default(),
            window_bytes_max: 1 << 20,
            locality: Locality::Global,
            read_only: ReadOnly::Off,
            beyond: false,
            sync_limit: None,
            failover_ms: None,
            scrub_ms: None,
        }
    }
}

impl Stage {
    /// Starts an ensemble, and waits until it has a leader and its idle clients are connected.
    pub fn new(seed: u64, setup: StageOptions) -> Self {
        // The seed varies the timing of networks and disks, and how work is batched. The test
        // chooses everything else.
        let drawn = Settings::draw(seed, Profile::Quiet);
        let mut settings = Settings {
            net: NetKnobs {
                backs_off: false,
                ..drawn.net
            },
            disk: drawn.disk,
            drift_ppm: drawn.drift_ppm,
            batch_max: drawn.batch_max,
            input_cost: drawn.input_cost,
            chunk_bytes: drawn.chunk_bytes,
            work: drawn.work,
            servers: setup.servers,
            observers: setup.observers,
            observer_masters: setup.observer_masters,
            reconfigures: setup.reconfigures,
            initialized_servers: setup.initialized_servers,
            clients: setup.clients,
            snapshot_txns: setup.snapshot_txns,
            window_bytes_max: setup.window_bytes_max,
            locality: setup.locality,
            read_only: setup.read_only,
            beyond: setup.beyond,
            segment_bytes: setup.segment_bytes.unwrap_or(drawn.segment_bytes),
            sync_limit: setup.sync_limit.unwrap_or(drawn.sync_limit),
            failover_timeout: setup.failover_ms.map(|ms| ms * 1_000),
            scrub_interval: setup.scrub_ms.map(|ms| ms * 1_000),
            holding: Rollout::Everywhere,
            digests: Rollout::Everywhere,
            think_time: 10_000,
            faults_end: Micros::MAX / 4,
            has_scripted_faults: true,
            ..Settings::default()
        };
        settings.disk.volume = setup.volume;
        // The random latency may be too high for the default tick, which is used here.
        settings.net.latency_max = settings.net.latency_max.min(4_000);
        // Tests count sessions and compare versions, so disable the random operations that would
        // disturb them.
        (settings.work.close, settings.work.root_age) = (0, 0);
        let mut world = World::with(seed, settings, Tracing::Off);
        for client in &mut world.workload.clients {
            client.mode = ClientMode::Rest;
            client.keep_answers();
        }
        let options = Options::seed(seed);
        let mut stage = Stage { world, options };
        let begun = stage.world.begin();
        stage.or_panic(begun);
        stage.run_until("all clients are connected", |world| {
            let mut clients = world.workload.clients.iter();
            world.ensemble.leader().is_some() && clients.all(|client| client.open_tap().is_some())
        });
        stage
    }

    /// Advances the simulation by `ms` milliseconds.
    pub fn pass_ms(&mut self, ms: u64) {
        let end = self.world.env.queue.now() + ms * 1_000;
        while self.world.env.queue.now() < end {
            let step = self.world.step();
            self.or_panic(step);
        }
    }

    /// The simulated time since the run began, in microseconds.
    pub fn now(&self) -> u64 {
        self.world.env.queue.now()
    }

    /// Runs the random workload for this long.
    pub fn work_ms(&mut self, ms: u64) {
        self.set_client_mode(ClientMode::Work);
        self.pass_ms(ms);
        self.set_client_mode(ClientMode::Rest);
    }

    /// Waits for a leader, and returns its index.
    ///
    /// # Panics
    /// If no leader is elected in time.
    pub fn leader(&mut self) -> usize {
        self.run_until("a leader is elected", |world| {
            world.ensemble.leader().is_some()
        });
        self.world.ensemble.leader().expect("the wait succeeded")
    }

    /// Waits until a server other than `old` leads.
    pub fn until_led_by_another(&mut self, old: usize) {
        self.run_until("the leader changes", |world| {
            world.ensemble.leader().is_some_and(|leader| leader != old)
        });
    }

    pub fn follower(&mut self) -> usize {
        (self.leader() + 1) % self.world.env.settings.servers
    }

    /// Sends a request, and waits for its reply.
    ///
    /// # Errors
    /// The error that the client received.
    pub fn ask(&mut self, client: usize, request: ClientRequest) -> Result<Response, ClientError> {
        self.run_until("the client is ready", |world| {
            world.workload.clients[client].can_submit()
        });
        let ticket = self.world.workload.clients[client].next_ticket();
        let asked = self.world.submit(client, Ask::Request(request));
        self.or_panic(asked);
        self.run_until("an answer comes", |world| {
            world.workload.clients[client].has_answer(ticket)
        });
        self.world.workload.clients[client]
            .take_answer(ticket)
            .expect("the wait succeeded")
    }

    /// Which server a client is connected to.
    pub fn server_of(&self, client: usize) -> Option<usize> {
        let tap = self.world.workload.clients[client].open_tap()?;
        Some(self.world.env.taps[tap].server)
    }

    /// The numbers of global and local sessions.
    ///
    /// # Panics
    /// When a server is down.
    pub fn sessions(&self) -> (usize, usize) {
        let hosts = &self.world.ensemble.hosts;
        let replicas = || hosts.iter().map(|host| host.replica().expect("it is up"));
        let global = replicas().map(|replica| replica.sessions().len()).max();
        let local = replicas().map(replica::Replica::local_sessions_open).sum();
        (global.unwrap_or(0), local)
    }

    /// Breaks a client's connection.
    pub fn disconnect(&mut self, client: usize) {
        self.world.disconnect(client);
    }

    /// Pauses a client, and leaves its connection open.
    pub fn freeze(&mut self, client: usize) {
        self.world.workload.clients[client].pause();
    }

    /// Cuts a server off from all others, but not from clients, for two seconds.
    pub fn isolate(&mut self, server: usize) {
        self.inject(Fault::Partition {
            partition: Partition::Isolate(server),
            duration: 2_000_000,
        });
    }

    /// Ends a process; the page cache stays.
    pub fn kill(&mut self, server: usize) {
        let crash = Crash {
            kind: CrashKind::Process,
            ..Crash::lost()
        };
        self.inject(Fault::Crash { server, crash });
    }

    /// Cuts the power, which drops all unsynced writes.
    pub fn cut_power(&mut self, server: usize) {
        let crash = Crash::lost();
        self.inject(Fault::Crash { server, crash });
    }

    /// Cuts the power once the server has produced this many more outputs, such as messages and
    /// disk operations.
    pub fn cut_power_after(&mut self, server: usize, outputs: u64) {
        let crash = Crash::lost();
        self.inject(Fault::CrashAtOutput {
            server,
            outputs,
            crash,
        });
    }

    /// Returns false if the fault has no target now, or exceeds the fault budget.
    #[expect(
        clippy::needless_pass_by_value,
        reason = "tests build the fault in the call"
    )]
    pub fn inject(&mut self, fault: Fault) -> bool {
        let injected = self.world.inject(&fault, None);
        self.or_panic(injected)
    }

    /// Injects faults of this kind with random targets. Returns whether any was injected.
    pub fn inject_kind(&mut self, kind: FaultKind) -> bool {
        let injected = self.world.inject_kind(kind);
        self.or_panic(injected)
    }

    /// File and offset of an old record in a server's log, in a sector whose loss recovery must
    /// detect.
    ///
    /// # Panics
    /// If the log is too short to have such a record.
    pub fn old_sector(&mut self, server: usize) -> (String, usize) {
        let Ensemble { oracles, hosts, .. } = &mut self.world.ensemble;
        let sectors = oracles.proven_sectors(server, &hosts[server]);
        let sector = self.or_panic(sectors).into_iter().next_back();
        let (file, offset) = sector.expect("the log is long enough");
        (file.name, offset)
    }

    /// Name of the newest snapshot on a server's disk.
    pub fn snapshot_of(&self, server: usize) -> Option<String> {
        let newest = self.world.ensemble.hosts[server].disk.newest_snapshot();
        newest.map(|file| file.name)
    }

    /// Replaces the disk of a server that is down by an empty one.
    ///
    /// # Panics
    /// When the server runs.
    pub fn wipe(&mut self, server: usize) {
        let host = &mut self.world.ensemble.hosts[server];
        assert!(host.replica().is_none(), "a running server keeps its disk");
        self.world.ensemble.wipe(server);
    }

    /// Replaces the members in a server's config file, from its next start on.
    pub fn edit_members(&mut self, server: usize, roles: &[MemberRole]) {
        self.world.ensemble.hosts[server].edit_members(roles);
    }

    pub fn start(&mut self, server: usize) {
        self.world
            .ensemble
            .start_after(server, 0, &mut self.world.env);
    }

    /// Waits until every member serves, and every server has applied everything that was committed.
    pub fn settle(&mut self) {
        self.run_until("members agree", |world| {
            let Ensemble { oracles, hosts, .. } = &world.ensemble;
            let Some(leader) = world.ensemble.leader().and_then(|it| hosts[it].replica()) else {
                return false;
            };
            // A server that is no member gets no data.
            let is_ready = |replica: &replica::Replica| {
                let members = leader.members();
                !members.is_empty() && members.get(replica.config().me).is_none()
                    || replica.is_serving() && replica.applied() == oracles.ledger.last()
            };
            hosts
                .iter()
                .all(|host| host.replica().is_some_and(is_ready))
        });
    }

    /// Counts the lines of the run's event log that contain `word`.
    pub fn noted(&self, word: &str) -> usize {
        let notes = self.world.env.notes.kept();
        notes.iter().filter(|note| note.what.contains(word)).count()
    }

    /// Heals all faults, waits until every client is served, and runs the final checks.
    pub fn finish(mut self) -> Report {
        let ended = self.world.end();
        self.or_panic(ended);
        run::report(&self.options, &mut self.world, &Ok(()))
    }

    fn set_client_mode(&mut self, mode: ClientMode) {
        for client in &mut self.world.workload.clients {
            client.mode = mode;
        }
    }

    fn run_until(&mut self, condition: &str, done: impl Fn(&World) -> bool) {
        let end = self.world.env.queue.now() + TIMEOUT_MS * 1_000;
        while !done(&self.world) {
            let step = self.world.step();
            self.or_panic(step);
            assert!(
                self.world.env.queue.now() < end,
                "timed out waiting until {condition}"
            );
        }
    }

    /// Panics on a violation, and prints the events that led to it.
    fn or_panic<T>(&self, outcome: Result<T, Violation>) -> T {
        match outcome {
            Ok(value) => value,
            Err(violation) => {
                let drawn = self.world.env.settings.describe();
                let story = story::lines(
                    &self.options,
                    &drawn,
                    &violation,
                    &self.world.env.notes,
                    self.world.env.queue.now(),
                );
                panic!("\n{}", story.join("\n"))
            }
        }
    }
}
