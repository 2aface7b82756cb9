//! Three servers and one client each, in steps of 50 ms. Every server answers whenever its lease
//! allows, and no session may expire while its client has not timed out.

use proptest::prelude::*;
use session::lease::{ActivityTable, Lease, Lessor, Terms};
use session::{Instant, ServerId, SessionId, Sessions};
use std::collections::VecDeque;
use std::time::Duration;
use zk_types::Epoch;

const STEP_MS: u64 = 50;
const SERVERS: usize = 3;

#[derive(Clone, Debug)]
struct Setup {
    tick_ms: [u64; SERVERS],
    timeout_ms: [u64; SERVERS],
    /// In parts per million.
    drift: [u64; SERVERS],
    /// Each after so many steps.
    events: Vec<(u64, Event, usize)>,
}

#[derive(Clone, Copy, Debug)]
enum Event {
    /// Messages to and from the server wait.
    Cut,
    /// The server does nothing.
    Pause,
    Heal,
    /// It leads a new epoch with the next server. The third does not notice.
    Elect,
    /// It joins the newest leader.
    Rejoin,
}

#[derive(Clone)]
enum Message {
    Report(u64, bool, Option<ActivityTable>),
    Table(u64, ActivityTable),
    Changes(u64, ActivityTable),
    Received(u64),
    Confirmed(u64, Terms),
}

struct Server {
    epoch: u32,
    leader: usize,
    lease: Lease,
    table: ActivityTable,
    lessor: Option<Lessor<(usize, u64)>>,
    round: u64,
    /// The rounds in flight.
    rounds: Vec<u64>,
    /// The voters that have this leader's whole table.
    has_table: [bool; SERVERS],
    is_first_report: bool,
    /// The last epoch in which another server reported to this one.
    heard_in: u32,
    next_report_ms: u64,
    is_cut: bool,
    is_paused: bool,
    send_until: Instant,
    /// In true time.
    client_gives_up_ms: u64,
    next_ping_ms: u64,
}

struct Model {
    setup: Setup,
    now_ms: u64,
    servers: Vec<Server>,
    sessions: Sessions,
    /// With their sender, receiver and epoch.
    in_flight: VecDeque<(usize, usize, u32, Message)>,
    newest: (u32, usize),
    expiries: usize,
}

fn session(server: usize) -> SessionId {
    SessionId(i64::try_from(server + 1).expect("a small number"))
}

fn id(server: usize) -> ServerId {
    ServerId(server as u64 + 1)
}

impl Model {
    fn new(setup: Setup) -> Model {
        let mut sessions = Sessions::new();
        let server = |index: usize| {
            sessions.open(
                session(index),
                setup.timeout_ms[index].try_into().expect("a short timeout"),
            );
            let tick = Duration::from_millis(setup.tick_ms[index]);
            Server {
                epoch: 0,
                leader: 0,
                lease: Lease::new(tick, 5 * tick),
                table: ActivityTable::default(),
                lessor: None,
                round: 0,
                rounds: Vec::new(),
                has_table: [false; SERVERS],
                is_first_report: true,
                heard_in: 0,
                next_report_ms: 0,
                is_cut: false,
                is_paused: false,
                send_until: Instant::ZERO,
                // It waits for the reply to its handshake.
                client_gives_up_ms: setup.timeout_ms[index] / 3,
                next_ping_ms: 0,
            }
        };
        let servers = (0..SERVERS).map(server).collect();
        let mut model = Model {
            setup,
            now_ms: 0,
            servers,
            sessions,
            in_flight: VecDeque::new(),
            newest: (0, 0),
            expiries: 0,
        };
        model.apply(Event::Elect, 0);
        model.apply(Event::Rejoin, 2);
        model
    }

    fn clock(&self, server: usize) -> Instant {
        let rate = 1_000_000 + self.setup.drift[server];
        Instant::from_micros(self.now_ms * rate / 1_000 + 7_000_000 * server as u64)
    }

