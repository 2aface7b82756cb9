//! Watches of a connection. Source: `client-protocol.md` §7.

use crate::support::*;
use zk_proto::{AddWatchMode, Request, SetWatches};

#[test]
fn exists_on_a_missing_node_leaves_a_watch() {
    let mut server = Standalone::start();
    let mut client = server.connect();
    let received = server.ask(&mut client, &exists("/a", true));
    assert_eq!(received[0].err(), NO_NODE);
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
    server.assert_ok(&mut client, &watch);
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
    for reply in replies(sent).iter().filter(|reply| reply.xid == EVENT_XID) {
        assert_eq!(int_at(&reply.body, 4), 3, "the state is always connected");
        let path = String::from_utf8(reply.body[12..].to_vec()).expect("a path");
        events.push((int_at(&reply.body, 0), path));
    }
    events
}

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
fn writer_and_watcher() -> (Standalone, replica::ConnId, replica::ConnId) {
    let mut server = Standalone::start();
    let (writer, watcher) = (server.connect().conn, server.connect().conn);
    server.create_node(writer, "/p");
    server.create_node(writer, "/p/a");
    (server, writer, watcher)
}

#[test]
fn a_failed_read_leaves_no_watch_but_exists_on_a_missing_node_does() {
    let (mut server, writer, watcher) = writer_and_watcher();
    for opcode in [GET_DATA, GET_CHILDREN, GET_CHILDREN2] {
        server.call_fails(watcher, opcode, &[text("/x"), watch()], NO_NODE);
    }
    server.create_node(writer, "/x");
    assert_eq!(take_events(&mut server, watcher), []);
    server.call_fails(watcher, EXISTS, &[text("/y"), watch()], NO_NODE);
    server.create_node(writer, "/y");
    assert_eq!(take_events(&mut server, watcher), [event(CREATED, "/y")]);
}

#[test]
fn a_child_watch_fires_for_children_and_for_the_end_of_the_node_and_not_for_data() {
    let (mut server, writer, watcher) = writer_and_watcher();
    server.call_ok(watcher, GET_CHILDREN, &[text("/p"), watch()]);
    server.set_data(writer, "/p", "x");
    assert_eq!(take_events(&mut server, watcher), []);
    server.create_node(writer, "/p/b");
    assert_eq!(take_events(&mut server, watcher), [event(CHILDREN, "/p")]);
    server.call_ok(watcher, GET_CHILDREN2, &[text("/p/b"), watch()]);
    server.call_ok(writer, DELETE, &[text("/p/b"), int(-1)]);
    assert_eq!(take_events(&mut server, watcher), [event(DELETED, "/p/b")]);
}

#[test]
fn a_deletion_sends_one_event_for_data_and_child_watches() {
    let (mut server, writer, watcher) = writer_and_watcher();
    server.call_ok(watcher, GET_DATA, &[text("/p/a"), watch()]);
    server.call_ok(watcher, GET_CHILDREN, &[text("/p/a"), watch()]);
    server.call_ok(watcher, GET_CHILDREN, &[text("/p"), watch()]);
    server.call_ok(writer, DELETE, &[text("/p/a"), int(-1)]);
    assert_eq!(
        take_events(&mut server, watcher),
        [event(DELETED, "/p/a"), event(CHILDREN, "/p")]
    );
    server.create_node(writer, "/p/a");
    server.create_node(writer, "/p/a/b");
    assert_eq!(
        take_events(&mut server, watcher),
        [],
        "both watches are used up"
    );
}

#[test]
fn set_acl_new_sessions_and_failed_writes_fire_no_watches() {
    let (mut server, writer, watcher) = writer_and_watcher();
    server.call_ok(watcher, ADD_WATCH, &[text("/"), int(MODE_RECURSIVE)]);
    server.call_ok(watcher, ADD_WATCH, &[text("/p"), int(MODE_PERSISTENT)]);
    server.call_ok(writer, SET_ACL, &[text("/p"), world_acl(), int(-1)]);
    server.call_fails(
        writer,
        SET_DATA,
        &[text("/p"), text(""), int(9)],
        BAD_VERSION,
    );
    server.call_fails(writer, DELETE, &[text("/p"), int(-1)], NOT_EMPTY);
    server.connect();
    assert_eq!(take_events(&mut server, watcher), []);
}

#[test]
fn add_watch_answers_four_zero_bytes_and_refuses_other_modes_and_paths() {
    let (mut server, _, watcher) = writer_and_watcher();
    for mode in [0, 1] {
        let reply = server.call(watcher, ADD_WATCH, &[text("/p"), int(mode)]);
        assert_eq!((reply.err, reply.body), (0, int(0)));
    }
    for mode in [-1, 2, 3] {
        server.call_fails(
            watcher,
            ADD_WATCH,
            &[text("/p"), int(mode)],
            MARSHALLING_ERROR,
        );
    }
    for path in ["", "p", "/p/", "//"] {
        let actual = server.code(watcher, ADD_WATCH, &[text(path), int(MODE_PERSISTENT)]);
        assert_eq!(actual, BAD_ARGUMENTS, "{path}");
    }
    server.call_ok(
        watcher,
        ADD_WATCH,
        &[text("/not/there"), int(MODE_RECURSIVE)],
    );
}

