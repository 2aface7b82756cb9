//! Recipes of several clients, with servers that die.

use crate::{builder, connect, connect_with_short_timeout, server_for_short_sessions};
use std::time::Duration;
use tokio::time::Instant;
use vivarium_client::recipes::{
    CachedTree, Election, Group, Lock, LockGuard, Member, Queue, ReadWriteLock,
};
use vivarium_client::{Acl, Client, ConnectSettings, CreateMode, Perms};

fn names(members: &[Member]) -> Vec<&str> {
    members.iter().map(|member| &*member.name).collect()
}

#[tokio::test]
async fn a_lock_is_granted_in_fifo_order() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    let lock = |name| Lock::new(&client, "/locks/a").named(name);
    let first = lock("first").acquire().await.unwrap();
    assert!(first.is_held());
    let [second, third] = ["second", "third"].map(|name| {
        let lock = lock(name);
        tokio::spawn(async move { lock.acquire().await.unwrap() })
    });
    let waiting = lock("");
    while waiting.contenders().await.unwrap().len() < 3 {}
    let order = waiting.contenders().await.unwrap();
    assert_eq!(order[0], "first");
    let timeout = Duration::from_millis(1);
    assert!(
        waiting
            .acquire_within(timeout)
            .await
            .is_err_and(|error| error.is_timeout())
    );

    let fence = first.fence();
    first.release().await;
    let (mut next, mut last) = (second, third);
    if order[1] == "third" {
        std::mem::swap(&mut next, &mut last);
    }
    let next = next.await.unwrap();
    assert!(next.is_held() && next.fence() > fence);
    assert!(!last.is_finished());
    // The guard is kept by a clone.
    let again = next.clone();
    drop(next);
    assert!(again.is_held());
    drop(again);
    assert!(last.await.unwrap().is_held());
}

#[tokio::test]
async fn releasing_a_cloned_guard_keeps_the_lock() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    let lock = Lock::new(&client, "/lock").named("outer");
    let outer = lock.acquire().await.unwrap();
    let inner = outer.clone();
    inner.release().await;
    assert!(outer.is_held());
    assert_eq!(lock.contenders().await.unwrap(), ["outer"]);
    outer.release().await;
    assert!(lock.contenders().await.unwrap().is_empty());
}

#[tokio::test]
async fn a_holder_notices_revocation_and_loss() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    let lock = Lock::new(&client, "/lock");
    assert!(!lock.revoke().await.unwrap());
    let guard = lock.acquire().await.unwrap();
    assert!(lock.revoke().await.unwrap());
    guard.revoked().await;
    assert!(guard.is_held(), "revocation is only a request");
    client.multi(vec![guard.check()]).await.unwrap();
    client.delete_recursive("/lock").await.unwrap();
    guard.lost().await;
    assert!(!guard.is_held());
    client.multi(vec![guard.check()]).await.unwrap_err();
}

#[tokio::test]
async fn a_lock_outlasts_the_death_of_any_server() {
    let mut ensemble = builder(3).start().await.unwrap();
    let client = connect(&ensemble).await;
    let lock = Lock::new(&client, "/lock");
    let mut fence = None;
    for server in 1..=3 {
        let guard: LockGuard = lock.acquire().await.unwrap();
        assert!(Some(guard.fence()) > fence);
        fence = Some(guard.fence());
        ensemble.kill(server);
        ensemble.serving().await.unwrap();
        guard.release().await;
        ensemble.restart(server).unwrap();
        ensemble.serving().await.unwrap();
    }
}

#[tokio::test]
async fn a_holder_without_servers_knows_that_the_lock_is_uncertain() {
    let (_directory, mut ensemble) = server_for_short_sessions();
    let client = connect_with_short_timeout(&ensemble).await;
    let guard = Lock::new(&client, "/lock").acquire().await.unwrap();
    assert!(guard.is_held());
    ensemble.kill(1);
    guard.lost().await;
    assert!(!guard.is_held());
}

#[tokio::test]
async fn a_holder_that_only_reads_stays_certain_of_its_lock() {
    let (_directory, ensemble) = server_for_short_sessions();
    let session_timeout = Duration::from_secs(1);
    let mut options = ConnectSettings::default();
    options.session_timeout = session_timeout;
    let client = Client::open(&ensemble.connect_string(), options).await;
    let client = client.unwrap();
    let guard = Lock::new(&client, "/lock").acquire().await.unwrap();
    let acquired = Instant::now();
    let certain_later = async {
        while acquired.elapsed() < session_timeout || !guard.is_held() {
            client.exists("/").await.unwrap();
        }
    };
    let timeout = Duration::from_secs(20);
    tokio::time::timeout(timeout, certain_later).await.unwrap();
}

