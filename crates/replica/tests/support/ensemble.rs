//! An in-memory ensemble with reliable links and disks. A seed decides the order in which servers
//! run.

mod clients;
mod disks;
mod identities;

use super::{Client, MemoryDisk, Received, config, connect_request, is_routine, wall};
use replica::auth::{AuthRules, PeerAuthRules};
use replica::io::{Input, Output, RestoreError};
use replica::{
    Config, ConnId, Notice, PeerKerberosAnswer, PeerKerberosToken, PeerPort, ReconfigRules,
    Replica, RestoreStep, Settings, accepted_link, is_old_server,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::time::Duration;
use wal::{Disk, DiskTask, Lane};
use zab_core::{LinkId, Role};
use zk_proto::Request;
use zk_types::{Instant, Membership, ServerId, SessionId, Zxid};

pub(crate) const TICK: Duration = Duration::from_millis(500);

/// How servers keep their logs and snapshots.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Storage {
    pub(crate) snapshot_txns: u32,
    pub(crate) window_bytes_max: usize,
}

/// Limits that are too high for an ordinary test to cause a snapshot.
pub(crate) const NO_SNAPSHOTS: Storage = Storage {
    snapshot_txns: 100_000,
    window_bytes_max: 1 << 20,
};

/// The servers, their links, and a shared clock.
#[derive(Clone)]
pub(crate) struct Ensemble {
    servers: Vec<Server>,
    /// Maps each end of a link to the other end.
    links: BTreeMap<(usize, LinkId), (usize, LinkId)>,
    partitioned: Option<usize>,
    slow: Option<usize>,
    /// A server whose disk does nothing.
    hung: Option<usize>,
    old_leader_listens: bool,
    pub(crate) now: Instant,
    next_conn: u64,
    seed: u64,
}

#[derive(Clone)]
struct Server {
    config: Config,
    peer_auth: PeerAuthRules,
    session_secrets: replica::SessionSecrets,
    principal: String,
    trusts_peer_certificates: bool,
    has_certificate: bool,
    has_masters: bool,
    holds_connections: bool,
    applies_ahead: bool,
    memory_limit: Option<u64>,
    migrate_from: Vec<(String, u16)>,
    last_apache_zxid: Option<Zxid>,
    /// The members, with roles if there are observers.
    members: Membership,
    replica: Option<Replica>,
    disk: MemoryDisk,
    tasks: VecDeque<DiskTask>,
    inbox: VecDeque<PeerEvent>,
    accepted: u64,
    link_to_old_leader: Option<LinkId>,
    /// The last link that it dialled to a quorum port, and the first bytes that it sent there.
    to_leader: Option<(LinkId, Vec<u8>)>,
    starts: u8,
    sent: BTreeMap<ConnId, Vec<u8>>,
    open: BTreeSet<ConnId>,
    reset: BTreeSet<ConnId>,
    notices: Vec<Notice>,
    restored: Option<Result<Zxid, RestoreError>>,
}

/// A suspended server, unaware of the lost links.
pub(crate) struct Suspended {
    replica: Replica,
    ends: Vec<LinkId>,
}

#[derive(Clone)]
enum PeerEvent {
    Accepted(LinkId, PeerPort),
    Certificate(LinkId),
    Connected(LinkId),
    Bytes(LinkId, Vec<u8>),
    Closed(LinkId),
    Kerberos(LinkId, PeerKerberosAnswer),
}

impl Ensemble {
    /// Starts `count` servers on empty disks. A single server runs standalone.
    pub(crate) fn start(count: usize, storage: Storage, seed: u64) -> Self {
        Ensemble::start_with(count, storage, seed, |_| ())
    }

    /// As [`Ensemble::start`], with other settings.
    pub(crate) fn start_with(
        count: usize,
        storage: Storage,
        seed: u64,
        configure: impl Fn(&mut Config),
    ) -> Self {
        Ensemble::build(count, 0, storage, seed, configure)
    }

    /// Like [`Ensemble::start`]. The observers have the highest indexes.
    pub(crate) fn start_with_observers(
        voters: usize,
        observers: usize,
        storage: Storage,
        seed: u64,
    ) -> Self {
        Ensemble::build(voters, observers, storage, seed, |_| ())
    }

