//! What `vivarium-client` does in situations that take simulated time or faults.

use futures::future::{join, join_all};
use futures::{FutureExt, StreamExt};
use std::assert_matches;
use std::cell::Cell;
use std::time::Duration;
use vivarium_client::recipes::{
    Barrier, CachedTree, Counter, Discovery, DoubleBarrier, Group, Instance, KeptNode, Lock, Queue,
    Semaphore, Transaction,
};
use vivarium_client::runtime::{interval, now, sleep, spawn_with_handle, timeout};
use vivarium_client::{
    Acl, AddWatchMode, Client, ClientError, ConnectSettings, CreateMode, ErrorCode, MultiError,
    Perms, Unreachable, ZnodePath,
};
use vivarium_sim::{Fault, Simulation};

const SECOND: Duration = Duration::from_secs(1);
/// The machine of `block_on`, in a simulation without applications.
const TEST: usize = 3;

/// Runs `first` with a new client, and returns its result for further steps.
fn begin<T: 'static>(first: impl AsyncFnOnce(Client) -> T + 'static) -> (Simulation, T) {
    begin_with(ConnectSettings::default(), first)
}

/// The settings of a client that waits out an outage of any length.
fn patient() -> ConnectSettings {
    let mut settings = ConnectSettings::default();
    settings.unreachable = Unreachable::KeepTrying;
    settings
}

fn begin_with<T: 'static>(
    settings: ConnectSettings,
    first: impl AsyncFnOnce(Client) -> T + 'static,
) -> (Simulation, T) {
    let mut simulation = Simulation::new(3, 3);
    let servers = simulation.connect_string();
    let result = simulation.block_on(async move {
        let client = Client::open(&servers, settings).await;
        first(client.unwrap()).await
    });
    (simulation, result)
}

#[test]
fn a_holder_is_not_told_of_a_short_election_and_outlasts_a_lost_quorum() {
    let acquire = async |it| Lock::new(&it, "/a").acquire().await.unwrap();
    let (mut simulation, guard) = begin_with(patient(), acquire);
    let is_lost_within = |simulation: &mut Simulation, seconds| {
        let guard = guard.clone();
        simulation.block_on(async move { timeout(SECOND * seconds, guard.lost()).await.is_some() })
    };
    for fault in [
        Fault::ResetConnections(TEST),
        Fault::Crash(simulation.leader().unwrap()),
    ] {
        simulation.inflict(fault);
        assert!(!is_lost_within(&mut simulation, 15));
    }
    simulation.inflict(Fault::Crash(simulation.leader().unwrap()));
    // Between a quarter and two thirds of the timeout of ten seconds are left.
    assert!(!is_lost_within(&mut simulation, 2));
    assert!(is_lost_within(&mut simulation, 5));
    simulation.run_for(40 * SECOND);
    simulation.settle();
    simulation.run_for(5 * SECOND);
    assert!(guard.is_held());
}

#[test]
fn attempts_that_are_abandoned_during_an_outage_leave_room_for_other_requests() {
    let mut settings = patient();
    settings.requests_max = 10;
    let (mut simulation, client) = begin_with(settings, async |client| client);
    assert!((0..2).all(|server| simulation.inflict(Fault::Crash(server))));
    simulation.run_for(15 * SECOND);
    let (read, kept) = simulation.block_on(async move {
        let (lock, pool) = (Lock::new(&client, "/a"), Semaphore::new(&client, "/b", 1));
        let (barrier, moment) = (DoubleBarrier::new(&client, "/c", 1), SECOND / 10);
        for _ in 0..20 {
            assert!(
                lock.acquire_within(Duration::ZERO)
                    .await
                    .is_err_and(|error| error.is_timeout())
            );
            assert!(
                pool.acquire_within(moment)
                    .await
                    .is_err_and(|error| error.is_timeout())
            );
            assert!(timeout(moment, barrier.enter()).await.is_none());
            assert!(
                timeout(moment, Queue::new(&client, "/d").take())
                    .await
                    .is_none()
            );
            assert!(
                timeout(moment, Group::new(&client, "/e").join("m", b""))
                    .await
                    .is_none()
            );
            assert!(
                timeout(moment, Counter::new(&client, "/f").add(1))
                    .await
                    .is_none()
            );
        }
        let read = spawn_with_handle(async move { client.exists("/a").await });
        sleep(moment).await;
        (read, spawn_with_handle(async move { lock.acquire().await }))
    });
    simulation.settle();
    simulation.block_on(async move {
        assert_eq!(read.await, Ok(Ok(None)));
        assert!(kept.await.unwrap().unwrap().is_held());
    });
}