#[tokio::test]
async fn one_sync_renews_all_locks_of_a_session() {
    let (_directory, mut ensemble) = server_for_short_sessions();
    let mut options = ConnectSettings::default();
    options.session_timeout = Duration::from_secs(2);
    options.requests_max = 4;
    let client = Client::open(&ensemble.connect_string(), options).await;
    let client = client.unwrap().repeating_reads();
    let mut guards = Vec::new();
    for lock in 0..8 {
        let lock = Lock::new(&client, &format!("/locks/{lock}"));
        guards.push(lock.acquire().await.unwrap());
    }
    ensemble.pause(1);
    while guards[0].is_held() {
        tokio::task::yield_now().await;
    }
    let mut reading = std::pin::pin!(client.exists("/"));
    for _ in 0..10 {
        assert!(futures::poll!(reading.as_mut()).is_pending());
        tokio::task::yield_now().await;
    }
    ensemble.resume(1);
    assert!(reading.await.unwrap().is_some());
}

#[tokio::test]
async fn a_contender_waits_for_a_holder_whose_node_it_may_not_read() {
    let ensemble = builder(1).start().await.unwrap();
    let (client, other) = (connect(&ensemble).await, connect(&ensemble).await);
    client.ensure_path("/lock", &Acl::open()).await.unwrap();
    client.add_auth("digest", b"ann:secret").await;
    let own = Acl {
        perms: Perms::ALL,
        scheme: "auth".to_owned(),
        id: String::new(),
    };
    let guard = Lock::new(&client, "/lock").acl(&[own]).acquire().await;
    let lock = Lock::new(&other, "/lock");
    let timeout = Duration::from_millis(20);
    assert!(
        lock.acquire_within(timeout)
            .await
            .is_err_and(|error| error.is_timeout())
    );
    let (next, ()) = futures::join!(lock.acquire(), guard.unwrap().release());
    assert!(next.unwrap().is_held());
}

#[tokio::test]
async fn a_lock_is_released_even_at_the_request_limit() {
    let mut ensemble = builder(1).start().await.unwrap();
    let other = connect(&ensemble).await;
    let mut options = ConnectSettings::default();
    options.requests_max = 1;
    let client = Client::open(&ensemble.connect_string(), options).await;
    let client = client.unwrap();
    let guard = Lock::new(&client, "/lock").acquire().await.unwrap();
    ensemble.pause(1);
    let mut reading = std::pin::pin!(client.exists("/"));
    assert!(futures::poll!(reading.as_mut()).is_pending());
    let timeout = Duration::from_millis(50);
    let released = tokio::time::timeout(timeout, guard.release()).await;
    assert!(
        released.is_err(),
        "the paused server cannot confirm the release"
    );
    ensemble.resume(1);
    reading.await.unwrap();
    let timeout = Duration::from_secs(20);
    let next = Lock::new(&other, "/lock").acquire_within(timeout).await;
    assert!(next.unwrap().is_held());
}

#[tokio::test]
async fn readers_share_a_lock_and_a_writer_has_it_alone() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    let lock = ReadWriteLock::new(&client, "/lock");
    let readers = [lock.read().await.unwrap(), lock.read().await.unwrap()];
    let writer = {
        let lock = lock.clone();
        tokio::spawn(async move { lock.write().await.unwrap() })
    };
    assert!(readers.iter().all(LockGuard::is_held) && !writer.is_finished());
    drop(readers);
    assert!(writer.await.unwrap().is_held());
}

#[tokio::test]
async fn the_next_candidate_leads_when_the_session_of_the_leader_ends() {
    let ensemble = builder(1).start().await.unwrap();
    let (one, other) = (connect(&ensemble).await, connect(&ensemble).await);
    for election in [Election::new, Election::latch] {
        let first = election(&one, "/leader").named("first");
        let leadership = first.campaign().await.unwrap();
        assert_eq!(first.leader().await.unwrap().as_deref(), Some("first"));
        let second = election(&other, "/leader").named("second");
        let next = async {
            let next = second.campaign().await.unwrap();
            assert_eq!(second.leader().await.unwrap().as_deref(), Some("second"));
            next.release().await;
        };
        futures::join!(next, leadership.release());
        assert_eq!(second.leader().await.unwrap(), None);
    }
}

#[tokio::test]
async fn an_item_that_is_not_acknowledged_goes_to_another_consumer() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    let queue = Queue::new(&client, "/queue");
    queue.put(b"second").await.unwrap();
    queue.put(b"third").await.unwrap();
    queue.put_with_priority(b"first", 1).await.unwrap();

    let crashing = connect(&ensemble).await;
    let first = Queue::new(&crashing, "/queue").take().await.unwrap();
    assert_eq!(first.data(), b"first");
    let second = queue.take().await.unwrap();
    assert_eq!(second.data(), b"second");
    second.acknowledge().await.unwrap();
    let third = queue.take().await.unwrap();
    assert_eq!(third.data(), b"third");
    crashing.close().await;
    first.acknowledge().await.unwrap_err();

    let again = queue.take().await.unwrap();
    assert_eq!(again.data(), b"first");
    again.acknowledge().await.unwrap();
    drop(third);
    let third = queue.take().await.unwrap();
    assert_eq!(third.data(), b"third");
    third.acknowledge().await.unwrap();

    let (taken, put) = futures::join!(queue.take(), queue.put(b"late"));
    put.unwrap();
    assert_eq!(taken.unwrap().data(), b"late");
}