    fn apply(&mut self, event: Event, server: usize) {
        match event {
            Event::Cut => self.servers[server].is_cut = true,
            Event::Pause => self.servers[server].is_paused = true,
            Event::Heal => {
                (self.servers[server].is_cut, self.servers[server].is_paused) = (false, false);
            }
            Event::Elect => {
                self.newest = (self.newest.0 + 1, server);
                self.apply(Event::Rejoin, server);
                self.apply(Event::Rejoin, (server + 1) % SERVERS);
                let tick = Duration::from_millis(self.setup.tick_ms[server]);
                let (epoch, now) = (Epoch(self.newest.0), self.clock(server));
                self.servers[server].lessor = Some(Lessor::new(epoch, tick, &self.sessions, now));
                self.servers[server].rounds.clear();
            }
            Event::Rejoin if self.servers[server].epoch < self.newest.0 => {
                self.apply(Event::Heal, server);
                let it = &mut self.servers[server];
                if let Some(table) = it.lessor.take().and_then(Lessor::into_table) {
                    it.table.replace(table);
                }
                it.lease.abandon();
                (it.epoch, it.leader) = self.newest;
                (it.is_first_report, it.next_report_ms, it.next_ping_ms) = (true, 0, 0);
                it.has_table = [false; SERVERS];
            }
            Event::Rejoin => {}
        }
    }

    fn send(&mut self, from: usize, to: usize, message: Message) {
        let epoch = self.servers[from].epoch;
        self.in_flight.push_back((from, to, epoch, message));
    }

    fn step(&mut self) {
        self.now_ms += STEP_MS;
        for (from, to, epoch, message) in std::mem::take(&mut self.in_flight) {
            let is_cut = from != to && (self.servers[from].is_cut || self.servers[to].is_cut);
            if is_cut || self.servers[to].is_paused {
                self.in_flight.push_back((from, to, epoch, message));
            } else if epoch == self.servers[to].epoch {
                self.receive(from, to, message);
            }
        }
        for server in 0..SERVERS {
            if !self.servers[server].is_paused {
                self.lead(server);
                self.serve(server);
            }
        }
    }

    fn receive(&mut self, from: usize, to: usize, message: Message) {
        let (now, timeout) = (self.clock(to), self.setup.timeout_ms[to]);
        let it = &mut self.servers[to];
        match message {
            Message::Report(tag, is_active, table) => {
                if from != to {
                    it.heard_in = it.epoch;
                }
                let lessor = it.lessor.as_mut().expect("it leads");
                if is_active {
                    lessor.renew(session(from), id(from), now);
                }
                if let Some(table) = table {
                    lessor.on_table(id(from), table, |senders| senders.len() >= 2);
                }
                lessor.on_report(id(from), (from, tag), true, now);
            }
            Message::Table(round, table) => {
                it.table.replace(table);
                self.send(to, from, Message::Received(round));
            }
            Message::Changes(round, changes) => {
                it.table.update(changes);
                self.send(to, from, Message::Received(round));
            }
            Message::Received(round) if it.rounds.contains(&round) => {
                let lessor = it.lessor.as_mut().expect("it leads");
                let terms = lessor.terms();
                let ended = it.rounds.extract_if(.., |it| *it <= round);
                let reports: Vec<_> = ended.flat_map(|_| lessor.end_round(now)).collect();
                for (server, tag) in reports {
                    self.send(to, server, Message::Confirmed(tag, terms));
                }
            }
            Message::Received(_) => {}
            Message::Confirmed(tag, terms) => {
                let (report, _) = it.lease.confirm(tag, terms, now).expect("it leads");
                if !report.sessions.is_empty() {
                    let timeout = Duration::from_millis(timeout);
                    let until = it.lease.send_until(report.sent_at, timeout);
                    it.send_until = it.send_until.max(until);
                }
            }
        }
    }

    fn lead(&mut self, leader: usize) {
        let now = self.clock(leader);
        let has_joined =
            |it: &Server| it.epoch == self.servers[leader].epoch && !it.is_first_report;
        let joined: Vec<bool> = self.servers.iter().map(has_joined).collect();
        let it = &mut self.servers[leader];
        let Some(lessor) = &mut it.lessor else { return };
        // A deposed leader cannot commit an expiry, and a new one must have heard from a quorum.
        let expired = match it.epoch == self.newest.0 && it.heard_in == it.epoch {
            true => lessor.expire(now),
            false => Vec::new(),
        };
        let voters = (0..SERVERS).filter(|voter| *voter != leader && joined[*voter]);
        let mut messages = Vec::new();
        if lessor.needs_round(now) || voters.clone().any(|voter| !it.has_table[voter]) {
            it.round += 1;
            it.rounds.push(it.round);
            let changes = lessor.begin_round(now);
            for voter in voters {
                messages.push(match std::mem::replace(&mut it.has_table[voter], true) {
                    true => (voter, Message::Changes(it.round, changes.clone())),
                    false => (voter, Message::Table(it.round, lessor.table().clone())),
                });
            }
        }
        for (voter, message) in messages {
            self.send(leader, voter, message);
        }
        for client in (0..SERVERS).filter(|client| expired.contains(&session(*client))) {
            let gives_up_ms = self.servers[client].client_gives_up_ms;
            assert!(
                gives_up_ms <= self.now_ms,
                "client {client} still holds its lock"
            );
            self.expiries += 1;
        }
    }

