//! Which address an attempt dials, how long it may take, and the last effort.

use super::harness::*;
use crate::*;
use core::net::SocketAddr;
use core::time::Duration;
use std::vec::Vec;

const SECOND: Duration = Duration::from_secs(1);
const FLOOR: Duration = Duration::from_millis(500);
const NEVER: Duration = Duration::from_secs(1_000_000);

/// What an address does with an attempt.
#[derive(Clone, Copy)]
enum Peer {
    Refuses,
    Closes,
    /// The time until it accepts the connection, and from then until it grants the session.
    Takes(Duration, Duration),
}

const SERVES: Peer = Peer::Takes(Duration::ZERO, Duration::ZERO);
const UNREACHABLE: Peer = Peer::Takes(NEVER, NEVER);
const MUTE: Peer = Peer::Takes(Duration::ZERO, NEVER);

/// A client of servers whose addresses are numbered from 0, across all servers.
struct Network {
    harness: Harness,
    addresses_per_server: usize,
    /// The address, start and end of each dial.
    dials: Vec<(usize, Instant, Instant)>,
}

impl Network {
    fn new(servers: usize, addresses_per_server: usize, timeout: Duration, seed: u8) -> Network {
        let mut config = ClientConfig::new(servers);
        config.session_timeout = timeout;
        let mut harness = Harness::new(config.clone());
        harness.client = Client::new(config, ChaCha8Rng::from_seed([seed; 32]));
        Network {
            harness,
            addresses_per_server,
            dials: Vec::new(),
        }
    }

    /// Whether the client connects before it gives up, or has dialled 1,000 times.
    fn search(&mut self, peer: impl Fn(usize, Duration) -> Peer) -> bool {
        self.dials.clear();
        while self.harness.client.next_deadline().is_some() && self.dials.len() < 1_000 {
            if let [Output::Connect { server }] = self.harness.wait()[..]
                && self.attempt(server, &peer)
            {
                return true;
            }
        }
        false
    }

    fn attempt(&mut self, server: usize, peer: impl Fn(usize, Duration) -> Peer) -> bool {
        let (harness, count) = (&mut self.harness, self.addresses_per_server);
        let address = |number| SocketAddr::from(([192, 0, 2, 1], u16::try_from(number).unwrap()));
        let mut found: Vec<_> = (server * count..(server + 1) * count)
            .map(address)
            .collect();
        // Resolvers change their order.
        found.rotate_left(self.dials.len() % count);
        harness.client.resolved(&found);
        while let Some(address) = harness.client.next_address(harness.now) {
            let (number, start) = (usize::from(address.port()), harness.now);
            let peer = peer(number, start.since(Instant::ZERO));
            let is_up = answer(harness, peer);
            self.dials.push((number, start, harness.now));
            if !matches!(peer, Peer::Refuses) {
                return is_up;
            }
        }
        harness.step(Input::ConnectFailed);
        false
    }

    fn lengths(&self) -> Vec<Duration> {
        self.dials.iter().map(|it| it.2.since(it.1)).collect()
    }
}

fn answer(harness: &mut Harness, peer: Peer) -> bool {
    let in_time = |harness: &mut Harness, delay| {
        let is_in_time = Some(harness.now + delay) < harness.client.next_deadline();
        if is_in_time {
            harness.advance(delay);
        } else {
            assert_eq!(harness.wait()[0], Output::Disconnect);
        }
        is_in_time
    };
    match peer {
        Peer::Refuses => {}
        Peer::Closes => {
            harness.step(Input::Connected);
            harness.step(Input::Closed);
        }
        Peer::Takes(accept, grant) => {
            if in_time(harness, accept) {
                harness.step(Input::Connected);
                if in_time(harness, grant) {
                    let mut response = accepted();
                    let timeout = harness.client.session_timeout();
                    response.timeout_ms = timeout.as_millis().try_into().unwrap();
                    harness.accept_with(response);
                }
            }
        }
    }
    harness.client.state() == ConnectionState::Connected
}

#[test]
fn attempts_get_a_third_until_every_address_has_timed_out() {
    for (servers, addresses, timeout_ms, first_ms, later_ms) in [
        (1, 1, 9_000, 3_000, 9_000),
        (1, 3, 9_000, 3_000, 9_000),
        (2, 2, 9_000, 3_000, 4_500),
        (5, 1, 9_000, 1_800, 1_800),
        (30, 1, 9_000, 500, 500),
        (1, 2, 900, 500, 900),
        (1, 2, 100, 100, 100),
        (1, 2, 600_000, 200_000, 600_000),
    ] {
        let [timeout, first, later] = [timeout_ms, first_ms, later_ms].map(Duration::from_millis);
        for silent in [UNREACHABLE, MUTE] {
            let mut network = Network::new(servers, addresses, timeout, 0);
            assert!(!network.search(|_, _| silent));
            let (count, lengths) = (servers * addresses, network.lengths());
            assert!(lengths[..count].iter().all(|it| *it == first));
            assert!(lengths[count..].iter().all(|it| *it == later));
            let mut dialled: Vec<_> = network.dials[..count].iter().map(|it| it.0).collect();
            dialled.sort_unstable();
            assert!(dialled.into_iter().eq(0..count));
        }
    }
}

