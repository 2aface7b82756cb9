//! What a lock's holder and its rivals can rely on. These faults are aimed at the holder.

use super::jobs::{SESSION_TIMEOUT, TICK, random, start};
use futures::StreamExt;
use proptest::prelude::*;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use vivarium_client::{
    Acl, Client, ConnectSettings, ConnectionState, CreateMode, Error, ErrorCode, runtime,
};
use vivarium_sim::{Fault, Simulation};

/// Enough for a leader and a follower to be a minority.
const LOCK_SERVERS: usize = 5;

/// The server of the lock's holder is cut off from the other servers, but not from its clients.
#[derive(Clone, Debug)]
pub(crate) struct Outage {
    pub(crate) includes_leader: bool,
    /// When the server also pauses, so that it cannot close connections.
    pub(crate) pause_after_ms: Option<u64>,
}

pub(crate) fn outage() -> impl Strategy<Value = Outage> {
    (any::<bool>(), prop::option::of(0..4_000_u64)).prop_map(|(includes_leader, pause_after_ms)| {
        Outage {
            includes_leader,
            pause_after_ms,
        }
    })
}

/// A lock's holder has lost its connection before another client gets the lock, whichever servers
/// are cut off or paused.
pub(crate) fn a_lock_has_one_holder(seed: u64, outages: &[Outage]) {
    let mut simulation = Simulation::new(seed, LOCK_SERVERS);
    let servers = simulation.connect_string();
    // Each client that has had the lock, and its server. None ever releases it.
    let holders = Rc::new(RefCell::new(Vec::<(Client, usize)>::new()));
    for (server, address) in servers.split(',').enumerate() {
        let (address, holders) = (address.to_owned(), Rc::clone(&holders));
        simulation.spawn(move || {
            let (address, holders) = (address.clone(), Rc::clone(&holders));
            async move {
                loop {
                    let client = start(&address);
                    if lock(&client).await.is_ok() {
                        for (earlier, _) in holders.borrow().iter() {
                            assert_ne!(
                                earlier.session().state,
                                ConnectionState::Connected,
                                "the lock has two holders"
                            );
                        }
                        holders.borrow_mut().push((client.clone(), server));
                        // Each answer keeps the holder connected for longer.
                        while client.exists("/lock").await.is_ok() {
                            runtime::sleep(TICK / 4).await;
                        }
                    } else {
                        client.close().await;
                    }
                    runtime::sleep(TICK / 4).await;
                }
            }
        });
    }
    for outage in outages {
        simulation.run_for(SESSION_TIMEOUT);
        let count = holders.borrow().len();
        let server = holders.borrow()[count - 1].1;
        let leader = simulation.leader().filter(|_| outage.includes_leader);
        let minority = [server, leader.unwrap_or(server)];
        for other in (0..LOCK_SERVERS).filter(|it| !minority.contains(it)) {
            for member in minority {
                simulation.inflict(Fault::Partition(member, other));
            }
        }
        if let Some(ms) = outage.pause_after_ms {
            simulation.run_for(Duration::from_millis(ms));
            simulation.inflict(Fault::Pause(server));
        }
        let is_taken_over = (0..20).any(|_| {
            simulation.run_for(TICK / 2);
            holders.borrow().len() > count
        });
        assert!(is_taken_over, "timed out: nobody took over the lock");
        simulation.settle();
    }
}

/// Elections do not restart the timeout of a dead client's session.
pub(crate) fn a_dead_holders_lock_is_freed_in_time(seed: u64, term_ms: u64, pauses: bool) {
    let depose = if pauses { Fault::Pause } else { Fault::Isolate };
    let term = Duration::from_millis(term_ms);
    let timeout = SESSION_TIMEOUT * 5;
    let mut simulation = Simulation::new(seed, 3);
    // Healing restarts the machine, which must not take the lock again.
    let mut servers = Some(simulation.connect_string());
    let holder = simulation.spawn(move || {
        let servers = servers.take();
        async move {
            let Some(servers) = servers else { return };
            let mut settings = ConnectSettings::default();
            settings.session_timeout = timeout;
            let client = Client::start(&servers, settings).unwrap();
            lock(&client).await.unwrap();
            // Dropping the client would close its session.
            std::future::pending::<()>().await;
        }
    });
    let is_locked = |simulation: &mut Simulation| {
        let servers = simulation.connect_string();
        let stat = simulation.block_on(async move { start(&servers).exists("/lock").await });
        stat.unwrap().is_some()
    };
    simulation.run_for(TICK);
    simulation.inflict(Fault::Crash(holder));
    assert!(is_locked(&mut simulation));
    // The time without a leader does not count, nor does the last half tick of a term.
    let mut counted = Duration::ZERO;
    while counted < timeout + TICK * 2 {
        let leader = simulation.leader().unwrap();
        simulation.inflict(depose(leader));
        let is_replaced = (0..10).any(|_| {
            simulation.run_for(TICK);
            simulation.leader().is_some_and(|new| new != leader)
        });
        assert!(is_replaced, "there was no election");
        simulation.settle();
        simulation.run_for(term);
        counted += term.saturating_sub(TICK / 2);
    }
    assert!(!is_locked(&mut simulation), "the lock outlives its holder");
}

/// Waits until the client has created the ephemeral znode `/lock`.
async fn lock(client: &Client) -> Result<(), Error> {
    loop {
        // Otherwise the leader's client would nearly always win.
        runtime::sleep(Duration::from_millis(random(200) as u64)).await;
        match client
            .create("/lock", b"", CreateMode::Ephemeral, &Acl::open())
            .await
        {
            Err(error) if error.code() == Some(ErrorCode::NodeExists) => {
                client.get_data_and_watch("/lock").await?.1.next().await;
            }
            result => return result.map(drop),
        }
    }
}