    fn serve(&mut self, server: usize) {
        let (now, now_ms) = (self.clock(server), self.now_ms);
        let timeout_ms = self.setup.timeout_ms[server];
        let it = &mut self.servers[server];
        let is_connected = now_ms < it.client_gives_up_ms;
        if is_connected && now < it.send_until {
            it.client_gives_up_ms = now_ms + timeout_ms * 2 / 3;
        }
        if now_ms >= it.next_report_ms {
            it.next_report_ms = now_ms + self.setup.tick_ms[server] / 2;
            let is_active = is_connected && now_ms >= it.next_ping_ms;
            if is_active {
                it.next_ping_ms = now_ms + timeout_ms / 3;
            }
            let sessions = Vec::from_iter(is_active.then(|| session(server)));
            it.lease.report(now_ms, now, sessions);
            let table = std::mem::take(&mut it.is_first_report).then(|| it.table.clone());
            let leader = it.leader;
            self.send(server, leader, Message::Report(now_ms, is_active, table));
        }
    }
}

/// Returns the number of expiries.
fn run(setup: Setup) -> usize {
    let mut model = Model::new(setup.clone());
    for (steps, event, server) in setup.events {
        (0..steps).for_each(|_| model.step());
        model.apply(event, server);
    }
    (0..400).for_each(|_| model.step());
    model.expiries
}

fn setups() -> impl Strategy<Value = Setup> {
    use Event::{Cut, Elect, Heal, Pause, Rejoin};
    use proptest::sample::select;
    let event = select(&[Cut, Cut, Pause, Heal, Elect, Elect, Rejoin][..]);
    let steps = prop_oneof![0..4_u64, 0..10_u64, 0..100_u64];
    (
        prop::array::uniform3(select(&[500_u64, 2_000, 6_000][..])),
        prop::array::uniform3(2_000..12_000_u64),
        prop::array::uniform3(0..5_000_u64),
        prop::collection::vec((steps, event, 0..SERVERS), 0..12),
    )
        .prop_map(|(tick_ms, timeout_ms, drift, events)| Setup {
            tick_ms,
            timeout_ms,
            drift,
            events,
        })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn no_session_expires_before_its_client_has_timed_out(setup in setups()) {
        run(setup);
    }
}

/// Server 2 is cut off under a leader with a long tick, whose successor has a short one.
#[test]
fn a_successor_keeps_the_longer_grace_that_was_promised() {
    for steps in 40..120 {
        let expiries = run(Setup {
            tick_ms: [6_000, 6_000, 500],
            timeout_ms: [6_000; SERVERS],
            drift: [0; SERVERS],
            events: vec![(steps, Event::Cut, 1), (1, Event::Elect, 2)],
        });
        assert_eq!(expiries, 1);
    }
}

#[test]
fn a_longer_grace_is_remembered_through_short_terms() {
    use Event::{Cut, Elect};
    for events in [
        vec![(5, Elect, 2), (1, Elect, 1), (1, Elect, 2)],
        vec![
            (2, Cut, 1),
            (1, Elect, 1),
            (8, Cut, 0),
            (0, Elect, 2),
            (1, Elect, 1),
        ],
    ] {
        let expiries = run(Setup {
            tick_ms: [6_000, 500, 500],
            timeout_ms: [2_000; SERVERS],
            drift: [0; SERVERS],
            events,
        });
        assert!(expiries > 0);
    }
}

#[test]
fn sessions_last_while_nothing_fails() {
    let setup = Setup {
        tick_ms: [500, 2_000, 2_000],
        timeout_ms: [4_000; SERVERS],
        drift: [0, 5_000, 100],
        events: Vec::new(),
    };
    assert_eq!(run(setup), 0);
}

#[cfg(mutants)]
#[test]
fn the_mutant_of_the_successor_is_killed() {
    let name = "successor-shortens-the-grace";
    zk_types::activate_mutant(name);
    let outcome = std::panic::catch_unwind(a_longer_grace_is_remembered_through_short_terms);
    zk_types::activate_mutant("");
    assert!(outcome.is_err(), "{name} survives");
    println!("{name}: killed");
}
