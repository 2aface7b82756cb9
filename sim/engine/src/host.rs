//! One server with its process, its disk and its clocks, driven as by a real shell.

mod admin;
mod client_port;
mod config;
mod disk_lanes;
mod faults;
mod files;
mod hooks;
mod inputs;
mod mounts;
mod notices;
mod observation;
mod outputs;
mod peer_proofs;
mod records;
mod security;
mod tuning;
mod words;

use self::config::config;
use self::disk_lanes::LaneState;
pub(crate) use self::disk_lanes::{CUT, LANES};
use self::files::Files;
pub(crate) use self::mounts::Unmounted;
use self::records::Records;
pub(crate) use self::security::{logins, origin};
use self::words::words;
use crate::event::Event;
use crate::event::HostEvent;
use crate::net::AddressChanges;
use crate::net::Net;
use crate::panics;
use replica::io::Input;
use replica::{Config, ConnId, PeerKerberosAnswer, PeerKerberosToken, Replica, StartError};
use sim_core::internal::{
    Clock, ConnNumber, DiskError, Domain, Micros, Noise, Queue, Rng, SECOND, Side, SimDisk,
    SocketEvent,
};
use sim_oracles::checks::Oracles;
use sim_oracles::collections::SortedMap;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use sim_script::fault::{Crash, CrashKind, MemberRole};
use sim_script::members::{members, members_of, with_others};
use sim_script::names::server_name;
use sim_script::settings::Settings;
use sim_trace::hash::TraceHash;
use sim_trace::notes::Notes;
use sim_trace::trace::{Kind, Recorder};
use std::collections::VecDeque;
use std::path::PathBuf;
use wal::{Directory, DiskOp, FreeSpace, RecoveryError, TaskId};
use zab_core::LinkId;
use zk_types::Membership;

/// The parts of a run that a host or a client uses during a step.
pub(crate) struct Context<'w> {
    pub(crate) queue: &'w mut Queue<Event>,
    pub(crate) net: &'w mut Net,
    pub(crate) trace_hash: &'w mut TraceHash,
    pub(crate) notes: &'w mut Notes,
    pub(crate) oracles: &'w mut Oracles,
    pub(crate) settings: &'w Settings,
    pub(crate) noise: &'w Noise,
    pub(crate) deployed: &'w AddressChanges,
}

/// Borrows a [`Context`] field by field, which leaves the hosts and the taps free to be borrowed too.
macro_rules! context {
    ($owner:expr) => {
        $crate::host::context!($owner.env, $owner.ensemble)
    };
    ($env:expr, $ensemble:expr) => {
        &mut $crate::host::Context {
            queue: &mut $env.queue,
            net: &mut $env.net,
            trace_hash: &mut $env.trace_hash,
            notes: &mut $env.notes,
            settings: &$env.settings,
            noise: &$env.noise,
            oracles: &mut $ensemble.oracles,
            deployed: &$ensemble.deployment,
        }
    };
}
pub(crate) use context;

/// Why a server must refuse to start from its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// It is another server's.
    Foreign,
    /// The disk no longer says to which server it belongs.
    Lost,
}

/// The outcome of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Alive,
    /// The server reached the effect before which it was planned to die.
    Dies(Crash),
}

#[derive(Clone)]
enum Waiting {
    Socket(SocketEvent),
    Disk { id: TaskId, bytes: Vec<u8> },
    DiskFull(FreeSpace),
    File(replica::FileTicket, replica::FileUpdate),
    Kerberos(LinkId, PeerKerberosAnswer),
    ClientKerberos(ConnId, replica::KerberosAnswer),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    Client(ConnId),
    Link(LinkId),
}