#[test]
fn persistent_watches_stay_and_recursive_ones_get_no_child_events() {
    let (mut server, writer, watcher) = writer_and_watcher();
    server.call_ok(watcher, ADD_WATCH, &[text("/p"), int(MODE_PERSISTENT)]);
    for _ in 0..2 {
        server.set_data(writer, "/p", "x");
        assert_eq!(take_events(&mut server, watcher), [event(DATA, "/p")]);
    }
    server.create_node(writer, "/p/b");
    assert_eq!(take_events(&mut server, watcher), [event(CHILDREN, "/p")]);
    server.call_ok(watcher, ADD_WATCH, &[text("/p"), int(MODE_RECURSIVE)]);
    server.create_node(writer, "/p/c");
    assert_eq!(
        take_events(&mut server, watcher),
        [event(CREATED, "/p/c"), event(CHILDREN, "/p")],
        "one frame for each trigger, however many watches match"
    );
}

#[test]
fn a_multis_events_are_in_order_and_precede_its_reply() {
    let (mut server, writer, _) = writer_and_watcher();
    for path in ["/p", "/q"] {
        server.call_ok(writer, ADD_WATCH, &[text(path), int(MODE_RECURSIVE)]);
    }
    let parts = [
        [
            multi_header(CREATE),
            text("/q"),
            text(""),
            world_acl(),
            int(0),
        ]
        .concat(),
        [multi_header(DELETE), text("/p/a"), int(-1)].concat(),
        [multi_header(DELETE), text("/q"), int(-1)].concat(),
        multi_end(),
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
    let (mut server, writer, watcher) = writer_and_watcher();
    for kind in 1..=5 {
        for opcode in [CHECK_WATCHES, REMOVE_WATCHES] {
            server.call_fails(watcher, opcode, &[text("/p"), int(kind)], NO_WATCHER);
        }
    }
    for kind in [-1, 0, 6] {
        for opcode in [CHECK_WATCHES, REMOVE_WATCHES] {
            server.call_fails(watcher, opcode, &[text("/p"), int(kind)], MARSHALLING_ERROR);
        }
    }
    server.call_ok(watcher, GET_DATA, &[text("/p"), watch()]);
    server.call_ok(watcher, GET_CHILDREN, &[text("/p"), watch()]);
    server.call_ok(watcher, CHECK_WATCHES, &[text("/p"), int(KIND_CHILDREN)]);
    server.call_ok(watcher, REMOVE_WATCHES, &[text("/p"), int(KIND_CHILDREN)]);
    server.call_fails(
        watcher,
        CHECK_WATCHES,
        &[text("/p"), int(KIND_CHILDREN)],
        NO_WATCHER,
    );
    server.create_node(writer, "/p/b");
    assert_eq!(take_events(&mut server, watcher), []);
    server.call_ok(watcher, REMOVE_WATCHES, &[text("/p"), int(KIND_ANY)]);
    server.set_data(writer, "/p", "x");
    assert_eq!(take_events(&mut server, watcher), []);
    server.call_ok(watcher, ADD_WATCH, &[text("/p"), int(MODE_RECURSIVE)]);
    server.call_fails(
        watcher,
        REMOVE_WATCHES,
        &[text("/p/a"), int(KIND_RECURSIVE)],
        NO_WATCHER,
    );
    server.call_fails(
        watcher,
        REMOVE_WATCHES,
        &[text("/p"), int(KIND_PERSISTENT)],
        NO_WATCHER,
    );
    server.call_ok(watcher, REMOVE_WATCHES, &[text("/p"), int(KIND_RECURSIVE)]);
}

/// A request to set watches again; lists beyond the third make it opcode 105.
fn set_watches_request(since: i64, lists: &[&[&str]]) -> (i32, Vec<Vec<u8>>) {
    let mut record = vec![long(since)];
    for list in lists {
        record.push(int(i32::try_from(list.len()).expect("a short list")));
        record.extend(list.iter().map(text));
    }
    (
        if lists.len() > 3 {
            SET_WATCHES2
        } else {
            SET_WATCHES
        },
        record,
    )
}

#[test]
fn set_watches_follows_the_table_for_every_list_and_state() {
    let (mut server, writer, watcher) = writer_and_watcher();
    server.create_node(writer, "/old");
    let since = i64::try_from(server.replica.applied().0).expect("a small zxid");
    server.set_data(writer, "/p", "x");
    server.create_node(writer, "/old/child");
    let (opcode, record) = set_watches_request(
        since,
        &[
            &["/p", "/old", "/gone"],
            &["/p/a", "/gone"],
            &["/old", "/p", "/gone"],
        ],
    );
    let sent = server.send(watcher, &frame(SET_WATCHES_XID, opcode, &record));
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
        Some((SET_WATCHES_XID, 0))
    );
    assert!(all[..5].iter().all(|reply| reply.zxid == -1));
    server.set_data(writer, "/p", "fired, so not armed");
    assert_eq!(take_events(&mut server, watcher), []);
    server.set_data(writer, "/old", "armed");
    server.create_node(writer, "/gone");
    server.create_node(writer, "/p/b");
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
    let (mut server, writer, watcher) = writer_and_watcher();
    let (opcode, record) = set_watches_request(0, &[&[], &[], &[], &["/p"], &["/q"]]);
    let sent = server.send(watcher, &frame(1, opcode, &record));
    assert_eq!(events(&sent), [event(CREATED, "/p"), event(CHILDREN, "/p")]);
    server.set_data(writer, "/p", "x");
    server.create_node(writer, "/q");
    server.create_node(writer, "/q/deep");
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
    server.call_ok(owner, AUTH, &credentials);
    let secret = acl(&[(PERM_ALL, "auth", "")]);
    for path in ["/secret", "/caught"] {
        server.call_fails(anonymous, EXISTS, &[text(path), watch()], NO_NODE);
        let record = [text(path), text(""), secret.clone(), int(0)];
        server.call_ok(owner, CREATE, &record);
    }
    assert_eq!(take_events(&mut server, anonymous), [], "it may not know");
    server.call_ok(owner, SET_ACL, &[text("/secret"), world_acl(), int(-1)]);
    server.set_data(owner, "/secret", "x");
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
    let (mut server, writer, watcher) = writer_and_watcher();
    let parts = [
        multi_header(GET_DATA),
        text("/p"),
        watch(),
        multi_header(GET_CHILDREN),
        text("/p"),
        watch(),
        multi_end(),
    ];
    server.call_ok(watcher, MULTI_READ, &parts);
    server.set_data(writer, "/p", "x");
    server.create_node(writer, "/p/b");
    assert_eq!(take_events(&mut server, watcher), []);
}

