//! `Member` under random faults: no lock has two holders, and service returns when the faults end.

use crate::voters::{STEP_MS, Voters};
use proptest::prelude::*;
use proptest::sample::select;

const TICK_MS_MAX: u64 = 3_000;
const TIMEOUT_MS_MAX: u64 = 6_000;

#[derive(Clone, Copy, Debug)]
enum Event {
    Cut,
    StopSending,
    StopReceiving,
    Pause,
    /// The messages to the member are lost, although its link stays.
    Lose,
    Heal,
    /// Only the new leader knows at first.
    Elect,
    /// The next members in turn join at once, and make a bare quorum.
    ElectWithQuorum,
    Join,
    Restart,
    /// A restart whose clock begins at zero.
    Reboot,
    /// The member's client moves to the next member.
    Move,
    /// The member's client stops or resumes its pings.
    TogglePings,
}

#[derive(Clone, Debug)]
struct Setup {
    /// The tick in ms, the drift in parts per million, and the timeout of a client in ms.
    hosts: Vec<(u64, u64, u64)>,
    is_slow: bool,
    /// Each after so many steps.
    events: Vec<(u64, Event, usize)>,
}

struct Client {
    host: usize,
    session: usize,
    pings: bool,
    next_ping_ms: u64,
}

struct Run {
    voters: Voters,
    clients: Vec<Client>,
    has_equal_ticks: bool,
}

impl Run {
    fn new(setup: &Setup) -> Run {
        let ticks = Vec::from_iter(setup.hosts.iter().map(|(tick_ms, ..)| *tick_ms));
        let (mut voters, mut clients) = (Voters::new(&ticks), Vec::new());
        voters.is_slow = setup.is_slow;
        for (host, &(_, drift, timeout_ms)) in setup.hosts.iter().enumerate() {
            voters.hosts[host].drift = drift;
            clients.push(Client {
                host,
                session: voters.open(timeout_ms),
                pings: true,
                next_ping_ms: 0,
            });
        }
        Run {
            voters,
            clients,
            has_equal_ticks: ticks.iter().all(|it| *it == ticks[0]),
        }
    }

    fn step(&mut self) {
        let voters = &mut self.voters;
        for client in self.clients.iter_mut().filter(|it| it.pings) {
            let timeout_ms = voters.sessions[client.session].timeout_ms;
            if voters.sessions[client.session].expired_ms.is_some() {
                client.session = voters.open(timeout_ms);
            }
            if voters.now_ms >= client.next_ping_ms {
                client.next_ping_ms = voters.now_ms + timeout_ms / 3;
                voters.touch(client.host, client.session);
            }
        }
        voters.step();
    }

    fn apply(&mut self, event: Event, host: usize) {
        let (count, voters) = (self.clients.len(), &mut self.voters);
        match event {
            Event::Cut => voters.cut(host),
            Event::StopSending => voters.hosts[host].sends = false,
            Event::StopReceiving => voters.hosts[host].receives = false,
            Event::Pause => voters.hosts[host].runs = false,
            Event::Lose => voters.in_flight.retain(|(_, to, _)| *to != host),
            Event::Heal => voters.heal(host),
            Event::Elect => voters.elect(host),
            Event::ElectWithQuorum => {
                voters.elect(host);
                (1..=count / 2).for_each(|next| voters.join((host + next) % count));
            }
            Event::Join => voters.join(host),
            Event::Restart | Event::Reboot => {
                // With unequal ticks, the lease demands that the others remember the grace.
                if !self.has_equal_ticks {
                    self.reunite();
                }
                if let Event::Reboot = event {
                    self.voters.hosts[host].origin_ms = self.voters.now_ms;
                }
                self.voters.restart(host);
            }
            Event::Move => self.clients[host].host = (self.clients[host].host + 1) % count,
            Event::TogglePings => self.clients[host].pings ^= true,
        }
    }

    fn reunite(&mut self) {
        (0..self.clients.len()).for_each(|host| self.voters.join(host));
        (0..6).for_each(|_| self.step());
    }