/// One server.
#[derive(Clone)]
pub(crate) struct Host {
    index: usize,
    config: Config,
    /// The members in its configuration file; none for a server that stands alone.
    members: Membership,
    files: Files,
    /// The members that the server reported last. A read-only config file keeps an older list until the operator replaces
    /// it.
    reported: Membership,
    /// Whether its operator marked its disk as new, and it has not served since.
    pub(crate) is_marked: bool,
    replica: Option<Replica>,
    /// Counts starts.
    pub(crate) process: u64,
    pub(crate) disk: SimDisk,
    pub(crate) unmounted: Option<Unmounted>,
    lanes: [LaneState; LANES],
    inbox: VecDeque<Waiting>,
    /// Tokens that the Kerberos library answers after this batch.
    tokens: Vec<PeerKerberosToken>,
    /// The directory for lack of which the server asked to be stopped.
    out_of_space: Option<Directory>,
    run_due: bool,
    busy_until: Micros,
    timer_due: Option<Micros>,
    clock: Clock,
    paused: bool,
    /// The factor by which the server computes too slowly.
    cpu_slow: u64,
    purposes: SortedMap<ConnNumber, Purpose>,
    conns: SortedMap<ConnId, ConnNumber>,
    /// The network forgets a connection before the server has read its last bytes.
    peer_links: SortedMap<ConnNumber, sim_oracles::observation::PeerLink>,
    links: SortedMap<LinkId, (ConnNumber, Side)>,
    accepted: u64,
    clients: u64,
    dies_after: Option<(u64, Crash)>,
    /// The remaining operations on files with this prefix, before the server dies.
    dies_at_file: Option<(String, u64, Crash)>,
    /// The planned deaths after the next starts.
    dies_again: VecDeque<(u64, Crash)>,
    dies_in_recovery: Option<Crash>,
    /// How the server stops when a disk operation fails.
    disk_fate: Option<Crash>,
    /// The reason why the server refuses its disk, if it does.
    pub(crate) refusal: Option<Refusal>,
    disk_slow: u64,
    /// By lane.
    disk_stalled_until: [Micros; LANES],
    /// The number of runs since the start.
    runs: u64,
    /// The number of effects so far, through all starts.
    pub(crate) effects: u64,
    records: Records,
    restores: admin::Restores,
}

impl Host {
    pub(crate) fn new(noise: &Noise, index: usize, settings: &Settings) -> Self {
        let key = (u64::try_from(index).expect("few servers"), 0);
        let drift = settings.drift_ppm;
        let off = noise.range_or(Domain::Drift, key, 0, drift * 2, drift);
        let rate = SECOND + off - drift;
        let wall = noise.range_or(Domain::Wall, key, 0, 4_000, 2_000);
        let wall_offset_ms = i64::try_from(wall).expect("small") - 2_000;
        let files = Files::new(settings.deployment, settings.servers);
        Host {
            index,
            config: config(index, settings),
            members: files.spelled_for(index, &members(settings)),
            files,
            reported: Membership::default(),
            is_marked: index < settings.marked,
            replica: None,
            process: 0,
            disk: SimDisk::with(settings.disk.volume),
            unmounted: None,
            lanes: Default::default(),
            inbox: VecDeque::new(),
            tokens: Vec::new(),
            out_of_space: None,
            run_due: false,
            busy_until: 0,
            timer_due: None,
            clock: Clock {
                boot: 0,
                rate,
                wall_offset_ms,
                frozen: None,
            },
            paused: false,
            cpu_slow: 1,
            purposes: SortedMap::new(),
            conns: SortedMap::new(),
            peer_links: SortedMap::new(),
            links: SortedMap::new(),
            accepted: 0,
            clients: 0,
            dies_after: None,
            dies_at_file: None,
            dies_again: VecDeque::new(),
            dies_in_recovery: None,
            disk_fate: None,
            refusal: None,
            disk_slow: 1,
            disk_stalled_until: [0; LANES],
            runs: 0,
            effects: 0,
            records: Records::default(),
            restores: admin::Restores::default(),
        }
    }

    /// Records the processes of this host below `directory`.
    pub(crate) fn record(&mut self, directory: PathBuf) {
        self.records = Records::new(directory);
    }

    /// Changes the keys of the server's hash tables from the next start on.
    pub(crate) fn salt_hashes(&mut self, salt: u64) {
        self.config.hash_salt = salt;
    }

    /// The running server.
    pub(crate) fn replica(&self) -> Option<&Replica> {
        self.replica.as_ref()
    }

    /// How many inputs wait, and how many operations its disk has to do.
    pub(crate) fn queues(&self) -> (usize, usize) {
        let operations = self
            .lanes
            .iter()
            .map(|lane| lane.waiting.len() + usize::from(lane.running.is_some()));
        (self.inbox.len(), operations.sum())
    }

    /// Whether a process runs and is not paused.
    pub(crate) fn is_active(&self) -> bool {
        self.replica.is_some() && !self.paused
    }

