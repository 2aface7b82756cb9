//! Three servers and three clients under turmoil, with partitions, disk errors and power cuts.

mod client;
mod duties;
mod locks;
mod model;
mod shell;

use client::Client;
use model::{PATHS, Znode};
use porcupine_rs::{Operation, check_operations};
use session::{ErrorCode, Instant, SessionId};
use shell::{Machine, OnRequest, host};
use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use store::{Caller, Reply, Request, Server, VOTERS};

const FAULTS_END: Duration = Duration::from_secs(30);

/// Long enough for an election after a silent link, and then for every session to expire.
const RECOVERY: Duration = Duration::from_secs(40);

fn seeds() -> turmoil::Result<Range<u64>> {
    let seeds = std::env::var("SEEDS").unwrap_or("0..10".into());
    let (first, end) = seeds.split_once("..").ok_or("write SEEDS as FIRST..END")?;
    let seeds = first.parse()?..end.parse()?;
    assert!(!seeds.is_empty(), "SEEDS has no seed");
    Ok(seeds)
}

#[test]
fn the_store_is_linearizable_under_faults() -> turmoil::Result {
    for seed in seeds()? {
        print!("seed {seed}: ");
        let history = simulate(seed, Server::on_request)?;
        assert!(
            check_operations(&history),
            "seed {seed} is not linearizable"
        );
        println!("{} operations are linearizable", history.len());
    }
    Ok(())
}

#[test]
fn refusals_that_are_sent_at_once_are_not_linearizable() -> turmoil::Result {
    for seed in 0..100 {
        if !check_operations(&simulate(seed, refuse_at_once)?) {
            println!("seed {seed} is not linearizable if refusals are sent at once");
            return Ok(());
        }
    }
    Err("the checker has accepted every history".into())
}

/// A deliberate bug: it refuses a write from this server's own tree, which may be stale.
fn refuse_at_once(
    server: &mut Server,
    now: Instant,
    caller: Caller,
    session: SessionId,
    request: Request,
) {
    if let Request::Set { path, .. } | Request::Delete { path } = &request
        && let Err(code) = server.state.tree.exists(path, &[])
    {
        return server.replies.push((caller, Reply::Refused(code)));
    }
    server.on_request(now, caller, session, request);
}

fn start(seed: u64, on_request: OnRequest) -> (turmoil::Sim<'static>, [Rc<RefCell<Machine>>; 3]) {
    fastrand::seed(seed);
    let mut builder = turmoil::Builder::new();
    builder.rng_seed(seed).simulation_duration(Duration::MAX);
    builder.tick_duration(Duration::from_millis(10));
    builder.max_message_latency(Duration::from_millis(40));
    let mut sim = builder.tcp_capacity(4_096).udp_capacity(4_096).build();

    let machines = VOTERS.map(|_| Rc::new(RefCell::new(Machine::default())));
    for (id, machine) in VOTERS.into_iter().zip(machines.clone()) {
        sim.host(host(id), move || {
            shell::run(id, machine.clone(), on_request)
        });
    }
    (sim, machines)
}

/// Returns what the clients saw.
fn simulate(seed: u64, on_request: OnRequest) -> turmoil::Result<Vec<Operation<Znode>>> {
    let (mut sim, machines) = start(seed, on_request);
    let history = Rc::new(RefCell::new(Vec::new()));
    let seen = history.clone();
    sim.client("clients", async move {
        let (a, b, c) = tokio::try_join!(biased; run_client(1), run_client(2), run_client(3))?;
        seen.replace([a, b, c].concat());
        Ok(())
    });

    inflict_faults(&mut sim, &machines, seed)?;
    // A disk error may be still to come.
    while !sim.step()? {
        restart(&mut sim);
    }

    let [a, b, c] = machines.map(|machine| machine.borrow().summary);
    assert!(a == b && b == c, "the servers differ: {a:?}, {b:?}, {c:?}");
    assert_eq!(a.2, 0, "a session or an ephemeral znode is left");
    Ok(history.take())
}

/// Inflicts random faults until [`FAULTS_END`], and then heals the network and restarts the
/// servers.
fn inflict_faults(
    sim: &mut turmoil::Sim,
    machines: &[Rc<RefCell<Machine>>],
    seed: u64,
) -> turmoil::Result {
    while sim.elapsed() < FAULTS_END {
        let until = sim.elapsed() + Duration::from_millis(fastrand::u64(10..3_000));
        while sim.elapsed() < until {
            sim.step()?;
        }
        let victim = fastrand::usize(..3);
        let [a, b, c] = [0, 1, 2].map(|next| host(VOTERS[(victim + next) % 3]));
        match fastrand::u8(..10) {
            0 => cut_power(sim, machines, victim),
            1 => (0..3).for_each(|all| cut_power(sim, machines, all)),
            2 => (machines[victim].borrow_mut().disk).fail_after(fastrand::u64(..20), seed),
            3 | 4 => [b, c]
                .into_iter()
                .for_each(|other| sim.partition(&*a, other)),
            5 => sim.partition_oneway(a, b),
            _ => heal(sim),
        }
    }
    heal(sim);
    Ok(())
}

async fn run_client(port: u16) -> turmoil::Result<Vec<Operation<Znode>>> {
    let mut client = Client::bind(port).await?;
    while turmoil::elapsed() < FAULTS_END {
        client.use_a_session().await;
    }
    tokio::time::sleep(RECOVERY).await;
    for path in PATHS.map(String::from) {
        match client.call(SessionId::NONE, Request::Get { path }).await {
            Some(Reply::Data(_) | Reply::Refused(ErrorCode::NoNode)) => {}
            other => return Err(format!("the healed ensemble answered {other:?}").into()),
        }
    }
    Ok(client.history)
}

fn cut_power(sim: &mut turmoil::Sim, machines: &[Rc<RefCell<Machine>>], victim: usize) {
    sim.crash(host(VOTERS[victim]));
    let disk = &mut machines[victim].borrow_mut().disk;
    disk.cut_power_and_tear(fastrand::u64(..));
}

fn heal(sim: &mut turmoil::Sim) {
    for (one, other) in [(0, 1), (1, 2), (2, 0)] {
        sim.repair(host(VOTERS[one]), host(VOTERS[other]));
    }
    restart(sim);
}

/// Starts the servers that are down.
fn restart(sim: &mut turmoil::Sim) {
    for host in VOTERS.map(host) {
        if !sim.is_host_running(&*host) {
            sim.bounce(host);
        }
    }
}
