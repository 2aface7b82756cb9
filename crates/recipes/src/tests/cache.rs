//! A cache stays correct with a server that does not replay missed events, such as Apache
//! ZooKeeper.

use super::server::event;
use super::*;
use crate::machine::NO_AUTH;
use client_core::{AddWatchMode, EventKind, KeeperState, RecipeError, WatchedEvent};
use core::assert_matches;

#[test]
fn a_cache_reloads_after_a_reconnect() {
    let mut cache = Cache::new("/a", 0);
    let (ask, _) = next_request(&mut cache);
    let result = Ok(Response::Done);
    cache.handle(Input::Answer { ask, result });
    answer(&mut cache, data(b"old"));
    assert!(cache.is_complete());

    let event = &WatchedEvent {
        kind: EventKind::None,
        state: KeeperState::SyncConnected,
        path: String::new(),
        zxid: None,
    };
    cache.handle(Input::Event { ask, event });
    assert!(!cache.is_complete());
    answer(&mut cache, data(b"new"));
    assert_eq!(cache.get("/a").unwrap().unwrap().data, b"new");
}

#[cfg(mutants)]
#[test]
fn the_mutants_that_keep_or_read_old_data_are_killed() {
    assert_killed(
        "cache-sleeps-through-a-reconnect",
        a_cache_reloads_after_a_reconnect,
    );
    assert_killed(
        "cache-resumes-without-a-sync",
        a_cache_syncs_and_reloads_in_the_next_session,
    );
}

/// A cache of `/a` that has read its root, which has no children.
fn loaded(depth: usize) -> Cache {
    let mut cache = Cache::new("/a", depth);
    let request = answer(&mut cache, Ok(Response::Done));
    let ClientRequest::AddWatch { mode, .. } = request else {
        panic!("{request:?}")
    };
    assert_eq!(mode == AddWatchMode::PersistentRecursive, depth > 0);
    answer(&mut cache, data(b""));
    if depth > 0 {
        answer(&mut cache, children(&[]));
    }
    cache
}

fn tell(cache: &mut Cache, event: &WatchedEvent) {
    cache.handle(Input::Event { ask: Ask(0), event });
}

#[test]
fn a_cache_reads_nothing_for_other_nodes_a_disconnect_or_a_gap_or_once_it_is_closed() {
    let changed = |path| event(EventKind::NodeDataChanged, KeeperState::SyncConnected, path);
    let gap = WatchedEvent {
        zxid: Some(Zxid(1)),
        ..event(EventKind::None, KeeperState::SyncConnected, "")
    };
    let disconnect = event(EventKind::None, KeeperState::Disconnected, "");
    for depth in [0, 1] {
        let mut cache = loaded(depth);
        for event in [&changed("/ab"), &changed("/a/b/c"), &gap, &disconnect] {
            tell(&mut cache, event);
        }
        cache.close();
        tell(&mut cache, &changed("/a"));
        assert_eq!(cache.poll_output(), None);
    }
}

#[test]
fn a_cache_has_at_most_64_reads_in_flight() {
    let mut cache = Cache::new("/a", 1);
    answer(&mut cache, Ok(Response::Done));
    answer(&mut cache, data(b""));
    let names = (0..100).map(|name| alloc::format!("{name}")).collect();
    answer(&mut cache, Ok(Response::Children { names, stat: STAT }));
    let reads = (0..100).map_while(|_| cache.poll_output());
    assert_eq!(reads.count(), 64);
}

#[test]
fn a_cache_whose_watch_has_ended_sets_it_again() {
    let mut cache = loaded(0);
    cache.handle(Input::WatchEnded { ask: Ask(0) });
    assert!(!cache.is_complete());
    let (_, request) = next_request(&mut cache);
    assert_matches!(request, ClientRequest::AddWatch { .. });
}

#[test]
fn a_cache_syncs_and_reloads_in_the_next_session() {
    let mut expired = loaded(0);
    expired.handle(Input::WatchEnded { ask: Ask(0) });
    answer(&mut expired, Err(ClientError::SessionExpired));
    assert_eq!(expired.get("/a"), Err(ClientError::SessionExpired));
    let mut cache = expired.resumed().unwrap();
    for result in [Err(ClientError::ConnectionLoss), Ok(Response::Done)] {
        let request = answer(&mut cache, result);
        assert_matches!(request, ClientRequest::Sync { .. });
        assert_eq!(cache.get("/a").unwrap().unwrap().data, b"");
    }
    answer(&mut cache, Ok(Response::Done));
    answer(&mut cache, data(b"new"));
    assert_eq!(cache.get("/a").unwrap().unwrap().data, b"new");
    assert_eq!((cache.expiries(), cache.settled_changes()), (1, Some(2)));

    expired.close();
    assert!(expired.resumed().is_none() && expired.nodes().is_err());
    assert!(Cache::new("/a", 0).resumed().is_none());
}

#[test]
fn a_cache_never_calls_a_node_missing_that_it_does_not_know() {
    let error = |error| Err(ClientError::Recipe(error));
    let mut cache = Cache::new("/a", 2);
    assert_eq!(cache.get("/a"), error(RecipeError::CacheLoading));
    assert!(cache.nodes().is_err());
    for result in [
        Ok(Response::Done),
        data(b""),
        children(&["closed"]),
        Err(NO_AUTH),
        Err(NO_AUTH),
    ] {
        answer(&mut cache, result);
    }
    for (path, expected) in [
        ("/a/closed", Err(NO_AUTH)),
        ("/a/closed/b", Err(NO_AUTH)),
        ("/a/closed2", Ok(None)),
        ("/a/b/c/d", error(RecipeError::OutsideCache)),
        ("/ab", error(RecipeError::OutsideCache)),
    ] {
        assert_eq!(cache.get(path), expected, "{path}");
    }
    assert!(cache.get("b").is_err() && cache.get("/a/").is_err());
    assert_eq!(cache.nodes().unwrap().count(), 1);
    assert!(cache.unreadable().eq(["/a/closed"]));

    // Somebody opens the branch, and changes it.
    let changed = event(
        EventKind::NodeDataChanged,
        KeeperState::SyncConnected,
        "/a/closed",
    );
    tell(&mut cache, &changed);
    answer(&mut cache, data(b""));
    assert_eq!(cache.get("/a/closed/b"), Err(NO_AUTH));
    answer(&mut cache, children(&["b"]));
    answer(&mut cache, data(b""));
    assert!(cache.get("/a/closed/b").unwrap().is_some());
    assert_eq!(cache.unreadable().count(), 0);
}