    /// Recovers from the disk and runs.
    pub(crate) fn start(&mut self, cx: &mut Context<'_>) -> Result<Step, Violation> {
        assert!(self.replica.is_none(), "a host runs one process");
        let now = cx.queue.now();
        self.process += 1;
        self.clock.boot = now;
        self.runs = 0;
        let key = (self.name(), self.process);
        let benign = self.process << 8 | self.name();
        self.config.seed = cx.noise.key(Domain::Server, key, benign);
        let (local, wall) = (self.clock.local(now), self.clock.wall(now));
        let mut server = replica::Settings::from(self.config.clone());
        server.members = self.members.clone();
        server.is_new = self.is_marked;
        config::configure(&mut server, self.index, cx.settings);
        self.read_files(&mut server, cx);
        if let Some(Unmounted::Directory(missing)) = self.unmounted {
            return self.start_without(missing, server, cx);
        }
        cx.oracles
            .on_configured(self.index, observation::limits(&server), self.clock);
        let disk = &mut self.disk;
        self.accepted = 0;
        self.clients = 0;
        let started = panics::catch(|| self.records.start(server, disk, local, wall));
        self.disk.crash_after(None);
        let name = server_name(self.index);
        let started = started.map_err(|panic| {
            let seen = format!("{name} panicked while it recovered: {panic}");
            Rule::NoServerPanic.violated(seen).server(self.index)
        })?;
        Rule::NoServerPanic.checked();
        if self.refusal.is_some() {
            Rule::OwnDisk.checked();
        } else if started.is_ok() {
            Rule::Restart.checked();
        }
        let mut replica = match started {
            Ok(_) if self.refusal.is_some() => {
                let seen = format!("{name} starts from a disk without its identity");
                return Err(Rule::OwnDisk.violated(seen).server(self.index));
            }
            Ok(replica) => replica,
            Err(_) if self.disk.failed() == Some(DiskError::Died) => {
                cx.notes
                    .add(now, name, "dies within its recovery".to_owned());
                let fate = self.dies_in_recovery.take().unwrap_or(Crash::lost());
                return Ok(Step::Dies(fate));
            }
            Err(error)
                if self.disk.failed().is_some()
                    || self.refusal.is_some()
                    || (cx.settings.beyond
                        && (self.disk.external_changes() > 0
                            || cx.oracles.is_corrupt(self.index))) =>
            {
                Rule::Restart
                    .excused("because the disk fails, is foreign, or is damaged beyond the budget");
                let words = format!("refuses to start: {error}");
                cx.notes.add(now, name, words);
                let fate = self.fate_of_disk(CrashKind::Refusal, cx.settings);
                return Ok(Step::Dies(fate));
            }
            Err(StartError::Recovery(error @ RecoveryError::Damaged { .. }))
                if self.is_alone_by_its_file()
                    && !cx.oracles.names_another_voter(self.index, &self.disk)? =>
            {
                Rule::Restart.excused("because the damaged server knows no other voter");
                let words = format!("refuses to start, and is told who votes: {error}");
                cx.notes.add(now, name, words);
                if let Some(members) = cx.oracles.write_file(self.index) {
                    let members = with_others(members, cx.settings.servers);
                    self.members = self.files.spelled_for(self.index, &members);
                }
                let fate = self.fate_of_disk(CrashKind::Refusal, cx.settings);
                return Ok(Step::Dies(fate));
            }
            Err(error) => {
                let seen = format!("{name} cannot start: {error}");
                return Err(Rule::Restart.violated(seen).server(self.index));
            }
        };
        replica.hooks().record_applied();
        self.replica = Some(replica);
        cx.net.up(self.index, self.process);
        cx.trace_hash
            .push(now, 20, self.name(), &self.process.to_be_bytes());
        cx.notes.tell(
            Kind::Start,
            now,
            name,
            format!("starts, number {}", self.process),
        );
        self.busy_until = now;
        self.dies_in_recovery = None;
        if let Some(plan) = self.dies_again.pop_front() {
            self.dies_after = Some(plan);
        }
        cx.notes.record(Recorder::handles_all);
        let mut step = self.effects(cx)?;
        if step == Step::Alive {
            step = self.handle(Input::BatchEnd, cx)?;
        }
        self.finish_step(step, cx)
    }

    pub(crate) fn is_standalone(&self) -> bool {
        self.members.is_empty()
    }

    /// Whether others vote, and the configuration file names none of them. If the disk has lost their names as well, the
    /// server cannot know that others have a copy of its data: a person has to say so.
    fn is_alone_by_its_file(&self) -> bool {
        let me = self.config.me;
        let has_others = |members: &Membership| members.voters().any(|(id, _)| id != me);
        !has_others(&self.members) && has_others(&self.reported)
    }