    pub(crate) fn build(
        voters: usize,
        observers: usize,
        storage: Storage,
        seed: u64,
        configure: impl Fn(&mut Config),
    ) -> Self {
        let servers = Ensemble::new_servers(voters, observers, storage, &configure);
        Ensemble::from_servers(servers, voters + observers, seed)
    }

    fn new_servers(
        voters: usize,
        observers: usize,
        storage: Storage,
        configure: &dyn Fn(&mut Config),
    ) -> Vec<Server> {
        let count = voters + observers;
        let id = |index: usize| ServerId(u64::try_from(index).expect("few servers") + 1);
        let members: Vec<_> = (0..voters)
            .map(|index| (id(index), format!("host{index}:2888:3888:participant")))
            .collect();
        let line = |index: usize| {
            let role = if index < voters {
                "participant"
            } else {
                "observer"
            };
            format!("server.{}=host{index}:2888:3888:{role}\n", id(index))
        };
        let with_observers: String = (0..count).filter(|_| observers > 0).map(line).collect();
        let with_observers = Membership::parse(&with_observers).expect("they are well formed");
        let servers = (0..count).map(|index| Server {
            config: Config {
                me: id(index),
                members: if count == 1 {
                    Vec::new()
                } else {
                    members.clone()
                },
                tick: TICK,
                session_timeout_max: Duration::from_millis(4_000),
                snapshot_txns: storage.snapshot_txns,
                window_bytes_max: storage.window_bytes_max,
                segment_bytes: 8_192,
                chunk_bytes: 512,
                auth: AuthRules {
                    super_digest: Some("super:lK75jTNcA+U9vtVEw5vB51mj/w4=".into()),
                    ..AuthRules::default()
                },
                ..config()
            },
            peer_auth: PeerAuthRules::default(),
            session_secrets: replica::SessionSecrets::apache(),
            principal: format!("zkquorum/host{index}@R"),
            trusts_peer_certificates: false,
            has_certificate: false,
            has_masters: false,
            holds_connections: true,
            applies_ahead: true,
            memory_limit: None,
            migrate_from: Vec::new(),
            last_apache_zxid: None,
            members: with_observers.clone(),
            replica: None,
            disk: MemoryDisk::default(),
            tasks: VecDeque::new(),
            inbox: VecDeque::new(),
            accepted: 0,
            link_to_old_leader: None,
            to_leader: None,
            starts: 0,
            sent: BTreeMap::new(),
            open: BTreeSet::new(),
            reset: BTreeSet::new(),
            notices: Vec::new(),
            restored: None,
        });
        let mut servers: Vec<Server> = servers.collect();
        for server in &mut servers {
            configure(&mut server.config);
        }
        servers
    }

    /// Creates `count` servers, and starts the first `voters`; the rest can join later. Any client
    /// may reconfigure.
    pub(crate) fn start_growing(voters: usize, count: usize, storage: Storage, seed: u64) -> Self {
        Ensemble::start_growing_with(voters, count, storage, seed, &|config| {
            config.reconfig = ReconfigRules::Checked { voters_min: 1 };
            config.skip_acl = true;
        })
    }

    /// As [`Ensemble::start_growing`], with other settings.
    pub(crate) fn start_growing_with(
        voters: usize,
        count: usize,
        storage: Storage,
        seed: u64,
        configure: &dyn Fn(&mut Config),
    ) -> Self {
        let line = |index: usize| format!("server.{}=host{index}:2888:3888;2181\n", index + 1);
        let mut servers = Ensemble::new_servers(count, 0, storage, configure);
        for (index, server) in servers.iter_mut().enumerate() {
            let others = (0..count).filter(|other| *other < voters || *other <= index);
            let text: String = others.map(line).collect();
            server.members = Membership::parse(&text).expect("it is well formed");
        }
        Ensemble::from_servers(servers, voters, seed)
    }

    fn from_servers(servers: Vec<Server>, started: usize, seed: u64) -> Self {
        let mut ensemble = Ensemble {
            servers,
            links: BTreeMap::new(),
            partitioned: None,
            slow: None,
            hung: None,
            old_leader_listens: false,
            now: Instant::from_millis(1_000),
            next_conn: 0,
            seed,
        };
        for index in 0..started {
            ensemble.start_server(index);
        }
        ensemble.wait_until_all_serve();
        ensemble
    }

    /// How many servers there are, running or not.
    pub(crate) fn len(&self) -> usize {
        self.servers.len()
    }