#[test]
fn a_busy_kept_node_is_written_and_recreated() {
    begin(async |client| {
        let node = KeptNode::create(&client, "/a", b"", &Acl::open()).await;
        let node = node.unwrap();
        for _ in 0..2 {
            for load in 0..2_000_u32 {
                node.set_data(&load.to_be_bytes());
                sleep(SECOND / 10_000).await;
            }
            assert!(client.get_data("/a").await.unwrap().stat.version > 2);
            client.delete("/a", None).await.unwrap();
        }
    });
}

#[test]
fn closing_a_replacement_ends_earlier_kept_nodes_but_not_the_other_way_round() {
    let keep = async |client: Client, path| {
        let node = KeptNode::create(&client, path, b"", &Acl::open()).await;
        (client, node.unwrap())
    };
    let expire = |simulation: &mut Simulation| {
        for fault in [Fault::Isolate(TEST), Fault::Heal] {
            simulation.inflict(fault);
            simulation.run_for(20 * SECOND);
        }
    };
    let (mut simulation, (first, a)) = begin(async move |client| keep(client, "/a").await);
    expire(&mut simulation);
    let old = first.clone();
    let (second, b) = simulation.block_on(async move { keep(old.new_session(), "/b").await });
    expire(&mut simulation);
    let (third, c) = simulation.block_on(async move { keep(second.new_session(), "/c").await });
    simulation.block_on(async move { first.close().await });
    expire(&mut simulation);
    simulation.block_on(async move {
        assert_eq!(
            [a.is_there(), b.is_there(), c.is_there()],
            [false, true, true]
        );
        let last = third.new_session();
        let observer = last.new_session();
        last.close().await;
        observer.sync("/").await.unwrap();
        assert_eq!(
            observer.get_children("/").await.unwrap().names,
            ["zookeeper"]
        );
    });
}

#[test]
fn a_lease_ends_before_the_server_hears_of_the_close() {
    begin(async |client| {
        let lease = client.lease().await.unwrap();
        let lost = timeout(Duration::from_micros(1), lease.lost());
        assert_eq!(join(lost, client.close()).await.0, Some(()));
        assert_eq!(client.lease().await.unwrap_err().cause, ClientError::Closed);
    });
}

#[test]
fn a_burst_reaches_a_reader_and_gives_an_unread_stream_a_gap() {
    begin(async |client| {
        let (owner, acl) = (client.new_session(), Acl::open());
        let create = |_| owner.create("/n", b"", CreateMode::EphemeralSequential, &acl);
        join_all((0..5_000).map(create)).await;
        client.sync("/").await.unwrap();
        let watch = client.add_watch("/", AddWatchMode::PersistentRecursive);
        let (watch, unread) = (watch.await.unwrap(), client.events().await);
        let mut elsewhere = client
            .below(&ZnodePath::parse("/n").unwrap())
            .events()
            .await;
        let read = watch.take(5_000).map(|it| it.is_gap()).collect::<Vec<_>>();
        assert_eq!(join(read, owner.close()).await.0, [false; 5_000]);
        let unread: Vec<_> = unread.collect().await;
        assert!(unread.len() == 1_025 && unread[1_024].is_gap());
        assert_eq!(elsewhere.next().now_or_never(), None);
    });
}

#[test]
fn a_crowd_of_requests_waits_and_needs_no_polling() {
    begin(async |client| {
        let mut reads: Vec<_> = (0..11_000).map(|_| Box::pin(client.exists("/"))).collect();
        assert!(reads.iter_mut().all(|it| it.now_or_never().is_none()));
        client.exists("/").await.unwrap();
        assert!(
            reads
                .iter_mut()
                .all(|it| it.now_or_never().unwrap().is_ok())
        );
    });
}

#[test]
fn a_timeout_of_zero_takes_only_what_is_free() {
    begin(async |client| {
        let (lock, pool) = (Lock::new(&client, "/a"), Semaphore::new(&client, "/b", 1));
        let zero = Duration::ZERO;
        let take = || join(lock.acquire_within(zero), pool.acquire_within(zero));
        for _ in 0..2 {
            let held = take().await;
            assert_matches!(held, (Ok(_), Ok(_)));
            assert_matches!(take().await, (Err(a), Err(b)) if a.is_timeout() && b.is_timeout());
            sleep(SECOND).await;
        }
    });
}