    /// The server gets an empty disk. If the members ever changed, its configuration file lists the present ones from now
    /// on, as the program writes them: by the first file it might be alone, and found another ensemble.
    pub(crate) fn replace_disk(&mut self, present: Option<&Membership>, servers: usize) {
        self.disk.wipe();
        self.files.wipe();
        if let Some(members) = present {
            self.members = self
                .files
                .spelled_for(self.index, &with_others(members, servers));
        }
    }

    pub(crate) fn edit_members(&mut self, roles: &[MemberRole]) {
        self.members = members_of(roles);
    }

    /// Ends the process, and perhaps the machine.
    pub(crate) fn die(&mut self, fate: Crash, cx: &mut Context<'_>) {
        let now = cx.queue.now();
        self.replica = None;
        cx.oracles.service.reset(self.index, now, self.clock.rate);
        self.records.end();
        self.files.pending.clear();
        self.inbox.clear();
        self.restores = admin::Restores::default();
        self.tokens.clear();
        self.out_of_space = None;
        self.run_due = false;
        self.timer_due = None;
        self.paused = false;
        self.purposes.clear();
        self.conns.clear();
        self.links.clear();
        self.peer_links.clear();
        self.dies_after = None;
        self.dies_at_file = None;
        let running: Vec<DiskOp> = self
            .lanes
            .iter_mut()
            .filter_map(|lane| std::mem::take(lane).running?.partial_op())
            .collect();
        let rng = &mut Rng::new(fate.key, Stream::Crash, 0);
        match fate.kind {
            CrashKind::Process | CrashKind::Disk | CrashKind::Refusal => {
                self.disk.process_died(&running, rng);
                cx.net.process_down(self.index);
            }
            CrashKind::Power(survival) => {
                self.disk.power_lost(&running, survival, rng);
                cx.net.power_off(self.index);
            }
        }
        cx.trace_hash
            .push(now, 21, self.name(), format!("{:?}", fate.kind).as_bytes());
        cx.notes.tell(
            Kind::Crash,
            now,
            server_name(self.index),
            format!("dies: {}", words(fate.kind)),
        );
    }

    /// Moves the wall clock.
    pub(crate) fn jump_wall(&mut self, by_ms: i64) {
        self.clock.wall_offset_ms += by_ms;
    }

    /// Stops the process from running, without ending it.
    pub(crate) fn pause(&mut self) {
        self.paused = self.replica.is_some();
    }

    /// Lets a paused process run. The process sees the inputs of the pause in order within a connection, but not across
    /// connections.
    pub(crate) fn resume(&mut self, cx: &mut Context<'_>) {
        if self.paused {
            self.paused = false;
            let start = self.start_name();
            let place = |waiting: &Waiting| match waiting {
                Waiting::Socket(told) => {
                    let conn = u64::try_from(told.conn).expect("a count fits");
                    let key = (start, conn);
                    cx.noise.range(Domain::Wakeup, key, 0, 1_000)
                }
                Waiting::Disk { .. }
                | Waiting::DiskFull(_)
                | Waiting::File(..)
                | Waiting::Kerberos(..)
                | Waiting::ClientKerberos(..) => 0,
            };
            self.inbox.make_contiguous().sort_by_key(place);
            self.wake(cx);
        }
    }

    // Time.

    fn wake(&mut self, cx: &mut Context<'_>) {
        if !self.run_due && self.is_active() {
            self.run_due = true;
            let due = self.busy_until.max(cx.queue.now());
            cx.queue
                .at(due, Event::Host(self.index, self.process, HostEvent::Run));
        }
    }

    fn set_timer(&mut self, cx: &mut Context<'_>) {
        let Some(deadline) = self.replica.as_ref().and_then(Replica::next_deadline) else {
            return;
        };
        let due = self.clock.when(deadline).max(cx.queue.now() + 1);
        if self.timer_due.is_none_or(|known| due < known) {
            self.timer_due = Some(due);
            cx.queue
                .at(due, Event::Host(self.index, self.process, HostEvent::Timer));
        }
    }

    /// Whether a timer event is the one that was asked for last.
    pub(crate) fn is_timer_current(&self, now: Micros) -> bool {
        self.timer_due == Some(now)
    }

    fn name(&self) -> u64 {
        u64::try_from(self.index).expect("few servers")
    }

    /// This start of this server, where something is left to chance.
    fn start_name(&self) -> u64 {
        self.name() << 32 | self.process
    }
}
