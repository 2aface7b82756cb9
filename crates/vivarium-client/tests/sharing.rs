//! Semaphores, barriers, counters, transactions and services of several clients.

use crate::{builder, connect, connect_with_short_timeout, server_for_short_sessions};
use std::time::Duration;
use vivarium_client::recipes::{
    Barrier, Counter, CounterError, DoubleBarrier, KeptNode, Lease, Semaphore, Transaction,
};
use vivarium_client::{
    Acl, Client, ClientError, CreateMode, Error, ErrorCode, MultiError, Perms, SessionId,
    WatcherType,
};

#[tokio::test]
async fn a_semaphore_limits_the_number_of_leases() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    for semaphore in [Semaphore::new, Semaphore::of_curator] {
        let semaphore = semaphore(&client, "/semaphore", 2);
        let first = semaphore.acquire().await.unwrap();
        let second = semaphore.acquire().await.unwrap();
        assert!(first.is_held() && second.is_held());
        let timeout = Duration::from_millis(20);
        let third = semaphore.acquire_within(timeout).await;
        assert!(third.is_err_and(|error| error.is_timeout()));
        let (third, ()) = futures::join!(semaphore.acquire(), first.release());
        assert!(third.unwrap().is_held());
        client.delete_recursive("/semaphore").await.unwrap();
        Lease::lost(&second).await;
        assert!(!second.is_held());
    }
}

#[tokio::test]
async fn acquire_fails_with_no_node_if_its_queue_node_is_deleted() {
    let ensemble = builder(1).start().await.unwrap();
    let (client, other) = (connect(&ensemble).await, connect(&ensemble).await);
    let lease = Semaphore::new(&other, "/semaphore", 1).acquire().await;
    let delete_queue_node = async {
        let is_waiting = || client.check_watches("/semaphore", WatcherType::Children);
        while is_waiting().await.is_err() {}
        let deleted = client.delete_recursive("/semaphore-__lock__");
        deleted.await.unwrap();
        lease.unwrap().release().await;
    };
    let semaphore = Semaphore::new(&client, "/semaphore", 1);
    let (refused, ()) = futures::join!(semaphore.acquire(), delete_queue_node);
    assert_eq!(refused.unwrap_err().code(), Some(ErrorCode::NoNode));
    assert!(semaphore.acquire().await.unwrap().is_held());
}

#[tokio::test]
async fn a_barrier_holds_others_up_until_it_is_removed() {
    let ensemble = builder(1).start().await.unwrap();
    let (client, other) = (connect(&ensemble).await, connect(&ensemble).await);
    let barrier = Barrier::new(&client, "/barrier");
    barrier.wait().await.unwrap();
    barrier.set_up().await.unwrap();
    let waiting = Barrier::new(&other, "/barrier");
    let timeout = Duration::from_millis(20);
    assert!(tokio::time::timeout(timeout, waiting.wait()).await.is_err());
    let (passed, removed) = futures::join!(waiting.wait(), barrier.remove());
    passed.unwrap();
    assert!(removed.unwrap() && !barrier.remove().await.unwrap());
}

#[tokio::test]
async fn all_enter_a_double_barrier_together_and_leave_together() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    let barrier = DoubleBarrier::new(&client, "/rounds", 2).named("worker");
    for _ in 0..3 {
        let timeout = Duration::from_millis(10);
        let alone = tokio::time::timeout(timeout, barrier.enter()).await;
        assert!(alone.is_err());
        let (one, other) = futures::join!(barrier.enter(), barrier.enter());
        let (one, other) = (one.unwrap(), other.unwrap());
        let (one, other) = futures::join!(one.leave(), other.leave());
        one.unwrap();
        other.unwrap();
        let children = client.get_children("/rounds").await.unwrap();
        assert!(children.names.is_empty());
    }
}

#[tokio::test]
async fn additions_of_all_clients_count() {
    let mut ensemble = builder(3).start().await.unwrap();
    let (client, other) = (connect(&ensemble).await, connect(&ensemble).await);
    for counter in [Counter::new, Counter::shared_count, Counter::atomic_long] {
        let (one, two) = (counter(&client, "/counter"), counter(&other, "/counter"));
        assert_eq!(one.get().await.unwrap(), 0);
        let count = async |counter: &Counter| {
            for _ in 0..20 {
                counter.add(2).await.unwrap();
            }
        };
        let leader = ensemble.leader().unwrap();
        let (_, _, ()) = futures::join!(count(&one), count(&two), async {
            ensemble.kill(leader);
            ensemble.serving().await.unwrap();
        });
        assert_eq!(two.add(-5).await.unwrap(), 75);
        ensemble.restart(leader).unwrap();
        ensemble.serving().await.unwrap();
        client.delete_recursive("/counter").await.unwrap();
    }
    client.ensure_path("/counter", &Acl::open()).await.unwrap();
    client.set_data("/counter", b"x", None).await.unwrap();
    let refused = Counter::new(&client, "/counter").add(1).await;
    assert_eq!(refused, Err(CounterError::NoNumber("/counter".to_owned())));
}

