//! With their defaults, the recipes give no wrong result in silence.

use futures::future::{join, join_all};
use std::assert_matches;
use std::time::Duration;
use vivarium_client::recipes::{
    Barrier, CachedTree, Counter, Discovery, DoubleBarrier, Election, Group, Instance, Lock, Queue,
    ReadWriteLock, Semaphore, Transaction,
};
use vivarium_client::runtime::{now, sleep, timeout};
use vivarium_client::{
    Acl, Client, ClientError, ConnectSettings, CreateMode, ErrorCode, Perms, RecipeError, ZnodePath,
};
use vivarium_sim::{Fault, Simulation};

const SECOND: Duration = Duration::from_secs(1);
/// The machine of `block_on`, in a simulation without applications.
const TEST: usize = 3;

fn connect(servers: &str) -> Client {
    Client::start(servers, ConnectSettings::default()).unwrap()
}

/// Runs `first` with a connection string, and returns its result for further steps.
fn begin<T: 'static>(first: impl AsyncFnOnce(String) -> T + 'static) -> (Simulation, T) {
    let mut simulation = Simulation::new(3, 3);
    let servers = simulation.connect_string();
    let result = simulation.block_on(async move { first(servers).await });
    (simulation, result)
}

async fn ann(servers: &str) -> Client {
    let client = connect(servers);
    client.add_auth("digest", b"ann:secret").await;
    client
}

/// An entry for the user who sets it.
fn own(perms: Perms) -> Acl {
    let (scheme, id) = ("auth".to_owned(), String::new());
    Acl { perms, scheme, id }
}

fn world(letters: &str) -> Acl {
    Acl::world(Perms::from_letters(letters).unwrap())
}

async fn create(client: &Client, path: &str, acl: &[Acl]) {
    let created = client.create(path, b"", CreateMode::Persistent, acl);
    created.await.unwrap();
}

async fn acl_of(client: &Client, path: &str) -> Vec<Acl> {
    client.get_acl(path).await.unwrap().0
}

#[test]
fn a_cache_follows_each_new_session_and_ends_with_its_client() {
    let (mut simulation, (client, mut cache)) = begin(async |servers| {
        let client = connect(&servers);
        client.ensure_path("/t/old", &Acl::open()).await.unwrap();
        let cache = CachedTree::open(&client, "/t").await.unwrap();
        (client, cache)
    });
    for _ in 0..2 {
        simulation.inflict(Fault::Isolate(TEST));
        simulation.run_for(30 * SECOND);
        assert!(cache.get("/t/old").unwrap().is_some());
        simulation.inflict(Fault::Heal);
        simulation.run_for(20 * SECOND);
    }
    let servers = simulation.connect_string();
    simulation.block_on(async move {
        for _ in 0..2 {
            let expiry = cache.changed().await.unwrap_err();
            assert_eq!(expiry.cause, ClientError::SessionExpired);
        }
        assert_eq!(timeout(SECOND, cache.changed()).await, None);
        connect(&servers).delete("/t/old", None).await.unwrap();
        cache.changed().await.unwrap();
        assert_eq!(cache.get("/t/old"), Ok(None));
        client.close().await;
        assert_eq!(cache.get("/t").unwrap_err().cause, ClientError::Closed);
        assert!(cache.nodes().is_err() && cache.changed().await.is_err());
    });
}

#[test]
fn a_cache_that_cannot_read_a_change_gives_no_old_data() {
    begin(async |servers| {
        let mut settings = ConnectSettings::default();
        settings.frame_bytes_max = 200;
        let (small, writer) = (
            Client::start(&servers, settings).unwrap(),
            connect(&servers),
        );
        create(&small, "/a", &Acl::open()).await;
        let mut cache = CachedTree::node(&small, "/a").await.unwrap();
        writer.set_data("/a", &[0; 15_000], None).await.unwrap();
        let refusal = cache.changed().await.unwrap_err();
        assert_matches!(refusal.cause, ClientError::TooLong { .. });
        assert_eq!(cache.get("/a"), Err(refusal));
    });
}

#[test]
fn a_put_whose_reply_is_lost_queues_one_item_and_leaves_no_marker() {
    for is_cancelled in [false, true] {
        let (mut simulation, client) = begin(async |servers| {
            let client = connect(&servers);
            (client.ensure_path("/q/entries", &Acl::open()).await).unwrap();
            client
        });
        assert!(simulation.inflict(Fault::LoseReply(TEST, 2 * SECOND)));
        simulation.block_on(async move {
            let limit = if is_cancelled { SECOND } else { 9 * SECOND };
            let put = timeout(limit, Queue::new(&client, "/q").put(b"pay")).await;
            assert_eq!(put, (!is_cancelled).then_some(Ok(())));
            sleep(5 * SECOND).await;
            let item = "/q/entries/entry-100-0000000000";
            let expected = ["/q", "/q/entries", item];
            assert_eq!(client.subtree("/q").await.unwrap(), expected);
        });
    }
}