#[tokio::test]
async fn an_urgent_item_is_next_for_a_consumer_that_has_listed_the_queue() {
    let ensemble = builder(1).start().await.unwrap();
    let consumer = Queue::new(&connect(&ensemble).await, "/queue");
    let producer = Queue::new(&connect(&ensemble).await, "/queue");
    let next = async || {
        let item = consumer.take().await.unwrap();
        let data = item.data().to_vec();
        item.acknowledge().await.unwrap();
        data
    };
    for item in 0..5 {
        producer.put(&[item]).await.unwrap();
    }
    assert_eq!(next().await, [0]);
    producer.put_with_priority(b"urgent", 1).await.unwrap();
    producer.put(&[5]).await.unwrap();
    assert_eq!(next().await, b"urgent");
    for item in 1..=5 {
        assert_eq!(next().await, [item]);
    }
}

#[tokio::test]
async fn members_come_and_go_with_their_sessions() {
    let ensemble = builder(1).start().await.unwrap();
    let (client, other) = (connect(&ensemble).await, connect(&ensemble).await);
    let group = Group::new(&client, "/services/search");
    assert!(group.members().await.unwrap().is_empty());
    let _here = group.join("a", b"10.0.0.1").await.unwrap();
    let there = Group::new(&other, "/services/search");
    let there = there.join("b", b"10.0.0.2").await.unwrap();
    let members = group.members().await.unwrap();
    assert_eq!(names(&members), ["a", "b"]);
    assert_eq!(members[1].data, b"10.0.0.2");
    other.close().await;
    let members = group.members_but(&members).await.unwrap();
    assert_eq!(names(&members), ["a"]);
    drop(there);
}

#[tokio::test]
async fn joining_waits_for_an_earlier_session_with_the_same_name() {
    let ensemble = builder(1).start().await.unwrap();
    let (before, client) = (connect(&ensemble).await, connect(&ensemble).await);
    let crashed = Group::new(&before, "/group").join("a", b"1").await.unwrap();
    let group = Group::new(&client, "/group");
    let (member, ()) = futures::join!(group.join("a", b"2"), before.close());
    let _member = member.unwrap();
    assert_eq!(group.members().await.unwrap()[0].data, b"2");
    drop(crashed);
}

#[tokio::test]
async fn a_cache_follows_changes_also_across_connections() {
    let mut ensemble = builder(3).start().await.unwrap();
    let client = connect(&ensemble).await;
    let open = Acl::open();
    let mut cache = CachedTree::open(&client, "/settings").await.unwrap();
    assert!(cache.nodes().unwrap().is_empty());
    client.ensure_path("/settings/a", &open).await.unwrap();
    while cache.get("/settings/a").unwrap().is_none() {
        cache.changed().await.unwrap();
    }
    for server in 1..=3 {
        let data = server.to_string().into_bytes();
        ensemble.kill(server);
        ensemble.serving().await.unwrap();
        let writer = connect(&ensemble).await;
        writer.set_data("/settings/a", &data, None).await.unwrap();
        while cache.get("/settings/a").unwrap().unwrap().data != data {
            cache.changed().await.unwrap();
        }
        ensemble.restart(server).unwrap();
        ensemble.serving().await.unwrap();
    }
    let created = client.create("/settings/a/b", b"", CreateMode::Persistent, &open);
    created.await.unwrap();
    while cache.nodes().unwrap().len() < 3 {
        cache.changed().await.unwrap();
    }
    client.delete_recursive("/settings").await.unwrap();
    while !cache.nodes().unwrap().is_empty() {
        cache.changed().await.unwrap();
    }
}

#[tokio::test]
async fn a_client_that_acls_do_not_bind_locks_below_a_read_only_znode() {
    for skips_acls in [true, false] {
        let builder = builder(1).adjust(move |settings| {
            let config = &mut settings.replica.config;
            config.skip_acl = skips_acls;
            config.auth.super_digest = Some("super:lK75jTNcA+U9vtVEw5vB51mj/w4=".into());
        });
        let ensemble = builder.start().await.unwrap();
        let client = connect(&ensemble).await;
        if !skips_acls {
            client.add_auth("digest", b"super:secret").await;
        }
        let acl = [Acl::world(Perms::READ)];
        client.ensure_path("/app", &acl).await.unwrap();
        let guard = Lock::new(&client, "/app/lock").acquire().await.unwrap();
        guard.release().await;
        Queue::new(&client, "/app/queue").put(b"").await.unwrap();
    }
}