#[tokio::test]
async fn a_transaction_is_atomic_and_removes_its_marker() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    let (mode, open) = (CreateMode::Persistent, Acl::open());
    let committed = Transaction::new(&client, "/app/marks")
        .create("/a", b"1", mode, &open)
        .set_data("/a", b"2", Some(0))
        .commit();
    let committed = committed.await.unwrap();
    assert_eq!(committed.parts.len(), 2);
    let node = client.get_data("/a").await.unwrap();
    assert_eq!(
        (node.data, node.stat.czxid),
        (b"2".to_vec(), committed.zxid)
    );
    let refused = Transaction::new(&client, "/app/marks")
        .delete("/a", None)
        .check("/missing", None)
        .commit();
    let refused = refused.await.unwrap_err();
    let expected = MultiError::Part {
        index: 1,
        path: "/missing".to_owned(),
        code: ErrorCode::NoNode,
    };
    assert_eq!(refused, expected);
    assert!(client.exists("/a").await.unwrap().is_some());
    let markers = async || client.get_children("/app/marks").await.unwrap().names;
    while !markers().await.is_empty() {}
}

#[tokio::test]
async fn a_kept_node_outlasts_its_session() {
    let (_directory, mut ensemble) = server_for_short_sessions();
    let client = connect_with_short_timeout(&ensemble).await;
    let node = KeptNode::create(&client, "/here/me", b"1", &Acl::open()).await;
    let node = node.unwrap();
    let watcher = connect(&ensemble).await.repeating_reads();
    let before = watcher.exists("/here/me").await.unwrap().unwrap();
    ensemble.pause(1);
    let is_expired = |error: Error| error.cause == ClientError::SessionExpired;
    while !client.exists("/").await.is_err_and(is_expired) {}
    node.set_data(b"2");
    ensemble.resume(1);
    let data = async || watcher.get_data("/here/me").await.map(|node| node.data);
    while data().await != Ok(b"2".to_vec()) {}
    let after = watcher.exists("/here/me").await.unwrap().unwrap();
    assert_ne!(before.ephemeral_owner, after.ephemeral_owner);
    watcher.delete("/here/me", None).await.unwrap();
    while watcher.exists("/here/me").await.unwrap().is_none() {}
    node.delete().await;
    assert!(watcher.exists("/here/me").await.unwrap().is_none());
}

#[tokio::test]
async fn a_kept_node_is_deleted_also_when_all_servers_are_gone() {
    let (_directory, ensemble) = server_for_short_sessions();
    let client = connect_with_short_timeout(&ensemble).await;
    let node = KeptNode::create(&client, "/here", b"", &Acl::open()).await;
    let node = node.unwrap();
    drop(ensemble);
    let timeout = Duration::from_secs(20);
    let deleted = tokio::time::timeout(timeout, node.delete()).await;
    assert!(deleted.is_ok(), "the node goes with its session");
}

/// Waits until the node belongs to another session than `before`.
async fn next_owner(client: &Client, path: &str, before: SessionId) -> SessionId {
    loop {
        if let Some(stat) = client.exists(path).await.unwrap()
            && stat.ephemeral_owner != before
        {
            return stat.ephemeral_owner;
        }
    }
}

#[tokio::test]
async fn kept_nodes_share_a_successor_session_that_inherits_the_credentials() {
    let (_directory, mut ensemble) = server_for_short_sessions();
    let client = connect_with_short_timeout(&ensemble).await;
    client.add_auth("digest", b"ann:secret").await;
    // Only an authenticated client can create a node with this ACL.
    let own = [Acl {
        perms: Perms::ALL,
        scheme: "auth".to_owned(),
        id: String::new(),
    }];
    let one = KeptNode::create(&client, "/kept/1", b"", &own).await;
    let other = KeptNode::create(&client, "/kept/2", b"", &own).await;
    let (_one, _other) = (one.unwrap(), other.unwrap());
    let before = client.session().id;
    let watcher = connect(&ensemble).await.repeating_reads();
    watcher.add_auth("digest", b"ann:secret").await;
    ensemble.pause(1);
    let is_expired = |error: Error| error.cause == ClientError::SessionExpired;
    while !client.exists("/").await.is_err_and(is_expired) {}
    ensemble.resume(1);
    let after = next_owner(&watcher, "/kept/1", before).await;
    assert_eq!(next_owner(&watcher, "/kept/2", before).await, after);
}
