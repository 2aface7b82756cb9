//! Clients under the faults of the strategy `faults`, one at a time, and a case that this has found.

use crate::consistency::jobs::{SESSION_TIMEOUT, TICK, start};
use crate::consistency::sessions::take_two_names;
use proptest::prelude::*;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::{Duration, UNIX_EPOCH};
use vivarium_client::{Acl, Client, ConnectionState, Error, runtime};
use vivarium_sim::{Fault, Simulation};

const SERVERS: usize = 3;
const CLIENTS: usize = 3;

#[test]
fn sessions_that_began_after_a_stall_expire_in_time() {
    let faults = [
        Fault::Isolate(0),
        Fault::CorruptDisk(4),
        Fault::Pause(0),
        Fault::PowerLoss(3),
    ];
    let names = RefCell::default();
    let mut simulation = run(4_039_736_921_347_557_982, &faults, async move |client| {
        take_two_names(client, &names).await
    });
    for machine in SERVERS..SERVERS + CLIENTS {
        simulation.inflict(Fault::Crash(machine));
    }
    simulation.run_for(SESSION_TIMEOUT * 3);
    let servers = simulation.connect_string();
    let left = simulation.block_on(async move { start(&servers).get_children("/node").await });
    assert_eq!(left.unwrap().names, Vec::<String>::new());
}

/// Clients open sessions just when a stall ends, because it has cost them their old ones.
#[test]
fn a_stall_does_not_lengthen_the_timeout_of_a_new_session() {
    for server in 0..SERVERS {
        let mut simulation = Simulation::new(1, SERVERS);
        let servers = simulation.connect_string();
        let address = servers.split(',').nth(server).unwrap().to_owned();
        for fault in [Fault::Isolate(server), Fault::Pause(server)] {
            simulation.run_for(TICK * 3 / 2);
            simulation.inflict(fault);
        }
        simulation.run_for(TICK);
        simulation.settle();
        let timeout = simulation.block_on(async move {
            let client = start(&address);
            client.repeating_reads().exists("/").await.unwrap();
            client.session().timeout
        });
        assert_eq!(timeout, SESSION_TIMEOUT, "at server {server}");
    }
}

/// Faults of servers and clients. A client has no disk that could fail, and loses a reply instead.
pub(crate) fn faults() -> impl Strategy<Value = Vec<Fault>> {
    vivarium_sim::faults(SERVERS + CLIENTS, 0..16).prop_map(|mut faults| {
        for fault in &mut faults {
            if let Fault::DiskError(client @ SERVERS..) | Fault::WipeDisk(client @ SERVERS..) =
                *fault
            {
                *fault = Fault::LoseReply(client, Duration::ZERO);
            } else if let Fault::StallDisk(client @ SERVERS..)
            | Fault::CorruptDisk(client @ SERVERS..) = *fault
            {
                *fault = Fault::LoseReply(client, SESSION_TIMEOUT / 3);
            }
        }
        faults
    })
}

/// Lets each client repeat `step` during the faults, and until all succeed again afterwards.
/// `/node` exists.
pub(crate) fn run(
    seed: u64,
    faults: &[Fault],
    step: impl AsyncFn(&Client) -> Result<(), Error> + 'static,
) -> Simulation {
    let mut simulation = Simulation::new(seed, SERVERS);
    let step = Rc::new(step);
    let served = Rc::new(RefCell::new(BTreeSet::new()));
    for number in 0..CLIENTS {
        let (servers, step, served) = (
            simulation.connect_string(),
            Rc::clone(&step),
            Rc::clone(&served),
        );
        simulation.spawn(move || {
            let (mut client, step, served) =
                (start(&servers), Rc::clone(&step), Rc::clone(&served));
            async move {
                loop {
                    pause().await;
                    if step(&client).await.is_ok() {
                        served.borrow_mut().insert(number);
                    } else if let ConnectionState::Over(_) = client.session().state {
                        client = client.new_session();
                    }
                }
            }
        });
    }
    let servers = simulation.connect_string();
    let created = simulation
        .block_on(async move { start(&servers).ensure_path("/node", &Acl::open()).await });
    created.unwrap();
    for fault in faults {
        simulation.run_for(Duration::from_secs(1));
        simulation.block_on(pause());
        simulation.inflict(*fault);
    }
    simulation.run_for(SESSION_TIMEOUT);
    simulation.settle();
    served.borrow_mut().clear();
    let all_are_served = async move {
        while served.borrow().len() < CLIENTS {
            pause().await;
        }
    };
    let recovered = simulation.block_on(runtime::timeout(SESSION_TIMEOUT * 10, all_are_served));
    assert!(recovered.is_some(), "a client still fails after the faults");
    simulation
}

/// Waits until just after the next half second of this machine's wall clock.
async fn pause() {
    let now = runtime::system_time().duration_since(UNIX_EPOCH).unwrap();
    let micros =
        500_000 - now.subsec_micros() % 500_000 + 100 * u32::from(runtime::random_seed()[0]);
    runtime::sleep(Duration::from_micros(micros.into())).await;
}
