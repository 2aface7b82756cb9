//! Watches of a connection. Source: `client-protocol.md` §7.

use crate::support::*;
use zk_proto::{AddWatchMode, Request, SetWatches};

#[test]
fn exists_on_a_missing_node_leaves_a_watch() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let received = server.ask(
        &mut client,
        &Request::Exists {
            path: Some("/a".into()),
            watch: true,
        },
    );
    assert_eq!(received[0].err(), -101);
    let received = server.ask(&mut client, &create("/a", b"", 0));
    assert_eq!(event_of(&received[0]), "NodeCreated /a");
}

#[test]
fn a_recursive_watch_fires_for_descendants() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let watch = Request::AddWatch {
        path: Some("/".into()),
        mode: AddWatchMode::PersistentRecursive,
    };
    assert_eq!(server.ask(&mut client, &watch)[0].err(), 0);
    let received = server.ask(&mut client, &create("/a", b"", 0));
    assert_eq!(event_of(&received[0]), "NodeCreated /a");
    let received = server.ask(&mut client, &create("/a/b", b"", 0));
    assert_eq!(event_of(&received[0]), "NodeCreated /a/b");
}

#[test]
fn set_watches_fires_missed_events_and_arms_the_rest() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    server.ask(&mut client, &create("/a", b"", 0));
    server.ask(&mut client, &create("/b", b"", 0));
    let seen = i64::try_from(server.replica.applied().0).unwrap();
    server.ask(&mut client, &set("/a", b"x", -1));
    let watches = Request::SetWatches(SetWatches {
        relative_zxid: seen,
        data: vec!["/a".into(), "/b".into(), "/gone".into()],
        exist: vec![],
        child: vec!["/".into()],
        persistent: vec![],
        persistent_recursive: vec![],
    });
    let received = server.ask(&mut client, &watches);
    assert_eq!(event_of(&received[0]), "NodeDataChanged /a");
    assert_eq!(event_of(&received[1]), "NodeDeleted /gone");
    assert_eq!(received[2].err(), 0);
    let received = server.ask(&mut client, &set("/b", b"y", -1));
    assert_eq!(event_of(&received[0]), "NodeDataChanged /b");
    let received = server.ask(&mut client, &create("/c", b"", 0));
    assert_eq!(event_of(&received[0]), "NodeChildrenChanged /");
}

#[test]
fn set_watches_arms_watches_on_virtual_znodes() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let watches = Request::SetWatches(SetWatches {
        relative_zxid: 1,
        data: vec!["/keeper/api_version".into()],
        exist: vec![],
        child: vec!["/vivarium/features".into()],
        persistent: vec![],
        persistent_recursive: vec![],
    });
    let received = server.ask(&mut client, &watches);
    assert_eq!(received.len(), 1, "no event fires: {received:?}");
    server.ask(&mut client, &create("/keeper", b"", 0));
    let received = server.ask(&mut client, &create("/keeper/api_version", b"", 0));
    assert_eq!(event_of(&received[0]), "NodeCreated /keeper/api_version");
}

/// The kind and path of each watch event in `sent`.
fn events(sent: &[u8]) -> Vec<(i32, String)> {
    let mut events = Vec::new();
    for reply in replies(sent).iter().filter(|reply| reply.xid == -1) {
        assert_eq!(int_at(&reply.body, 4), 3, "the state is always connected");
        let path = String::from_utf8(reply.body[12..].to_vec()).expect("a path");
        events.push((int_at(&reply.body, 0), path));
    }
    events
}

/// The events that a watcher has received since the last call.
fn take_events(server: &mut Standalone, watcher: replica::ConnId) -> Vec<(i32, String)> {
    events(&server.sent.remove(&watcher).unwrap_or_default())
}

fn event(kind: i32, path: &str) -> (i32, String) {
    (kind, path.into())
}

const CREATED: i32 = 1;
const DELETED: i32 = 2;
const DATA: i32 = 3;
const CHILDREN: i32 = 4;

/// A writer and a watcher, with `/p` and `/p/a`.
fn pair() -> (Standalone, replica::ConnId, replica::ConnId) {
    let mut server = Standalone::start();
    let (writer, watcher) = (server.connect().conn, server.connect().conn);
    server.make(writer, "/p");
    server.make(writer, "/p/a");
    (server, writer, watcher)
}

#[test]
fn a_failed_read_leaves_no_watch_but_exists_on_a_missing_node_does() {
    let (mut server, writer, watcher) = pair();
    for opcode in [GET_DATA, GET_CHILDREN, GET_CHILDREN2] {
        assert_eq!(server.code(watcher, opcode, &[text("/x"), vec![1]]), -101);
    }
    server.make(writer, "/x");
    assert_eq!(take_events(&mut server, watcher), []);
    assert_eq!(server.code(watcher, EXISTS, &[text("/y"), vec![1]]), -101);
    server.make(writer, "/y");
    assert_eq!(take_events(&mut server, watcher), [event(CREATED, "/y")]);
}

