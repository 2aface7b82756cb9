//! ZooKeeper's consistency guarantees, as properties that must hold under any sequence of crashes,
//! partitions, pauses, lost replies and disk faults. They use only public API, so they also serve
//! as examples.

use futures::future::{join, join_all};
use futures::{FutureExt, StreamExt};
use proptest::prelude::*;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant, UNIX_EPOCH};
use vivarium_client::{
    Acl, Client, ConnectSettings, ConnectionState, CreateMode, Error, ErrorCode, EventKind, runtime,
};
use vivarium_sim::{Fault, Simulation, proptest};

const SERVERS: usize = 3;
const CLIENTS: usize = 3;
/// Enough for a leader and a follower to be a minority.
const LOCK_SERVERS: usize = 5;
const TICK: Duration = Duration::from_secs(2);
const SESSION_TIMEOUT: Duration = Duration::from_secs(4);

proptest! {
    #![proptest_config(config())]

    /// Writes, and reads after a `sync`, take effect in one order, which agrees with real time.
    #[test]
    fn writes_are_linearizable(seed: u64, faults in faults()) {
        writes_are_linearizable_under(seed, &faults);
    }

    /// A session's pipelined requests take effect in the order in which it sent them, even across
    /// reconnects.
    #[test]
    fn each_session_is_fifo(seed: u64, faults in faults()) {
        each_session_is_fifo_under(seed, &faults);
    }

    /// No two ephemeral sequential znodes ever get the same name, and none outlives its session.
    #[test]
    fn ephemeral_names_are_unique(seed: u64, faults in faults()) {
        ephemeral_names_are_unique_under(seed, &faults);
    }

    /// A client gets a watch's event before any reply that shows the change.
    #[test]
    fn a_watch_fires_before_the_new_data_is_seen(seed: u64, faults in faults()) {
        a_watch_fires_first_under(seed, &faults);
    }

    /// A lock's holder has lost its connection before another client gets the lock, whichever
    /// servers are cut off or paused.
    #[test]
    fn a_lock_has_one_holder(seed: u64, outages in prop::collection::vec(outage(), 1..6)) {
        a_lock_has_one_holder_under(seed, &outages);
    }

    /// Elections do not restart the timeout of a dead client's session.
    #[test]
    fn a_dead_holders_lock_is_freed_in_time(seed: u64, term_ms in 4_000..9_000_u64, pauses: bool) {
        let depose = if pauses { Fault::Pause } else { Fault::Isolate };
        a_dead_holders_lock_is_freed_under(seed, Duration::from_millis(term_ms), depose);
    }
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

/// An operation that succeeded, and the state of the znode that it wrote or read.
#[derive(Debug)]
struct Operation {
    is_write: bool,
    start: Instant,
    end: Instant,
    version: i32,
    value: Vec<u8>,
}

fn writes_are_linearizable_under(seed: u64, faults: &[Fault]) {
    let history = RefCell::new(Vec::<Operation>::new());
    let record = move |new: Operation| {
        let mut history = history.borrow_mut();
        // Versions name the order of the writes, so there is no need to search for one.
        for old in history.iter() {
            assert_eq!(
                old.version == new.version,
                old.value == new.value,
                "{old:?} and {new:?}"
            );
            let is_in_order = old.version + i32::from(new.is_write) <= new.version;
            assert!(
                old.end >= new.start || is_in_order,
                "{new:?} went back before {old:?}"
            );
        }
        history.push(new);
    };
    let values = Cell::new(0_u64);
    run(seed, faults, async move |client| {
        let (start, value) = (runtime::now(), next(&values).to_be_bytes().to_vec());
        client.sync("/node").await?;
        let node = client.get_data("/node").await?;
        let (end, version) = (runtime::now(), node.stat.version);
        record(Operation {
            is_write: false,
            start,
            end,
            version,
            value: node.data,
        });
        let start = end;
        let version = client.set_data("/node", &value, None).await?.version;
        record(Operation {
            is_write: true,
            start,
            end: runtime::now(),
            version,
            value,
        });
        Ok(())
    });
}

fn each_session_is_fifo_under(seed: u64, faults: &[Fault]) {
    let values = Cell::new(0_u64);
    // Each session has a znode. These are the values that it may hold after the session's requests
    // so far.
    let possible = RefCell::new(BTreeMap::<String, Vec<Vec<u8>>>::new());
    run(seed, faults, async move |client| {
        client.exists("/").await?;
        let path = &format!("/node/{}", client.session().id.0);
        if !possible.borrow().contains_key(path) {
            client.ensure_path(path, &Acl::open()).await?;
        }
        let values = [(); 3].map(|()| next(&values).to_be_bytes().to_vec());
        // All six requests are sent before the first reply arrives.
        let write_and_read =
            |value| join(client.set_data(path, value, None), client.get_data(path));
        let replies = join_all(values.iter().map(Vec::as_slice).map(write_and_read)).await;
        let mut possible = possible.borrow_mut();
        let possible = possible.entry(path.clone()).or_insert(vec![Vec::new()]);
        let mut outcome = Ok(());
        for (value, (written, read)) in values.iter().zip(replies) {
            // A write without a reply takes effect before the next request, or never.
            if written.is_ok() {
                possible.clear();
            }
            possible.push(value.clone());
            outcome = read.map(|read| {
                assert!(
                    possible.contains(&read.data),
                    "read {:?}, not one of {possible:?}",
                    read.data
                );
                *possible = vec![read.data];
            });
        }
        outcome
    });
}

fn ephemeral_names_are_unique_under(seed: u64, faults: &[Fault]) {
    let names = RefCell::new(BTreeSet::new());
    let mut simulation = run(seed, faults, async move |client| {
        let (mode, acl) = (CreateMode::EphemeralSequential, Acl::open());
        let create = || client.create("/node/n-", b"", mode, &acl);
        let (first, second) = join(create(), create()).await;
        for result in [&first, &second] {
            assert_ne!(
                result.as_ref().err().and_then(Error::code),
                Some(ErrorCode::NodeExists)
            );
            let Ok(created) = result else { continue };
            assert!(
                names.borrow_mut().insert(created.path.clone()),
                "{} was created twice",
                created.path
            );
            assert_eq!(created.stat.ephemeral_owner, client.session().id);
        }
        client.delete(&first?.path, None).await
    });
    for machine in SERVERS..SERVERS + CLIENTS {
        simulation.inflict(Fault::Crash(machine));
    }
    simulation.run_for(SESSION_TIMEOUT * 3);
    let servers = simulation.connect_string();
    let left = simulation.block_on(async move { start(&servers).get_children("/node").await });
    assert_eq!(left.unwrap().names, Vec::<String>::new());
}

fn a_watch_fires_first_under(seed: u64, faults: &[Fault]) {
    run(seed, faults, async |client| {
        let reader = client.repeating_reads();
        let (watched, mut watch) = reader.get_data_and_watch("/node").await?;
        // Give other clients time to write, and connections time to break.
        pause().await;
        if reader.get_data("/node").await?.stat.version == watched.stat.version {
            client.set_data("/node", b"", None).await?;
        }
        let event = watch.next().now_or_never().flatten();
        assert_eq!(
            event.map(|event| event.kind),
            Some(EventKind::NodeDataChanged)
        );
        Ok(())
    });
}

/// The server of the lock's holder is cut off from the other servers, but not from its clients.
#[derive(Clone, Debug)]
struct Outage {
    includes_leader: bool,
    /// When the server also pauses, so that it cannot close connections.
    pause_after_ms: Option<u64>,
}

fn outage() -> impl Strategy<Value = Outage> {
    (any::<bool>(), prop::option::of(0..4_000_u64)).prop_map(|(includes_leader, pause_after_ms)| {
        Outage {
            includes_leader,
            pause_after_ms,
        }
    })
}

fn a_lock_has_one_holder_under(seed: u64, outages: &[Outage]) {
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
                        holders.borrow_mut().push((client, server));
                    } else {
                        client.close().await;
                    }
                    pause().await;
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
        simulation.run_for(SESSION_TIMEOUT * 5);
        assert!(holders.borrow().len() > count, "nobody took over the lock");
        simulation.settle();
    }
}

fn a_dead_holders_lock_is_freed_under(seed: u64, term: Duration, depose: fn(usize) -> Fault) {
    let timeout = SESSION_TIMEOUT * 5;
    let mut simulation = Simulation::new(seed, SERVERS);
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

/// A few cases, unless `PROPTEST_CASES` asks for more.
fn config() -> ProptestConfig {
    let mut config = ProptestConfig::default();
    if std::env::var_os("PROPTEST_CASES").is_none() {
        config.cases = 16;
    }
    config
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

fn start(servers: &str) -> Client {
    let mut settings = ConnectSettings::default();
    settings.session_timeout = SESSION_TIMEOUT;
    Client::start(servers, settings).unwrap()
}

/// Waits until just after the next half second. So requests and faults come in bursts, in which
/// they race each other.
async fn pause() {
    let now = runtime::system_time().duration_since(UNIX_EPOCH).unwrap();
    let micros =
        500_000 - now.subsec_micros() % 500_000 + 100 * u32::from(runtime::random_seed()[0]);
    runtime::sleep(Duration::from_micros(micros.into())).await;
}

fn next(counter: &Cell<u64>) -> u64 {
    counter.replace(counter.get() + 1)
}