#[test]
fn a_locks_directory_goes_only_on_request() {
    begin(async |client| {
        for lock in [
            Lock::new(&client, "/l/a").in_container(),
            Lock::new(&client, "/l/b"),
        ] {
            drop(lock.acquire().await.unwrap());
        }
        sleep(130 * SECOND).await;
        assert_eq!(client.subtree("/l").await.unwrap(), ["/l", "/l/b"]);
    });
}

#[test]
fn every_recipe_works_at_the_root_of_a_chroot() {
    begin(async |client| {
        let below = |path| client.below(&ZnodePath::parse(path).unwrap());
        let lock = Lock::new(&below("/a"), "/").named("me");
        let _guard = lock.acquire().await.unwrap();
        assert_eq!(lock.contenders().await.unwrap(), ["me"]);
        let _lease = Semaphore::new(&below("/b"), "/", 1)
            .acquire()
            .await
            .unwrap();
        let _lease = Semaphore::of_curator(&below("/c"), "/", 1)
            .acquire()
            .await
            .unwrap();
        let inside = DoubleBarrier::new(&below("/d"), "/", 1).enter().await;
        inside.unwrap().leave().await.unwrap();
        assert_eq!(Counter::new(&below("/e"), "/").add(2).await, Ok(2));
        let queue = Queue::new(&below("/f"), "/");
        queue.put(b"").await.unwrap();
        queue.take().await.unwrap().acknowledge().await.unwrap();
        let group = Group::new(&below("/g"), "/");
        let _members = (group.join("m", b"1").await, group.join("m", b"2").await);
        assert!(group.join("m/n", b"").await.is_err());
        assert_matches!(&group.members().await.unwrap()[..], [it] if it.data == b"2");
        let services = Discovery::new(&below("/h"), "/");
        let _registration = services.register(&Instance::new("s", "host", 1)).await;
        assert!(
            services
                .register(&Instance::new("s/t", "", 1))
                .await
                .is_err()
        );
        assert_eq!(services.instances::<()>("s").await.unwrap().len(), 1);
    });
}

#[test]
fn a_registration_reports_a_refusal_recovers_and_ends_with_its_client() {
    let (mut simulation, (client, instance, registration)) = begin(async |client| {
        let instance = Instance::new("s", "host", 1);
        let registration = Discovery::new(&client, "/").register(&instance).await;
        let mut acl = Acl::open().to_vec();
        acl[0].perms = Perms::READ | Perms::ADMIN;
        client.set_acl("/s", &acl, None).await.unwrap();
        (client, instance, registration.unwrap())
    });
    for fault in [Fault::Isolate(TEST), Fault::Heal] {
        simulation.inflict(fault);
        simulation.run_for(20 * SECOND);
    }
    assert_eq!(
        registration.failure().unwrap().code(),
        Some(ErrorCode::NoAuth)
    );
    simulation.block_on(async move {
        let other = client.new_session();
        other.set_acl("/s", &Acl::open(), None).await.unwrap();
        sleep(31 * SECOND).await;
        assert_eq!(registration.failure(), None);
        assert_eq!(other.get_all_children_number("/s").await, Ok(1));
        client.close().await;
        other.delete("/s", None).await.unwrap();
        assert!(registration.update(&instance).is_err());
    });
}

#[test]
fn a_stale_server_makes_no_client_skip_a_write() {
    let mut simulation = Simulation::new(1, 3);
    let (servers, leader) = (simulation.connect_string(), simulation.leader().unwrap());
    simulation.block_on(async move {
        let [first, second] = [leader, (leader + 1) % 3].map(|server| {
            let address = servers.split(',').nth(server).unwrap();
            Client::start(address, ConnectSettings::default()).unwrap()
        });
        let (mode, acl) = (CreateMode::Persistent, Acl::open());
        for _ in 0..40 {
            first.create("/a", b"", mode, &acl).await.unwrap();
            second.update("/a", |_| b"text".to_vec()).await.unwrap();
            first.set_data("/a", b"1", None).await.unwrap();
            assert_eq!(Counter::new(&second, "/a").add(1).await, Ok(2));
            second.delete("/a", None).await.unwrap();
            first.create("/a", b"", mode, &acl).await.unwrap();
            assert_eq!(second.delete_recursive("/a").await, Ok(1));
            first.create("/a", b"", mode, &acl).await.unwrap();
            first.delete("/a", None).await.unwrap();
            Barrier::new(&second, "/a").set_up().await.unwrap();
            first.delete("/a", None).await.unwrap();
        }
    });
}