    pub(crate) fn leader(&self) -> usize {
        let leads = |index: &usize| self.servers[*index].replica.as_ref().is_some_and(leads);
        (0..self.len()).find(leads).expect("one of them leads")
    }

    /// The server's new notices to the operator.
    pub(crate) fn notices(&mut self, index: usize) -> Vec<Notice> {
        std::mem::take(&mut self.servers[index].notices)
    }

    /// Proposes a batch of restore operations, and returns its outcome.
    pub(crate) fn restore(
        &mut self,
        index: usize,
        steps: Vec<RestoreStep>,
    ) -> Result<Zxid, RestoreError> {
        self.input(index, Input::Restore(steps));
        self.run();
        self.advance(Duration::from_millis(50));
        self.servers[index]
            .restored
            .take()
            .expect("it has an outcome")
    }

    /// How many links a server has accepted since its start.
    pub(crate) fn accepted_links(&self, index: usize) -> u64 {
        self.servers[index].accepted
    }

    pub(crate) fn was_reset(&self, index: usize, conn: ConnId) -> bool {
        self.servers[index].reset.contains(&conn) && !self.is_open(index, conn)
    }

    pub(crate) fn is_running(&self, index: usize) -> bool {
        self.servers[index].replica.is_some()
    }

    pub(crate) fn replicas(&self) -> impl Iterator<Item = &Replica> {
        self.servers
            .iter()
            .filter_map(|server| server.replica.as_ref())
    }

    pub(crate) fn replica(&mut self, index: usize) -> &mut Replica {
        self.servers[index].replica.as_mut().expect("it runs")
    }

    /// The last applied transaction, which must be the same on all running servers.
    pub(crate) fn applied(&self) -> Zxid {
        let all: BTreeSet<Zxid> = self.replicas().map(Replica::applied).collect();
        assert_eq!(all.len(), 1, "at rest all servers are equal: {all:?}");
        *all.first().expect("one was counted")
    }

    pub(crate) fn start_server(&mut self, index: usize) {
        self.launch_server(index);
        self.run();
    }

    /// Like [`Ensemble::start_server`], but nothing is delivered yet.
    pub(crate) fn launch_server(&mut self, index: usize) {
        let now = self.now;
        let server = &mut self.servers[index];
        assert!(server.replica.is_none(), "a server runs once");
        server.starts += 1;
        server.accepted = 0;
        server.notices.clear();
        let me = u8::try_from(index).expect("few servers");
        server.config.seed = [server.starts * 16 + me; 32];
        let mut settings = Settings::from(server.config.clone());
        settings.peer_auth = server.peer_auth.clone();
        settings.trusts_peer_certificates = server.trusts_peer_certificates;
        settings.session_secrets = server.session_secrets.clone();
        if !server.members.is_empty() {
            settings.config.members.clear();
            settings.members = server.members.clone();
        }
        settings.observer_masters = server.has_masters;
        settings.holds_connections = server.holds_connections;
        settings.applies_ahead_of_disk = server.applies_ahead;
        settings.memory_limit = server.memory_limit;
        settings.migrate_from = server.migrate_from.clone();
        settings.last_apache_zxid = server.last_apache_zxid;
        let started = Replica::start(settings, &mut server.disk, now, wall(now));
        server.replica = Some(started.expect("it starts from what it wrote"));
        self.poll_outputs(index);
    }

    /// The members in a server's config file, from its next start on.
    pub(crate) fn set_members(&mut self, index: usize, members: Membership) {
        self.servers[index].config.members.clear();
        self.servers[index].members = members;
    }

    /// Followers may feed observers, from the next starts on.
    pub(crate) fn use_observer_masters(&mut self) {
        for server in &mut self.servers {
            server.has_masters = true;
        }
    }

    /// A server closes its connections when it loses its leader, from its
    /// next start on.
    pub(crate) fn switch_off_holding(&mut self, index: usize) {
        self.servers[index].holds_connections = false;
    }

    /// Restarts a server, which then applies only what its own disk has.
    pub(crate) fn apply_behind_disk(&mut self, index: usize) {
        self.servers[index].applies_ahead = false;
        self.stop_server(index);
        self.start_server(index);
        self.wait_until_all_serve();
    }