#[test]
fn a_child_watch_fires_for_children_and_for_the_end_of_the_node_and_not_for_data() {
    let (mut server, writer, watcher) = pair();
    assert_eq!(
        server.code(watcher, GET_CHILDREN, &[text("/p"), vec![1]]),
        0
    );
    server.put(writer, "/p", "x");
    assert_eq!(take_events(&mut server, watcher), []);
    server.make(writer, "/p/b");
    assert_eq!(take_events(&mut server, watcher), [event(CHILDREN, "/p")]);
    assert_eq!(
        server.code(watcher, GET_CHILDREN2, &[text("/p/b"), vec![1]]),
        0
    );
    assert_eq!(server.code(writer, DELETE, &[text("/p/b"), int(-1)]), 0);
    assert_eq!(take_events(&mut server, watcher), [event(DELETED, "/p/b")]);
}

#[test]
fn a_deletion_sends_one_event_for_data_and_child_watches() {
    let (mut server, writer, watcher) = pair();
    assert_eq!(server.code(watcher, GET_DATA, &[text("/p/a"), vec![1]]), 0);
    assert_eq!(
        server.code(watcher, GET_CHILDREN, &[text("/p/a"), vec![1]]),
        0
    );
    assert_eq!(
        server.code(watcher, GET_CHILDREN, &[text("/p"), vec![1]]),
        0
    );
    assert_eq!(server.code(writer, DELETE, &[text("/p/a"), int(-1)]), 0);
    assert_eq!(
        take_events(&mut server, watcher),
        [event(DELETED, "/p/a"), event(CHILDREN, "/p")]
    );
    server.make(writer, "/p/a");
    server.make(writer, "/p/a/b");
    assert_eq!(
        take_events(&mut server, watcher),
        [],
        "both watches are used up"
    );
}

#[test]
fn set_acl_new_sessions_and_failed_writes_fire_no_watches() {
    let (mut server, writer, watcher) = pair();
    assert_eq!(server.code(watcher, ADD_WATCH, &[text("/"), int(1)]), 0);
    assert_eq!(server.code(watcher, ADD_WATCH, &[text("/p"), int(0)]), 0);
    assert_eq!(
        server.code(writer, SET_ACL, &[text("/p"), open(), int(-1)]),
        0
    );
    assert_eq!(
        server.code(writer, SET_DATA, &[text("/p"), text(""), int(9)]),
        -103
    );
    assert_eq!(server.code(writer, DELETE, &[text("/p"), int(-1)]), -111);
    server.connect();
    assert_eq!(take_events(&mut server, watcher), []);
}

#[test]
fn add_watch_answers_four_zero_bytes_and_refuses_other_modes_and_paths() {
    let (mut server, _, watcher) = pair();
    for mode in [0, 1] {
        let reply = server.call(watcher, ADD_WATCH, &[text("/p"), int(mode)]);
        assert_eq!((reply.err, reply.body), (0, int(0)));
    }
    for mode in [-1, 2, 3] {
        assert_eq!(
            server.code(watcher, ADD_WATCH, &[text("/p"), int(mode)]),
            -5
        );
    }
    for path in ["", "p", "/p/", "//"] {
        assert_eq!(
            server.code(watcher, ADD_WATCH, &[text(path), int(0)]),
            -8,
            "{path}"
        );
    }
    assert_eq!(
        server.code(watcher, ADD_WATCH, &[text("/not/there"), int(1)]),
        0
    );
}

#[test]
fn persistent_watches_stay_and_recursive_ones_get_no_child_events() {
    let (mut server, writer, watcher) = pair();
    assert_eq!(server.code(watcher, ADD_WATCH, &[text("/p"), int(0)]), 0);
    for _ in 0..2 {
        server.put(writer, "/p", "x");
        assert_eq!(take_events(&mut server, watcher), [event(DATA, "/p")]);
    }
    server.make(writer, "/p/b");
    assert_eq!(take_events(&mut server, watcher), [event(CHILDREN, "/p")]);
    assert_eq!(server.code(watcher, ADD_WATCH, &[text("/p"), int(1)]), 0);
    server.make(writer, "/p/c");
    assert_eq!(
        take_events(&mut server, watcher),
        [event(CREATED, "/p/c"), event(CHILDREN, "/p")],
        "one frame for each trigger, however many watches match"
    );
}

