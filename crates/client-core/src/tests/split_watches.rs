//! Persistent watches that are restored with several requests.

use super::harness::*;
use crate::*;
use EventKind::{NodeChildrenChanged, NodeCreated, NodeDataChanged, NodeDeleted};
use std::string::String;
use std::vec::Vec;
use zk_proto::{ReplyHeader, Request, SetWatches, WatcherEvent, reply};
use zk_types::Zxid;

type Wire = (EventKind, &'static str, u64);

const NO_ZXID: u64 = ReplyHeader::NO_ZXID.0;
const GAP_REPORT: Wire = (NodeDeleted, SetWatches::GAP_PATH, NO_ZXID);
const GAP: Wire = (EventKind::None, "", 40);

/// A client that has set these watches, each given as `KIND PATH`, and the ticket of the first.
fn watching(config: ClientConfig, watches: &[&str]) -> (Harness, Ticket) {
    let mut harness = Harness::connected(config);
    // An event with a zxid shows that the server keeps several watches on one path.
    harness.send_event(NodeCreated, "/other");
    let mut set = |watch: &&str| {
        let (kind, path) = watch.split_once(' ').unwrap();
        let (path, watcher) = (String::from(path), Watcher::Own);
        let watch = Some(watcher);
        let mode = match kind {
            "data" => {
                return harness
                    .exchange(ClientRequest::GetData { path, watch }, reply_data("x"))
                    .0;
            }
            "child" => {
                let names =
                    |out: &mut Vec<u8>, xid| reply::names_stat(out, xid, Zxid(40), ["c"], &STAT);
                return harness
                    .exchange(ClientRequest::GetChildren { path, watch }, names)
                    .0;
            }
            "persistent" => AddWatchMode::Persistent,
            _ => AddWatchMode::PersistentRecursive,
        };
        harness
            .exchange(
                ClientRequest::AddWatch {
                    path,
                    mode,
                    watcher,
                },
                void_at(40),
            )
            .0
    };
    let tickets = Vec::from_iter(watches.iter().map(&mut set));
    (harness, tickets[0])
}

/// Restores the watches of each path with one request. The server sends `sent` before the replies.
/// Checks what the first watch gets, and returns how many events the session's stream gets.
fn check(watches: &[&str], sent: &[&[Wire]], expected: &[Wire]) -> usize {
    let (mut harness, first) = watching(config(), watches);
    harness.client = harness.client.with_watch_batches_of(1);
    let requests = harness.reconnect();
    assert_eq!(requests.len(), sent.len());
    let mut outputs = Vec::new();
    for (request, events) in requests.iter().zip(sent) {
        for &(kind, path, zxid) in *events {
            let (state, path, mut bytes) = (KeeperState::SyncConnected, path.into(), Vec::new());
            WatcherEvent { kind, state, path }.encode(Zxid(zxid), &mut bytes);
            outputs.extend(harness.receive(&bytes));
        }
        outputs.extend(harness.reply_ok(request.xid()));
    }
    let (mut own, mut all) = (Vec::new(), 0);
    for output in &outputs {
        if let Output::Event { event, watchers } = output {
            all += 1;
            if watchers.contains(&first) {
                own.push((
                    event.kind,
                    &*event.path,
                    event.zxid.map_or(NO_ZXID, |it| it.0),
                ));
            }
        }
    }
    assert_eq!(own, expected);
    all
}

#[test]
fn equal_events_of_one_transaction_are_all_delivered() {
    let twice = [(NodeChildrenChanged, "/a", 52); 2];
    for other in ["data /b", "persistent /b"] {
        check(&["persistent /a", other], &[&twice, &[]], &twice);
        // They are live if the transaction comes between the requests.
        check(&["persistent /a", other], &[&[], &twice], &twice);
    }
    check(&["persistent /a", "recursive /"], &[&[], &twice], &twice);
}

#[test]
fn a_change_that_two_requests_match_is_delivered_once_without_a_gap() {
    let set = (NodeDataChanged, "/a", 52);
    for watches in [
        ["persistent /a", "recursive /"],
        ["recursive /", "recursive /a"],
    ] {
        for count in 1..=3 {
            let (once, twice) = (&[set; 3][..count], &[set; 6][..2 * count]);
            assert_eq!(check(&watches, &[once, once], once), count);
            // A change between the requests is live for the first, and replayed for the second.
            assert_eq!(check(&watches, &[&[], twice], once), count);
        }
    }
}

#[test]
fn each_watch_gets_its_events_in_order() {
    let set = (NodeDataChanged, "/a", 52);
    let (created, children) = ((NodeCreated, "/a/x", 52), (NodeChildrenChanged, "/a", 52));
    let below = [
        (NodeChildrenChanged, "/a", 51),
        set,
        children,
        set,
        children,
    ];
    let above = [
        (NodeDeleted, "/a/y", 51),
        set,
        created,
        set,
        (NodeCreated, "/a/z", 52),
    ];
    check(&["persistent /a", "recursive /"], &[&above, &below], &below);
    check(&["recursive /", "persistent /a"], &[&above, &below], &above);
}

#[test]
fn the_event_of_a_one_shot_watch_does_not_repeat_a_replayed_change() {
    for kind in [NodeDataChanged, NodeDeleted] {
        let (replayed, restored) = ((kind, "/a", 52), (kind, "/a", NO_ZXID));
        for watches in [["recursive /", "data /a"], ["data /a", "recursive /"]] {
            assert_eq!(check(&watches, &[&[replayed], &[restored]], &[replayed]), 1);
        }
        let sent: [&[Wire]; 2] = [&[replayed, GAP_REPORT], &[restored]];
        check(&["recursive /", "data /a"], &sent, &[GAP, replayed]);
    }
}

#[test]
fn an_event_without_a_zxid_reaches_a_persistent_watch_only_after_a_gap() {
    let deleted = (NodeDeleted, "/a", NO_ZXID);
    let watches = ["recursive /", "data /a", "child /a"];
    check(&watches, &[&[], &[deleted, deleted]], &[]);
    check(
        &watches,
        &[&[GAP_REPORT], &[deleted, deleted]],
        &[GAP, deleted],
    );
    check(&["data /a", "recursive /"], &[&[], &[deleted]], &[deleted]);
}

#[test]
fn the_watches_of_a_path_share_a_request_if_they_fit() {
    for (length, expected) in [(200, &[(2, 1)][..]), (600, &[(1, 0), (1, 1)])] {
        let mut config = config();
        config.frame_bytes_max = 1_000;
        let [data, persistent] =
            ["data", "persistent"].map(|it| std::format!("{it} /{:0length$}", 0));
        let (mut harness, _) = watching(config, &[&data, &persistent]);
        let mut sizes = Vec::new();
        for sent in harness.reconnect() {
            if let Request::SetWatches(watches) = sent.request() {
                sizes.push((watches.data.len(), watches.persistent.len()));
            }
        }
        // A request with a persistent watch has one more data watch, which asks about gaps.
        assert_eq!(sizes, expected);
    }
}