#[test]
fn concurrent_calls_share_their_reads_of_the_acl() {
    begin(async |servers| {
        let queue = Queue::new(&connect(&servers), "/q");
        queue.put(b"").await.unwrap();
        let time_of = async |calls| {
            let began = now();
            let puts = join_all((0..calls).map(async |_| queue.clone().put(b"").await));
            assert!(puts.await.iter().all(Result::is_ok));
            now() - began
        };
        let (one, many) = (time_of(1).await, time_of(200).await);
        assert!(many < 10 * one, "{many:?} against {one:?}");
    });
}

#[test]
fn a_call_shares_no_read_of_the_acl_that_began_before_it() {
    begin(async |servers| {
        let (client, closed) = (ann(&servers).await, [own(Perms::ALL)]);
        let queue = Queue::new(&client, "/q");
        queue.put(b"").await.unwrap();
        let close_and_put = async {
            // The other put's read goes first.
            sleep(Duration::from_micros(1)).await;
            join(
                client.set_acl("/q/entries", &closed, None),
                queue.put(b"secret"),
            )
            .await
        };
        let (first, (set, second)) = join(queue.put(b""), close_and_put).await;
        assert!(first.is_ok() && set.is_ok() && second.is_ok());
        let secret = acl_of(&client, "/q/entries/entry-100-0000000002").await;
        assert_eq!(secret, acl_of(&client, "/q/entries").await);
    });
}

#[test]
fn concurrent_puts_keep_their_order_while_the_acl_is_read() {
    begin(async |servers| {
        let client = connect(&servers);
        (client.ensure_path("/q/entries", &Acl::open()).await).unwrap();
        let shared = Queue::new(&client, "/q");
        let put = async |item: u8| match item % 3 {
            0 => Queue::new(&client, "/q").put(&[item]).await,
            1 => (shared.clone().acl(&Acl::open()).put(&[item])).await,
            _ => shared.put(&[item]).await,
        };
        assert!(join_all((0..20).map(put)).await.iter().all(Result::is_ok));
        for expected in 0..20 {
            let item = shared.take().await.unwrap();
            assert_eq!(item.data(), [expected]);
            item.acknowledge().await.unwrap();
        }
    });
}

/// Uses every recipe below `root`, and returns what keeps their ephemeral znodes.
async fn use_every_recipe(client: &Client, root: &str) -> impl Sized + use<> {
    let at = |name| format!("{root}/{name}");
    Counter::new(client, &at("counter")).add(1).await.unwrap();
    Barrier::new(client, &at("gate")).set_up().await.unwrap();
    let transaction = Transaction::new(client, &at("marks")).check("/", None);
    transaction.commit().await.unwrap();
    let queue = Queue::new(client, &at("queue"));
    queue.put(b"").await.unwrap();
    let (services, instance) = (at("services"), Instance::new("s", "host", 1));
    (
        queue.take().await.unwrap(),
        Lock::new(client, &at("lock")).acquire().await.unwrap(),
        (ReadWriteLock::new(client, &at("rw")).write().await).unwrap(),
        (Election::latch(client, &at("latch")).campaign().await).unwrap(),
        (Semaphore::new(client, &at("pool"), 1).acquire().await).unwrap(),
        (DoubleBarrier::new(client, &at("round"), 1).enter().await).unwrap(),
        (Group::new(client, &at("group")).join("m", b"").await).unwrap(),
        (Discovery::new(client, &services).register(&instance).await).unwrap(),
    )
}

#[test]
fn every_recipe_inherits_the_acl_of_a_closed_subtree_also_above_a_chroot() {
    begin(async |servers| {
        let client = ann(&servers).await;
        let acl = [own(Perms::CREATE | Perms::READ | Perms::ADMIN)];
        create(&client, "/app", &acl).await;
        let chroot = ann(&format!("{servers}/app/chroot")).await;
        let below = client.below(&ZnodePath::parse("/app/below").unwrap());
        let _guards = (
            use_every_recipe(&client, "/app/plain").await,
            use_every_recipe(&chroot, "").await,
            use_every_recipe(&below, "").await,
        );
        client.sync("/").await.unwrap();
        let mut acl = vec![acl_of(&client, "/app").await.remove(0); 2];
        acl[1].perms = Perms::ALL;
        let paths = client.subtree("/app").await.unwrap();
        assert!(paths.len() > 75, "{paths:?}");
        for path in &paths[1..] {
            assert_eq!(acl_of(&client, path).await, acl, "{path}");
        }
    });
}