#[test]
fn a_multis_events_are_in_order_and_precede_its_reply() {
    let (mut server, writer, _) = pair();
    for path in ["/p", "/q"] {
        assert_eq!(server.code(writer, ADD_WATCH, &[text(path), int(1)]), 0);
    }
    let head = |opcode: i32| [int(opcode), vec![0], int(-1)].concat();
    let parts = [
        [head(CREATE), text("/q"), text(""), open(), int(0)].concat(),
        [head(DELETE), text("/p/a"), int(-1)].concat(),
        [head(DELETE), text("/q"), int(-1)].concat(),
        [int(-1), vec![1], int(-1)].concat(),
    ];
    let sent = server.send(writer, &frame(5, MULTI, &parts));
    assert_eq!(
        events(&sent),
        [
            event(CREATED, "/q"),
            event(DELETED, "/p/a"),
            event(DELETED, "/q")
        ]
    );
    let all = replies(&sent);
    assert_eq!(all[3].xid, 5, "the answer comes last");
    assert!(all.iter().all(|reply| reply.zxid == all[3].zxid));
}

#[test]
fn remove_watches_matches_the_kind_or_returns_no_watcher() {
    let (mut server, writer, watcher) = pair();
    for kind in 1..=5 {
        for opcode in [CHECK_WATCHES, REMOVE_WATCHES] {
            assert_eq!(server.code(watcher, opcode, &[text("/p"), int(kind)]), -121);
        }
    }
    for kind in [-1, 0, 6] {
        for opcode in [CHECK_WATCHES, REMOVE_WATCHES] {
            assert_eq!(server.code(watcher, opcode, &[text("/p"), int(kind)]), -5);
        }
    }
    assert_eq!(server.code(watcher, GET_DATA, &[text("/p"), vec![1]]), 0);
    assert_eq!(
        server.code(watcher, GET_CHILDREN, &[text("/p"), vec![1]]),
        0
    );
    assert_eq!(
        server.code(watcher, CHECK_WATCHES, &[text("/p"), int(1)]),
        0
    );
    assert_eq!(
        server.code(watcher, REMOVE_WATCHES, &[text("/p"), int(1)]),
        0
    );
    assert_eq!(
        server.code(watcher, CHECK_WATCHES, &[text("/p"), int(1)]),
        -121
    );
    server.make(writer, "/p/b");
    assert_eq!(take_events(&mut server, watcher), []);
    assert_eq!(
        server.code(watcher, REMOVE_WATCHES, &[text("/p"), int(3)]),
        0
    );
    server.put(writer, "/p", "x");
    assert_eq!(take_events(&mut server, watcher), []);
    assert_eq!(server.code(watcher, ADD_WATCH, &[text("/p"), int(1)]), 0);
    assert_eq!(
        server.code(watcher, REMOVE_WATCHES, &[text("/p/a"), int(5)]),
        -121
    );
    assert_eq!(
        server.code(watcher, REMOVE_WATCHES, &[text("/p"), int(4)]),
        -121
    );
    assert_eq!(
        server.code(watcher, REMOVE_WATCHES, &[text("/p"), int(5)]),
        0
    );
}

/// A request to set watches again; lists beyond the third make it opcode 105.
fn set_watches_request(since: i64, lists: &[&[&str]]) -> (i32, Vec<Vec<u8>>) {
    let mut record = vec![long(since)];
    for list in lists {
        record.push(int(i32::try_from(list.len()).expect("a short list")));
        record.extend(list.iter().map(text));
    }
    (if lists.len() > 3 { 105 } else { 101 }, record)
}

#[test]
fn set_watches_follows_the_table_for_every_list_and_state() {
    let (mut server, writer, watcher) = pair();
    server.make(writer, "/old");
    let since = i64::try_from(server.replica.applied().0).expect("a small zxid");
    server.put(writer, "/p", "x");
    server.make(writer, "/old/child");
    let (opcode, record) = set_watches_request(
        since,
        &[
            &["/p", "/old", "/gone"],
            &["/p/a", "/gone"],
            &["/old", "/p", "/gone"],
        ],
    );
    let sent = server.send(watcher, &frame(-8, opcode, &record));
    assert_eq!(
        events(&sent),
        [
            event(DATA, "/p"),
            event(DELETED, "/gone"),
            event(CREATED, "/p/a"),
            event(CHILDREN, "/old"),
            event(DELETED, "/gone"),
        ]
    );
    let all = replies(&sent);
    assert_eq!(
        all.last().map(|reply| (reply.xid, reply.err)),
        Some((-8, 0))
    );
    assert!(all[..5].iter().all(|reply| reply.zxid == -1));
    server.put(writer, "/p", "fired, so not armed");
    assert_eq!(take_events(&mut server, watcher), []);
    server.put(writer, "/old", "armed");
    server.make(writer, "/gone");
    server.make(writer, "/p/b");
    assert_eq!(
        take_events(&mut server, watcher),
        [
            event(DATA, "/old"),
            event(CREATED, "/gone"),
            event(CHILDREN, "/p")
        ]
    );
}

