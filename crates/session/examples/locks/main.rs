//! Runs the lock service of `service.rs` on three servers with a client each, under pauses,
//! partitions and changes of leader. A list stands in for the consensus protocol.
#![expect(clippy::print_stdout, reason = "the output of an example")]

mod service;

use self::service::{Client, Command, Server};
use session::lease::Message;
use session::{Epoch, Instant, ServerId, SessionId};
use std::collections::VecDeque;

const VOTERS: [ServerId; 3] = [ServerId(0), ServerId(1), ServerId(2)];
const STEP_MS: u64 = 50;

#[derive(Clone, Copy, PartialEq)]
enum Health {
    Up,
    /// It runs and serves its client, but reaches no other server.
    Partitioned,
    Paused,
}

struct Host {
    server: Server,
    client: Client,
    health: Health,
    epoch: u32,
    applied: usize,
    inbox: VecDeque<(usize, Message)>,
}

struct World {
    now: Instant,
    hosts: [Host; 3],
    /// The committed commands.
    log: Vec<Command>,
    epoch: u32,
    leader: usize,
    sessions: i64,
}

impl World {
    fn new() -> World {
        let host = |me| Host {
            server: Server::new(me, VOTERS),
            client: Client::new(SessionId::NONE, Instant::ZERO),
            health: Health::Up,
            epoch: 0,
            applied: 0,
            inbox: VecDeque::new(),
        };
        World {
            now: Instant::ZERO,
            hosts: VOTERS.map(host),
            log: Vec::new(),
            epoch: 1,
            leader: 0,
            sessions: 0,
        }
    }

    /// Changes one server's health. The others are up, and elect a leader if they need one.
    fn strike(&mut self, victim: usize, health: Health) {
        for (index, host) in self.hosts.iter_mut().enumerate() {
            host.health = if index == victim { health } else { Health::Up };
        }
        if self.hosts[self.leader].health != Health::Up {
            (self.epoch, self.leader) = (self.epoch + 1, (victim + 1) % 3);
        }
    }

    fn step(&mut self) {
        self.now += std::time::Duration::from_millis(STEP_MS);
        for index in 0..3 {
            if self.hosts[index].health == Health::Up {
                self.catch_up(index);
            }
            if self.hosts[index].health != Health::Paused {
                self.serve(index);
            }
        }
    }

    fn catch_up(&mut self, index: usize) {
        let now = self.now;
        let health = self.hosts.each_ref().map(|host| host.health);
        let host = &mut self.hosts[index];
        if host.client.has_timed_out(now) {
            self.sessions += 1;
            host.client = Client::new(SessionId(self.sessions), now);
            self.log.push(Command::Open(host.client.session));
        }
        for command in &self.log[host.applied..] {
            host.server.apply(*command, now);
        }
        host.applied = self.log.len();
        let member = &mut host.server.member;
        if std::mem::replace(&mut host.epoch, self.epoch) != self.epoch {
            member.join(Epoch(self.epoch), VOTERS[self.leader], now);
        }
        for (from, message) in std::mem::take(&mut host.inbox) {
            match health[from] {
                Health::Partitioned => host.inbox.push_back((from, message)),
                Health::Up | Health::Paused => member.receive(VOTERS[from], message, now),
            }
        }
    }

    fn serve(&mut self, index: usize) {
        let now = self.now;
        let host = &mut self.hosts[index];
        if !host.client.has_timed_out(now) && host.client.should_ping(now) {
            host.server.on_ping(host.client.session, now);
        }
        let proposals = host.server.advance(now);
        // A deposed leader commits nothing.
        if host.epoch == self.epoch {
            self.log.extend(proposals);
        }
        for (session, is_first) in host.server.replies(now) {
            if session == host.client.session {
                host.client.on_reply(is_first, now);
            }
        }
        while let Some((to, message)) = self.hosts[index].server.member.poll_message() {
            let to = VOTERS.iter().position(|voter| *voter == to);
            let inbox = &mut self.hosts[to.expect("a voter")].inbox;
            inbox.push_back((index, message));
        }
    }
}

/// Returns the sessions that held the lock, in turn.
///
/// # Panics
/// When two clients hold it at once.
fn run(mut seed: u64, faults: usize) -> Vec<SessionId> {
    let mut draw = |bound: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 48) as usize % bound
    };
    let mut world = World::new();
    let mut holders = Vec::new();
    for round in 0..faults + 3 {
        if round >= 3 {
            let health = [Health::Up, Health::Partitioned, Health::Paused][draw(3)];
            world.strike(draw(3), health);
        }
        for _ in 0..if round < 3 { 200 } else { draw(200) } {
            world.step();
            let clients = world.hosts.iter().map(|host| &host.client);
            let holding = Vec::from_iter(clients.filter(|it| it.holds_the_lock(world.now)));
            assert!(holding.len() <= 1, "two clients hold the lock");
            holders.extend(holding.first().map(|client| client.session));
            holders.dedup();
        }
    }
    holders
}

fn main() {
    println!("The lock passed through {:?}", run(0, 20));
}

#[test]
fn one_client_keeps_the_lock_while_nothing_fails() {
    assert_eq!(run(0, 0), [SessionId(1)]);
}

#[test]
fn the_lock_moves_under_pauses_and_partitions_but_never_has_two_holders() {
    let handovers: usize = (0..100).map(|seed| run(seed, 12).len() - 1).sum();
    assert!(handovers > 100, "{handovers}");
}

#[cfg(mutants)]
#[test]
#[should_panic = "two clients hold the lock"]
fn a_lease_that_lasts_too_long_gives_two_holders() {
    zk_types::activate_mutant("lease-omits-the-read-timeout");
    (0..100).for_each(|seed| drop(run(seed, 12)));
}