    /// A server's memory limit, from its next start on.
    pub(crate) fn set_memory_limit(&mut self, index: usize, limit: Option<u64>) {
        self.servers[index].memory_limit = limit;
    }

    /// Makes a server migrate from an Apache ensemble, from its next start on.
    pub(crate) fn set_migrate_from(&mut self, index: usize) {
        self.servers[index].migrate_from = vec![("old".to_owned(), 2888)];
    }

    pub(crate) fn set_last_apache_zxid(&mut self, index: usize, zxid: Option<Zxid>) {
        self.servers[index].last_apache_zxid = zxid;
    }

    /// Whether migrating servers can connect to the Apache leader, which the test then plays.
    pub(crate) fn set_old_leader_listens(&mut self, listens: bool) {
        self.old_leader_listens = listens;
    }

    pub(crate) fn send_from_old_leader(&mut self, index: usize, bytes: &[u8]) {
        let link = self.servers[index]
            .link_to_old_leader
            .expect("it has dialled");
        self.input(index, Input::PeerBytes { link, bytes });
        self.run();
    }

    pub(crate) fn close_link_to_old_leader(&mut self, index: usize) {
        if let Some(link) = self.servers[index].link_to_old_leader.take() {
            self.input(index, Input::PeerClosed { link });
            self.run();
        }
    }

    /// The first bytes on the server's latest link to a leader.
    pub(crate) fn sent_to_leader(&self, index: usize) -> &[u8] {
        &self.servers[index]
            .to_leader
            .as_ref()
            .expect("it has dialled")
            .1
    }

    /// A server's peer authentication, from its next start on.
    pub(crate) fn set_peer_auth(&mut self, index: usize, rules: PeerAuthRules) {
        self.servers[index].peer_auth = rules;
    }

    /// Changes a server's Kerberos principal immediately.
    pub(crate) fn set_principal(&mut self, index: usize, principal: &str) {
        principal.clone_into(&mut self.servers[index].principal);
    }

    /// Kills a server. Its links and connections close, and its disk is kept.
    pub(crate) fn stop_server(&mut self, index: usize) {
        let server = &mut self.servers[index];
        server.replica = None;
        server.tasks.clear();
        server.inbox.clear();
        server.sent.clear();
        server.open.clear();
        self.close_links(index);
        self.run();
    }

    /// Cuts a server off from the rest, or reconnects the server that was cut off.
    pub(crate) fn set_partitioned(&mut self, partitioned: Option<usize>) {
        self.partitioned = partitioned;
        if let Some(index) = partitioned {
            let ends = self.close_links(index);
            let inbox = &mut self.servers[index].inbox;
            inbox.extend(ends.into_iter().map(PeerEvent::Closed));
            self.run();
        }
    }

    /// Freezes a server: it receives no inputs or timeouts, and its peers see its links close.
    pub(crate) fn suspend(&mut self, index: usize) -> Suspended {
        let ends = self.close_links(index);
        let replica = self.servers[index].replica.take();
        Suspended {
            replica: replica.expect("it runs"),
            ends,
        }
    }

    /// Resumes a suspended server. It receives client bytes before it notices that its peer links
    /// have closed.
    pub(crate) fn resume(&mut self, index: usize, suspended: Suspended) {
        let server = &mut self.servers[index];
        server.replica = Some(suspended.replica);
        server.inbox = suspended.ends.into_iter().map(PeerEvent::Closed).collect();
    }

    /// Advances time until every running server leads or follows, or knows that it is not a member.
    pub(crate) fn wait_until_all_serve(&mut self) {
        for _ in 0..600 {
            self.run();
            let leaders = self.replicas().filter(|replica| leads(replica)).count();
            let members = self.replicas().find(|it| leads(it)).map(Replica::members);
            let is_left_out = |it: &Replica| {
                it.is_unlisted() && members.is_some_and(|all| all.get(it.config().me).is_none())
            };
            if leaders == 1 && self.replicas().all(|it| serves(it) || is_left_out(it)) {
                return;
            }
            self.advance(Duration::from_millis(50));
        }
        let roles: Vec<Role> = self.replicas().map(Replica::role).collect();
        panic!("no quorum within 30 seconds: {roles:?}");
    }