#[test]
fn concurrent_writers_of_one_node_need_few_attempts() {
    begin(async |client| {
        let add = async |_| Counter::new(&client, "/n").add(1).await.unwrap();
        assert_eq!(join_all((0..100).map(add)).await.iter().max(), Some(&100));
        let attempts = Cell::new(0);
        let change = |data: &[u8]| {
            attempts.set(attempts.get() + 1);
            data.to_vec()
        };
        join_all((0..100).map(|_| client.update("/n", change))).await;
        assert!(attempts.get() < 1_000, "{attempts:?}");
        assert_eq!(client.get_data("/n").await.unwrap().stat.version, 200);
    });
}

#[test]
fn a_busy_tree_is_cached_and_deleted() {
    begin(async |client| {
        let (writer, acl) = (client.new_session(), Acl::open());
        writer.ensure_path("/t", &acl).await.unwrap();
        let rewrite = async |_| while writer.set_data("/t", b"", None).await.is_ok() {};
        let add = async {
            let mode = CreateMode::PersistentSequential;
            while writer.create("/t/n", b"", mode, &acl).await.is_ok() {
                sleep(SECOND / 50).await;
            }
        };
        let read = async {
            let mut tree = CachedTree::open(&client, "/t").await.unwrap();
            while tree.nodes().unwrap().len() < 4 {
                tree.changed().await.unwrap();
            }
            assert!(client.delete_recursive("/t").await.unwrap() >= 4);
        };
        let all = join(join(join_all((0..8).map(rewrite)), add), read);
        timeout(2 * SECOND, all).await.unwrap();
    });
}

#[test]
fn a_transaction_cannot_delete_the_directory_of_its_marker() {
    begin(async |client| {
        client.ensure_path("/m", &Acl::open()).await.unwrap();
        let result = Transaction::new(&client, "/m")
            .delete("/m", None)
            .commit()
            .await;
        assert_matches!(result, Err(MultiError::Part { code, .. }) if code == ErrorCode::NotEmpty);
    });
}

#[test]
fn a_loop_around_what_is_always_ready_fails() {
    for kind in 0..3 {
        let spin = async move |client: Client| {
            let mut cache = CachedTree::node(&client, "/").await.unwrap();
            let (lease, mut events) = (client.lease().await.unwrap(), client.events().await);
            client.close().await;
            loop {
                match kind {
                    0 => drop(events.next().await),
                    1 => drop(cache.changed().await),
                    _ => lease.lost().await,
                }
            }
        };
        let panic = std::panic::catch_unwind(|| drop(begin::<()>(spin))).unwrap_err();
        assert!(
            panic
                .downcast_ref::<String>()
                .unwrap()
                .contains("busy loop")
        );
    }
}

#[test]
fn a_task_can_be_awaited_aborted_or_left_running() {
    begin(async |client| {
        let lock = Lock::new(&client, "/a");
        let hold = |seconds: u32| {
            let lock = lock.clone();
            spawn_with_handle(async move {
                let _guard = lock.acquire().await;
                sleep(SECOND * seconds).await;
                seconds
            })
        };
        assert_eq!(hold(1).await, Ok(1));
        let task = hold(100);
        drop(hold(100));
        sleep(SECOND).await;
        task.abort();
        assert!(task.await.is_err());
        assert_eq!(lock.contenders().await.unwrap().len(), 1);
    });
}

#[test]
fn an_interval_neither_drifts_nor_loses_a_tick() {
    begin(async |_| {
        let (start, mut ticks) = (now(), interval(2 * SECOND));
        assert_eq!((ticks.tick().await, now()), (start, start));
        assert_eq!(timeout(SECOND, ticks.tick()).await, None);
        sleep(4 * SECOND).await;
        for (due, at) in [(2, 5), (4, 5), (6, 6)] {
            assert_eq!(ticks.tick().await - start, due * SECOND);
            assert_eq!((now() - start).as_secs(), at);
        }
    });
}
