//! What silent addresses and slow links cost `Client::open` and a reconnect.

use crate::network::{self, BALANCER, MUTE, REFUSING, UNREACHABLE, name_of};
use std::time::Duration;
use vivarium_client::runtime::now;
use vivarium_client::{Client, ConnectSettings, OpenError, Reason};
use vivarium_sim::{Fault, Simulation};

const SECOND: Duration = Duration::from_secs(1);

/// The outcome of `open`, and how long it took.
fn open(
    simulation: &mut Simulation,
    servers: &str,
    timeout: Duration,
    delay: Duration,
) -> (Result<Client, OpenError>, Duration) {
    let (servers, mut settings) = (servers.to_owned(), ConnectSettings::default());
    settings.session_timeout = timeout;
    simulation.block_on(network::scope(delay, async move {
        let start = now();
        (Client::open(&servers, settings).await, now() - start)
    }))
}

#[test]
fn one_silent_address_costs_a_third_of_the_timeout() {
    let mut simulation = Simulation::new(1, 1);
    let server = simulation.connect_string();
    let lists = [UNREACHABLE, MUTE].map(|silent| format!("{silent},{server}"));
    let names = lists.each_ref().map(|list| name_of(list));
    let behind_a_refusal = name_of(&format!("{REFUSING},{MUTE},{server}"));
    let others = [behind_a_refusal, BALANCER.to_owned()];
    for servers in [lists, names, others].concat() {
        for timeout in [4, 10, 40].map(|seconds| SECOND * seconds) {
            let limit = timeout / 3 + SECOND * 3 / 2;
            let (client, took) = open(&mut simulation, &servers, timeout, Duration::ZERO);
            let client = client.unwrap();
            assert!(took < limit, "{servers}: {took:?}");
            assert!(simulation.inflict(Fault::ResetConnections(1)));
            simulation.run_for(limit);
            let read = simulation.block_on(async move {
                let start = now();
                client.exists("/").await.map(|_| now() - start)
            });
            assert!(read.unwrap() < SECOND / 2, "{servers}");
        }
    }
}

#[test]
fn a_slow_link_still_opens() {
    let mut simulation = Simulation::new(1, 1);
    let server = simulation.connect_string();
    for (servers, timeout, delay) in [
        (server.clone(), 4, 3),
        (server.clone(), 10, 4),
        (name_of(&format!("{REFUSING},{server}")), 4, 2),
        (format!("{REFUSING},{server}"), 10, 4),
        (format!("{MUTE},{server}"), 10, 4),
        (format!("{server},{}", name_of(&server)), 20, 7),
    ] {
        for _ in 0..4 {
            let (client, _) = open(&mut simulation, &servers, SECOND * timeout, SECOND * delay);
            assert!(client.is_ok(), "{servers}, {timeout} s: {client:?}");
        }
    }
}

#[test]
fn open_gives_up_on_silent_addresses_and_probes_each_address_of_a_name() {
    let mut simulation = Simulation::new(1, 3);
    let servers = simulation.connect_string();
    let lonely = servers.split(',').next().unwrap();
    assert!((1..3).all(|server| simulation.inflict(Fault::Crash(server))));
    simulation.run_for(15 * SECOND);
    let lonely_name = name_of(&format!("{UNREACHABLE},{lonely}"));
    let three = format!("{MUTE},{UNREACHABLE},{}", name_of(MUTE));
    for (servers, timeout, limit, reason) in [
        (MUTE, 10, 10, Reason::NoAnswer),
        (UNREACHABLE, 30, 6, Reason::NoAnswer),
        (&three, 10, 13, Reason::NoAnswer),
        (&lonely_name, 10, 20, Reason::NoQuorum),
    ] {
        let (opened, took) = open(&mut simulation, servers, SECOND * timeout, Duration::ZERO);
        let Err(OpenError::Unserved(faults)) = opened else {
            panic!("{opened:?}")
        };
        assert_eq!(faults.len(), servers.split(',').count());
        assert!(faults.iter().all(|it| it.reason == reason), "{faults:?}");
        assert!(took < SECOND * limit, "{servers}: {took:?}");
    }
}