    /// Advances the clock, and fires every timeout on the way.
    pub(crate) fn advance(&mut self, time: Duration) {
        let until = self.now + time;
        if let Some(slow) = self.slow.take() {
            self.run_disk(slow);
            self.slow = Some(slow);
        }
        let mut rounds = 0..1_000_000;
        loop {
            assert!(rounds.next().is_some(), "the deadlines never move on");
            let due = self.replicas().filter_map(Replica::next_deadline).min();
            let Some(at) = due.filter(|at| *at <= until) else {
                break;
            };
            self.now = self.now.max(at);
            for index in 0..self.len() {
                let deadline = self.servers[index].replica.as_ref();
                let deadline = deadline.and_then(Replica::next_deadline);
                if deadline.is_some_and(|at| at <= self.now) {
                    self.input(index, Input::Timeout);
                }
            }
            self.run();
        }
        self.now = until;
    }

    /// Runs the servers in pseudo-random order until all are idle.
    pub(crate) fn run(&mut self) {
        self.run_until(|_| false);
    }

    /// Lets time pass in which nothing is delivered.
    pub(crate) fn delay_everything(&mut self, time: Duration) {
        self.now += time;
    }

    /// Like [`Ensemble::run`], but may stop earlier.
    pub(crate) fn run_until(&mut self, is_done: impl Fn(&mut Self) -> bool) {
        for index in 0..self.len() {
            self.input(index, Input::BatchEnd);
        }
        for step in 0.. {
            assert!(step < 1_000_000, "the servers never come to rest");
            let busy: Vec<usize> = (0..self.len())
                .filter(|&index| {
                    !self.servers[index].inbox.is_empty() || self.next_task(index).is_some()
                })
                .collect();
            if busy.is_empty() || is_done(self) {
                return;
            }
            let index = busy[self.random_below(busy.len())];
            let (arrivals, tasks) = (self.random_below(4), self.random_below(3) + 1);
            for _ in 0..arrivals {
                self.deliver_peer_event(index);
            }
            self.input(index, Input::BatchEnd);
            for _ in 0..tasks {
                self.run_disk(index);
            }
            self.input(index, Input::BatchEnd);
        }
    }

    fn deliver_peer_event(&mut self, index: usize) {
        let Some(arrival) = self.servers[index].inbox.pop_front() else {
            return;
        };
        match arrival {
            PeerEvent::Accepted(link, port) => self.input(index, peer_accepted(link, port)),
            PeerEvent::Certificate(link) => self.input(index, Input::PeerCertificate { link }),
            PeerEvent::Connected(link) => self.input(index, Input::PeerConnected { link }),
            PeerEvent::Bytes(link, bytes) => {
                let bytes = &bytes;
                self.input(index, Input::PeerBytes { link, bytes });
            }
            PeerEvent::Closed(link) => self.input(index, Input::PeerClosed { link }),
            PeerEvent::Kerberos(link, answer) => {
                self.input(index, Input::PeerKerberos { link, answer });
            }
        }
    }

    pub(crate) fn input(&mut self, index: usize, input: Input<'_>) {
        let now = self.now;
        if let Some(replica) = &mut self.servers[index].replica {
            replica.step(now, wall(now), input);
            self.poll_outputs(index);
        }
    }

    fn poll_outputs(&mut self, index: usize) {
        let mut rounds = 0..1_000_000;
        loop {
            assert!(rounds.next().is_some(), "the outputs never end");
            let server = &mut self.servers[index];
            let replica = server.replica.as_mut().expect("it just ran");
            let Some(output) = replica.poll() else {
                return;
            };
            match output {
                Output::ClientSend { conn, bytes } => {
                    server.sent.entry(conn).or_default().extend(bytes);
                }
                Output::ClientClose { conn } | Output::ClientCut { conn } => {
                    server.open.remove(&conn);
                }
                Output::ClientResetOnClose { conn } => _ = server.reset.insert(conn),
                Output::Disk(task) => server.tasks.push_back(task),
                Output::PeerDial { link, to, port, .. } => self.dial((index, link), to, port),
                Output::PeerSend { link, bytes } => {
                    if let Some((to_leader, sent)) = &mut server.to_leader
                        && *to_leader == link
                        && sent.len() < 4_096
                    {
                        sent.extend(&bytes);
                    }
                    if let Some(&(other, theirs)) = self.links.get(&(index, link)) {
                        let inbox = &mut self.servers[other].inbox;
                        inbox.push_back(PeerEvent::Bytes(theirs, bytes));
                    }
                }
                Output::PeerClose { link } => self.close_link((index, link)),
                Output::PeerKerberos(token) => {
                    let answer = kerberos(&server.principal, &token);
                    server
                        .inbox
                        .push_back(PeerEvent::Kerberos(token.link, answer));
                }
                Output::Restart => {
                    self.stop_server(index);
                    return self.launch_server(index);
                }
                Output::Restored(outcome) => server.restored = Some(outcome),
                Output::Notice(Notice::ShellMistake(mistake)) => panic!("{mistake}"),
                Output::Notice(notice) if !is_routine(&notice) => server.notices.push(notice),
                Output::ClientReading { .. } | Output::Notice(_) | _ => {}
            }
        }
    }