#[test]
fn set_watches_arms_persistent_watches_after_replaying_their_events() {
    let (mut server, writer, watcher) = pair();
    let (opcode, record) = set_watches_request(0, &[&[], &[], &[], &["/p"], &["/q"]]);
    let sent = server.send(watcher, &frame(1, opcode, &record));
    assert_eq!(events(&sent), [event(CREATED, "/p"), event(CHILDREN, "/p")]);
    server.put(writer, "/p", "x");
    server.make(writer, "/q");
    server.make(writer, "/q/deep");
    assert_eq!(
        take_events(&mut server, watcher),
        [
            event(DATA, "/p"),
            event(CREATED, "/q"),
            event(CREATED, "/q/deep")
        ]
    );
}

#[test]
fn an_unreadable_znode_consumes_the_watch_without_an_event() {
    let mut server = Standalone::start();
    let (owner, anonymous) = (server.connect().conn, server.connect().conn);
    let credentials = [int(0), text("digest"), text("u:p")];
    assert_eq!(server.code(owner, AUTH, &credentials), 0);
    let secret = acl(&[(31, "auth", "")]);
    for path in ["/secret", "/caught"] {
        assert_eq!(server.code(anonymous, EXISTS, &[text(path), vec![1]]), -101);
        let record = [text(path), text(""), secret.clone(), int(0)];
        assert_eq!(server.code(owner, CREATE, &record), 0);
    }
    assert_eq!(take_events(&mut server, anonymous), [], "it may not know");
    assert_eq!(
        server.code(owner, SET_ACL, &[text("/secret"), open(), int(-1)]),
        0
    );
    server.put(owner, "/secret", "x");
    assert_eq!(
        take_events(&mut server, anonymous),
        [],
        "the watch was used up"
    );
    let (opcode, record) = set_watches_request(0, &[&["/caught"], &["/caught"], &["/caught"]]);
    let sent = server.send(anonymous, &frame(1, opcode, &record));
    assert_eq!(events(&sent), [], "nor by setting watches again");
}

#[test]
fn reads_of_a_multi_read_set_no_watches() {
    let (mut server, writer, watcher) = pair();
    let parts = [
        int(4),
        vec![0],
        int(-1),
        text("/p"),
        vec![1],
        int(8),
        vec![0],
        int(-1),
        text("/p"),
        vec![1],
        int(-1),
        vec![1],
        int(-1),
    ];
    assert_eq!(server.code(watcher, MULTI_READ, &parts), 0);
    server.put(writer, "/p", "x");
    server.make(writer, "/p/b");
    assert_eq!(take_events(&mut server, watcher), []);
}

#[test]
fn a_read_that_is_not_permitted_leaves_no_watch() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let unreadable = [
        text("/s"),
        text(""),
        acl(&[(30, "world", "anyone")]),
        int(0),
    ];
    assert_eq!(server.code(conn, CREATE, &unreadable), 0);
    for opcode in [EXISTS, GET_DATA, GET_CHILDREN, GET_CHILDREN2] {
        assert_eq!(server.code(conn, opcode, &[text("/s"), vec![1]]), -102);
    }
    assert_eq!(
        server.code(conn, CHECK_WATCHES, &[text("/s"), int(3)]),
        -121
    );
}

#[test]
fn a_null_list_of_watches_is_a_marshalling_error_and_arms_nothing() {
    let (mut server, _, watcher) = pair();
    let lists = [long(0), int(1), text("/p"), null(), int(0)];
    assert_eq!(server.code(watcher, SET_WATCHES, &lists), -5);
    assert_eq!(
        server.code(watcher, CHECK_WATCHES, &[text("/p"), int(3)]),
        -121
    );
}

#[test]
fn a_watch_is_found_by_exactly_its_kind() {
    let (mut server, _, watcher) = pair();
    let set = [
        (EXISTS, vec![text("/p"), vec![1]], 2),
        (GET_CHILDREN, vec![text("/p"), vec![1]], 1),
        (ADD_WATCH, vec![text("/p"), int(0)], 4),
        (ADD_WATCH, vec![text("/p"), int(1)], 5),
    ];
    let kinds = |server: &mut Standalone| {
        let mut found =
            |kind: &i32| server.code(watcher, CHECK_WATCHES, &[text("/p"), int(*kind)]) == 0;
        let mut kinds = vec![2, 1, 4, 5];
        kinds.retain(|kind| found(kind));
        kinds
    };
    for (opcode, record, kind) in set {
        assert_eq!(kinds(&mut server), []);
        assert_eq!(server.code(watcher, opcode, &record), 0);
        assert_eq!(kinds(&mut server), [kind]);
        assert_eq!(
            server.code(watcher, REMOVE_WATCHES, &[text("/p"), int(kind)]),
            0
        );
    }
}
