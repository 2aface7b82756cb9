//! Applications that drop the futures of every recipe at any await, or stop polling them. The rules
//! are those in the README of `vivarium-client`.

use crate::network::{self, MUTE, UNREACHABLE, name_of};
use futures::future::{FutureExt, LocalBoxFuture, join, join_all};
use futures::stream::StreamExt;
use proptest::test_runner::Config;
use std::cell::{Cell, RefCell};
use std::future::{pending, poll_fn};
use std::rc::{Rc, Weak};
use std::task::Poll;
use std::time::Duration;
use vivarium_client::recipes::{
    Barrier, CachedTree, Counter, CounterError, Discovery, DoubleBarrier, Election, Group,
    Instance, KeptNode, Lease, Lock, LockGuard, Queue, ReadWriteLock, Semaphore, Transaction,
};
use vivarium_client::runtime::{random_seed, sleep, timeout};
use vivarium_client::{Acl, Client, ConnectSettings, ConnectionState, CreateMode, Error};
use vivarium_sim::{Fault, Simulation, proptest};

const SECOND: Duration = Duration::from_secs(1);

fn random(below: u8) -> u8 {
    random_seed()[0] % below
}

#[derive(Default)]
struct World {
    /// The guards that exist, each with its path and whether it is exclusive.
    guards: RefCell<Vec<(&'static str, bool, Weak<Guard>)>>,
    /// For each write, whether it must have been applied, if that is certain.
    writes: RefCell<Vec<(Write, Option<bool>)>>,
    /// The machine that has just begun a write.
    writer: Cell<Option<usize>>,
    /// For each machine, whether its membership reports no failure.
    is_member: [Cell<bool>; 5],
    is_calm: Cell<bool>,
    finished: Cell<usize>,
}

enum Guard {
    Lock(LockGuard),
    Lease(Lease),
}

impl Guard {
    fn is_held(&self) -> bool {
        match self {
            Guard::Lock(guard) => guard.is_held(),
            Guard::Lease(lease) => lease.is_held(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Write {
    Create,
    Put,
    Add,
    SetUp,
    Commit,
}

impl Write {
    /// An error says whether its outcome is unknown.
    async fn make(self, client: Client, id: usize) -> Result<(), bool> {
        let (path, mode, acl) = (format!("/w{id}"), CreateMode::Persistent, Acl::open());
        let result = match self {
            Write::Create => client.create(&path, b"", mode, &acl).await.map(drop),
            Write::Put => Queue::new(&client, "/puts").put(path.as_bytes()).await,
            Write::SetUp => Barrier::new(&client, &path).set_up().await,
            Write::Add => match Counter::new(&client, &path).add(1).await {
                Err(CounterError::Request(error)) => Err(error),
                sum => Ok(sum.unwrap()).map(|sum| assert_eq!(sum, 1)),
            },
            Write::Commit => {
                let transaction =
                    Transaction::new(&client, "/marks").create(&path, b"", mode, &acl);
                let result = transaction.commit().await;
                return result.map(drop).map_err(|it| it.is_outcome_unknown());
            }
        };
        result.map_err(|error| error.is_outcome_unknown())
    }
}

async fn hold(client: Client, world: Rc<World>) -> Result<(), Error> {
    let kind = usize::from(random(5));
    let (path, is_exclusive) = (["/rw", "/rw", "/lock", "/latch", "/pool"][kind], kind > 0);
    let guard = Rc::new(match kind {
        0 => Guard::Lock(ReadWriteLock::new(&client, path).read().await?),
        1 => Guard::Lock(ReadWriteLock::new(&client, path).write().await?),
        2 => Guard::Lock(Lock::new(&client, path).in_container().acquire().await?),
        3 => Guard::Lock(Election::latch(&client, path).campaign().await?),
        _ => Guard::Lease(Semaphore::new(&client, path, 1).acquire().await?),
    });
    for (other_path, excludes, other) in &*world.guards.borrow() {
        let conflicts = *other_path == path && (*excludes || is_exclusive) && guard.is_held();
        let is_held = other.upgrade().is_some_and(|it| it.is_held());
        assert!(!(conflicts && is_held), "rule 1: {path} has two holders");
    }
    let entry = (path, is_exclusive, Rc::downgrade(&guard));
    world.guards.borrow_mut().push(entry);
    let lost = match &*guard {
        Guard::Lock(guard) if random(2) == 0 => guard.revoked().boxed(),
        Guard::Lock(guard) => guard.lost().boxed(),
        Guard::Lease(lease) => lease.lost().boxed(),
    };
    let is_told = timeout(SECOND * random(4).into(), lost).await.is_some();
    assert_eq!(is_told, !guard.is_held(), "rule 1: `lost` and `is_held`");
    match Rc::into_inner(guard).unwrap() {
        Guard::Lock(guard) => guard.release().await,
        Guard::Lease(lease) => lease.release().await,
    }
    Ok(())
}

async fn use_a_recipe(client: Client) -> Result<(), Box<dyn std::error::Error>> {
    let name = random(4).to_string();
    match random(9) {
        0 => {
            DoubleBarrier::new(&client, "/round", 2)
                .enter()
                .await?
                .leave()
                .await?;
        }
        1 => {
            Group::new(&client, "/group")
                .join(&name, b"")
                .await?
                .leave()
                .await;
        }
        2 => {
            KeptNode::create(&client, "/kept", b"", &Acl::open())
                .await?
                .delete()
                .await;
        }
        3 => {
            let services = Discovery::new(&client, "/services");
            let registration = services.register(&Instance::new(&name, "host", 1)).await?;
            registration.remove().await;
        }
        4 => CachedTree::open(&client, "/group").await?.changed().await?,
        5 => Barrier::new(&client, "/kept").wait().await?,
        6 => drop(Counter::new(&client, "/count").add(1).await?),
        7 => drop(client.lease().await?),
        _ => {
            let queue = Queue::new(&client, "/jobs");
            queue.put(b"").await?;
            queue.take().await?.acknowledge().await?;
        }
    }
    Ok(())
}

/// Polls `future` for a random time, or a random number of times.
async fn dabble<T>(future: &mut LocalBoxFuture<'static, T>) -> Option<T> {
    let mut polls = [1 + random(8), u8::MAX][usize::from(random(2))];
    let counted = poll_fn(|cx| {
        polls -= 1;
        match future.poll_unpin(cx) {
            Poll::Pending if polls == 0 => Poll::Ready(None),
            Poll::Pending => Poll::Pending,
            Poll::Ready(output) => Poll::Ready(Some(output)),
        }
    });
    let limit = [SECOND / (1 << random(12)), 7 * SECOND][usize::from(random(3).min(1))];
    timeout(limit, counted).await.flatten()
}

/// Holds a lock that nobody else wants, so that faults always meet a holder.
async fn lead(client: Client, machine: usize, world: &World) -> Result<(), Error> {
    let guard = Lock::new(&client, &format!("/{machine}")).acquire().await?;
    while !world.is_calm.get() && timeout(SECOND, guard.lost()).await.is_none() {
        assert!(guard.is_held(), "rule 1: the holder was not told");
    }
    Ok(())
}

/// Stays in a group, and joins again whenever it is told that it is no member.
async fn belong(live_client: impl Fn() -> Client, machine: usize, world: &World) {
    world.is_member[machine].set(false);
    while !world.is_calm.get() {
        sleep(SECOND).await;
        let group = Group::new(&live_client(), "/members");
        let Ok(membership) = group.join(&machine.to_string(), b"").await else {
            continue;
        };
        world.is_member[machine].set(true);
        while !world.is_calm.get() && membership.failure().is_none() {
            sleep(SECOND / 2).await;
        }
        world.is_member[machine].set(false);
    }
}

async fn write(client: &Client, machine: usize, world: &World) {
    use Write::{Add, Commit, Create, Put, SetUp};
    let kind = [Create, Put, Put, Put, Add, SetUp, Commit][usize::from(random(7))];
    let id = world.writes.borrow().len();
    world.writes.borrow_mut().push((kind, None));
    let mut events = client.events().await;
    sleep(SECOND / 1_000).await;
    world.writer.set(Some(machine));
    let was_disconnected = client.session().state == ConnectionState::Connecting;
    let result = dabble(&mut kind.make(client.clone(), id).boxed_local()).await;
    let is_unsent = was_disconnected && events.next().now_or_never().is_none();
    world.writes.borrow_mut()[id].1 = match result {
        Some(Ok(())) => Some(true),
        Some(Err(is_unknown)) => (!is_unknown).then_some(false),
        None => (is_unsent && kind != Commit).then_some(false),
    };
}

async fn application(servers: String, machine: usize, world: Rc<World>) {
    let mut settings = ConnectSettings::default();
    settings.session_timeout = 4 * SECOND;
    let latest = RefCell::new(Client::start(&servers, settings).unwrap());
    let live_client = || {
        if matches!(latest.borrow().session().state, ConnectionState::Over(_)) {
            drop(latest.replace_with(|client| client.new_session()));
        }
        latest.borrow().clone()
    };
    let work = async |job| {
        let mut unpolled = Vec::new();
        while !world.is_calm.get() {
            sleep(SECOND * random(100).into() / 100).await;
            let mut future = match job {
                0 => hold(live_client(), Rc::clone(&world))
                    .map(drop)
                    .boxed_local(),
                1 => use_a_recipe(live_client()).map(drop).boxed_local(),
                2 => {
                    let _ = lead(live_client(), machine, &world).await;
                    continue;
                }
                _ => {
                    write(&live_client(), machine, &world).await;
                    continue;
                }
            };
            if dabble(&mut future).await.is_none() && random(2) == 0 {
                // An unpolled holder rightly blocks its rivals, so few of those are kept.
                unpolled.truncate(job * 10);
                unpolled.push(future);
            }
        }
        unpolled
    };
    let jobs = join_all([0, 1, 2, 3, 4].map(work));
    let (unpolled, ()) = join(jobs, belong(live_client, machine, &world)).await;
    let mut unpolled: Vec<_> = unpolled.into_iter().flatten().collect();
    sleep(3 * SECOND).await;
    let client = live_client();
    for _ in 0..10 {
        let mut future = use_a_recipe(client.clone()).map(drop).boxed_local();
        (&mut future).now_or_never();
        unpolled.push(future);
    }
    Counter::new(&client, "/count").add(1).await.unwrap();
    let guard = Lock::new(&client, &format!("/{machine}"))
        .acquire()
        .await
        .unwrap();
    let lost = timeout(3 * SECOND, guard.lost()).await;
    assert_eq!(lost, None, "rule 2: a lease is not renewed");
    drop((guard, unpolled));
    world.finished.set(world.finished.get() + 1);
    pending::<()>().await;
}

async fn check_znodes(servers: String, world: Rc<World>) {
    let opened = timeout(
        5 * SECOND,
        Client::open(&servers, ConnectSettings::default()),
    )
    .await;
    let client = opened.expect("a silent address costs too much").unwrap();
    let tree = CachedTree::open(&client, "/").await.unwrap();
    let nodes = tree.nodes().unwrap();
    for (path, node) in &nodes {
        assert_eq!(node.stat.ephemeral_owner.0, 0, "rule 2: {path} is left");
    }
    for (id, (kind, expected)) in world.writes.take().into_iter().enumerate() {
        let path = format!("/w{id}");
        let is_applied = match kind {
            Write::Put => {
                let items = nodes
                    .iter()
                    .filter(|(_, it)| it.data == path.as_bytes())
                    .count();
                assert!(items < 2, "{path} is queued {items} times");
                items == 1
            }
            Write::Add => tree
                .get(&path)
                .unwrap()
                .is_some_and(|it| !it.data.is_empty()),
            Write::Create | Write::SetUp | Write::Commit => tree.get(&path).unwrap().is_some(),
        };
        assert_ne!(expected, Some(!is_applied), "rule 3 or 5: {kind:?} {path}");
    }
}

/// Leaves an application with one server, which has no quorum and closes its handshakes. The
/// others expire its session.
fn cut_off_with_a_minority(simulation: &mut Simulation, seed: u64, world: &World) {
    let [.., which_machine, which_server] = seed.to_be_bytes().map(usize::from);
    let (machine, server) = (3 + which_machine % 2, which_server % 3);
    simulation.run_for(10 * SECOND);
    assert!(world.is_member[machine].get(), "rule 2: a member is stuck");
    for other in (0..3).filter(|other| *other != server) {
        simulation.inflict(Fault::Partition(server, other));
        simulation.inflict(Fault::Partition(machine, other));
    }
    simulation.run_for(20 * SECOND);
    let is_told = !world.is_member[machine].get();
    assert!(is_told, "rule 5: a member in a minority was not told");
    simulation.inflict(Fault::Heal);
}

/// The servers behind one silent address, as a list or as one name.
fn with_a_silent_address(servers: &str, choice: u8) -> String {
    let list = format!("{},{servers}", [UNREACHABLE, MUTE][usize::from(choice & 1)]);
    if choice & 2 == 0 {
        list
    } else {
        name_of(&list)
    }
}

fn simulate(seed: u64) {
    let mut simulation = Simulation::new(seed, 3);
    let (servers, world) = (simulation.connect_string(), Rc::new(World::default()));
    let choices = seed.to_be_bytes();
    for (machine, choice) in (3..5).zip(choices) {
        // A third of the applications have no silent address.
        let servers = match choice % 3 {
            0 => servers.clone(),
            _ => with_a_silent_address(&servers, choice),
        };
        let world = Rc::clone(&world);
        simulation.spawn(move || {
            let application = application(servers.clone(), machine, world.clone());
            network::scope(Duration::ZERO, application)
        });
    }
    simulation.run_with_faults(20 * SECOND);
    simulation.settle();
    // Random faults seldom end a session while a write is under way.
    for _ in 0..4 {
        simulation.run_for(2 * SECOND);
        world.writer.take();
        let mut rounds = 0..100_000;
        while world.writer.get().is_none() {
            assert!(rounds.next().is_some(), "nobody begins to write");
            simulation.run_for(SECOND / 500);
        }
        simulation.inflict(Fault::Isolate(world.writer.take().unwrap()));
        simulation.run_for(6 * SECOND);
        simulation.inflict(Fault::Heal);
    }
    cut_off_with_a_minority(&mut simulation, seed, &world);
    world.is_calm.set(true);
    simulation.run_for(20 * SECOND);
    assert_eq!(world.finished.get(), 2, "rule 2: an application is stuck");
    let servers = with_a_silent_address(&servers, choices[2]);
    simulation.block_on(network::scope(Duration::ZERO, check_znodes(servers, world)));
}

#[test]
fn the_clients_rules_hold_for_futures_that_are_dropped_or_not_polled() {
    proptest!(Config::with_cases(10), |(seed: u64)| simulate(seed));
}