    fn dial(&mut self, from: (usize, LinkId), to: ServerId, port: PeerPort) {
        let (source, source_link) = from;
        let target = usize::try_from(to.0 - 1).expect("few servers");
        let (is_old, server) = (is_old_server(to), &mut self.servers[source]);
        if is_old && self.old_leader_listens {
            server.link_to_old_leader = Some(source_link);
            return server.inbox.push_back(PeerEvent::Connected(source_link));
        }
        if port == PeerPort::Quorum && !is_old {
            server.to_leader = Some((source_link, Vec::new()));
        }
        if is_old
            || !self.is_running(target)
            || [Some(target), Some(source)].contains(&self.partitioned)
        {
            self.servers[source]
                .inbox
                .push_back(PeerEvent::Closed(source_link));
            return;
        }
        let has_certificate = self.servers[source].has_certificate;
        let server = &mut self.servers[target];
        server.accepted += 1;
        let link = accepted_link(server.accepted);
        server.inbox.push_back(PeerEvent::Accepted(link, port));
        server
            .inbox
            .extend(has_certificate.then_some(PeerEvent::Certificate(link)));
        self.servers[source]
            .inbox
            .push_back(PeerEvent::Connected(source_link));
        self.links.insert(from, (target, link));
        self.links.insert((target, link), from);
    }

    /// Breaks all of a server's links, and returns its own ends.
    fn close_links(&mut self, index: usize) -> Vec<LinkId> {
        let ends: Vec<LinkId> = self
            .links
            .range((index, LinkId(0))..=(index, LinkId(u64::MAX)))
            .map(|((_, link), _)| *link)
            .collect();
        for link in &ends {
            self.close_link((index, *link));
        }
        ends
    }

    fn close_link(&mut self, end: (usize, LinkId)) {
        if let Some(other) = self.links.remove(&end) {
            self.links.remove(&other);
            self.servers[other.0]
                .inbox
                .push_back(PeerEvent::Closed(other.1));
        }
    }

    fn random_below(&mut self, bound: usize) -> usize {
        self.seed = self
            .seed
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.seed >> 33).expect("31 bits") % bound
    }
}

/// A mock Kerberos library. A ticket is the GSSAPI tag followed by the service name.
fn kerberos(principal: &str, token: &PeerKerberosToken) -> PeerKerberosAnswer {
    match (&token.service, &token.token[..]) {
        (Some(service), _) => PeerKerberosAnswer::Token([b"\x60", service.as_bytes()].concat()),
        (None, [b'\x60', service @ ..]) if service == principal.as_bytes() => {
            PeerKerberosAnswer::Token(b"layers".to_vec())
        }
        (None, b"layers") => PeerKerberosAnswer::Last(principal.into()),
        (None, [b'\x60', ..]) => PeerKerberosAnswer::Refused("it is for another service".into()),
        (None, name) => PeerKerberosAnswer::Proven(String::from_utf8_lossy(name).into_owned()),
    }
}

/// Opens a new session at a server.
pub(crate) fn connect(ensemble: &mut Ensemble, index: usize) -> Client {
    ensemble
        .connect(index, SessionId::NONE, &[0; 16])
        .expect("a new session is granted")
}

pub(crate) fn peer_accepted(link: LinkId, port: PeerPort) -> Input<'static> {
    let ip = None;
    Input::PeerAccepted { link, port, ip }
}

fn leads(replica: &Replica) -> bool {
    matches!(replica.role(), Role::Leading { .. })
}

fn serves(replica: &Replica) -> bool {
    matches!(
        replica.role(),
        Role::Leading { .. } | Role::Following { .. }
    )
}