#[test]
fn the_dial_and_the_handshake_each_get_a_third() {
    let almost = TIMEOUT / 3 - Duration::from_millis(1);
    for (servers, addresses) in [(1, 1), (1, 3), (2, 1), (3, 1)] {
        let mut network = Network::new(servers, addresses, TIMEOUT, 0);
        for _ in 0..2 {
            assert!(network.search(|_, _| Peer::Takes(almost, almost)));
            assert_eq!(network.lengths(), [2 * almost]);
            network.harness.step(Input::Closed);
        }
    }
}

#[test]
fn the_limit_of_a_third_returns_after_each_connection() {
    let mut network = Network::new(1, 1, TIMEOUT, 0);
    for _ in 0..2 {
        assert!(network.search(|_, _| Peer::Takes(Duration::ZERO, 4 * SECOND)));
        assert_eq!(network.lengths(), [3 * SECOND, 4 * SECOND]);
        network.harness.step(Input::Closed);
    }
}

#[test]
fn a_silent_address_is_dialled_once_behind_one_that_refuses() {
    let mut network = Network::new(1, 3, TIMEOUT, 0);
    assert!(network.search(|address, _| [Peer::Refuses, MUTE, SERVES][address]));
    assert_eq!(network.lengths(), [0, 3, 0].map(Duration::from_secs));
}

#[test]
fn a_slow_link_connects_beside_addresses_that_never_time_out() {
    let slow = Peer::Takes(Duration::ZERO, 4 * SECOND);
    for (servers, addresses) in [(1, 2), (2, 1)] {
        for other in [slow, Peer::Refuses, Peer::Closes, UNREACHABLE] {
            let mut network = Network::new(servers, addresses, TIMEOUT, 0);
            assert!(network.search(|address, _| [other, slow][address]));
            assert!(network.dials.len() <= 6);
        }
    }
}

#[test]
fn a_silent_address_gets_no_more_time_during_an_election() {
    let mut network = Network::new(1, 3, TIMEOUT, 0);
    assert!(network.search(|address, time| match address {
        0 => MUTE,
        _ if time < TIMEOUT => Peer::Closes,
        _ => SERVES,
    }));
    assert_eq!(network.lengths().iter().max(), Some(&(TIMEOUT / 3)));
}

/// With Apache's sample timing, the followers are silent for ten seconds, and then elect.
#[test]
fn a_session_outlasts_a_frozen_apache_leader() {
    for (servers, addresses) in [(3, 1), (1, 3), (5, 1)] {
        for seed in 0..60 {
            let mut network = Network::new(servers, addresses, 10 * SECOND, seed);
            assert!(network.search(|_, _| SERVES));
            while network.harness.client.state() == ConnectionState::Connected {
                network.harness.wait();
            }
            // The last answer came up to a second before the leader froze.
            let frozen = SECOND * u32::from(seed % 5) / 4;
            let peer = |address, time: Duration| match (time - frozen).as_millis() {
                _ if address == usize::from(seed % 3) => MUTE,
                ..10_000 if seed % 2 == 0 => MUTE,
                ..12_300 => Peer::Closes,
                _ => SERVES,
            };
            assert!(network.search(peer), "{seed}: {:?}", network.dials);
        }
    }
}

#[test]
fn the_last_effort_has_short_attempts_and_pauses() {
    for timeout in [300, 1_200, 6_000, 12_000, 120_000].map(Duration::from_millis) {
        for (servers, peer) in [(1, MUTE), (1, Peer::Closes), (2, UNREACHABLE), (7, MUTE)] {
            let mut network = Network::new(servers, 1, timeout, 0);
            assert!(network.search(|_, _| SERVES));
            network.harness.step(Input::Closed);
            assert!(!network.search(|_, _| peer));
            assert_eq!(network.harness.now, Instant::ZERO + timeout * 5 / 3);
            let begin = Instant::ZERO + timeout * 4 / 3;
            let mut previous = begin;
            for &(_, start, end) in network.dials.iter().filter(|it| it.2 > begin) {
                assert!(start <= previous + timeout / 12);
                assert!(end.since(start) <= FLOOR.max(timeout / 12));
                let is_cut = end < start + FLOOR.min(timeout) && end < network.harness.now;
                assert!(!is_cut || matches!(peer, Peer::Closes));
                previous = end;
            }
            assert!(network.harness.now <= previous + timeout / 12);
        }
    }
}

#[test]
fn a_client_that_keeps_trying_makes_no_last_effort() {
    let mut network = Network::new(1, 1, TIMEOUT, 0);
    network.harness = Harness::connected(ClientConfig {
        servers: 1,
        unreachable: Unreachable::KeepTrying,
        ..config()
    });
    network.harness.step(Input::Closed);
    network.search(|_, _| MUTE);
    assert!(network.lengths()[1..].iter().all(|it| *it == TIMEOUT));
}
