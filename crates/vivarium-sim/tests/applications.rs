//! What an application sees of the simulation.

use crate::worker;
use futures::StreamExt;
use futures::channel::mpsc;
use std::cell::Cell;
use std::panic::catch_unwind;
use std::rc::Rc;
use std::time::Duration;
use vivarium_client::recipes::{CachedTree, Counter, KeptNode, Lock, Queue};
use vivarium_client::{Acl, Client, ConnectSettings, CreateMode, EventKind, KeeperState, runtime};
use vivarium_sim::{Fault, Simulation};

const SECOND: Duration = Duration::from_secs(1);

async fn open(servers: String) -> Client {
    Client::open(&servers, ConnectSettings::default())
        .await
        .unwrap()
}

#[test]
fn a_worker_without_fencing_fails_in_the_same_way_each_time() {
    let failure = |seed| {
        let panic = catch_unwind(|| worker::simulate(seed, false)).err()?;
        Some((seed, *panic.downcast::<String>().unwrap()))
    };
    let (seed, message) = (0..100).find_map(failure).expect("some seed fails");
    assert!(message.contains("was issued twice"), "{message}");
    assert_eq!(failure(seed), Some((seed, message)));
    assert!(worker::simulate(seed, true) > 0);
}

#[test]
fn a_worker_with_fencing_passes() {
    for seed in 0..10 {
        assert!(worker::simulate(seed, true) > 0);
    }
}

/// Uses the client's randomness, clocks and background tasks in as many ways as possible.
async fn use_recipes(client: &Client) -> Result<(), Box<dyn std::error::Error>> {
    let name = format!("/members/{}", runtime::random_seed()[0]);
    let _member = KeptNode::create(client, &name, b"", &Acl::open()).await?;
    let _members = CachedTree::open(client, "/members").await?;
    let (lock, queue) = (Lock::new(client, "/lock"), Queue::new(client, "/queue"));
    loop {
        match lock.acquire_within(SECOND).await {
            Ok(guard) => {
                Counter::new(client, "/counter").add(1).await?;
                guard.release().await;
            }
            Err(error) if error.is_timeout() => {}
            Err(error) => return Err(error.into()),
        }
        queue
            .put(format!("{:?}", runtime::system_time()).as_bytes())
            .await?;
        queue.take().await?.acknowledge().await?;
        runtime::sleep(SECOND).await;
    }
}

#[test]
fn a_seed_replays_exactly_and_other_seeds_differ() {
    let trace_hash = |seed| {
        let mut simulation = Simulation::new(seed, 3);
        for _ in 0..2 {
            let servers = simulation.connect_string();
            simulation.spawn(move || {
                let mut client = Client::start(&servers, ConnectSettings::default()).unwrap();
                async move {
                    loop {
                        use_recipes(&client).await.unwrap_err();
                        client = client.new_session();
                    }
                }
            });
        }
        simulation.run_with_faults(40 * SECOND);
        simulation.trace_hash()
    };
    let hashes = [0, 1, 2].map(trace_hash);
    assert_eq!(hashes, [0, 1, 2].map(trace_hash));
    assert!(hashes[0] != hashes[1] && hashes[1] != hashes[2]);
}

#[test]
fn a_paused_or_isolated_application_loses_its_session_and_others_see_it() {
    for fault in [Fault::Pause, Fault::Isolate] {
        let mut simulation = Simulation::new(1, 3);
        let servers = simulation.connect_string();
        let observer = simulation.block_on(open(servers.clone()));
        let (sender, states) = mpsc::unbounded();
        let machine = simulation.spawn(move || {
            let (servers, sender) = (servers.clone(), sender.clone());
            async move {
                let client = open(servers).await;
                let mut events = client.events().await;
                client
                    .create("/here", b"", CreateMode::Ephemeral, &Acl::open())
                    .await
                    .unwrap();
                while let Some(event) = events.next().await {
                    sender.unbounded_send(event.state).unwrap();
                }
                sender.close_channel();
            }
        });
        simulation.run_for(SECOND);
        assert!(simulation.inflict(fault(machine)));
        let (event, waited) = simulation.block_on(async move {
            let start = runtime::now();
            let (_, mut watch) = observer.get_data_and_watch("/here").await.unwrap();
            (watch.next().await.unwrap(), runtime::now() - start)
        });
        assert_eq!(event.kind, EventKind::NodeDeleted);
        assert!((8..15).contains(&waited.as_secs()), "{waited:?}");
        simulation.settle();
        let states: Vec<KeeperState> = simulation.block_on(states.collect());
        assert_eq!(states.last(), Some(&KeeperState::Expired));
    }
}

#[test]
fn a_session_survives_the_leader() {
    let mut simulation = Simulation::new(2, 3);
    let client = simulation.block_on(open(simulation.connect_string()));
    let leader = simulation.leader().unwrap();
    simulation.inflict(Fault::Crash(leader));
    simulation
        .block_on(async move { client.repeating_reads().sync("/").await })
        .unwrap();
    assert_ne!(simulation.leader().unwrap(), leader);
}

#[test]
fn a_crash_ends_all_tasks_and_a_restart_calls_an_unfinished_main_again() {
    let mut simulation = Simulation::new(3, 1);
    let ticks = Rc::new(Cell::new(0));
    let counter = Rc::clone(&ticks);
    let machine = simulation.spawn(move || {
        let ticks = Rc::clone(&counter);
        async move {
            for _ in 0..3 {
                runtime::sleep(SECOND).await;
                ticks.set(ticks.get() + 1);
            }
        }
    });
    for (runs_for, expected) in [(SECOND * 3 / 2, 1), (SECOND * 9, 4), (SECOND * 9, 4)] {
        simulation.run_for(runs_for);
        simulation.inflict(Fault::Crash(machine));
        simulation.run_for(SECOND * 9);
        assert_eq!(ticks.get(), expected);
        simulation.inflict(Fault::Restart(machine));
    }
}

#[tokio::test]
async fn a_simulation_runs_within_a_tokio_test() {
    let mut simulation = Simulation::new(4, 1);
    let client = simulation.block_on(open(simulation.connect_string()));
    simulation.block_on(async move {
        for _ in 0..200 {
            assert!(client.exists("/").await.unwrap().is_some());
        }
    });
}

#[test]
fn addresses_outside_the_simulation_are_rejected() {
    let mut simulation = Simulation::new(5, 1);
    for servers in ["localhost:2181", "127.0.0.1:2181"] {
        let opened = simulation.block_on(Client::open(servers, ConnectSettings::default()));
        let error = opened.unwrap_err().to_string();
        assert!(error.contains("use Simulation::connect_string"), "{error}");
    }
}

#[test]
#[should_panic(expected = "waiting for the future of block_on")]
fn a_deadlock_fails_the_test() {
    Simulation::new(6, 1).block_on(runtime::sleep(Duration::MAX));
}

#[test]
#[should_panic(expected = "is in a busy loop")]
fn a_busy_loop_fails_the_test() {
    Simulation::new(7, 1).block_on(std::future::poll_fn::<(), _>(|cx| {
        cx.waker().wake_by_ref();
        std::task::Poll::Pending
    }));
}