    /// Every ping of a new client is answered in time, and all the silent sessions expire.
    fn assert_recovers(mut self, events: u64) {
        self.reunite();
        let (count, mut voters) = (self.clients.len(), self.voters);
        let live = voters.open(TIMEOUT_MS_MAX);
        // Each successor may add the difference between two graces.
        let graces = if self.has_equal_ticks { 3 } else { 3 + events };
        let limit_ms = voters.now_ms + TIMEOUT_MS_MAX * 4 / 3 + graces * TICK_MS_MAX;
        for ping in 0.. {
            let (host, sent_ms) = (ping % count, voters.now_ms);
            voters.touch(host, live);
            while !voters.may_answer(host, live) {
                assert!(voters.now_ms <= sent_ms + TICK_MS_MAX / 2 + 5 * STEP_MS);
                voters.step();
            }
            voters.run_until(sent_ms + TIMEOUT_MS_MAX / 3);
            assert_eq!(voters.sessions[live].expired_ms, None);
            let mut silent = voters.sessions[..live].iter();
            if silent.any(|it| it.expired_ms.is_none()) {
                assert!(voters.now_ms < limit_ms, "a silent session lasts");
            } else if ping >= count {
                break;
            }
        }
    }
}

fn run(setup: &Setup) {
    let mut run = Run::new(setup);
    for &(steps, event, host) in &setup.events {
        (0..steps).for_each(|_| run.step());
        run.apply(event, host % setup.hosts.len());
    }
    (0..(TIMEOUT_MS_MAX + TICK_MS_MAX) / STEP_MS).for_each(|_| run.step());
    run.assert_recovers(setup.events.len() as u64);
}

fn setups(ticks_ms: Vec<u64>) -> impl Strategy<Value = Setup> {
    use Event::*;
    let event = prop_oneof![
        select(&[Cut, Cut, StopSending, StopReceiving, Pause, Lose, Heal][..]),
        select(&[Elect, ElectWithQuorum, Join][..]),
        select(&[Restart, Reboot, Join, Move, TogglePings][..]),
    ];
    let steps = prop_oneof![0..4_u64, 0..20_u64, 0..100_u64];
    let host = (select(ticks_ms), 0..5_000_u64, 1_500..TIMEOUT_MS_MAX);
    (
        prop::collection::vec(host, 5),
        select(&[1, 2, 3, 3, 3, 3, 4, 5, 5][..]),
        any::<bool>(),
        prop::collection::vec((steps, event, 0..60_usize), 0..20),
    )
        .prop_map(|(hosts, count, is_slow, events)| Setup {
            hosts: hosts[..count].to_vec(),
            is_slow,
            events,
        })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[test]
    fn locks_are_safe_and_live_with_short_ticks(setup in setups(vec![400])) {
        run(&setup);
    }

    #[test]
    fn locks_are_safe_and_live_with_long_ticks(setup in setups(vec![TICK_MS_MAX])) {
        run(&setup);
    }

    #[test]
    fn locks_are_safe_and_live_with_unequal_ticks(setup in setups(vec![400, 1_000, TICK_MS_MAX])) {
        run(&setup);
    }
}

/// Only the leader and one voter learn of a ping, but that voter loses the round that has it.
#[test]
fn a_lost_round_gives_no_lock_a_second_holder() {
    let mut voters = Voters::new(&[400; 3]);
    let session = voters.open(TIMEOUT_MS_MAX);
    voters.run_until(1_000);
    voters.cut(2);
    voters.run_until(4_000);
    voters.hosts[1].receives = false;
    voters.touch(0, session);
    voters.step();
    voters.in_flight.retain(|(_, to, _)| *to != 1);
    voters.heal(1);
    voters.run_until(5_000);
    assert!(voters.may_answer(0, session));
    voters.cut(0);
    voters.elect(1);
    voters.join(2);
    voters.run_until(20_000);
    assert!(voters.sessions[session].expired_ms.is_some());
}

#[cfg(mutants)]
#[test]
fn the_faults_kill_every_mutant_of_the_member() {
    use proptest::strategy::ValueTree;
    use proptest::test_runner::TestRunner;

    fn random_faults() {
        let (mut runner, setups) = (TestRunner::deterministic(), setups(vec![400]));
        for _ in 0..1_000 {
            run(&setups.new_tree(&mut runner).unwrap().current());
        }
    }
    let mutants: [(&str, fn()); 6] = [
        ("member-answers-for-ever", random_faults),
        ("member-confirms-without-a-quorum", random_faults),
        ("member-counts-from-its-election", random_faults),
        ("member-drops-the-activity", random_faults),
        ("member-expires-without-a-quorum", random_faults),
        (
            "member-ignores-a-gap",
            a_lost_round_gives_no_lock_a_second_holder,
        ),
    ];
    for (name, test) in mutants {
        zk_types::activate_mutant(name);
        let outcome = std::panic::catch_unwind(test);
        zk_types::activate_mutant("");
        let panic = outcome.expect_err(name).downcast::<String>().unwrap();
        assert!(panic.contains("holds the lock"), "{name}: {panic}");
        println!("{name}: killed");
    }
}