#[test]
fn a_user_can_use_a_recipe_again_below_a_parent_that_allows_only_creates_and_reads() {
    begin(async |servers| {
        let client = ann(&servers).await;
        create(&client, "/app", &[world("cr")]).await;
        let counter = Counter::new(&client, "/app/counter");
        for sum in 1..=2 {
            assert_eq!(counter.add(1).await.unwrap(), sum);
        }
    });
}

#[test]
fn a_client_that_may_not_delete_joins_an_existing_group_and_service() {
    begin(async |servers| {
        let client = connect(&servers);
        create(&client, "/app", &[world("cr")]).await;
        let _member = Group::new(&client, "/app").join("m", b"").await.unwrap();
        let (discovery, instance) = (
            Discovery::new(&client, "/"),
            Instance::new("app", "host", 1),
        );
        let _registration = discovery.register(&instance).await.unwrap();
    });
}

#[test]
fn an_acl_that_cannot_be_copied_names_the_setting_and_creates_nothing() {
    for (others, expected) in [
        ("c", RecipeError::UnreadableAcl),
        ("cr", RecipeError::MaskedAcl),
        ("cra", RecipeError::MissingRights),
    ] {
        begin(async move |servers| {
            let owner = ann(&servers).await;
            create(&owner, "/app", &[own(Perms::ALL), world(others)]).await;
            let client = connect(&servers);
            for error in [
                Lock::new(&client, "/app/a").acquire().await.unwrap_err(),
                Queue::new(&client, "/app/a").put(b"").await.unwrap_err(),
                Queue::new(&client, "/app/a").take().await.unwrap_err(),
                Barrier::new(&client, "/app/a/b")
                    .set_up()
                    .await
                    .unwrap_err(),
                (Semaphore::new(&client, "/app/a", 1).acquire().await).unwrap_err(),
                (DoubleBarrier::new(&client, "/app/a", 1).enter().await).unwrap_err(),
                (Group::new(&client, "/app/a").join("m", b"").await).unwrap_err(),
            ] {
                assert_eq!(error.cause, ClientError::Recipe(expected));
                assert!(error.to_string().contains("ConnectSettings::recipe_acl"));
            }
            let sum = Counter::new(&client, "/app/a").add(1).await;
            let commit = Transaction::new(&client, "/app/a").commit().await;
            for error in [
                sum.unwrap_err().to_string(),
                commit.unwrap_err().to_string(),
            ] {
                assert!(error.contains("ConnectSettings::recipe_acl"), "{error}");
            }
            owner.sync("/").await.unwrap();
            assert_eq!(owner.subtree("/app").await.unwrap(), ["/app"]);

            let mut settings = ConnectSettings::default();
            settings.recipe_acl = Some(Acl::open().to_vec());
            let client = Client::start(&servers, settings).unwrap();
            let _guards = use_every_recipe(&client, "/app").await;
            let given = [Acl::world(Perms::READ)];
            let barrier = Barrier::new(&client, "/app/given").acl(&given);
            barrier.set_up().await.unwrap();
            assert_eq!(acl_of(&client, "/app/given").await, given);
            assert_eq!(acl_of(&client, "/app/lock").await, Acl::open());
        });
    }
}

#[test]
fn znodes_get_the_acl_that_their_ancestor_has_now() {
    begin(async |servers| {
        let client = ann(&servers).await;
        let queue = Queue::new(&client, "/app/q");
        queue.put(b"").await.unwrap();
        let _member = Group::new(&client, "/app/g").join("m", b"").await.unwrap();
        for path in client.subtree("/app").await.unwrap() {
            let closed = [own(Perms::ALL)];
            client.set_acl(&path, &closed, None).await.unwrap();
        }
        queue.put(b"secret").await.unwrap();
        client.delete("/app/g/m__party__", None).await.unwrap();
        sleep(SECOND).await;
        for path in ["/app/q/entries/entry-100-0000000001", "/app/g/m__party__"] {
            assert_eq!(acl_of(&client, path).await, acl_of(&client, "/app").await);
        }
    });
}