#[test]
fn a_read_that_is_not_permitted_leaves_no_watch() {
    let mut server = Standalone::start();
    let conn = server.connect().conn;
    let unreadable = [
        text("/s"),
        text(""),
        acl(&[(PERM_ALL & !PERM_READ, "world", "anyone")]),
        int(0),
    ];
    server.call_ok(conn, CREATE, &unreadable);
    for opcode in [EXISTS, GET_DATA, GET_CHILDREN, GET_CHILDREN2] {
        server.call_fails(conn, opcode, &[text("/s"), watch()], NO_AUTH);
    }
    server.call_fails(
        conn,
        CHECK_WATCHES,
        &[text("/s"), int(KIND_ANY)],
        NO_WATCHER,
    );
}

#[test]
fn a_null_list_of_watches_is_a_marshalling_error_and_arms_nothing() {
    let (mut server, _, watcher) = writer_and_watcher();
    let lists = [long(0), int(1), text("/p"), null(), int(0)];
    server.call_fails(watcher, SET_WATCHES, &lists, MARSHALLING_ERROR);
    server.call_fails(
        watcher,
        CHECK_WATCHES,
        &[text("/p"), int(KIND_ANY)],
        NO_WATCHER,
    );
}

#[test]
fn a_watch_is_found_by_exactly_its_kind() {
    let (mut server, _, watcher) = writer_and_watcher();
    let set = [
        (EXISTS, vec![text("/p"), watch()], KIND_DATA),
        (GET_CHILDREN, vec![text("/p"), watch()], KIND_CHILDREN),
        (
            ADD_WATCH,
            vec![text("/p"), int(MODE_PERSISTENT)],
            KIND_PERSISTENT,
        ),
        (
            ADD_WATCH,
            vec![text("/p"), int(MODE_RECURSIVE)],
            KIND_RECURSIVE,
        ),
    ];
    let kinds = |server: &mut Standalone| {
        let mut found =
            |kind: &i32| server.code(watcher, CHECK_WATCHES, &[text("/p"), int(*kind)]) == 0;
        let mut kinds = vec![KIND_DATA, KIND_CHILDREN, KIND_PERSISTENT, KIND_RECURSIVE];
        kinds.retain(|kind| found(kind));
        kinds
    };
    for (opcode, record, kind) in set {
        assert_eq!(kinds(&mut server), []);
        server.call_ok(watcher, opcode, &record);
        assert_eq!(kinds(&mut server), [kind]);
        server.call_ok(watcher, REMOVE_WATCHES, &[text("/p"), int(kind)]);
    }
}