#[test]
fn an_acl_that_serves_the_caller_is_inherited_unchanged() {
    begin(async |servers| {
        let (owner, stranger) = (ann(&servers).await, connect(&servers));
        create(&owner, "/shared", &[own(Perms::ALL), world("cr")]).await;
        Counter::new(&owner, "/shared/n").add(1).await.unwrap();
        let shared = acl_of(&owner, "/shared").await;
        assert_eq!(acl_of(&owner, "/shared/n").await, shared);

        // A lock needs no WRITE, but a counter does.
        create(&stranger, "/locks", &[world("cdr")]).await;
        for _ in 0..2 {
            let guard = Lock::new(&stranger, "/locks/a").acquire().await.unwrap();
            guard.release().await;
        }
        assert!(Counter::new(&stranger, "/locks/n").add(1).await.is_err());
        let paths = stranger.subtree("/locks").await.unwrap();
        assert_eq!(paths, ["/locks", "/locks/a"]);

        // A producer need not be able to delete items.
        create(&stranger, "/q", &Acl::open()).await;
        create(&stranger, "/q/entries", &[world("cr")]).await;
        Queue::new(&stranger, "/q").put(b"").await.unwrap();
    });
}

#[test]
fn a_lock_that_could_not_be_released_is_not_taken() {
    begin(async |servers| {
        let client = ann(&servers).await;
        create(&client, "/lock", &[world("cr")]).await;
        let error = Lock::new(&client, "/lock").acquire().await.unwrap_err();
        assert_eq!(error.cause, ClientError::Recipe(RecipeError::MissingRights));
        assert_eq!(client.subtree("/lock").await.unwrap(), ["/lock"]);
    });
}

#[test]
fn what_a_client_may_not_read_is_an_error_and_the_rest_of_a_cache_works() {
    begin(async |servers| {
        let (owner, stranger) = (ann(&servers).await, connect(&servers));
        owner.ensure_path("/t/open", &Acl::open()).await.unwrap();
        create(&owner, "/t/closed", &[own(Perms::ALL)]).await;
        stranger.sync("/").await.unwrap();
        let cache = CachedTree::open(&stranger, "/t").await.unwrap();
        assert!(cache.get("/t/open").unwrap().is_some());
        assert_eq!(cache.nodes().unwrap().len(), 2);
        assert_eq!(cache.unreadable(), ["/t/closed"]);
        for error in [
            cache.get("/t/closed").unwrap_err(),
            Group::new(&stranger, "/t").members().await.unwrap_err(),
            Group::new(&stranger, "/t/closed")
                .members()
                .await
                .unwrap_err(),
        ] {
            assert_eq!(error.code(), Some(ErrorCode::NoAuth));
            assert!(error.to_string().contains("/t/closed"), "{error}");
        }
        let services = Discovery::new(&stranger, "/t");
        assert!(services.instances::<()>("closed").await.is_err());
    });
}

#[test]
fn a_client_that_gave_up_at_a_double_barrier_can_try_another_size() {
    begin(async |servers| {
        let client = connect(&servers);
        let barrier = |size| DoubleBarrier::new(&client, "/round", size).acl(&Acl::open());
        assert!(timeout(SECOND, barrier(5).enter()).await.is_none());
        barrier(1).enter().await.unwrap().leave().await.unwrap();
    });
}

#[test]
fn a_lagging_server_does_not_hide_a_new_ancestor() {
    let mut simulation = Simulation::new(1, 3);
    let (servers, leader) = (simulation.connect_string(), simulation.leader().unwrap());
    simulation.block_on(async move {
        let at = |server| connect(servers.split(',').nth(server).unwrap());
        let (first, second) = (at(leader), at((leader + 1) % 3));
        let acl = [world("cdrw")];
        for round in 0..40 {
            create(&first, &format!("/{round}"), &acl).await;
            let path = format!("/{round}/n");
            Counter::new(&second, &path).add(1).await.unwrap();
            assert_eq!(acl_of(&second, &path).await, acl);
        }
    });
}

#[test]
fn a_second_size_is_refused_until_the_stored_one_is_changed() {
    begin(async |servers| {
        let client = connect(&servers);
        let _only = Semaphore::new(&client, "/s", 1).acquire().await.unwrap();
        let larger = Semaphore::new(&client, "/s", 3);
        let error = larger.acquire().await.unwrap_err().to_string();
        assert!(
            error.contains("/s") && error.contains("to change"),
            "{error}"
        );
        client.set_data("/s", b"3", None).await.unwrap();
        assert!(larger.acquire().await.unwrap().is_held());
    });
}

#[test]
fn a_registration_keeps_its_name_and_id() {
    begin(async |servers| {
        let services = Discovery::new(&connect(&servers), "/");
        let first = Instance::new("s", "old", 1);
        let registration = services.register(&first).await.unwrap();
        let known = services.instances::<()>("s").await.unwrap();
        registration.update(&Instance::new("t", "new", 1)).unwrap();
        let updated = services.instances_but("s", &known).await.unwrap().remove(0);
        assert_eq!((updated.name, updated.id), (first.name, first.id));
        assert_eq!(updated.address.as_deref(), Some("new"));
    });
}
